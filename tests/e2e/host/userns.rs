//! `--userns auto`: containers whose users are nobody on the host.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;

use tests::{Host, http};

/// The ID of a running container's first process on the host.
fn host_uid(host: &Host, container: &str) -> u32 {
    let pid = host.inspect(container, "/State/Pid");
    let process = std::fs::metadata(format!("/proc/{pid}"));
    process.expect("the container's process").uid()
}

#[test]
fn files_keep_the_owners_that_the_container_sees() {
    let mut host = tests::host!();
    let image = host.busybox();
    // Only its owner, who is not root, may enter the directory above the source.
    let shared = host.path("private/shared").display().to_string();
    host.sh(&format!(
        "mkdir -p {shared}; cd {shared}; chown 1000 ..; chmod 700 .."
    ))
    .ok();
    let mounts = format!("-v data:/data -v {shared}:/shared");
    let script = "set -e; stat -c %u /bin/busybox /home/alice /etc/hosts; echo more >> /etc/passwd; echo >> /etc/hosts; rm /bin/notexec; \
        for dir in /srv /data /shared; do touch $dir/root $dir/alice; chown 1000:50 $dir/alice; done; echo done > /dev/stdout";
    let id = host
        .minictl(format!("create --name first --userns auto --init --network none {mounts} {image} sh -c '{script}'"))
        .ok()
        .text();
    host.minictl("start -a first")
        .ok()
        .prints("0\n1000\n0\ndone");

    let data = host.data_root().display().to_string();
    let upper = format!("{data}/images/active/{id}/upper");
    for directory in [
        format!("{upper}/srv"),
        format!("{data}/volumes/data/_data"),
        shared,
    ] {
        host.sh(&format!("cd {directory}; stat -c %u:%g root alice"))
            .ok()
            .prints("0:0\n1000:50");
    }
    host.sh(&format!("find {data} -uid +65535 -o -gid +65535"))
        .ok()
        .prints("");
    // Other containers, with another range or with none, see the same owners.
    for mode in ["auto", "host"] {
        let script = "'stat -c %u:%g /data/alice; echo x > /data/alice && echo written > /dev/stdout; ! echo x > /data/root'";
        host.minictl(format!(
            "run --rm --userns {mode} -u alice --network none {mounts} {image} sh -c {script}"
        ))
        .ok()
        .prints("1000:50\nwritten");
    }
    let unmapped = host
        .minictl(format!(
            "run --rm --userns auto --network none -v /proc/uptime:/up {image} stat -c %u /up"
        ))
        .ok()
        .prints("65534");
    assert!(unmapped.stderr.contains("idmapped"), "{unmapped}");
    host.minictl("rm first").ok();
    host.minictl("volume rm data").ok();
}

#[test]
fn a_container_in_a_user_namespace_works_like_any_other() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    host.minictl(format!(
        "run -d --name web --userns auto --network own -p 8080:80 --cap-add NET_ADMIN --sysctl net.ipv4.ip_default_ttl=77 --oom-score-adj 300 \
         --health-cmd 'fetch 127.0.0.1 80 /' --health-interval 100ms {image} sh -c 'echo hello > /srv/index.html; exec httpd -f -h /srv'"
    ))
    .ok();
    tests::eventually("it is healthy", || {
        (host.inspect("web", "/State/Health/Status") == "healthy").then_some(())
    });
    let root = host_uid(&host, "web");
    assert!(root > 65_535, "{root}");
    assert_eq!(
        host.inspect("web", "/HostConfig/IDMappings/UidMap/0"),
        format!("0:{root}:65536")
    );
    for address in ["127.0.0.1:8080", "[::1]:8080"] {
        let answer = http::get(host.namespaces(), address, "/").expect(address);
        assert_eq!(answer.body, "hello\n");
    }
    host.minictl(format!(
        "run --rm --userns auto --network own {image} fetch web 80 /"
    ))
    .ok()
    .prints("hello");
    let script = "set -e; id -u; ls /sys/class/net; ip link set lo mtu 9000; cat /proc/sys/net/ipv4/ip_default_ttl /proc/1/oom_score_adj > /dev/stdout";
    host.minictl(format!("exec web sh -c '{script}'"))
        .ok()
        .prints("0\neth0\nlo\n77\n300");
    host.terminal(
        &[
            "exec",
            "-it",
            "-u",
            "alice",
            "web",
            "sh",
            "-c",
            "stat -c owner=%U $(tty)",
        ],
        &[],
    )
    .ok()
    .has("owner=alice");
    host.terminal(
        &["run", "-it", "--rm", "--userns", "auto", &image, "sh"],
        &[("#", "exit 7\n")],
    )
    .code(7);
    host.minictl("restart -t 0 web").ok();
    assert_eq!(host_uid(&host, "web"), root);
    host.minictl("rm -f web").ok();
    host.minictl("network rm own").ok();
}

