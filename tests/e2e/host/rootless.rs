//! Containers of ordinary users.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use tar::EntryType;
use tests::accounts::{Accounts, User};
use tests::image::{Compression, Image, Layer};
use tests::peer::Peer;
use tests::{Host, Running, eventually, http};

use crate::host::names::{confined_user, holder_of_dns_socket, name_server};

/// Starts a container that serves its own name on port 80.
fn web(user: &User<'_>, name: &str, image: &str, options: &str) {
    let script =
        format!("mkdir -p /www; echo {name} > /www/index.html; exec httpd -f -p 80 -h /www");
    user.minictl(format!(
        "run -d --name {name} {options} {image} sh -c '{script}'"
    ))
    .ok();
}

#[track_caller]
fn answers(host: &Host, address: &str, name: &str) {
    let answer = eventually(&format!("{address} answers"), || {
        http::get(host.namespaces(), address, "/").ok()
    });
    assert_eq!(answer.body.trim(), name);
}

/// Kills the user's processes with this text in their command line, and waits for their end.
#[track_caller]
fn kill9(host: &Host, user: &User<'_>, text: &str) {
    let pids = user.processes(text);
    assert!(!pids.is_empty(), "no process {text}");
    for pid in &pids {
        host.sh(&format!("kill -9 {pid}")).ok();
    }
    eventually(&format!("{text} has ended"), || {
        let left = user.processes(text);
        left.iter().all(|pid| !pids.contains(pid)).then_some(())
    });
}

#[test]
fn a_user_pulls_and_runs_containers() {
    let mut host = tests::host!();
    let upper = Layer::new()
        .whiteout("bin/notexec")
        .file("srv/.wh..wh..opq", 0o644, "")
        .file("srv/new", 0o644, "")
        .device("var/null", 1, 3);
    let image = Image::busybox().layer(upper, Compression::Gzip);
    let image = host.registry().push("layered", "latest", &image);
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    let run = |options: &str, script: &str| {
        ann.minictl(format!("run --rm {options} {image} sh -c '{script}'"))
    };

    // The registry is on the host's loopback. A credential helper finds the user's secrets by the
    // user ID.
    ann.sh(&format!(
        r#"mkdir .docker; echo '{{"credsStore": "own"}}' > .docker/config.json
        printf '#!/bin/sh\nid -un > asked-by; echo credentials not found in native keychain; exit 1' > docker-credential-own
        chmod +x docker-credential-own
        PATH=$PATH:$HOME minictl pull -q {image} >&2; rm -r .docker; cat asked-by"#
    ))
    .ok()
    .prints("ann");
    run(
        "--network none",
        "test ! -e /bin/notexec; ls /srv; stat -c %u /home/alice; rm -r /home; mkdir /home; ls /home; head -c 1 /dev/zero | wc -c",
    )
    .ok()
    .prints("new\n1000\n1");

    // Several first commands at once share one namespace.
    let names = ["one", "two", "three"];
    let start = |name| {
        ann.spawn(format!(
            "run -d --init --name {name} --network none -v data:/data -v ./out:/out {image} sh -c 'echo up; exec sleep 1000'"
        ))
    };
    for running in names.map(start) {
        running.wait().ok();
    }
    for name in names {
        let script = format!("exec {name} sh -c 'echo {name} >> /data/all'");
        ann.minictl(script).ok();
    }
    run("--network none -v data:/data", "cat /data/all")
        .ok()
        .prints("one\ntwo\nthree");
    ann.minictl("exec one sh -c 'touch /out/root /out/alice; chown alice /out/alice'")
        .ok();
    let owner = |name: &str| ann.home.join("out").join(name).metadata().unwrap().uid();
    assert_eq!((owner("root"), owner("alice")), (ann.id, 700_999));
    ann.minictl("exec -u alice one id -u").ok().prints("1000");
    ann.minictl("top one").ok().has("sleep 1000");
    ann.minictl(format!("debug --image {image} one sh -c 'sleep 1; ps'"))
        .ok()
        .has("sleep 1000");
    run("--network none --pid container:one", "ps")
        .ok()
        .has("sleep 1000");
    ann.minictl(format!(
        "run -d --name again --network none --restart on-failure --health-cmd true --health-interval 100ms {image} \
         sh -c 'mkdir /ran && exit 1; exec sleep 1000'"
    ))
    .ok();
    eventually("it is restarted and healthy", || {
        let state = ann.minictl("inspect -f {{.RestartCount}},{{.State.Health.Status}} again");
        (state.text() == "1,healthy").then_some(())
    });
    ann.minictl("rm -f again").ok();
    ann.minictl("stop one").ok();
    ann.minictl("logs one").ok().prints("up");
    ann.minictl("info -f {{.Rootless}},{{.CgroupDriver}},{{.ContainersRunning}}")
        .ok()
        .prints("true,none,2");

    // No cgroup is delegated here.
    for command in ["pause two", "stats", "update --memory 64m two"] {
        ann.minictl(command).refused(1, &["cgroup v2"]);
    }
    run("--network none --memory 64m", "true").refused(125, &["memory", "not delegated"]);
    run("--pid host", "true").refused(125, &["--pid host needs root"]);
    ann.minictl("doctor").code(1).has("no cgroup is delegated");

    // The containers end with their monitors, and the next command starts afresh.
    kill9(&host, &ann, "monitor");
    eventually("the containers have exited", || {
        ann.minictl("ps -q").ok().stdout.is_empty().then_some(())
    });
    ann.minictl("start two").ok();
    ann.minictl("rm -f one two three").ok();
    ann.minictl("volume rm data").ok();
    ann.minictl(["rmi", &image]).ok();
}

