//! The cluster view: containers of another node, through a manager.

use std::fs;

use tests::cluster_registry::BUSYBOX;

use super::Swarm;

pub(super) fn shows_all_nodes(swarm: &Swarm) {
    let api = &swarm.manager;
    let mut events = api
        .get("/events?filters=%7B%22container%22:[%22far%22]%7D")
        .is(200);
    let run = [
        "run",
        "-d",
        "--init",
        "--name",
        "far",
        BUSYBOX,
        "sh",
        "-c",
        "echo hello; exec sleep 1000",
    ];
    let id = swarm.cluster.on("node2", run).ok().text();
    let event = String::from_utf8(events.chunk().expect("an event")).expect("text");
    assert!(event.contains(r#""name":"node2/far""#), "{event}");

    assert_eq!(
        swarm.docker("ps -f name=far --format {{.Names}}"),
        "node2/far"
    );
    for name in ["far", "node2/far", &id] {
        assert_eq!(swarm.docker(["inspect", "-f", "{{.Id}}", name]), id);
    }
    swarm.wait_for(&["logs", "node2/far"], &["hello"]);
    let mut exec = api.spawn(["exec", "-i", "far", "sh", "-c", "cat; exit 3"]);
    exec.write("typed");
    exec.close_stdin();
    exec.wait().code(3).prints("typed");
    let stats = api
        .get("/containers/node2/far/stats?stream=0&one-shot=1")
        .is(200)
        .json();
    assert!(stats["memory_stats"]["usage"].as_u64() > Some(0), "{stats}");

    let content = "0123456789".repeat(50_000);
    let [sent, back] =
        ["sent", "back"].map(|name| swarm.cluster.host().path(name).display().to_string());
    fs::write(&sent, &content).expect("write a file");
    swarm.docker(["cp", &sent, "node2/far:/copy"]);
    swarm.docker(["cp", "far:/copy", &back]);
    assert!(fs::read_to_string(&back).expect("the copy") == content);

    swarm.docker("rm -f node2/far");
    api.get("/containers/far/json")
        .refused(404, "No such container");
}
