//! Name resolution on user-made networks.

use std::fs;
use std::net::{IpAddr, UdpSocket};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::PathBuf;

use tests::namespaces::Namespaces;
use tests::peer::Peer;

#[testkit::settings(tier = quick)]
#[test]
fn containers_find_each_other_by_name() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    for (name, alias) in [("one", "first"), ("two", "second")] {
        host.minictl(format!(
            "run -d --name {name} --network own --network-alias {alias} {image} sleep 1000"
        ))
        .ok();
    }
    let two = host
        .minictl("inspect -f {{.NetworkSettings.Networks.own.IPAddress}} two")
        .ok()
        .text();
    let id = host.inspect("two", "/Id").as_str().expect("an id")[..12].to_owned();
    for name in ["two", "second", "TWO", &id] {
        let found = host
            .minictl(format!("exec one nslookup -type=a {name}"))
            .ok();
        assert!(found.stdout.contains(&two), "{name} is {two}: {found}");
    }
    host.minictl("exec two ping -c1 -w3 one").ok();
    let unknown = host.minictl("exec one nslookup -type=a nobody");
    assert!(
        unknown.code != 0 && unknown.stdout.contains("server can't find"),
        "{unknown}"
    );
    host.minictl("rm -f two").ok();
    assert_ne!(
        host.minictl("exec one nslookup -type=a two").code,
        0,
        "a name goes with its container"
    );
    host.minictl("rm -f one").ok();
    host.minictl("network rm own").ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn a_name_resolves_only_in_its_own_network() {
    let mut host = tests::host!();
    let image = host.busybox();
    for network in ["red", "blue"] {
        host.minictl(format!("network create {network}")).ok();
    }
    host.minictl(format!("run -d --name db --network red {image} sleep 1000"))
        .ok();
    host.minictl(format!("run --rm --network red {image} ping -c1 -w3 db"))
        .ok();
    assert_ne!(
        host.minictl(format!(
            "run --rm --network blue {image} nslookup -type=a db"
        ))
        .code,
        0
    );
    assert_ne!(
        host.minictl(format!("run --rm {image} nslookup -type=a db"))
            .code,
        0
    );
    host.minictl("rm -f db").ok();
    host.minictl("network rm red blue").ok();
}

/// Starts a name server that answers every question with 203.0.113.`last`.
pub(crate) fn name_server(namespaces: &Namespaces, address: &str, last: u8) {
    let address: IpAddr = address.parse().expect("an address");
    let bind = || UdpSocket::bind((address, 53)).expect("a free port");
    let socket = namespaces.enter(bind);
    std::thread::spawn(move || {
        let mut question = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut question) {
            let mut answer = question[..length].to_vec();
            // The question without the additional section, and one A record.
            let end = 12
                + question[12..length]
                    .iter()
                    .position(|byte| *byte == 0)
                    .unwrap_or(0)
                + 5;
            answer.truncate(end);
            answer[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]);
            let record = [0xc0, 0x0c, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 203, 0, 113, last];
            answer.extend(record);
            let _ = socket.send_to(&answer, from);
        }
    });
}

