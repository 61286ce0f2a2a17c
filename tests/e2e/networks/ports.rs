//! The ports of a node, and who can use them.

use tests::Output;
use tests::cluster::program;
use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::ClusterWithClient;

/// All ports on which a node listens for others, and whether strangers, removed nodes and
/// containers get an answer.
const PORTS: &[(&str, bool)] = &[
    // Managers: TLS, which refuses strangers.
    ("tcp/2377", false),
    // Layers for other nodes: TLS, and the leader must allow each download.
    ("tcp/7949", false),
    // Gossip.
    ("tcp/7946", false),
    ("udp/7946", false),
    // Networks of the cluster: VXLAN. Encrypted ones are tested in virtual machines, whose kernel
    // has WireGuard.
    ("udp/4789", false),
    // Name resolution, for containers of the same network.
    ("tcp/10053", false),
    ("udp/10053", false),
    // A published port of mode `http`.
    ("tcp/3001", true),
];

/// Counts the packets of `probe ask` that node1 has accepted from VXLAN.
const COUNT: &str = "nft -f - <<'END'
table ip seen {
	counter forged {}
	chain arriving {
		type filter hook prerouting priority -310; policy accept;
		ip saddr 192.0.2.66 counter name forged
	}
}
END";

/// The number of forged packets that node1 has accepted from VXLAN.
fn forged(cluster: &ClusterWithClient) -> u64 {
    let listed = cluster.sh("node1", "nft list counter ip seen forged").ok();
    let listed = listed.text();
    let mut words = listed.split_whitespace();
    let count = words.find(|word| *word == "packets").and(words.next());
    count
        .and_then(|number| number.parse().ok())
        .unwrap_or_else(|| panic!("{listed}"))
}

/// The sockets on which a node listens for others, as `udp/ADDRESS:PORT`.
fn listened(cluster: &ClusterWithClient, node: &str) -> Vec<String> {
    let told = cluster.sh(node, "ss -Hlntu").ok();
    let lines = told.lines();
    let sockets = lines.iter().filter_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (address, port) = words[4].rsplit_once(':').expect("an address and a port");
        let address = match address {
            "*" | "0.0.0.0" | "[::]" => cluster.address(node),
            address => address.to_owned(),
        };
        let is_own = address.starts_with("127.") || address == "[::1]";
        (!is_own).then(|| format!("{}/{address}:{port}", words[0]))
    });
    sockets.collect()
}

/// The port of `udp/ADDRESS:PORT`, as in [`PORTS`].
fn port_of(target: &str) -> String {
    let (protocol, address) = target.split_once('/').expect("a protocol");
    let (_, port) = address.rsplit_once(':').expect("a port");
    format!("{protocol}/{port}")
}

/// Whether strangers get an answer on this port.
#[track_caller]
fn is_open(target: &str) -> bool {
    let port = port_of(target);
    match PORTS.iter().find(|(known, _)| *known == port) {
        Some((_, is_open)) => *is_open,
        None => panic!("{target} is in no table: who may use it, and what for?"),
    }
}

#[test]
fn only_published_ports_answer_outside_clients() {
    let cluster = tests::cluster_with_client!(1, 1);
    cluster.on("node1", "network create -d overlay shop").ok();
    cluster.serve(
        "web",
        "graceful",
        "--constraint node.hostname==node1 --network shop -p published=3001,target=80,mode=http",
    );
    cluster.on("node1", "network create own").ok();
    cluster.sh("node1", COUNT).ok();
    let node = cluster.address("node1");
    let mut targets = cluster.eventually("node1 listens on every port of the table", || {
        let found = listened(&cluster, "node1");
        let is_there = |port: &str| found.iter().any(|target| port_of(target) == port);
        let is_whole = PORTS.iter().all(|(port, _)| is_there(port));
        is_whole.then_some(found)
    });
    for target in targets.iter().chain(&listened(&cluster, "node2")) {
        is_open(target);
    }
    // VXLAN packets could be sent to any address of the node, or broadcast.
    let gateways = targets.iter().filter_map(|target| {
        let gateway = target.strip_prefix("udp/")?.strip_suffix(":10053")?;
        Some(gateway.to_owned())
    });
    let gateways: Vec<String> = gateways.collect();
    for address in gateways.iter().map(String::as_str).chain(["10.66.0.255"]) {
        targets.push(format!("udp/{address}:4789"));
    }
    let probe = program("probe");
    let check = |who: &str, told: Output| {
        let told = told.ok();
        assert_eq!(told.lines().len(), targets.len(), "{told}");
        for line in told.lines() {
            let (target, outcome) = line.split_once(' ').expect("a target and an outcome");
            let is_answered = outcome == "answers";
            assert_eq!(is_answered, is_open(target), "{who} asks {target}: {told}");
            assert_ne!(outcome, "unreachable", "{who} asks {target}: {told}");
        }
    };

    // Root on the removed node can change its network as they like.
    let removed = cluster.client.as_str();
    cluster.on("node1", ["node", "rm", "--force", removed]).ok();
    cluster.lab("kill", [removed]).ok();
    let mut script = "nft flush ruleset; ip link del mini-vx 2>/dev/null || true".to_owned();
    for gateway in &gateways {
        script += &format!("; ip route replace {gateway} via {node}");
    }
    cluster.sh(removed, &script).ok();
    let removed_address = cluster.address(removed);
    cluster.eventually("node1 does not accept the removed node", || {
        let hosts = cluster
            .sh("node1", "nft list set ip mini-cluster hosts")
            .ok();
        (!hosts.stdout.contains(&removed_address)).then_some(())
    });
    let mut words = vec![removed, "--", &probe, "ask"];
    words.extend(targets.iter().map(String::as_str));
    check("a removed node", cluster.lab("exec", words));

    let mounted = format!("{probe}:/probe:ro");
    let mut words = "run --rm --network own --dns 127.0.0.1 -v"
        .split(' ')
        .collect::<Vec<&str>>();
    words.extend([mounted.as_str(), BUSYBOX, "/probe", "ask"]);
    words.extend(targets.iter().map(String::as_str));
    check("a container", cluster.on("node1", words));

    assert_eq!(forged(&cluster), 0);
}

