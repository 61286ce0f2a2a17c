//! Published ports, names, and isolation of networks across nodes.

use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::{ClusterWithClient, PORT};

testkit::module_settings!(tier = ci);

/// The cases share a cluster, because it takes seconds to start one.
#[test]
fn services_are_reached_by_port_and_by_name() {
    let cluster = tests::cluster_with_client!(1, 2);
    a_published_port_answers_on_every_node_and_the_client_is_seen(&cluster);
    names_resolve_to_tasks_on_other_nodes_and_networks_are_isolated(&cluster);
    connections_are_balanced_over_all_tasks_or_local_ones(&cluster);
    a_plain_container_can_join_an_attachable_network(&cluster);
}

#[test]
fn neighbours_and_other_nodes_reach_only_what_is_published() {
    let cluster = tests::cluster_with_client!(1, 1);
    let on_node1 = "--constraint node.hostname==node1";
    let address_of = |service: &str| {
        let line = format!("service exec {service} hostname -i");
        cluster.on("node1", line).ok().text()
    };
    let status_at =
        |node: &str, address: &str| cluster.sh(node, &format!("curl -s -m 2 {address}")).code;

    cluster.on("node1", "network create -d overlay bank").ok();
    cluster.serve(
        "web",
        "graceful",
        &format!("{on_node1} --network bank -p 3001:80"),
    );
    cluster.serve("db", "graceful", &format!("{on_node1} --network bank"));
    cluster.eventually("node2 forwards the published port", || {
        (status_at("node2", "127.0.0.1:3001") == 0).then_some(())
    });
    assert_eq!(status_at("node1", &address_of("db")), 0);
    assert_eq!(status_at("node2", &address_of("web")), 0);
    assert_eq!(status_at("node2", &address_of("db")), 28);

    // Both have no network of their own, so they are on `ingress`.
    cluster.serve(
        "victim",
        "graceful",
        &format!("{on_node1} -p published=3002,target=80,mode=http"),
    );
    cluster.serve(
        "other",
        "graceful",
        &format!("{on_node1} -p 3003:80 --cap-add NET_ADMIN"),
    );
    let victim = address_of("victim");
    let in_other =
        |script: &str| cluster.on("node1", ["service", "exec", "other", "sh", "-ec", script]);
    // `fetch` closes its half of the connection, which a proxy takes for a client that has left.
    let published = format!(
        r"(printf 'GET / HTTP/1.0\r\n\r\n'; sleep 1) | timeout 20 nc {} 3002",
        cluster.address("node1")
    );
    cluster.eventually("a task reaches a published port", || {
        in_other(&published).stdout.find("victim")
    });
    let direct = format!("timeout 2 fetch {victim} 80 /");
    assert_eq!(in_other(&direct).stdout, "");
    assert_eq!(
        in_other(&format!("ip route add {victim} dev eth0; {direct}")).stdout,
        ""
    );
    // It takes the address of the victim, and announces that.
    in_other(&format!(
        "ip address add {victim}/32 dev eth0; arping -U -c 2 -I eth0 -s {victim} {victim}"
    ))
    .ok();
    cluster
        .sh("node1", &format!("curl -s -m 20 {victim}"))
        .has("victim");
    cluster
        .sh("node2", "curl -s -m 20 127.0.0.1:3002")
        .has("victim");
}

fn a_published_port_answers_on_every_node_and_the_client_is_seen(cluster: &ClusterWithClient) {
    cluster.serve(
        "web",
        "graceful",
        "--replicas 1 --constraint node.hostname==node2 -p 3001:80",
    );
    let client = cluster.address(&cluster.client);
    for node in ["node1", "node2", "node3", &cluster.client] {
        let url = format!("http://{}:{PORT}/", cluster.address(node));
        cluster.eventually(&format!("{node} answers, and the client is seen"), || {
            let answer = cluster.get(&url);
            (answer.text() == format!("web {client} /")).then_some(())
        });
    }
    // On the node itself, by any of its addresses.
    for node in ["node1", "node2"] {
        for address in ["127.0.0.1", &cluster.address(node)] {
            cluster
                .sh(node, &format!("curl -s -m 5 http://{address}:{PORT}/"))
                .ok()
                .has("web ");
        }
    }
    cluster.on("node1", "service rm web").ok();
    cluster.eventually("the port is closed", || {
        let url = format!("http://{}:{PORT}/", cluster.address("node3"));
        (cluster.get(&url).code == 7).then_some(())
    });
}