#[test]
fn a_user_copies_files_and_makes_images() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    ann.minictl(format!(
        "run --name base --network none {image} sh -c 'rm -r /srv /bin/notexec; mkdir /srv; touch /srv/own; chown alice /srv/own'"
    ))
    .ok();
    ann.sh("echo hello > note; minictl cp note base:/srv; minictl cp base:/srv copied; stat -c %U copied/own")
        .ok()
        .prints("ann");
    ann.minictl("diff base").ok().has("D /bin/notexec");

    // Root gets the same files, with the owners that they have in the container.
    let name = "127.0.0.1:5000/of-ann";
    ann.sh(&format!(
        "minictl commit base {name}; minictl rm base; minictl save -o image.tar {name}; minictl rmi {name}
         minictl load -i image.tar; minictl push {name}"
    ))
    .ok();
    let check = format!(
        "run --rm --network none {name} sh -c 'test ! -e /bin/notexec && stat -c %n:%u /srv/*'"
    );
    for output in [ann.minictl(check.as_str()), host.minictl(check)] {
        output.ok().prints("/srv/note:0\n/srv/own:1000");
    }
}

#[test]
fn a_user_builds_an_image_and_runs_a_compose_file() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    let dockerfile = format!(
        "FROM {image}\nARG TEXT\nRUN rm -r /srv && mkdir /srv && echo $TEXT > /srv/index.html\nCOPY --chown=alice Dockerfile /srv/\n"
    );
    let compose = "services: {web: {image: site, command: httpd -f -h /srv, init: true, ports: ['8080:80'], volumes: ['./data:/data']}}";
    ann.sh("mkdir site").ok();
    host.write_file("ann/site/Dockerfile", dockerfile);
    host.write_file("ann/site/compose.yaml", compose);
    for text in ["first", "second"] {
        ann.sh(&format!(
            "cd site; minictl build -q -t site --build-arg TEXT={text} .; minictl up -d"
        ))
        .ok();
        answers(&host, "127.0.0.1:8080", text);
    }
    ann.sh("cd site; minictl compose exec -T web sh -c 'stat -c %n:%U /srv/*'")
        .ok()
        .prints("/srv/Dockerfile:alice\n/srv/index.html:root");
    ann.sh("cd site; minictl down").ok();
}

