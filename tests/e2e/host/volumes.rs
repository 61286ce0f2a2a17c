//! Volumes, bind mounts and tmpfs mounts.

use std::net::UdpSocket;

use serde_json::json;
use tests::Host;
use tests::image::{Compression, Image, Layer};
use tests::peer::Peer;

#[track_caller]
fn sh(host: &Host, image: &str, options: &[&str], script: &str) -> tests::Output {
    let mut line = vec!["run", "--rm", "--network", "none"];
    line.extend(options);
    line.extend([image, "sh", "-c", script]);
    host.minictl(line)
}

#[testkit::settings(tier = quick)]
#[test]
fn a_named_volume_is_kept_and_shared() {
    let mut host = tests::host!();
    let image = host.busybox();
    sh(
        &host,
        &image,
        &["-v", "store:/store"],
        "echo kept > /store/file",
    )
    .ok();
    sh(
        &host,
        &image,
        &["-v", "store:/elsewhere:ro"],
        "cat /elsewhere/file; touch /elsewhere/x || echo read-only",
    )
    .ok()
    .prints("kept\nread-only");
    sh(
        &host,
        &image,
        &["--mount", "type=volume,source=store,target=/m,readonly"],
        "cat /m/file",
    )
    .ok()
    .prints("kept");
    host.minictl("volume ls -q").ok().prints("store");
    let path = host
        .minictl("volume inspect -f {{.Mountpoint}} store")
        .ok()
        .text();
    assert_eq!(
        std::fs::read_to_string(format!("{path}/file")).expect("the file on the host"),
        "kept\n"
    );
    host.minictl("volume rm store").ok().prints("store");
    host.minictl("volume rm store").refused(1, &["store"]);
}

#[testkit::settings(tier = quick)]
#[test]
fn an_empty_volume_is_filled_with_files_of_the_image() {
    let mut host = tests::host!();
    let image = host.busybox();
    let look = "cat /srv/data/seed; stat -c '%a %u:%g' /srv/data /srv/data/seed";
    sh(&host, &image, &["-v", "copied:/srv/data"], look)
        .ok()
        .prints("from the image\n750 1000:50\n640 1000:50");
    sh(
        &host,
        &image,
        &["-v", "copied:/srv/data"],
        "echo own > /srv/data/seed",
    )
    .ok();
    sh(
        &host,
        &image,
        &["-v", "copied:/srv/data"],
        "cat /srv/data/seed",
    )
    .ok()
    .prints("own");
    sh(
        &host,
        &image,
        &["-v", "bare:/srv/data:nocopy"],
        "ls -A /srv/data",
    )
    .ok()
    .prints("");
    host.minictl("volume rm copied bare").ok();
}

