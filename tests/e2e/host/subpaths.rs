//! Mounts of a part of a volume.

use tests::docker_socket::DockerSocket;

#[test]
fn a_subpath_shows_only_its_part_of_a_volume() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    host.script(
        "mkdir device; minictl volume create -o type=none -o o=bind -o device=$PWD/device bound",
    )
    .ok();
    for volume in ["plain", "bound"] {
        let whole = |script: &str| {
            host.script(&format!(
                "minictl run --rm -v {volume}:/v -w /v {image} sh -ec '{script}'"
            ))
            .ok()
        };
        let part = |rest: &str| format!("--mount src={volume},volume-subpath={rest} {image}");
        let run =
            |rest: &str, command: &str| host.minictl(format!("run --rm {} {command}", part(rest)));
        whole("mkdir a empty; echo hello >a/file; ln -s a in; ln -s .. out");
        run("in/file,dst=/m", "cat /m").ok().prints("hello");
        run("a,dst=/m,ro", "touch /m/new").code(1);
        run("out,dst=/m", "true").refused(125, &["leads out"]);
        run("../a,dst=/m", "true").refused(125, &["within the volume"]);
        run("absent,dst=/m", "true").refused(125, &["does not exist"]);
        run("empty,dst=/etc", "true").ok();

        socket
            .docker(format!("run -d --name web {} sleep 1000", part("a,dst=/m")))
            .ok();
        host.minictl("exec web ls /m").ok().prints("file");
        whole("test -f empty/passwd");
        host.script("minictl stop -t0 web; minictl cp web:/m/file copy; cat copy")
            .ok()
            .has("hello");
        whole("mv a b; ln -s / a");
        host.minictl("start web").refused(1, &["leads out"]);
        host.minictl("rm web").ok();
    }
    host.write_file(
        "shop/compose.yaml",
        format!(
            "
volumes: {{plain: {{external: true}}}}
services:
  a:
    image: {image}
    network_mode: none
    volumes: [{{type: volume, source: plain, target: /m/, volume: {{subpath: b}}}}]"
        ),
    );
    host.script("cd shop; minictl compose run --rm a ls /m")
        .ok()
        .prints("file");
}
