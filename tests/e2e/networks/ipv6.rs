//! Networks with IPv6.

use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::{ClusterWithClient, PORT};

/// The IPv6 address of a node: see [`give_addresses`].
fn address(node: &str) -> String {
    format!("fd66::{}", node.trim_start_matches("node"))
}

/// Adds IPv6 addresses to the hosts of a lab, which have only IPv4.
fn give_addresses(cluster: &ClusterWithClient) {
    for node in ["node1", "node2", "node3", &cluster.client] {
        let address = address(node);
        cluster.sh(
            node,
            &format!(
                "sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0; ip address add {address}/64 dev eth0 nodad; \
                 f=/proc/sys/net/bridge/bridge-nf-call-ip6tables; [ ! -e $f ] || echo 0 >$f"
            ),
        )
        .ok();
    }
}

fn fetch(cluster: &ClusterWithClient, from: &str, address: &str) -> tests::command::Output {
    cluster.on(
        "node1",
        ["service", "exec", from, "fetch", address, "80", "/"],
    )
}

/// Resolves a name to IPv6 addresses, in a task.
fn looked_up(cluster: &ClusterWithClient, from: &str, name: &str) -> Vec<String> {
    let words = format!("service exec {from} nslookup -type=aaaa {name}");
    let answer = cluster.on("node1", words.as_str()).ok().text();
    let after_name = answer.lines().skip_while(|line| !line.starts_with("Name:"));
    let addresses = after_name.filter_map(|line| line.strip_prefix("Address: "));
    addresses.map(str::to_owned).collect()
}

#[test]
fn tasks_and_published_ports_are_reached_by_ipv6() {
    let cluster = tests::cluster_with_client!(1, 2);
    give_addresses(&cluster);
    tasks_reach_each_other_and_networks_are_isolated(&cluster);
    cluster.on("node1", "service rm -q web asks stranger").ok();
    published_ports_answer_and_no_request_fails_while_tasks_are_replaced(&cluster);
}

fn tasks_reach_each_other_and_networks_are_isolated(cluster: &ClusterWithClient) {
    cluster
        .on(
            "node1",
            "network create -d overlay --ipv6 --attachable --subnet fd00:5:6:7::/64 shop",
        )
        .ok();
    cluster
        .on("node1", "network create -d overlay --ipv6 vault")
        .ok();
    cluster.serve(
        "web",
        "graceful",
        "--network shop --replicas 3 --replicas-max-per-node 1",
    );
    for (name, network) in [("asks", "shop"), ("stranger", "vault")] {
        let words = format!(
            "service create -q --update-monitor 100ms --name {name} --constraint node.hostname==node3 --network {network} --init {BUSYBOX} sleep 1000"
        );
        cluster.on("node1", words.as_str()).ok();
    }
    let tasks = cluster.eventually("all tasks have names", || {
        let found = looked_up(cluster, "asks", "tasks.web");
        (found.len() == 3).then_some(found)
    });
    let service = looked_up(cluster, "asks", "web");
    assert_eq!(service.len(), 1);
    for address in tasks.iter().chain(&service) {
        assert!(address.starts_with("fd00:5:6:7::"), "{address}");
        let answer = fetch(cluster, "asks", address).ok().text();
        assert!(answer.starts_with("web fd00:5:6:7::"), "{answer}");
        fetch(cluster, "stranger", address).code(1);
    }
    // A task can connect to its own service.
    for _ in 0..6 {
        fetch(cluster, "web", &service[0]).ok().has("web ");
    }
    let run = format!(
        "run --rm --network shop {BUSYBOX} fetch {} 80 /",
        service[0]
    );
    cluster
        .on("node2", run.as_str())
        .ok()
        .has("web fd00:5:6:7::");
    // The addresses are shown.
    let told = |words: &str| cluster.on("node1", words).ok().text();
    told_of(
        &told("network inspect shop"),
        &["fd00:5:6:7::/64", &service[0], &tasks[0]],
    );
    told_of(&told("service inspect web"), &[&service[0], &tasks[0]]);
    told_of(
        &told("service inspect --pretty web"),
        &[&service[0], &tasks[0]],
    );
    let refused = cluster.on(
        "node1",
        "network create -d overlay --subnet fd00:1::/64 other",
    );
    assert!(
        refused.code != 0 && refused.stderr.contains("--ipv6"),
        "{refused}"
    );
}

#[track_caller]
fn told_of(text: &str, addresses: &[&str]) {
    for address in addresses {
        assert!(text.contains(address), "{address} in {text}");
    }
}

fn published_ports_answer_and_no_request_fails_while_tasks_are_replaced(
    cluster: &ClusterWithClient,
) {
    // Published ports use the network `ingress`, which has IPv6 if it was created so.
    cluster
        .on("node1", "network create -d overlay --ipv6 ingress")
        .ok();
    cluster.serve("alone", "abrupt", "--replicas 1 -p 3002:80");
    cluster.serve(
        "web",
        "abrupt",
        "--network shop --replicas 3 -p 3001:80 --update-parallelism 1 --drain-timeout 3s",
    );
    let nodes = ["node1", "node2", "node3"];
    for node in nodes {
        let ask = |from: &str, address: &str| {
            cluster.sh(from, &format!("curl -sg -m 5 'http://[{address}]:{PORT}/'"))
        };
        cluster.eventually(&format!("{node} answers"), || {
            ask(&cluster.client, &address(node))
                .text()
                .starts_with("web ")
                .then_some(())
        });
        let alone = format!("curl -sg -m 5 'http://[{}]:3002/'", address(node));
        cluster.sh(&cluster.client, &alone).ok().has("alone ");
        ask(node, "::1").ok().has("web ");
        ask(node, &address(node)).ok().has("web ");
    }
    let addresses = nodes.map(|node| format!("[{}]:{PORT}", address(node)));
    let mut load = cluster.load_at("-c 12 --pause 2 --new-connections", &addresses);
    load.phase("before");
    cluster.eventually("all three run", || {
        (cluster.tasks("web").len() == 3).then_some(())
    });
    load.phase("update");
    cluster
        .on("node1", "service update -q --env-add VERSION=2 web")
        .ok();
    load.phase("scale");
    cluster.on("node1", "service scale -q web=6").ok();
    cluster.on("node1", "service scale -q web=3").ok();
    load.phase("drain");
    cluster
        .on("node1", "node update --availability drain node2")
        .ok();
    cluster.wait_for_tasks("web", 3, "node2");
    load.none_failed();
}