#[test]
fn containers_of_a_user_have_networks_and_ports() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    let peer = Peer::join(&host);
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    let run = |network: &str, command: &str| {
        ann.minictl(format!("run --rm --network {network} {image} {command}"))
    };
    let resolv_conf = host.write_file("resolv.conf", "nameserver 127.0.0.53\n");
    host.sh(&format!(
        "mount --bind {} /etc/resolv.conf",
        resolv_conf.display()
    ))
    .ok();
    name_server(host.namespaces(), "127.0.0.53", 9);
    ann.minictl("network create own").ok();
    web(&ann, "web", &image, "--network own -p 8080:80");
    answers(&host, "127.0.0.1:8080", "web");
    answers(&host, "[::1]:8080", "web");
    let from_outside = http::get(peer.namespaces(), "192.0.2.1:8080", "/").unwrap();
    assert_eq!(from_outside.body.trim(), "web");
    run("own", "fetch web 80 /").ok().has("web");
    run("own", "nslookup -type=a far.example.test").has("203.0.113.9");
    let container = ann.minictl("inspect -f {{.State.Pid}} web").ok().text();
    confined_user(holder_of_dns_socket(&container));

    // Other hosts are reached; the host's loopback only from the host's network.
    let outside = peer
        .namespaces()
        .enter(|| TcpListener::bind("192.0.2.2:7").unwrap());
    std::thread::spawn(move || {
        for mut client in outside.incoming().flatten() {
            let _ = writeln!(client, "{}", client.peer_addr().unwrap().ip());
        }
    });
    let goes_out = || ann.minictl("exec web nc 192.0.2.2 7").stdout.trim() == Peer::HOST;
    assert!(goes_out());
    ann.minictl("exec web nc -w 1 169.254.2.2 5000").code(1);
    run("host", "fetch 127.0.0.1 5000 /v2/").ok().has("{}");

    let probe = host.path("bin/probe");
    ann.minictl(format!(
        "run -d --name echo -p 127.0.0.1:5353:53/udp -v {}:/probe:ro {image} /probe udp 53",
        probe.display()
    ))
    .ok();
    let client = host
        .namespaces()
        .enter(|| UdpSocket::bind("127.0.0.1:0").unwrap());
    client
        .set_read_timeout(Some(Duration::from_millis(200)))
        .unwrap();
    let mut reply = [0; 4];
    eventually("the datagram comes back", || {
        client.send_to(b"ping", "127.0.0.1:5353").ok()?;
        client.recv(&mut reply).ok()
    });
    assert_eq!(&reply, b"ping");

    run("own -p 8080:80", "true").refused(125, &["8080", "web"]);
    run("own -p 5000:80", "true").refused(125, &["5000"]);
    run("own -p 80:80", "true").refused(125, &["net.ipv4.ip_unprivileged_port_start=80"]);

    // A client that keeps its connection does not keep the port.
    let mut idle = host
        .namespaces()
        .enter(|| TcpStream::connect("127.0.0.1:8080").unwrap());
    answers(&host, "127.0.0.1:8080", "web");
    ann.minictl("restart -t 0 web").ok();
    answers(&host, "127.0.0.1:8080", "web");
    assert_eq!(idle.read(&mut [0]).unwrap_or_default(), 0);

    kill9(&host, &ann, "slirp4netns");
    eventually("there is a way out again", || goes_out().then_some(()));
    kill9(&host, &ann, "internal uplink");
    ann.minictl("ps").ok();
    answers(&host, "127.0.0.1:8080", "web");
    assert!(goes_out());

    ann.minictl("rm -f web echo").ok();
    ann.minictl("network rm own").ok();
    host.sh("umount /etc/resolv.conf").ok();
}

#[test]
fn a_user_reaches_the_cluster_but_no_containers_of_others() {
    let mut host = tests::host!();
    let image = host.busybox();
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    let bob = accounts.user("bob");
    host.minictl(format!(
        "run -d --name roots --network none {image} sleep 1000"
    ))
    .ok();
    web(&ann, "anns", &image, "");
    let pid_of_ann = ann.minictl("inspect -f {{.State.Pid}} anns").ok().text();
    let address = ann
        .minictl("inspect -f {{.NetworkSettings.IPAddress}} anns")
        .ok()
        .text();

    bob.minictl("ps -aq").ok().prints("");
    for (data, run) in [
        (host.data_root(), host.run_root()),
        (ann.data_root(), ann.run_root()),
    ] {
        for (option, root) in [("--data-root", &data), ("--run-root", &run)] {
            let root = root.display().to_string();
            bob.minictl([option, &root, "ps"])
                .refused(1, &["can't use", &root]);
        }
    }
    for pid in [host.inspect("roots", "/State/Pid").to_string(), pid_of_ann] {
        for attempt in [
            "nsenter --all --target PID true",
            "ls /proc/PID/root/",
            "kill -0 PID",
        ] {
            assert_ne!(bob.sh(&attempt.replace("PID", &pid)).code, 0, "{attempt}");
        }
    }
    // Root of a privileged container is still only bob.
    let script = format!(
        "ls /host{}/containers || ls /host{} || nc -w 1 {address} 80 || echo denied",
        host.data_root().display(),
        ann.data_root().display(),
    );
    bob.minictl([
        "run",
        "--rm",
        "--privileged",
        "-v",
        "/:/host",
        &image,
        "sh",
        "-c",
        &script,
    ])
    .ok()
    .prints("denied");

    // The daemon's socket is in root's run root, whoever asks.
    let mut minid = host.command(tests::host::binary("minid"));
    minid
        .env("MINI_RUN_ROOT", "/run/mini")
        .env("MINI_DATA_ROOT", host.path("node"))
        .args(["--socket-group", "users"]);
    let minid = Running::start(minid);
    eventually("minid answers", || {
        let state = ann.minictl("info -f {{.Swarm.LocalNodeState}}").ok();
        let refusal = ann.minictl("node ls").stderr;
        (state.text() == "inactive" && refusal.contains("cluster init")).then_some(())
    });
    minid.signal(libc::SIGTERM);
    minid.wait().ok();

    ann.minictl("rm -f anns").ok();
    host.minictl("rm -f roots").ok();
}

