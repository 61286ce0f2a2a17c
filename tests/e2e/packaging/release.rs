//! The install script, the RPM package and the archive.

use std::fs;
use std::path::Path;

use crate::packaging::package::{Debian, Packages, VERSION, version_of_programs};

#[testkit::settings(tier = release)]
#[test]
fn each_format_is_installed_but_no_damaged_file_and_no_version_that_is_too_old() {
    let mut host = tests::host!();
    host.pull_prebuilt("debian");
    let packages = Packages::new();
    let debian = Debian::on(&host);
    debian.put(&packages.release());
    debian.put(Path::new("/usr/bin/xz"));
    debian.sh("mv /xz /usr/bin; cd /release; sha256sum --check SHA256SUMS; cp -r /release /bad; echo >>$(ls /bad/*.deb)").ok();
    let install = |source: &str| debian.sh(&format!("sh /release/install.sh {source}"));
    let rpm = |words: &str| host.script(&format!("rpm --root $PWD/debian --nodeps {words}"));
    let found = || debian.sh("find /usr /etc -name 'mini[cdr]*' -type f").ok();

    for (source, reason) in [("/bad", "wrong checksum"), ("/none", "can't get")] {
        let refused = install(source).code(1);
        assert!(refused.stderr.contains(reason), "{refused}");
    }
    found().prints("");
    install("/release")
        .ok()
        .has(&format!("mini {} is installed", version_of_programs()));
    debian.sh("tar -xf /release/*.tar.xz").ok();
    let refused = debian.sh("/mini-*/install").code(1);
    assert!(refused.stderr.contains("a package of mini"), "{refused}");
    debian.sh("dpkg --purge mini").ok();

    rpm("--install debian/release/*.rpm").ok();
    debian.sh("mini-ingress --version").ok().has(VERSION);
    rpm("--erase mini").ok();
    found().prints("");

    let refused = debian
        .sh("cp -al /mini-* /part; rm /part/bin/minirun; /part/install")
        .code(1);
    assert!(refused.stderr.contains("incomplete"), "{refused}");

    // The script upgrades an installed archive with the archive.
    debian.sh("/mini-*/install; rm /usr/local/bin/minirun").ok();
    install("/release").ok();
    debian
        .sh("/usr/local/bin/minirun --version")
        .ok()
        .has(VERSION);
    debian.sh("test -d /etc/mini").ok();
    for refused in [
        debian.sh("dpkg --install /release/*.deb"),
        rpm("--install debian/release/*.rpm"),
    ] {
        assert!(
            refused.stderr.contains("installed in /usr/local"),
            "{refused}"
        );
        refused.code(1);
    }
    debian
        .sh("xargs rm </usr/local/share/doc/mini/installed-files")
        .ok();

    fs::create_dir(debian.stored("cluster")).unwrap();
    fs::write(
        debian.stored("cluster/state.json"),
        "\"feature_level\": 999",
    )
    .unwrap();
    for refused in [
        install("/release"),
        debian.sh("/mini-*/install"),
        rpm("--install debian/release/*.rpm"),
    ] {
        assert!(refused.stderr.contains("feature level 999"), "{refused}");
        refused.code(1);
    }
    found().prints("");
}