#[test]
fn each_container_has_its_own_name_servers() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    let resolv = host.write_file("resolv.conf", "nameserver 192.0.2.2\n");
    host.sh(&format!(
        "mount --bind {} /etc/resolv.conf; ip address add fd00:9::1/64 dev wire0 nodad",
        resolv.display()
    ))
    .ok();
    let more = "ip address add 192.0.2.3/24 dev wire1; ip address add fd00:9::2/64 dev wire1 nodad";
    let added = peer.namespaces().enter(|| {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-ec", more]).status().expect("a shell runs")
    });
    assert!(added.success());
    for (address, last) in [("192.0.2.2", 2), ("192.0.2.3", 3), ("fd00:9::2", 6)] {
        name_server(peer.namespaces(), address, last);
    }
    host.minictl("network create own").ok();
    host.minictl(format!("run -d --name db --network own {image} sleep 1000"))
        .ok();
    let ask = |options: &str, name: &str| {
        let script = format!("nslookup -type=a {name}; grep -v ^options /etc/resolv.conf");
        let mut words = vec!["run", "--rm", "--network", "own"];
        words.extend(options.split_whitespace());
        words.extend([image.as_str(), "sh", "-c", &script]);
        host.minictl(words).stdout
    };
    for (options, answer) in [
        ("", "203.0.113.2"),
        ("--dns 192.0.2.3", "203.0.113.3"),
        // The host forwards the question if the container has no IPv6.
        ("--dns fd00:9::2", "203.0.113.6"),
        // The first server that answers is used.
        ("--dns 192.0.2.1 --dns 192.0.2.3", "203.0.113.3"),
    ] {
        let told = ask(options, "far.example.test");
        assert!(told.contains(answer), "{options:?}: {told}");
    }
    // If none of them answers, the host's name server is not used.
    let told = ask("--dns 192.0.2.1", "far.example.test");
    assert!(!told.contains("203.0.113"), "{told}");
    // Names on the network take precedence over the servers.
    let told = ask("--dns 192.0.2.3", "db");
    assert!(!told.contains("203.0.113"), "{told}");
    let told = ask("--dns 192.0.2.3 --dns-search example.test", "far");
    assert!(
        told.contains("search example.test") && told.contains("203.0.113.3"),
        "{told}"
    );
    host.minictl("rm -f db").ok();
    host.minictl("network rm own").ok();
    host.sh("umount /etc/resolv.conf").ok();
}

#[test]
fn a_new_name_resolves_at_once() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    for name in ["one", "two"] {
        host.minictl(format!(
            "run -d --name {name} --network own --network-alias alias-{name} {image} sleep 1000"
        ))
        .ok();
    }
    let finds = |name: &str| {
        let found = host.minictl(format!("exec one nslookup -type=a {name}"));
        found.code == 0
    };
    host.minictl(format!(
        "run -d --name beside --network container:two {image} sleep 1000"
    ))
    .ok();
    host.minictl("rename two three").ok();
    assert!(finds("three") && finds("alias-two") && !finds("two"));
    // A container that shares its network keeps it.
    host.minictl("restart -t 0 beside").ok();
    host.minictl("restart -t 0 three").ok();
    assert!(finds("three") && !finds("two"));
    host.minictl("rm -f one three beside").ok();
    host.minictl("network rm own").ok();
}

#[test]
fn other_names_are_resolved_by_the_hosts_resolver() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    let resolv = host.write_file("resolv.conf", "nameserver 192.0.2.2\nsearch example.test\n");
    host.sh(&format!(
        "mount --bind {} /etc/resolv.conf",
        resolv.display()
    ))
    .ok();
    name_server(peer.namespaces(), "192.0.2.2", 5);
    host.minictl("network create own").ok();
    let found = host
        .minictl(format!(
            "run --rm --network own {image} nslookup -type=a far.example.test"
        ))
        .ok();
    assert!(found.stdout.contains("203.0.113.5"), "{found}");
    // On the default bridge, containers use the host's name server directly.
    let found = host
        .minictl(format!(
            "run --rm {image} sh -c 'cat /etc/resolv.conf; nslookup -type=a far.example.test'"
        ))
        .ok();
    assert!(
        found.stdout.contains("nameserver 192.0.2.2") && found.stdout.contains("203.0.113.5"),
        "{found}"
    );
    let own = host
        .minictl(format!(
            "run --rm --dns 192.0.2.9 --dns-search other.test {image} cat /etc/resolv.conf"
        ))
        .ok();
    assert!(
        own.stdout.contains("nameserver 192.0.2.9") && own.stdout.contains("search other.test"),
        "{own}"
    );
    host.minictl("network rm own").ok();
    host.sh("umount /etc/resolv.conf").ok();
}

