//! The members of a group keep their addresses, and outlast their peers. The real databases are in
//! `tests/applications`.

use tests::Cluster;
use tests::databases::{programs, version};

use crate::services::applications::in_shop;

/// Each member tells its client's address. It waits for its stop signal as MongoDB does, and is
/// healthy while it reaches a peer.
const PEERS: &str = r#"
x-peer: &peer
  image: 127.0.0.1:5000/databases:${VERSION:-1}
  command:
    - python3
    - -uc
    - |
      import signal, socket, threading, time
      signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
      def stop():
          signal.sigwait([signal.SIGTERM])
          time.sleep(int(open("/data/stop-time").read()))
          open("/data/stopped", "w").close()
      def serve():
          server = socket.create_server(("", 7000))
          while True:
              client, (address, _) = server.accept()
              client.sendall(address.encode())
              client.close()
      open("/data/stop-time", "w").write("0")
      threading.Thread(target=serve, daemon=True).start()
      stopper = threading.Thread(target=stop)
      stopper.start()
      stopper.join()
  healthcheck:
    interval: 1s
    start_period: 1m
    start_interval: 500ms
    timeout: 20s
    retries: 2
    test:
      - CMD
      - python3
      - -c
      - |
        import socket
        for name in {"m1", "m2", "m3"} - {socket.gethostname()}:
            try: socket.create_connection((name, 7000), 5).recv(1); break
            except OSError: pass
        else: exit(1)
services:
"#;

const PEER_SERVICES: &str = "
  m1: {<<: *peer, hostname: m1, volumes: ['data-1:/data', '$PROGRAMS']}
  m2: {<<: *peer, hostname: m2, volumes: ['data-2:/data', '$PROGRAMS']}
  m3: {<<: *peer, hostname: m3, volumes: ['data-3:/data', '$PROGRAMS']}
volumes: {data-1: {name: data-1}, data-2: {name: data-2}, data-3: {name: data-3}}
";

const PEER_SLOTS: &str = "
  m:
    <<: *peer
    hostname: 'm{{.Task.Slot}}'
    deploy: {replicas: 3}
    volumes: ['data:/data', '$PROGRAMS']
volumes: {data: {name: 'data-{{.Task.Slot}}'}}
";

/// `member N COMMAND` runs in a member. `addresses` prints what each name resolves to, and fails
/// unless each member's peer sees it connect from there.
const PEER_COMMANDS: &str = r#"
    task() { if grep -q Task.Slot compose.yaml; then echo shop_m.$1; else echo shop_m$1.1; fi; }
    member() { minictl service exec "$(task $1)" "${@:2}"; }
    addresses() {
        for number in 1 2 3; do
            peer=$((number % 3 + 1))
            known=$(member $peer python3 -c "import socket; print(socket.gethostbyname('m$number'))")
            seen=$(member $number python3 -c "import socket
print(socket.create_connection(('m$peer', 7000), 10).recv(99).decode())")
            [ "${known:-none}" = "$seen" ] || return 1
            echo $known
        done
    }
    node_of() { minictl volume ls --cluster --format '{{.Name}} {{.Node}}' | awk -v name=data-$1 '$1 == name { print $2 }'; }
    are_apart() { [ "$(for number in 1 2 3; do node_of $number; done | sort -u | wc -l)" = 3 ]; }
"#;

fn start_peers(members: &str) -> Option<Cluster> {
    let mut cluster = Cluster::start(1, 2)?;
    let registry = cluster.registry(&["node1", "node2", "node3"]);
    for number in ["1", "2"] {
        registry.push("databases", number, &version(number));
    }

    let host = cluster.host();
    host.write_file("shop/compose.yaml", format!("{PEERS}{members}"));
    host.write_file("shop/.env", format!("PROGRAMS={}", programs()));
    with_peers(&cluster, "minictl up -d --wait; eventually are_apart");
    Some(cluster)
}

#[track_caller]
fn with_peers(cluster: &Cluster, script: &str) {
    in_shop(cluster, "node1", &format!("{PEER_COMMANDS}{script}"));
}

fn keep_addresses(members: &str) {
    let Some(cluster) = start_peers(members) else {
        return;
    };
    let script = r#"
        before=$(addresses)
        refuses ConnectionRefusedError member 1 python3 -c "import socket
without_retries = socket.socket()
without_retries.setsockopt(socket.IPPROTO_TCP, socket.TCP_SYNCNT, 1)
without_retries.connect(('m2', 7001))"

        refuses 'service update --force' minictl restart "$(minictl ps -q)"

        member 1 sh -c 'echo 13 >/data/stop-time'
        VERSION=2 minictl up -d --wait
        member 1 test -e /data/stopped
        [ "$(addresses)" = "$before" ]

        prints 'holds 2 of the 3 members' with_stderr minictl node drain node2
        [ "$(addresses)" = "$before" ]
        refuses 'make node2 active again' minictl doctor

        minictl node update --availability active node2
        eventually are_apart
        eventually addresses
        [ "$(addresses)" = "$before" ]

        minictl volume snapshot --name earlier data-1
        prints 'is a member of a group' with_stderr minictl volume restore data-1 earlier
        prints 'some seconds apart' with_stderr minictl rollback --with-data --yes
    "#;
    with_peers(&cluster, script);
}

#[test]
fn three_services_keep_their_addresses_in_an_update_and_a_drain() {
    keep_addresses(PEER_SERVICES);
}

#[test]
fn three_slots_keep_their_addresses_in_an_update_and_a_drain() {
    keep_addresses(PEER_SLOTS);
}

#[test]
fn the_last_member_runs_on_until_its_peers_return() {
    let Some(cluster) = start_peers(PEER_SERVICES) else {
        return;
    };
    let containers = |format| cluster.on("node1", ["ps", "--format", format]).ok().text();
    let survivor = containers("{{.ID}}");

    for node in ["node2", "node3"] {
        cluster.lab("partition", [node]).ok();
    }
    cluster.eventually("the survivor is unhealthy", || {
        containers("{{.Status}}")
            .contains("unhealthy")
            .then_some(())
    });
    with_peers(&cluster, "eventually refuses unhealthy minictl doctor");

    cluster.lab("heal", [""; 0]).ok();
    with_peers(&cluster, "eventually addresses; eventually minictl doctor");
    assert_eq!(containers("{{.ID}}"), survivor);
}
