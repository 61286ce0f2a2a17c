//! Nodes that are far apart, with default settings.

use std::collections::BTreeSet;

use tests::cluster::Cluster;
use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::ClusterWithClient;
use tests::host::Host;

testkit::module_settings!(tier = ci);

const CITIES: [&str; 3] = ["node1", "node2", "node3"];

/// The cases share a cluster, because it takes long to start one.
#[testkit::settings(tier = release)]
#[test]
fn a_cluster_works_on_three_continents() {
    let Some(cluster) = ClusterWithClient::start_in_cities(3, 0) else {
        return;
    };
    the_round_trips_are_shown(&cluster);
    the_nearest_replica_answers(&cluster);
    an_update_and_the_loss_of_the_leader_fail_no_request(&cluster);
}

fn the_round_trips_are_shown(cluster: &ClusterWithClient) {
    cluster.eventually("node1 has measured node2", || {
        let shown = cluster.on("node1", "node inspect -f {{.RoundTripsMs.node2}} node1");
        let round_trip: f64 = shown.text().parse().ok()?;
        (round_trip >= 220.0).then_some(())
    });
    cluster.on("node1", "node ls").ok().has("ROUND TRIPS");
}

fn the_nearest_replica_answers(cluster: &ClusterWithClient) {
    let ports = "-p 3002:80 -p published=3003,target=80,mode=http";
    cluster.on("node1", "network create -d overlay shop").ok();
    cluster
        .on(
            "node1",
            format!(
                "service create -q --update-monitor 100ms --name who --mode global --network shop {ports} \
                 --hostname {{{{.Node.Hostname}}}} --drain-timeout 1s --init {BUSYBOX} \
                 sh -c 'hostname >/tmp/index.html; exec httpd -f -p 80 -h /tmp'"
            ),
        )
        .ok();
    let answered_by = |node: &str, expected: &[&str]| {
        for port in [3002, 3003] {
            let url = format!("http://{}:{port}/", cluster.address(node));
            let script = format!("for i in $(seq 10); do curl -s -m 5 {url} & done; wait");
            cluster.eventually(&format!("{expected:?} answer at {url}"), || {
                let answers: BTreeSet<String> =
                    cluster.sh(node, &script).lines().into_iter().collect();
                answers.iter().eq(expected).then_some(())
            });
        }
    };
    for node in CITIES {
        answered_by(node, &[node]);
    }
    // The client has no replica. Falkenstein is nearest to it.
    answered_by("node4", &["node3"]);
    // So it is between services.
    let ask = "minictl exec $(minictl ps -q) sh -c 'for i in $(seq 8); do fetch who 80 /; done' | sort -u";
    cluster.sh("node2", ask).ok().prints("node2");

    cluster
        .on("node1", "node update --availability drain --wait node2")
        .ok();
    answered_by("node2", &["node3"]);
    cluster
        .on("node1", "service update -q --balance-evenly who")
        .ok();
    answered_by("node1", &["node1", "node3"]);
    cluster
        .on("node1", "node update --availability active node2")
        .ok();
    cluster.on("node1", "service rm who").ok();
}

fn an_update_and_the_loss_of_the_leader_fail_no_request(cluster: &ClusterWithClient) {
    cluster.serve(
        "web",
        "graceful",
        "--mode global -p published=3001,target=80,mode=http",
    );
    let mut load = cluster.load_on(3001, "-c 25 --pause 20", &CITIES);
    load.phase("update");
    cluster
        .on("node1", "service update -q --env-add VERSION=2 web")
        .ok();

    load.phase("another leader");
    let leader = cluster.leader("node1");
    let other = if leader == "node1" { "node2" } else { "node1" };
    cluster.lab("kill", leader.as_str()).ok();
    cluster.eventually("a change is accepted", || {
        let changed = cluster.on(other, "node update --label-add survived=yes self");
        (changed.code == 0).then_some(())
    });
    cluster.lab("start", leader.as_str()).ok();
    cluster.wait_until_ready(other, &leader);

    // An entry of this size takes many round trips.
    load.phase("a large change");
    let large = "head -c 450000 /dev/urandom | minictl config create large -";
    cluster.sh(other, large).ok();
    load.none_failed();
}

/// Starts hosts with these links, and a cluster on the first.
fn first_of(count: usize, links: &[&str]) -> Option<Cluster> {
    let mut options = vec!["--no-cluster"];
    options.extend(links.iter().flat_map(|link| ["--link", link]));
    let cluster = Cluster::up_on(Host::start()?, count, 0, &options);
    cluster.on("node1", "cluster init").ok();
    Some(cluster)
}

