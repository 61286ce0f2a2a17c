//! Joining and leaving, and nodes that change their address.

use std::time::Duration;

use tests::{Cluster, wait};

/// How long it may take until all nodes know the new address of a manager: half a minute, as
/// documented, for the managers, and as long for the others.
const MOVES: Duration = Duration::from_secs(60);

pub(crate) fn token(cluster: &Cluster, role: &str) -> String {
    cluster
        .on("node1", ["cluster", "join-token", "-q", role])
        .ok()
        .text()
}

#[track_caller]
pub(crate) fn join(cluster: &Cluster, node: &str, token: &str, manager: &str) -> tests::Output {
    cluster.on(node, ["cluster", "join", "--token", token, manager])
}

#[testkit::settings(tier = ci)]
#[test]
fn a_host_needs_a_valid_token_to_join() {
    let Some(cluster) = Cluster::unjoined_hosts(3) else {
        return;
    };
    cluster.on("node1", "cluster init").ok();
    cluster.on("node2", "cluster init").ok();
    let good = token(&cluster, "worker");
    let (rest, secret) = good.rsplit_once('-').expect("a token has parts");
    let forged = format!("{rest}-{}", "0".repeat(secret.len()));
    join(&cluster, "node3", &forged, "10.66.0.11")
        .refused(1, &["token is no longer valid", "join-token"]);
    join(&cluster, "node3", &good, "10.66.0.12").refused(1, &["does not match the token"]);
    join(&cluster, "node3", "SWMTKN-1-a-b", "10.66.0.11").refused(1, &["token"]);
    join(&cluster, "node3", &good, "10.66.0.13")
        .refused(1, &["10.66.0.13:2377", "connection refused"]);
    join(&cluster, "node2", &good, "10.66.0.11").refused(1, &["belongs to the cluster", "leave"]);
    cluster
        .on("node1", "cluster join-token --rotate -q worker")
        .ok();
    join(&cluster, "node3", &good, "10.66.0.11").refused(1, &["rotated"]);
    cluster
        .on("node3", "info")
        .ok()
        .has("Cluster:            inactive");
    join(&cluster, "node3", &token(&cluster, "worker"), "10.66.0.11").ok();
    cluster.wait_until_ready("node1", "node3");
}

#[testkit::settings(tier = ci)]
#[test]
fn a_worker_cannot_run_manager_commands() {
    let cluster = tests::cluster!(1, 1);
    let verbs = [
        "node ls",
        "node inspect node1",
        "node update --label-add a=b node1",
        "node promote node2",
        "node rm --force node1",
        "node ps node1",
        "config ls",
        "config create x /etc/hostname",
        "cluster join-token worker",
        "cluster join-token --rotate manager",
        "cluster unlock-key",
        "cluster update --autolock=true",
        "cluster ca",
        "cluster ca --rotate",
        "cluster backup -o /dev/null",
        "cluster status",
    ];
    for verb in verbs {
        cluster
            .on("node2", verb)
            .refused(1, &["this node is a worker", "10.66.0.11:2377"]);
    }
    assert_eq!(cluster.node_field("node1", "node2", "Role"), "worker");
    assert_eq!(cluster.configs("node1"), [""; 0]);
}

#[test]
fn a_removed_node_is_refused_until_it_joins_again() {
    let cluster = tests::cluster!(1, 2);
    cluster
        .on("node1", "node rm node2")
        .refused(1, &["--force"]);
    cluster.on("node1", "node rm --force node2").ok();
    cluster.eventually("node2 knows that it was removed", || {
        let info = cluster.on("node2", "info");
        info.stdout
            .contains("removed from the cluster")
            .then_some(())
    });
    // Its certificate is not accepted any more.
    cluster.lab("kill", "node2").ok();
    cluster.lab("start", "node2").ok();
    cluster.eventually("the node is still refused", || {
        let info = cluster.on("node2", "info");
        info.stdout
            .contains("removed from the cluster")
            .then_some(())
    });
    assert_eq!(cluster.nodes("node1").len(), 2);
    cluster.on("node2", "cluster leave --force").ok();
    join(&cluster, "node2", &token(&cluster, "worker"), "10.66.0.11").ok();
    cluster.wait_until_ready("node1", "node2");
}

