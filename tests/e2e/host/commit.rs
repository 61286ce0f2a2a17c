//! The writable layer of a container: `diff`, `commit`, `export`, `import` and sizes.

use serde_json::json;

use crate::host::copy::script;

const CHANGE: &str = "rm /bin/notexec; rm -r /srv/data; mkdir /srv/data; echo new >/srv/data/new; \
    ln /srv/data/new /tmp/same; echo volume >/v/file; echo ready; exec sleep 1000";
const LOOK: &str = "ls /srv/data /v; stat -c %h /tmp/same; test ! -e /bin/notexec";
const SEEN: &str = "/srv/data:\nnew\n\n/v:\n2";

#[test]
fn a_container_becomes_an_image() {
    let mut host = tests::host!();
    let image = host.busybox();
    let options = "--name web --network none --init -v /v -e A=1 -l k=v --expose 80";
    host.minictl(format!("run -d {options} {image} sh -c '{CHANGE}'"))
        .ok();
    host.wait_for_log("web", "ready");
    host.minictl("diff web").ok().prints(
        "C /bin\nD /bin/notexec\nC /srv\nC /srv/data\nA /srv/data/new\nD /srv/data/seed\nC /tmp\nA /tmp/same\nA /v",
    );
    host.minictl("ps -s").ok().has("SIZE").has("4B (virtual ");
    host.minictl("ps --format {{.Size}}")
        .ok()
        .has("4B (virtual ");
    host.minictl("inspect -s -f {{.SizeRw}} web")
        .ok()
        .prints("4");

    host.minictl("commit -c 'RUN true' web bad")
        .refused(1, &["RUN true"]);
    host.minictl("commit web Bad").refused(1, &["Bad"]);
    let id = host.minictl("commit -a Ada -m first -c 'ENV B=2' -c 'CMD echo $A$B' web mine:1");
    let id = id.ok().text();
    assert_eq!(host.inspect("web", "/State/Status"), "running");
    let made = &host.minictl("image inspect mine:1").ok().json()[0];
    assert_eq!(made["Id"], id);
    assert_eq!(made["Config"]["Labels"], json!({"k": "v"}));
    assert_eq!(made["Config"]["ExposedPorts"], json!({"80/tcp": {}}));
    assert_eq!(made["Config"]["Volumes"], json!({"/v": {}}));
    host.minictl("run --rm --network none mine:1")
        .ok()
        .prints("12");

    let archive = host.path("c.tar");
    let archive = archive.display();
    host.minictl(format!("export -o {archive} web")).ok();
    host.sh(&format!(
        "tar -tf {archive} | grep -E '^(dev/.|etc/mtab|v/)'"
    ))
    .ok()
    .prints("v/");
    host.minictl(format!("import {archive} flat:1")).ok();
    host.minictl("kill web").ok();
    script(
        &host,
        "minictl export web | gzip -1 | minictl import -c 'USER alice' - flat:2",
    )
    .ok();
    host.minictl("rm -v web").ok();
    host.minictl(format!("rmi {image}")).ok();
    host.minictl("image prune -f").ok();
    for name in ["mine:1", "flat:1", "flat:2"] {
        host.minictl(format!("run --rm --network none {name} sh -c '{LOOK}'"))
            .ok()
            .prints(SEEN);
    }
    host.minictl("run --rm --network none flat:2 id -un")
        .ok()
        .prints("alice");
    script(
        &host,
        &format!("head -c 9000 {archive} | minictl import - cut"),
    )
    .refused(1, &["ends"]);
    host.minictl("image inspect cut").code(1);
}

#[test]
fn the_next_command_resumes_a_container_that_a_killed_commit_has_paused() {
    let mut host = tests::host!();
    let image = host.busybox();
    // Zeros that take no space, but long to compress.
    let large = "truncate -s 100G /large; echo ready; exec sleep 1000";
    host.minictl(format!(
        "run -d --name web --network none {image} sh -c '{large}'"
    ))
    .ok();
    host.wait_for_log("web", "ready");
    let commit = host.spawn("commit web large");
    host.wait_for_status("web", "paused");
    commit.kill9();
    assert_eq!(host.inspect("web", "/State/Status"), "running");
    host.minictl("image inspect large").code(1);
    host.minictl("rm -f web").ok();
}