#[test]
fn tasks_see_no_stranger_as_a_neighbour_and_reach_no_metadata_service() {
    let cluster = tests::cluster_with_client!(1, 2);
    give_addresses(&cluster);
    cluster
        .on("node1", "network create -d overlay --ipv6 six")
        .ok();
    cluster.on("node1", "network create -d overlay four").ok();
    for (name, options) in [
        ("six", "-p 3001:80 -p published=3006,target=80,mode=host"),
        (
            "four",
            "-p published=3004,target=80,mode=host --container-label mini.cloud-metadata=true",
        ),
    ] {
        let options = format!("--constraint node.hostname==node1 --network {name} {options}");
        cluster.serve(name, "graceful", &options);
    }

    let client = address(&cluster.client);
    for (node, port, expected) in [
        ("node1", 3001, client.as_str()),
        ("node2", 3001, "64:ff9b::f000:1"),
        ("node1", 3006, client.as_str()),
        ("node1", 3004, "240.0.0.1"),
    ] {
        let url = format!("-g 'http://[{}]:{port}/'", address(node));
        let answer = cluster.eventually(&url, || {
            Some(cluster.get(&url)).filter(|answer| answer.code == 0)
        });
        answer.has(&format!(" {expected} "));
    }
    let from_a_bridge = format!(
        "run --rm {BUSYBOX} fetch {} 3001 /",
        cluster.address("node2")
    );
    cluster.on("node2", from_a_bridge).ok().has(" 240.0.0.1 ");

    // A published port of the node stands in for the metadata service.
    let ask = |task: &str, address: &str| {
        cluster.on(
            "node1",
            format!("service exec {task} fetch {address} 3001 /"),
        )
    };
    for address in ["169.254.169.254", "fd00:ec2::254"] {
        cluster
            .sh("node1", &format!("ip address add {address} dev lo"))
            .ok();
        ask("six", address).code(1);
    }
    ask("six", &address("node1")).ok();
    ask("four", "169.254.169.254").ok();
}

#[test]
fn each_form_of_a_port_answers_its_families_without_ipv6_on_the_network() {
    let cluster = tests::cluster_with_client!(1, 2);
    give_addresses(&cluster);
    // The addresses, and whether they answer: outside by IPv4 and IPv6, then on the two loopbacks.
    let forms: [(&[&str], [bool; 4]); 7] = [
        (&[""], [true, true, true, true]),
        (&["0.0.0.0:"], [true, false, true, false]),
        (&["[::]:"], [false, true, false, true]),
        (&["0.0.0.0:", "[::]:"], [true, true, true, true]),
        (&["127.0.0.1:"], [false, false, true, false]),
        (&["[::1]:"], [false, false, false, true]),
        (&["127.0.0.1:", "[::]:"], [false, true, true, true]),
    ];
    let mut options = "--constraint node.hostname==node1".to_owned();
    for (port, (addresses, _)) in (3001..).zip(forms) {
        for address in addresses {
            options += &format!(" -p {address}{port}:80");
        }
    }
    for address in ["0.0.0.0", "::"] {
        options += &format!(" -p mode=host,published=3011,target=80,host-ip={address}");
    }
    options += " -p mode=host,published=3012,target=80,host-ip=::";
    cluster.serve("web", "graceful", &options);

    let by_ipv6 = format!("[{}]", address("node1"));
    for (address, port, answers) in [
        (&cluster.address("node1"), 3011, true),
        (&by_ipv6, 3011, true),
        (&cluster.address("node1"), 3012, false),
        (&by_ipv6, 3012, true),
    ] {
        let answer = cluster.get(&format!("-g 'http://{address}:{port}/'"));
        assert_eq!(answer.code == 0, answers, "{address}:{port}");
    }

    for node in ["node1", "node2"] {
        let ask = |from: &str, address: &str, port: u16| {
            cluster.sh(from, &format!("curl -sg -m 5 'http://{address}:{port}/'"))
        };
        let ipv4 = cluster.address(node);
        let ipv6 = format!("[{}]", address(node));
        let client = cluster.client.as_str();
        let answer = cluster.eventually(&format!("{node} answers"), || {
            Some(ask(client, &ipv6, 3001)).filter(|answer| answer.code == 0)
        });
        answer.has(" 240.0.0.1 ");

        let ways = [
            (client, &*ipv4),
            (client, &*ipv6),
            (node, "127.0.0.1"),
            (node, "[::1]"),
        ];
        for (port, (addresses, expected)) in (3001..).zip(forms) {
            let answers = ways.map(|(from, address)| ask(from, address, port).code == 0);
            assert_eq!(answers, expected, "{addresses:?} on {node}");
        }
    }
}