fn names_resolve_to_tasks_on_other_nodes_and_networks_are_isolated(cluster: &ClusterWithClient) {
    cluster.on("node1", "network create -d overlay shop").ok();
    cluster
        .on("node1", "network create -d overlay --internal vault")
        .ok();
    cluster.serve(
        "db",
        "graceful",
        "--network name=shop,alias=store --replicas 3 --replicas-max-per-node 1",
    );
    cluster.serve(
        "safe",
        "graceful",
        "--network vault --constraint node.hostname==node2",
    );
    let client = |name: &str, node: &str, networks: &str| {
        let flags = format!(
            "service create -q --update-monitor 100ms --name {name} --constraint node.hostname=={node} {networks} --init {BUSYBOX} sleep 1000"
        );
        cluster.on("node1", flags.as_str()).ok();
    };
    client("web", "node3", "--network shop");
    client("guard", "node1", "--network vault");
    client("both", "node1", "--network shop --network vault");
    let fetch = |from: &str, name: &str| {
        let words = format!("service exec {from} fetch {name} 80 /");
        cluster.on("node1", words.as_str())
    };
    for (from, name, says) in [
        ("web", "db", "db "),
        ("web", "store", "db "),
        ("web", "tasks.db", "db "),
        ("guard", "safe", "safe "),
        ("both", "db", "db "),
        ("both", "safe", "safe "),
    ] {
        cluster.eventually(&format!("{from} reaches {name}"), || {
            fetch(from, name).text().starts_with(says).then_some(())
        });
    }
    // A task can connect to its own service.
    for _ in 0..6 {
        fetch("db", "db").ok().has("db ");
    }
    // `tasks.db` has an address for each task, `db` has a single one.
    let looked_up = |from: &str, name: &str| {
        let words = format!("service exec {from} nslookup -type=a {name}");
        let answer = cluster.on("node1", words.as_str()).ok().text();
        let after_name = answer.lines().skip_while(|line| !line.starts_with("Name:"));
        let addresses = after_name.filter_map(|line| line.strip_prefix("Address: "));
        addresses.map(str::to_owned).collect::<Vec<String>>()
    };
    assert_eq!(looked_up("web", "tasks.db").len(), 3);
    assert_eq!(looked_up("web", "db").len(), 1);
    let vip = cluster
        .on(
            "node1",
            "service inspect -f '{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}' safe",
        )
        .ok()
        .text();
    let vip = vip.split('/').next().unwrap_or_default().to_owned();
    // Another network can't be reached, neither by name nor by address.
    fetch("web", "safe").code(1);
    cluster
        .on(
            "node1",
            ["service", "exec", "web", "fetch", &vip, "80", "/"],
        )
        .code(1);
    let task = looked_up("guard", "tasks.safe").remove(0);
    cluster
        .on(
            "node1",
            ["service", "exec", "web", "fetch", &task, "80", "/"],
        )
        .code(1);
    // An internal network has no way out.
    let out = cluster.address("node2");
    cluster
        .on(
            "node1",
            [
                "service", "exec", "guard", "ping", "-c", "1", "-w", "2", &out,
            ],
        )
        .code(1);
}

fn connections_are_balanced_over_all_tasks_or_local_ones(cluster: &ClusterWithClient) {
    let say = "httpd -f -p 80 -h /tmp";
    let create = |name: &str, port: u16, flags: &str| {
        let words = format!(
            "service create -q --update-monitor 100ms --name {name} --replicas 3 --replicas-max-per-node 1 -p {port}:80 {flags} --init {BUSYBOX} sh -c"
        );
        let mut words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
        words.push(format!("hostname >/tmp/index.html; exec {say}"));
        cluster.on("node1", words).ok();
    };
    create("all", 3001, "");
    create("near", 3002, "--prefer-local");
    let asked = |port: u16, count: usize| {
        let url = format!("http://{}:{port}/", cluster.address("node2"));
        let script =
            format!("for i in $(seq {count}); do curl -s -m 5 {url}; done | sort | uniq -c");
        cluster.sh(&cluster.client, &script).ok().lines().len()
    };
    cluster.eventually("all tasks get requests", || {
        (asked(3001, 30) == 3).then_some(())
    });
    cluster.eventually("only the local task gets requests", || {
        (asked(3002, 30) == 1).then_some(())
    });
}

fn a_plain_container_can_join_an_attachable_network(cluster: &ClusterWithClient) {
    cluster
        .on("node1", "network create -d overlay --attachable open")
        .ok();
    cluster.on("node1", "network create -d overlay closed").ok();
    cluster.serve(
        "page",
        "graceful",
        "--network open --network closed --replicas 2 --replicas-max-per-node 1",
    );
    let run = |network: &str| {
        let words = format!("run --rm --network {network} {BUSYBOX} fetch page 80 /");
        cluster.on("node2", words.as_str())
    };
    cluster.eventually("the container reaches the service", || {
        run("open").text().starts_with("page ").then_some(())
    });
    let refused = run("closed");
    assert_ne!(refused.code, 0);
    assert!(refused.stderr.contains("attachable"), "{}", refused.stderr);
}