fn join(cluster: &Cluster, role: &str) -> String {
    let token = cluster.on("node1", format!("cluster join-token -q {role}"));
    format!("cluster join --token {} 10.66.0.11", token.ok().text())
}

#[testkit::settings(tier = release)]
#[test]
fn a_manager_that_is_too_far_away_leaves_the_cluster_as_it_was() {
    let Some(cluster) = first_of(2, &["node2:delay=260ms"]) else {
        return;
    };
    cluster.on("node2", join(&cluster, "manager")).refused(
        1,
        &["its round trip to the leader is 5", "join as a worker"],
    );
    assert_eq!(cluster.nodes("node1").len(), 1);
    cluster.on("node1", "network create -d overlay after").ok();

    cluster.on("node2", join(&cluster, "worker")).ok();
    cluster.wait_until_ready("node1", "node2");
    cluster
        .on("node1", "node promote node2")
        .refused(1, &["node2 stays a worker", "round trip"]);
    cluster.on("node1", "network rm after").ok();
}

#[testkit::settings(tier = release)]
#[test]
fn two_servers_and_a_distant_witness_survive_the_loss_of_either() {
    let Some(mut cluster) = first_of(3, &["node3:delay=150ms,mtu=1400"]) else {
        return;
    };
    cluster.registry(&["node1", "node2"]);
    cluster.on("node2", join(&cluster, "manager")).ok();
    cluster
        .on("node3", format!("{} --witness", join(&cluster, "worker")))
        .refused(1, &["join-token manager"]);
    cluster
        .on("node3", format!("{} --witness", join(&cluster, "manager")))
        .ok()
        .has("as a witness");
    assert_eq!(cluster.node_field("node1", "node3", "Role"), "witness");
    cluster
        .on("node1", "node update --availability active node3")
        .refused(1, &["is a witness"]);

    let push = format!(
        "minictl pull -q {BUSYBOX} && minictl tag {BUSYBOX} cluster.local/app && minictl push cluster.local/app"
    );
    cluster.sh("node1", &push).ok();
    cluster.on("node2", "images").ok().has("cluster.local/app");
    assert_eq!(cluster.on("node3", "images -q").ok().text(), "");

    for (lost, left) in [("node1", "node2"), ("node2", "node1")] {
        cluster.lab("kill", lost).ok();
        cluster.eventually(&format!("{left} leads"), || {
            let nodes = cluster.on(left, "node ls --format {{.Hostname}}{{.ManagerStatus}}");
            nodes
                .stdout
                .contains(&format!("{left}Leader"))
                .then_some(())
        });
        let push = format!(
            "minictl pull -q {BUSYBOX} && minictl tag {BUSYBOX} cluster.local/{left} && minictl push cluster.local/{left}"
        );
        cluster.sh(left, &push).ok();
        cluster.lab("start", lost).ok();
        cluster.eventually(&format!("{lost} has caught up"), || {
            let status = cluster.on(left, "cluster status --format {{.Reachable}}");
            (status.lines() == ["yes"; 3]).then_some(())
        });
    }
    cluster.on("node1", "node demote node2").ok();
    cluster
        .on("node1", "node demote node1")
        .refused(1, &["not a witness"]);
}

#[testkit::settings(tier = release)]
#[test]
fn an_image_crosses_a_path_with_a_small_mtu_and_shows_its_progress() {
    let Some(mut cluster) = first_of(2, &["node2:delay=150ms,mtu=1300"]) else {
        return;
    };
    cluster.registry(&["node1"]);
    cluster.on("node2", join(&cluster, "worker")).ok();
    let context = cluster.host().path("context");
    let build = format!(
        "mkdir {context} && cd {context} && head -c 40000000 /dev/urandom >data && \
         printf 'FROM {BUSYBOX}\\nCOPY data /\\n' >Dockerfile && \
         minictl build -q -t cluster.local/large . && minictl push cluster.local/large",
        context = context.display()
    );
    cluster.sh("node1", &build).ok();
    let create = "service create -d --name far --constraint node.hostname==node2 --update-monitor 100ms --init cluster.local/large sleep 999";
    cluster.on("node1", create).ok();
    cluster.eventually("the progress is shown", || {
        let shown = cluster.on("node1", "service inspect --pretty far").stdout;
        (shown.contains("node2 is receiving") && shown.contains("B/s, ")).then_some(())
    });
    cluster.eventually("the task runs", || {
        let replicas = cluster.on("node1", "service ls --format {{.Replicas}}");
        (replicas.text() == "1/1").then_some(())
    });
}
