//! Installs, upgrades and removes the package, on a Debian where containers run.

use std::fs;

use tests::image::Image;

use crate::packaging::package::{Debian, Packages, VERSION};

#[test]
fn a_package_is_installed_upgraded_under_running_containers_removed_purged_and_not_downgraded() {
    let mut host = tests::host!();
    let busybox = host.registry().push("busybox", "latest", &Image::busybox());
    host.pull_prebuilt("debian");
    let packages = Packages::new();
    let debian = Debian::on(&host);
    let trial = format!("{VERSION}~trial");
    let old = debian.put(&packages.build(&trial));
    let new = debian.put(&packages.build(VERSION));

    debian.sh(&format!("dpkg -i {old}")).ok();
    // The image has no manual pages and documents.
    debian
        .sh("dpkg --verify mini | grep -v /usr/share/ || true")
        .ok()
        .prints("");
    debian
        .sh("readlink /etc/systemd/system/multi-user.target.wants/minid.service")
        .ok()
        .prints("/lib/systemd/system/minid.service");
    debian
        .sh("readlink /etc/systemd/system/multi-user.target.wants/mini-containers.service")
        .ok()
        .prints("/lib/systemd/system/mini-containers.service");
    debian
        .sh(&format!(
            "minictl pull -q {busybox}
             minictl run -d --name kept --network none -v data:/data {busybox} sh -c 'date >/data/began; exec sleep 1000'"
        ))
        .ok();
    let about = "minictl inspect -f '{{.State.Status}} {{.State.Pid}} {{.State.StartedAt}}' kept";
    let before = debian.sh(about).ok().text();
    assert!(before.starts_with("running "), "{before}");

    // Changed settings are kept.
    debian
        .sh("echo 'name = \"mine\"' >>/etc/mini/minid.toml")
        .ok();
    let replaced = debian.sh(&format!("dpkg --refuse-downgrade -i {new}")).ok();
    assert!(
        replaced.stdout.contains(&format!("over ({trial})")),
        "{replaced}"
    );
    debian
        .sh("dpkg-query -W -f '${Version} ${db:Status-Abbrev}' mini")
        .ok()
        .prints(&format!("{VERSION} ii"));
    debian
        .sh("tail -n 1 /etc/mini/minid.toml")
        .ok()
        .prints("name = \"mine\"");
    debian.sh(about).ok().prints(&before);

    // After the removal, the container keeps running, and data and settings stay. The output says
    // so.
    let removed = debian.sh("dpkg -r mini").ok();
    for words in [
        "rebooted: 1.",
        "minictl stop $(minictl ps -q)",
        "/var/lib/mini/volumes",
        "/var/lib/mini/containers",
        "/etc/mini",
    ] {
        let said = format!("{}{}", removed.stdout, removed.stderr);
        assert!(said.contains(words), "{words} in {removed}");
    }
    debian.sh("ls /usr/bin/minictl").code(2);
    assert!(debian.stored("volumes/data/_data/began").exists());
    // The same after a purge. When installed again, it uses the existing data.
    debian
        .sh("dpkg --purge mini")
        .ok()
        .has("1 running containers");
    debian.sh(&format!("dpkg -i {new}")).ok();
    debian.sh(about).ok().prints(&before);

    debian.sh("minictl stop -t 0 kept").ok();
    debian.sh("mkdir -p /var/lib/mini/uploads/shop/files").ok();
    let purged = debian.sh("dpkg --purge mini").ok();
    for words in [
        "/var/lib/mini/volumes",
        "/var/lib/mini/images",
        "/var/lib/mini/uploads",
        "rm -r /var/lib/mini",
    ] {
        assert!(purged.stdout.contains(words), "{words} in {purged}");
    }
    assert!(debian.stored("volumes/data/_data/began").exists());
    debian
        .sh("ls -d /etc/mini /run/mini /etc/systemd/system/multi-user.target.wants/minid.service /usr/lib/sysctl.d/60-mini.conf 2>/dev/null")
        .code(2)
        .prints("");
    debian
        .sh("ls -A /var/lib/systemd/deb-systemd-helper-enabled 2>/dev/null | grep minid")
        .code(1);

    // Without data, a purge leaves nothing.
    debian.sh("rm -r /var/lib/mini/*").ok();
    debian.sh(&format!("dpkg -i {new}")).ok();
    let gone = debian.sh("dpkg --purge mini").ok();
    assert!(!gone.stdout.contains("/var/lib/mini/"), "{gone}");
    an_older_version_is_refused_where_the_cluster_has_gone_on(&debian, &old, &new);
}

fn an_older_version_is_refused_where_the_cluster_has_gone_on(
    debian: &Debian<'_>,
    old: &str,
    new: &str,
) {
    debian.sh(&format!("dpkg -i {new}")).ok();
    let version = debian.sh("minid --version").ok();
    let lines = version.lines();
    let level = lines[1].strip_prefix("feature level ");
    let level: u32 = level.expect("a level").parse().expect("a number");

    let state = |level: u32| {
        let directory = debian.stored("cluster");
        fs::create_dir_all(&directory).expect("a directory");
        let text = format!("{{\n  \"raft_id\": null,\n  \"feature_level\": {level}\n}}");
        fs::write(directory.join("state.json"), text).expect("written");
    };
    // A downgrade is allowed while the cluster has no newer feature level.
    state(level);
    debian.sh(&format!("dpkg -i {old} && dpkg -i {new}")).ok();

    state(level + 1);
    let words = format!("feature level {}", level + 1);
    let refused = debian.sh(&format!("dpkg -i {old}"));
    let refused = refused.refused(1, &[&words, "minictl cluster leave", "nothing was changed"]);
    debian
        .sh("dpkg-query -W -f '${Version} ${db:Status-Abbrev}' mini")
        .ok()
        .prints(&format!("{VERSION} ii"));
    assert!(!refused.stderr.contains("Setting up"), "{refused}");
    debian
        .sh("minid")
        .refused(78, &[&words, "install the previous version again"]);
    // The data root in the settings is respected.
    debian
        .sh("mkdir -p /srv && mv /var/lib/mini/cluster /srv/ && echo 'data-root = \"/srv\"' >>/etc/mini/minid.toml")
        .ok();
    debian.sh(&format!("dpkg -i {old}")).refused(1, &[&words]);
}