#[test]
fn copy_up_cannot_leave_the_image() {
    let mut host = tests::host!();
    let secret = host.write_file("secret/key", "of the host\n");
    let target = secret.parent().expect("a directory").display().to_string();
    let hostile = Image::busybox().layer(
        Layer::new()
            .symlink("srv/out", &target)
            .symlink("srv/up", "../../../../../../etc"),
        Compression::Gzip,
    );
    let image = host.registry().push("hostile", "1", &hostile);
    let seen = sh(
        &host,
        &image,
        &["-v", "v1:/srv/out"],
        &format!("cat {target}/key; ls -A /srv/out/ | wc -l"),
    );
    assert!(!seen.stdout.contains("of the host"), "{seen}");
    sh(
        &host,
        &image,
        &["-v", "v2:/srv/up"],
        "cat /srv/up/passwd | head -1",
    )
    .ok()
    .prints("root:x:0:0:root:/root:/bin/sh");
    host.minictl("volume rm v1 v2").ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn a_bind_mount_shows_the_hosts_files() {
    let mut host = tests::host!();
    let image = host.busybox();
    let file = host.write_file("shared/file", "outside\n");
    let directory = file.parent().expect("a directory").display().to_string();
    sh(
        &host,
        &image,
        &["-v", &format!("{directory}:/in")],
        "cat /in/file; echo inside > /in/new",
    )
    .ok()
    .prints("outside");
    assert_eq!(
        std::fs::read_to_string(format!("{directory}/new")).expect("the new file"),
        "inside\n"
    );
    sh(
        &host,
        &image,
        &["-v", &format!("{directory}:/in:ro")],
        "touch /in/x || echo read-only",
    )
    .ok()
    .prints("read-only");
    sh(
        &host,
        &image,
        &["-v", &format!("{}:/etc/one", file.display())],
        "cat /etc/one",
    )
    .ok()
    .prints("outside");
    sh(
        &host,
        &image,
        &["--mount", &format!("type=bind,src={directory},dst=/in,ro")],
        "cat /in/file",
    )
    .ok()
    .prints("outside");
    let missing = host.path("missing").display().to_string();
    sh(
        &host,
        &image,
        &["--mount", &format!("type=bind,src={missing},dst=/in")],
        "true",
    )
    .refused(125, &[&missing]);
    sh(
        &host,
        &image,
        &["-v", &format!("{missing}:/in")],
        "ls -A /in",
    )
    .ok()
    .prints("");
    assert!(
        host.path("missing").is_dir(),
        "-v makes the directory, as Docker does"
    );
}

#[test]
fn read_only_mounts_include_submounts() {
    let mut host = tests::host!();
    let image = host.busybox();
    let directory = host.path("tree").display().to_string();
    host.sh(&format!("mkdir -p {directory}/below; mount -t tmpfs none {directory}/below; touch {directory}/below/there")).ok();
    sh(
        &host,
        &image,
        &["-v", &format!("{directory}:/in:ro")],
        "ls /in/below; touch /in/below/x || echo read-only",
    )
    .ok()
    .prints("there\nread-only");
    host.sh(&format!("umount {directory}/below")).ok();
}

#[test]
fn tmpfs_mounts_are_in_memory() {
    let mut host = tests::host!();
    let image = host.busybox();
    sh(
        &host,
        &image,
        &["--tmpfs", "/fast:size=1m,mode=1770"],
        "stat -c %a /fast; grep -c '^tmpfs /fast' /proc/mounts",
    )
    .ok()
    .prints("1770\n1");
    sh(
        &host,
        &image,
        &["--mount", "type=tmpfs,dst=/fast,tmpfs-size=1048576"],
        "df -k /fast | tail -1 | awk '{print $2}'",
    )
    .ok()
    .prints("1024");
}

#[test]
fn anonymous_volumes_are_removed_with_their_container() {
    let mut host = tests::host!();
    let image = host.registry().push(
        "declares",
        "1",
        &Image::busybox().configured(json!({"Volumes": {"/srv/data": {}}})),
    );
    sh(
        &host,
        &image,
        &[],
        "cat /srv/data/seed; mount | grep -c ' /srv/data '",
    )
    .ok()
    .prints("from the image\n1");
    host.minictl("volume ls -q").ok().prints("");
    host.minictl(format!("run --name one --network none {image} true"))
        .ok();
    assert_eq!(host.minictl("volume ls -q").ok().lines().len(), 1);
    let other = sh(
        &host,
        &image,
        &["--volumes-from", "one"],
        "cat /srv/data/seed",
    )
    .ok();
    assert_eq!(other.text(), "from the image");
    host.minictl("rm -v one").ok();
    host.minictl("volume ls -q").ok().prints("");
    sh(&host, &image, &["-v", "/own"], "mount | grep -c ' /own '")
        .ok()
        .prints("1");
    host.minictl("volume ls -q").ok().prints("");
    host.minictl(format!("run --name two --network none {image} true"))
        .ok();
    host.minictl("rm two").ok();
    host.minictl("volume prune -f").ok();
    host.minictl("volume ls -q").ok().prints("");
}

#[test]
fn the_password_of_a_file_server_can_be_read_from_a_file() {
    let host = tests::host!();
    host.write_file("login", "username=u,password=word\n");
    host.script(
        "minictl volume create -o type=cifs -o device=//files/data -o o=@login data >&2
        minictl volume inspect -f {{.Options.o}} data; minictl volume rm data >&2",
    )
    .ok()
    .prints("username=u,password=word");
}

#[test]
fn a_volume_in_use_cannot_be_removed() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("volume create used").ok().prints("used");
    host.minictl(format!(
        "run -d --name user --network none -v used:/x {image} sleep 1000"
    ))
    .ok();
    host.minictl("volume rm used")
        .refused(1, &["used", "in use"]);
    host.minictl("rm -f user").ok();
    host.minictl("volume rm used").ok();
}

