//! Clients that only wait learn that the host of their server is gone.

use tests::Cluster;
use tests::databases::{self, IMAGE, set_up};

/// It keeps each connection open, and sends nothing after a greeting.
const SERVER: &str = r#"
import socket
server = socket.create_server(("::", 7000), family=socket.AF_INET6, dualstack_ipv6=True)
clients = []
while True:
    clients.append(server.accept()[0])
    clients[-1].sendall(b"x")
"#;

/// It connects to each argument, and then prints how each connection ends, and the next attempt.
const CLIENT: &str = r#"
import socket, sys
def connect(target):
    host, port = target.rsplit(":", 1)
    connection = socket.create_connection((host, int(port)), 10)
    connection.recv(1)
    connection.settimeout(None)
    return connection
def outcome(action):
    try: return action() and "works"
    except OSError as error: return type(error).__name__
connections = {target: connect(target) for target in sys.argv[1:]}
print("connected", flush=True)
for target, connection in connections.items():
    ending = outcome(lambda: connection.recv(1))
    while (attempt := outcome(lambda: connect(target))) == "TimeoutError": pass
    print(target, ending, attempt, flush=True)
"#;

#[test]
fn a_waiting_client_gets_a_reset_when_the_host_of_its_server_dies() {
    let Some(mut cluster) = Cluster::start(1, 2) else {
        return;
    };
    let registry = cluster.registry(&["node1", "node2", "node3"]);
    registry.push("databases", "latest", &databases::image());
    let server = cluster.host().write_file("server.py", SERVER);
    let client = cluster.host().write_file("client.py", CLIENT);
    let programs = format!("{}/usr", set_up("databases")).into();
    let mounts = [
        (programs, "/usr"),
        (server, "/server.py"),
        (client, "/client.py"),
    ]
    .map(|(source, target)| format!("--mount type=bind,ro,source={source:?},target={target}"))
    .join(" ");
    let create = |name: &str, options: &str, command: String| {
        let words = format!(
            "service create -q --name {name} --network net --stop-signal KILL --restart-condition none \
             --update-monitor 100ms {mounts} {options} {IMAGE} python3 {command}"
        );
        cluster.sh("node1", &format!("minictl {words}")).ok();
    };

    // `db` stays with its node, and `cache` goes to another one.
    cluster
        .on("node1", "network create -d overlay --ipv6 net")
        .ok();
    cluster
        .on("node1", "node update --availability pause node2")
        .ok();
    let away = "--constraint node.hostname!=node1";
    let serve = || "/server.py".to_owned();
    create(
        "db",
        &format!("{away} --mount source=rows,target=/data -p 3001:7000"),
        serve(),
    );
    create("cache", away, serve());
    cluster
        .on("node1", "node update --availability active node2")
        .ok();

    let address = cluster.on("node1", "node inspect self -f {{.Status.Addr}}");
    let published = format!("{}:3001", address.ok().text());
    let targets = format!("db:7000 tasks.db:7000 cache:7000 {published}");
    let here = "--constraint node.hostname==node1";
    create("client", here, format!("/client.py {targets}"));
    let log = || cluster.on("node1", "service logs --raw client").ok().text();
    cluster.eventually("the client is connected", || {
        log().contains("connected").then_some(())
    });

    cluster.lab("partition", ["node3"]).ok();
    let log = cluster.eventually("all connections have ended", || {
        Some(log()).filter(|log| log.contains(&published))
    });
    assert_eq!(log.matches("ConnectionResetError").count(), 4, "{log}");
    assert!(
        log.contains("db:7000 ConnectionResetError ConnectionRefusedError"),
        "{log}"
    );
}