#[testkit::settings(tier = ci)]
#[test]
fn only_the_kernel_of_a_node_sends_on_the_overlay() {
    let cluster = tests::cluster_with_client!(1, 1);
    cluster
        .on("node1", "network create -d overlay --attachable shop")
        .ok();
    cluster.serve("web", "graceful", "--mode global --network shop -p 3001:80");
    cluster.sh("node1", COUNT).ok();
    let probe = program("probe");
    let ask = format!("ask udp/{}:4789", cluster.address("node1"));

    for node in ["node1", "node2"] {
        cluster.sh(node, &format!("{probe} {ask}")).ok();
        for network in ["bridge", "shop", "host", "host --user 1000"] {
            let run =
                format!("run --rm --network {network} -v {probe}:/probe:ro {BUSYBOX} /probe {ask}");
            cluster.on(node, run).ok();
        }
        assert_eq!(forged(&cluster), 0, "from {node}");
    }

    // The same frame does arrive without the sender's rules.
    cluster.lab("kill", ["node2"]).ok();
    cluster
        .sh(
            "node2",
            &format!("nft flush chain ip mini-cluster carry; {probe} {ask}"),
        )
        .ok();
    assert_eq!(forged(&cluster), 1);
}

#[test]
fn a_flushed_node_refuses_strangers_without_its_daemon() {
    let cluster = tests::cluster_with_client!(1, 1);
    cluster.serve(
        "web",
        "graceful",
        "--constraint node.hostname==node1 -p 3001:80",
    );
    let node = cluster.address("node1");
    let stranger = cluster.client.as_str();
    cluster
        .on("node1", ["node", "rm", "--force", stranger])
        .ok();
    cluster.lab("kill", [stranger]).ok();
    let script = "nft flush ruleset; ip link del mini-vx 2>/dev/null || true";
    cluster.sh(stranger, script).ok();
    cluster.eventually("node1 does not accept the removed node", || {
        let hosts = cluster.sh("node1", "nft list set ip mini-cluster hosts");
        (!hosts.ok().stdout.contains(&cluster.address(stranger))).then_some(())
    });

    cluster.lab("pause", ["node1"]).ok();
    for damage in ["flush ruleset", "flush table ip mini-cluster"] {
        cluster.sh("node1", &format!("nft {damage}")).ok();
        cluster.eventually("the published port answers again", || {
            (cluster.get(&format!("http://{node}:3001/")).code == 0).then_some(())
        });
        cluster.sh("node1", COUNT).ok();
        let ask = format!("{} ask udp/{node}:4789", program("probe"));
        cluster.sh(stranger, &ask).ok();
        assert_eq!(forged(&cluster), 0, "{damage}");
    }
    cluster.lab("unpause", ["node1"]).ok();
}

#[test]
fn the_ports_of_one_service_stop_no_other() {
    let cluster = tests::cluster_with_client!(1, 0);
    for network in ["calls", "shop"] {
        cluster
            .on("node1", format!("network create -d overlay {network}"))
            .ok();
    }
    cluster.serve(
        "calls",
        "graceful",
        "--network calls -p 10000-10100:10000-10100/udp -p 10053:80 -p 127.0.0.1:53:53/udp",
    );
    cluster.serve("web", "graceful", "--network shop -p 3001:80");
    let all_works = || {
        for port in [3001, 10053] {
            let url = format!("http://{}:{port}/", cluster.address("node1"));
            cluster.eventually(&url, || (cluster.get(&url).code == 0).then_some(()));
        }
        cluster.eventually("names resolve", || {
            let found = cluster.on("node1", "service exec web nslookup -type=a web");
            (found.code == 0).then_some(())
        });
    };
    all_works();

    // As after a reboot, the ports are reserved before any network has its resolver.
    cluster.lose("node1");
    cluster.lab("start", ["node1"]).ok();
    all_works();

    for port in [
        "2377:80",
        "4789:80/udp",
        "7946:80",
        "7947-7950:7947-7950/udp",
        "published=7948,target=80,protocol=udp,mode=host",
        "published=7949,target=80,mode=http",
        "published=10053,target=80,mode=http",
    ] {
        let create = format!("service create -d --name own -p {port} {BUSYBOX} sleep 1000");
        cluster
            .on("node1", create)
            .refused(1, &["mini needs it for"]);
    }
    cluster
        .on("node1", format!("run --rm -p 7947:80/udp {BUSYBOX} true"))
        .refused(125, &["the networks of the cluster"]);
}