#[test]
fn the_device_of_a_volume_is_mounted_only_in_its_containers() {
    let mut host = tests::host!();
    let image = host.busybox();
    let file = host.write_file("export/file", "of the host\n");
    let directory = file.parent().expect("a directory");
    let create = |name: &str, device: &str| {
        let device = format!("device={device}");
        let words = ["volume", "create", "-o", "type=none", "-o", "o=bind", "-o"];
        let words = words.into_iter().chain([device.as_str(), name]);
        host.minictl(words.collect::<Vec<_>>()).ok().prints(name)
    };
    create("share", &directory.display().to_string());
    let script = "cat /x/file; echo new >/x/new";
    sh(&host, &image, &["-v", "share:/x"], script)
        .ok()
        .prints("of the host");
    let new = std::fs::read_to_string(directory.join("new"));
    assert_eq!(new.expect("the new file"), "new\n");

    // Two containers share a tmpfs, which disappears with the last of them.
    let memory = "source=memory,target=/m,volume-opt=type=tmpfs,volume-opt=device=tmpfs,\"volume-opt=o=size=1m,mode=700\"";
    let stays = "echo shared >/m/file; exec sleep 1000";
    let words = ["run", "-d", "--name", "one", "--network", "none", "--mount"];
    let words = words.into_iter().chain([memory, &image, "sh", "-c", stays]);
    host.minictl(words.collect::<Vec<_>>()).ok();
    let look = "until cat /other/file 2>/dev/null; do sleep 0.1; done; stat -c %a /other";
    sh(&host, &image, &["-v", "memory:/other:ro"], look)
        .ok()
        .prints("shared\n700");
    host.sh("grep -c /volumes/ /proc/self/mounts || true")
        .ok()
        .prints("0");
    host.minictl("rm -f one").ok();
    sh(&host, &image, &["-v", "memory:/m"], "ls -A /m")
        .ok()
        .prints("");

    let other = memory.replace("device=tmpfs", "device=elsewhere");
    sh(&host, &image, &["--mount", &other], "true").refused(125, &["memory", "other options"]);
    // Otherwise the next container that uses only its name would get other files.
    host.minictl("volume create -o type=tmpfs -o device=elsewhere memory")
        .refused(1, &["memory", "other options"]);
    host.minictl("volume create memory").ok().prints("memory");
    create("lost", "/nonexistent");
    sh(&host, &image, &["-v", "lost:/x"], "true").refused(125, &["volume lost", "/nonexistent"]);
    host.minictl("volume rm share memory lost").ok();
    assert!(
        directory.join("new").exists(),
        "the files are not the volume's"
    );
}

#[test]
fn a_start_that_waits_for_a_file_server_blocks_no_other_command() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    let options = "nameserver 192.0.2.2\noptions timeout:30 attempts:1\n";
    let resolv = host.write_file("resolv.conf", options);
    let resolv = resolv.display();
    host.sh(&format!("mount --bind {resolv} /etc/resolv.conf"))
        .ok();
    // A name server that never answers.
    let silent = peer
        .namespaces()
        .enter(|| UdpSocket::bind("192.0.2.2:53").expect("a port of the peer"));
    silent
        .set_read_timeout(Some(tests::wait::timeout()))
        .expect("a limit of time");
    host.minictl("volume create -o type=nfs -o device=:/x -o o=addr=nas.example.test far")
        .ok();
    host.minictl(format!(
        "create --name one --network none -v far:/far {image} true"
    ))
    .ok();
    let mut start = host.spawn("start one");
    silent
        .recv_from(&mut [0; 512])
        .expect("it looks for the server");
    host.minictl("rename one two").ok();
    host.minictl("rm -f two").ok();
    host.minictl("volume rm far").ok();
    assert!(!start.has_ended(), "it waits for the server all the while");
    start.kill9();
    host.sh("umount /etc/resolv.conf").ok();
}

#[test]
fn an_invalid_mount_is_refused() {
    let mut host = tests::host!();
    let image = host.busybox();
    for (option, value) in [
        ("-v", "relative/path:/x"),
        ("-v", "store:relative"),
        ("-v", "store:/x:nonsense"),
        ("-v", "bad name:/x"),
        ("-v", "store:/"),
        ("--mount", "type=nonsense,target=/x"),
        ("--mount", "type=bind,source=/tmp"),
        ("--mount", "target=/x,unknown=1"),
        ("--tmpfs", "relative"),
    ] {
        let done = host.minictl([
            "run",
            "--rm",
            "--network",
            "none",
            option,
            value,
            &image,
            "true",
        ]);
        assert!(
            done.code == 125 && !done.stderr.trim().is_empty(),
            "{option} {value}: {done}"
        );
    }
    host.minictl("volume ls -q").ok().prints("");
    assert!(host.containers().is_empty());
}