#[test]
fn two_nodes_cannot_have_the_same_address() {
    let Some(cluster) = Cluster::unjoined_hosts(3) else {
        return;
    };
    cluster.on("node1", "cluster init").ok();
    let token = token(&cluster, "worker");
    join(&cluster, "node2", &token, "10.66.0.11").ok();
    let place = "--advertise-addr=10.66.0.12";
    let words = ["cluster", "join", "--token", &token, place, "10.66.0.11"];
    cluster.on("node3", words).ok();
    let reason = "the address 10.66.0.12 belongs to node node2 ";
    cluster.eventually("the address conflict is reported", || {
        let on_node = cluster.on("node3", "info").stdout.contains(reason);
        let on_manager = cluster.on("node1", "node ls").stderr.contains(reason);
        (on_node && on_manager).then_some(())
    });
    assert_eq!(cluster.node_field("node1", "node2", "Status"), "Ready");
    cluster.on("node3", "cluster leave --force").ok();
    cluster.on("node1", "node rm node3").ok();
    join(&cluster, "node3", &token, "10.66.0.11").ok();
    cluster.wait_until_ready("node1", "node3");
}

#[testkit::settings(tier = ci)]
#[test]
fn a_worker_that_nobody_has_approved_gets_nothing() {
    let Some(cluster) = Cluster::unjoined_hosts(2) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    on("cluster init --approve-workers").ok();
    let secret = token(&cluster, "worker");
    let mistake = ["cluster", "join", "--token-file", &secret, "10.66.0.11"];
    let refused = cluster.on("node2", mistake);
    assert!(!refused.stderr.contains(&secret), "{refused}");
    refused.refused(1, &["takes a file"]);
    join(&cluster, "node2", &token(&cluster, "worker"), "10.66.0.11")
        .ok()
        .has("minictl node approve ");
    cluster.wait_until_ready("node1", "node2");
    assert_eq!(
        cluster.node_field("node1", "node2", "Availability"),
        "Pending"
    );
    on("node promote node2").refused(1, &["waiting for approval"]);
    // The image does not exist, because only the placement is tested.
    on("service create -d --no-resolve-image --name web --constraint node.role==worker nowhere.invalid/web").ok();
    let told = |column: &str| {
        let format = format!("{{{{.{column}}}}}");
        cluster.on("node1", ["service", "ps", "web", "--format", &format])
    };
    cluster.eventually("the task waits for approval", || {
        let state = told("CurrentState").stdout;
        state.contains("waiting for approval").then_some(())
    });
    // Without the gossip key, the node does not take part in gossip.
    let gossip = || cluster.sh("node2", "ss -Hltn sport = :7946").ok().text();
    assert_eq!(gossip(), "");
    cluster
        .on("node2", "doctor")
        .code(1)
        .has("waiting for approval");
    let wait_for_state = |state: &str| {
        cluster.eventually(&format!("its own state is {state}"), || {
            let info = cluster.on("node2", "info --format '{{.Swarm.LocalNodeState}}'");
            (info.text() == state).then_some(())
        });
    };
    wait_for_state("pending");
    on("node approve node2").ok().prints("Node node2 approved.");
    wait_for_state("active");
    cluster.eventually("it gets the task", || {
        told("Node").stdout.contains("node2").then_some(())
    });
    cluster.eventually("it takes part in the gossip", || {
        (!gossip().is_empty()).then_some(())
    });
    on("service rm web").ok();
    on("node rm --force node2").ok();
    wait_for_state("error");
    let log = cluster.log("node1");
    for event in ["has joined", "was approved", "was removed"] {
        let is_logged = |line: &str| line.contains(event) && line.contains("node2");
        assert!(log.lines().any(is_logged), "{event}: {log}");
    }
}

#[testkit::settings(tier = ci)]
#[test]
fn a_worker_that_needs_approval_cannot_take_the_name_of_a_node_that_is_down() {
    let cluster = tests::cluster!(1, 1);
    cluster.on("node1", "cluster update --approve-workers").ok();
    cluster.on("node2", "cluster leave").ok();
    let token = token(&cluster, "worker");
    join(&cluster, "node2", &token, "10.66.0.11").refused(1, &["minictl node rm"]);
    cluster.on("node1", "node rm node2").ok();
    join(&cluster, "node2", &token, "10.66.0.11").ok();
}