#[test]
fn missing_prerequisites_are_named() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    let foreign = Layer::new().entry("far", EntryType::Regular, 0o644, (70_000, 0), "", &[]);
    let foreign = Image::new().layer(foreign, Compression::Gzip);
    let foreign = host.registry().push("foreign", "latest", &foreign);
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    let carl = accounts.user("carl");

    let remedy = "usermod --add-subuids 865536-931071 --add-subgids 865536-931071 carl";
    carl.minictl("ps").refused(1, &[remedy]);
    carl.minictl("doctor").code(1).has(remedy);
    ann.sh("PATH=${PATH%%:*} minictl ps")
        .refused(1, &["install the package uidmap"]);
    ann.sh("unshare --map-current-user --keep-caps sh -c 'echo 0 > /proc/sys/user/max_user_namespaces; minictl ps'")
        .refused(1, &["sysctl user.max_user_namespaces=15000"]);
    let pulled = ann.minictl(["pull", "-q", &foreign]).code(1);
    assert!(
        pulled
            .stderr
            .contains("70000:0 is beyond your subordinate IDs"),
        "{}",
        pulled.stderr
    );

    ann.minictl(["pull", "-q", &image]).ok();
    let run = format!("run --rm {image} true");
    host.sh("chmod 600 /dev/net/tun").ok();
    ann.minictl(run.as_str())
        .refused(125, &["chmod 666 /dev/net/tun"]);
    host.sh("mount --bind /dev/null /usr/bin/slirp4netns").ok();
    let remedy = "install the package slirp4netns";
    ann.minictl(run).refused(125, &[remedy, "--network host"]);
    ann.minictl("doctor").code(1).has(remedy);
    host.sh("umount /usr/bin/slirp4netns").ok();
}

#[test]
fn a_delegated_cgroup_is_used() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    let mut hierarchies = tests::leaks::hierarchies().into_iter();
    let unified = hierarchies.find(|root| root.join("cgroup.controllers").exists());
    let unified = unified.expect("this test needs cgroup v2, alone or beside v1");
    // What systemd does for user@.service.
    let parent = format!("{}/ann", host.cgroup_parent());
    let delegated = format!("{}{parent}", unified.display());
    host.sh(&format!(
        "mkdir -p {delegated}/shell; chown -R ann {delegated}"
    ))
    .ok();
    let script = format!(
        "minictl pull -q {image} >&2
         minictl run -d --name web {image} sleep 1000 >&2
         minictl pause web >&2
         minictl inspect -f {{{{.State.Status}}}} web
         minictl unpause web >&2
         minictl exec web grep ^0:: /proc/self/cgroup
         minictl info -f {{{{.CgroupDriver}}}}
         minictl rm -f web >&2"
    );
    let mut session = ann.command("sh");
    session
        .args(["-ec", &format!("read moved; {script}")])
        .env("MINI_CGROUP_PARENT", format!("{parent}/mini"));
    let mut session = Running::start(session);
    std::fs::write(
        format!("{delegated}/shell/cgroup.procs"),
        session.pid().to_string(),
    )
    .unwrap();
    session.write("\n");
    session.wait().ok().prints("paused\n0::/\ncgroupfs");
    eventually("all processes of the user have ended", || {
        ann.processes("").is_empty().then_some(())
    });
    host.resources().remove_cgroups();
}