#[test]
fn addresses_resolve_to_names() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    host.minictl(format!("run -d --name db --network own {image} sleep 1000"))
        .ok();
    let address = host
        .minictl("inspect -f {{.NetworkSettings.Networks.own.IPAddress}} db")
        .ok()
        .text();
    let found = host.minictl(format!("run --rm --network own {image} nslookup {address}"));
    assert!(found.stdout.contains("db"), "{found}");
    host.minictl("rm -f db").ok();
    host.minictl("network rm own").ok();
}

#[test]
fn queries_are_parsed_without_rights() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    host.minictl(format!("run -d --name db --network own {image} sleep 1000"))
        .ok();
    let container = host.minictl("inspect -f {{.State.Pid}} db").ok().text();
    let resolves = || host.minictl("exec db nslookup -type=a db 127.0.0.11").code == 0;
    let check = || {
        tests::eventually("names resolve", || resolves().then_some(()));
        let pid = holder_of_dns_socket(&container);
        assert_eq!(confined_user(pid), 65528);
        pid
    };

    // Neither process outlives the other, and both are replaced.
    for kills_parent in [false, true] {
        let child = check();
        let parent: i32 = status(child, "PPid").parse().unwrap();
        let victim = if kills_parent { parent } else { child };
        // SAFETY: kill has no memory effects; the process is one of this host's own.
        unsafe { libc::kill(victim, libc::SIGKILL) };
        tests::eventually("both processes end", || {
            let left = host.resources().processes();
            (!left.contains(&child) && !left.contains(&parent)).then_some(())
        });
    }
    check();
    host.minictl("rm -f db").ok();
    host.minictl("network rm own").ok();
}

/// Returns the only process that has the resolver's UDP socket in the network of a process.
pub(crate) fn holder_of_dns_socket(container_pid: &str) -> i32 {
    let table = fs::read_to_string(format!("/proc/{container_pid}/net/udp")).unwrap();
    // This is 127.0.0.11.
    let line = table.lines().find(|line| line.contains(": 0B00007F:"));
    let inode = line.unwrap().split_whitespace().nth(9).unwrap();
    let socket = PathBuf::from(format!("socket:[{inode}]"));
    let holds = |pid: &i32| {
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd"))
            .into_iter()
            .flatten();
        descriptors
            .flatten()
            .any(|entry| entry.path().read_link().is_ok_and(|to| to == socket))
    };
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let holders: Vec<i32> = pids.filter(holds).collect();
    assert_eq!(holders.len(), 1, "{holders:?}");
    holders[0]
}

/// Asserts that a process has no rights, and returns its user.
pub(crate) fn confined_user(pid: i32) -> u32 {
    for field in ["CapEff", "CapPrm", "CapBnd"] {
        assert_eq!(status(pid, field), "0000000000000000", "{field}");
    }
    assert_eq!(status(pid, "Seccomp"), "2");
    assert_eq!(
        fs::read_dir(format!("/proc/{pid}/root")).unwrap().count(),
        0
    );

    let user = status(pid, "Uid").parse().unwrap();
    let table = fs::read_to_string(format!("/proc/{pid}/net/unix")).unwrap();
    for entry in fs::read_dir(format!("/proc/{pid}/fd")).unwrap() {
        let path = entry.unwrap().path();
        let (Ok(target), Ok(file)) = (path.read_link(), path.metadata()) else {
            continue;
        };
        // A directory would lead out of its root, and a socket of root may send on the overlay.
        assert!(!file.is_dir(), "{target:?}");
        if file.file_type().is_socket() && !table.contains(&format!(" {}", file.ino())) {
            assert_eq!(file.uid(), user, "{target:?}");
        }
    }
    user
}

/// Returns the first word of a field of `/proc/PID/status`.
fn status(pid: i32, field: &str) -> String {
    let text = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = text
        .lines()
        .find(|line| line.starts_with(&format!("{field}:")));
    line.unwrap().split_whitespace().nth(1).unwrap().to_owned()
}