#[test]
fn a_host_can_change_its_address() {
    let Some(cluster) = Cluster::unjoined_hosts(2) else {
        return;
    };
    cluster.on("node1", "cluster init").ok();
    join(&cluster, "node2", &token(&cluster, "worker"), "10.66.0.11").ok();
    cluster.wait_until_ready("node1", "node2");
    cluster.change_address("node2", "10.66.0.12", "10.66.0.99");
    cluster.eventually("the managers know its new address", || {
        let is_there = cluster.node_field("node1", "node2", "Address") == "10.66.0.99"
            && cluster.node_field("node1", "node2", "Status") == "Ready";
        is_there.then_some(())
    });
    assert!(!cluster.log("node1").contains("duplicate node identity"));
    // Messages from the new address are accepted.
    cluster.on("node2", "cluster leave").ok();
    assert_eq!(cluster.node_field("node1", "node2", "Status"), "Down");
    cluster.on("node1", "node rm node2").ok();
}

#[test]
fn managers_and_workers_find_a_manager_whose_address_has_changed() {
    let cluster = tests::cluster!(3, 0);
    let managers = || {
        let format = "{{.Manager}} {{.Address}} {{.Reachable}}";
        cluster.on("node1", ["cluster", "status", "--format", format])
    };
    let moves = |node: &str, seen: &dyn Fn() -> bool| {
        let number = node.trim_start_matches("node");
        let old = format!("10.66.0.1{number}");
        let new = format!("10.66.0.9{number}");
        cluster.change_address(node, &old, &new);
        let is_followed = wait::within(MOVES, || seen().then_some(())).is_some();
        cluster.check(&format!("{node} is followed"), is_followed);
    };
    moves("node3", &|| {
        managers().stdout.contains("node3 10.66.0.93:2377 yes")
    });
    cluster.create_config("node3", "from-there").ok();
    assert_eq!(cluster.configs("node1"), ["from-there"]);
    for node in ["node2", "node3"] {
        cluster.eventually(&format!("{node} is a worker"), || {
            cluster.on("node1", ["node", "demote", node]);
            let told = cluster.on(node, "node ls").stderr;
            told.contains("is a worker").then_some(())
        });
    }
    moves("node1", &|| {
        ["node2", "node3"].iter().all(|node| {
            let told = cluster.on(node, "node ls").stderr;
            told.contains("(10.66.0.91:2377)")
        })
    });
    for node in ["node2", "node3"] {
        cluster.wait_until_ready("node1", node);
    }
}

#[test]
fn a_cloned_host_is_reported() {
    let Some(cluster) = Cluster::unjoined_hosts(3) else {
        return;
    };
    cluster.on("node1", "cluster init").ok();
    join(&cluster, "node2", &token(&cluster, "worker"), "10.66.0.11").ok();
    cluster.wait_until_ready("node1", "node2");
    // Copy the identity, as when a virtual machine is cloned.
    cluster.lab("kill", "node3").ok();
    let own = cluster.sh("node2", "echo $MINI_DATA_ROOT").ok().text();
    let copy = cluster.sh("node3", "echo $MINI_DATA_ROOT").ok().text();
    cluster
        .host()
        .sh(&format!("cp -a {own}/cluster {copy}/"))
        .ok();
    cluster.lab("start", "node3").ok();
    cluster.eventually("the manager reports it", || {
        let log = cluster.log("node1");
        log.contains("duplicate node identity").then_some(())
    });
    cluster.eventually("the clone says so", || {
        let info = cluster.on("node3", "info");
        info.stdout
            .contains("another host, 10.66.0.12")
            .then_some(())
    });
    // Messages of the clone do not affect the node.
    cluster.on("node3", "cluster leave --force").ok();
    assert_eq!(cluster.node_field("node1", "node2", "Status"), "Ready");
    assert_eq!(
        cluster.node_field("node1", "node2", "Availability"),
        "Active"
    );
    assert_eq!(cluster.nodes("node1").len(), 2, "one entry for both");
}
