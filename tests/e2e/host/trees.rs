//! Images with unusual files where each container gets mounts.

use serde_json::{Value, json};
use tar::EntryType;
use tests::Host;
use tests::image::{Compression, Image, Layer};
use tests::images;

/// An image with a single program.
fn scratch() -> Layer {
    let program = std::fs::read(images::busybox()).expect("read busybox");
    Layer::new().file("busybox", 0o755, program)
}

/// Prints what every program needs in a container.
const LOOK: &str = "set -e
    /busybox grep -q localhost /etc/hosts; /busybox grep -q nameserver /etc/resolv.conf; /busybox cat /etc/hostname
    test -d /proc/1; test -d /sys/kernel; test -w /dev/shm; echo x > /dev/null; pwd -P";

#[track_caller]
fn starts(host: &mut Host, name: &str, tree: Layer, config: Value, options: &[&str], at: &str) {
    let image = Image::new()
        .layer(tree, Compression::Plain)
        .configured(config);
    let image = host.registry().push(name, "1", &image);
    let mut line = vec!["run", "--rm", "--network", "none", "--hostname", "inside"];
    line.extend(options);
    line.extend([image.as_str(), "/busybox", "sh", "-c", LOOK]);
    host.minictl(line).ok().prints(&format!("inside\n{at}"));
}

#[test]
fn missing_mount_points_are_created() {
    let mut host = tests::host!();
    let none = || json!({});
    starts(
        &mut host,
        "scratch",
        scratch(),
        none(),
        &["--read-only"],
        "/",
    );

    let links = scratch()
        .symlink("etc", "/system/etc")
        .symlink("proc", "/somewhere")
        .symlink("sys", "busybox")
        .symlink("dev", "../../../tmp")
        .symlink("work", "srv/made/here")
        .symlink("run", "/var/run")
        .symlink("data", "../volume");
    let work = json!({"WorkingDir": "/work", "Volumes": {"/data": {}, "/run/state": {}}});
    starts(
        &mut host,
        "links",
        links,
        work,
        &["--init"],
        "/srv/made/here",
    );

    let files = scratch()
        .file("etc", 0o600, "a file")
        .file("proc", 0o000, "a file")
        .file("sys", 0o644, [])
        .file("dev", 0o644, []);
    starts(&mut host, "files", files, none(), &[], "/");

    let within = scratch()
        .entry("etc", EntryType::Directory, 0o000, (7, 7), "", &[])
        .file("etc/hosts/in/the/way", 0o644, "a file")
        .symlink("etc/resolv.conf", "../run/systemd/resolve/stub-resolv.conf")
        .symlink("etc/hostname", "hostname")
        .file("dev/null", 0o644, "a file")
        .directory("dev/shm/below", 0o755)
        .entry("proc", EntryType::Directory, 0o700, (7, 7), "", &[]);
    let options = ["--tmpfs", "/run", "-w", "/new/work"];
    starts(&mut host, "within", within, none(), &options, "/new/work");
}

#[test]
fn links_in_an_image_cannot_reach_the_host() {
    let mut host = tests::host!();
    let outside = host.path("outside");
    std::fs::create_dir(&outside).expect("a directory of the host");
    let target = outside.display().to_string();
    let tree = scratch()
        .symlink("out", &target)
        .symlink("up", "../../../../../../..")
        .symlink("data", &format!("up{target}"));
    let image = Image::new().layer(tree, Compression::Plain);
    let image = host.registry().push("out", "1", &image);
    let line = [
        "run",
        "--rm",
        "--network",
        "none",
        "-v",
        "/out/new",
        "-v",
        "/data/new",
        &image,
    ];
    let mut line = line.to_vec();
    line.extend(["/busybox", "touch", "/out/new/file", "/data/new/file"]);
    host.minictl(line).ok();
    let there = std::fs::read_dir(&outside).expect("the directory").count();
    assert_eq!(there, 0, "nothing is made outside");
}

#[test]
fn a_directory_cannot_be_mounted_on_a_file() {
    let mut host = tests::host!();
    let image = host.registry().push(
        "plain",
        "1",
        &Image::new().layer(scratch(), Compression::Plain),
    );
    let run = |volume: &str| {
        let line = [
            "run",
            "--rm",
            "--network",
            "none",
            "-v",
            volume,
            &image,
            "/busybox",
            "true",
        ];
        host.minictl(line)
    };
    run("data:/busybox").refused(
        125,
        &["_data is a directory", "/busybox is not a directory"],
    );
    host.minictl("volume rm data").ok();
}