#[test]
fn files_are_copied_and_committed_with_the_owners_that_the_container_sees() {
    let mut host = tests::host!();
    let image = host.busybox();
    let [given, taken] = ["given", "taken"].map(|name| host.path(name).display().to_string());
    host.sh(&format!(
        "mkdir {given}; touch {given}/root {given}/alice; chown 1000:50 {given}/alice"
    ))
    .ok();
    host.minictl(format!(
        "run -d --name web --userns auto --network none -v /data --tmpfs /run {image} sleep 1000"
    ))
    .ok();
    for directory in ["/srv", "/data", "/run"] {
        host.minictl(format!("cp {given} web:{directory}")).ok();
        host.minictl(format!(
            "exec -w {directory}/given web stat -c %u:%g . root alice"
        ))
        .ok()
        .prints("0:0\n0:0\n1000:50");
    }
    host.minictl(format!("cp -a web:/srv/given {taken}")).ok();
    host.sh(&format!("cd {taken}; stat -c %u:%g root alice"))
        .ok()
        .prints("0:0\n1000:50");
    let minictl = tests::host::binary("minictl").display().to_string();
    host.sh(&format!(
        "{minictl} cp web:/data/given/alice - | tar -tv --numeric-owner"
    ))
    .ok()
    .has(" 1000/50 ");
    host.minictl("exec web rm /bin/notexec").ok();
    host.minictl(format!("cp {given}/alice web:/bin/notexec"))
        .ok();
    host.minictl("exec -u 70000 web true")
        .refused(1, &["70000", "--userns auto"]);
    host.minictl("commit web copy").ok();
    host.minictl("run --rm --network none copy stat -c %u:%g /srv/given/root /bin/notexec")
        .ok()
        .prints("0:0\n1000:50");
    host.minictl("rm -fv web").ok();
}

#[test]
fn each_container_has_its_own_range_until_it_is_removed() {
    let mut host = tests::host!();
    let image = host.busybox();
    let pool = host.write_file("subuid", "alice:100000:65536\nmini:500000:262144\n");
    host.sh(&format!("mount --bind {} /etc/subuid", pool.display()))
        .ok();
    let create = |name: &str| {
        format!("create --name {name} --userns auto --network none {image} cat /proc/self/uid_map")
    };
    let first_id = |name: &str| {
        let map = host.minictl(["start", "-a", name]).ok().stdout;
        map.split_whitespace().nth(1).expect("a mapping").to_owned()
    };
    let names = ["one", "two", "three", "four"];
    for creating in names.map(|name| host.spawn(create(name))) {
        creating.wait().ok();
    }
    let expected = ["500000", "565536", "631072", "696608"].map(str::to_owned);
    assert_eq!(BTreeSet::from(names.map(first_id)), expected.into());
    host.minictl(create("five"))
        .refused(125, &["free IDs", "/etc/subuid"]);
    let freed = first_id("two");
    host.minictl("rm two").ok();
    host.minictl(create("five")).ok();
    assert_eq!(first_id("five"), freed);
    host.minictl("rm one three four five").ok();
    host.sh("umount /etc/subuid").ok();

    host.minictl("volume create -o type=tmpfs -o device=tmpfs memory")
        .ok();
    for option in [
        "--privileged",
        "--network host",
        "--pid host",
        "--ipc host",
        "-v memory:/memory",
    ] {
        let named = option.trim_start_matches("-v memory:/");
        host.minictl(format!("run --rm --userns auto {option} {image} true"))
            .refused(125, &[named, "--userns auto"]);
    }
    host.minictl("volume rm memory").ok();
}
