//! Tasks stay with their data. The rules have their tests in the simulation; these tests check that
//! nodes and commands follow them.

use serde_json::json;
use tests::cluster_registry::BUSYBOX;
use tests::image::Image;
use tests::{Cluster, Output};

use crate::services::kit::{SLEEP, containers, create, processes, spread, wait_for_spread};

testkit::module_settings!(tier = ci);

/// An image that declares the volume `/d`.
const DECLARES: &str = "127.0.0.1:5000/declares:latest";

/// A manager and a worker. Each has a `/srv` of its own, as real hosts do.
fn two_hosts() -> Option<Cluster> {
    let mut cluster = Cluster::start(1, 1)?;
    let image = Image::busybox().configured(json!({"Volumes": {"/d": {}}}));
    cluster
        .registry(&["node1", "node2"])
        .push("declares", "latest", &image);
    for node in ["node1", "node2"] {
        cluster.sh(node, "mount -t tmpfs tmpfs /srv").ok();
    }
    Some(cluster)
}

/// Runs `stack up` for the stack `s`. Services can use the anchor `task`.
fn up(cluster: &Cluster, version: u32, text: &str) -> Output {
    let head = format!(
        "x-task: &task {{image: '{BUSYBOX}', init: true, command: sleep 999, environment: [V={version}], \
         deploy: {{update_config: {{monitor: 100ms}}}}}}\n"
    );
    let file = cluster.host().write_file("compose.yml", head + text);
    cluster.on("node1", format!("stack up -c {} s", file.display()))
}

/// Runs `action` while node2 is the only node that gets tasks. Afterwards, node1 is the emptier
/// one.
fn on_node2(cluster: &Cluster, action: impl FnOnce()) {
    cluster
        .on("node1", "node update --availability pause node1")
        .ok();
    action();
    create(
        cluster,
        "crowd",
        "--constraint node.hostname==node2",
        &SLEEP,
    )
    .ok();
    cluster
        .on("node1", "node update --availability active node1")
        .ok();
}

/// Creates `db` on node2, with the file `rows` in its mount.
fn database(cluster: &Cluster, mount: &str) {
    on_node2(cluster, || {
        create(cluster, "db", &format!("--mount {mount},target=/d"), &SLEEP).ok();
    });
    cluster.on("node1", "service exec db touch /d/rows").ok();
}

#[track_caller]
fn assert_files(cluster: &Cluster, service: &str, expected: &str) {
    let listed = cluster.on("node1", ["service", "exec", service, "ls", "/d"]);
    listed.ok().prints(expected);
}

#[test]
fn every_kind_of_data_survives_updates_scaling_and_a_new_deployment() {
    let Some(cluster) = two_hosts() else {
        return;
    };
    let text = format!(
        "services:
  named: {{<<: *task, volumes: ['data:/d']}}
  bind: {{<<: *task, volumes: ['/srv/pg:/d']}}
  anonymous: {{<<: *task, volumes: [/d]}}
  image: {{<<: *task, image: '{DECLARES}'}}
volumes: {{data: }}"
    );
    let services = ["s_named", "s_bind", "s_anonymous", "s_image"];
    let check = || services.map(|service| assert_files(&cluster, service, "rows"));
    on_node2(&cluster, || drop(up(&cluster, 1, &text).ok()));
    for service in services {
        cluster
            .on("node1", ["service", "exec", service, "touch", "/d/rows"])
            .ok();
    }
    up(&cluster, 2, &text).ok();
    check();
    for replicas in [0, 1] {
        let wanted = services.map(|service| format!("{service}={replicas}"));
        cluster
            .on("node1", format!("service scale -q {}", wanted.join(" ")))
            .ok();
    }
    check();
    cluster.on("node1", "stack down s").ok();
    cluster.on("node2", "volume prune -f").ok();
    up(&cluster, 2, &text).ok();
    check();
    let flags =
        "--mode replicated-job --restart-condition none --mount source=s_data,target=/d,readonly";
    create(
        &cluster,
        "backup",
        flags,
        &[BUSYBOX, "test", "-e", "/d/rows"],
    )
    .ok();
    cluster.on("node1", "volume ls -q").ok().prints("");
}

#[test]
fn a_node_keeps_its_tasks_until_its_heartbeats_are_missed() {
    let Some(cluster) = two_hosts() else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    on("cluster update --dispatcher-heartbeat 5m").ok();
    on_node2(&cluster, || drop(create(&cluster, "web", "", &SLEEP).ok()));
    let before = processes(&cluster, "node2");
    cluster.lab("kill", "node2").ok();
    cluster.eventually("the node is reported as unreachable", || {
        let reason = "web.1 gets no traffic, because node2 doesn't answer";
        on("why web").stdout.contains(reason).then_some(())
    });
    on("doctor").code(1).has("node2");
    assert_ne!(cluster.node_field("node1", "node2", "Status"), "Down");
    cluster.lab("start", "node2").ok();
    cluster.eventually("the task gets traffic again", || {
        on("why web").stdout.contains("no problem").then_some(())
    });
    assert_eq!(processes(&cluster, "node2"), before);
    assert_eq!(containers(&cluster, "node1"), [""; 0]);
}

#[test]
fn a_task_waits_for_its_lost_node_and_every_view_says_so() {
    let Some(cluster) = two_hosts() else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    database(&cluster, "source=pgdata");
    let task = on("service ps -q db").ok().text();
    cluster.lab("partition", "node2").ok();
    cluster.eventually("the node is down", || {
        (cluster.node_field("node1", "node2", "Status") == "Down").then_some(())
    });
    let reason = "its data (volume `pgdata`) is on node2, which is down";
    on("service ps --no-trunc db").ok().has(reason);
    on("service inspect --pretty db").ok().has(reason);
    on("why db")
        .has(reason)
        .has("service move --without-data db.1");
    on("doctor").code(1).has(reason);
    let problems = on("doctor --format json").stdout;
    assert_eq!(problems.matches(r#""Kind""#).count(), 1, "{problems}");
    on("ui").has("db.1 is waiting");
    on("service ls -f name=db").ok().has("0/1");
    assert_eq!(containers(&cluster, "node1"), [""; 0]);
    cluster.lab("heal", [""; 0]).ok();
    cluster.wait_until_ready("node1", "node2");
    assert_files(&cluster, "db", "rows");
    on("service ps -q db").ok().prints(&task);
}

#[test]
fn a_drain_leaves_a_task_with_its_directory_until_a_person_moves_it() {
    let Some(cluster) = two_hosts() else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    database(&cluster, "type=bind,source=/srv");
    on("service rm crowd").ok();
    let drained = on("node update --availability drain --wait node2").code(1);
    let reason = "db.1 stays on node2: its data (/srv) is on node2";
    assert!(drained.stderr.contains(reason), "{drained}");
    on("doctor").code(1).has("db.1 still runs here");
    on("service move db node1").refused(1, &["--without-data"]);
    assert_files(&cluster, "db", "rows");
    on("service move --without-data db node1").ok();
    assert_eq!(spread(&cluster, "db"), "node1=1");
    assert_files(&cluster, "db", "");
    // The old copy was not touched, so the move can be undone.
    on("node update --availability active node2").ok();
    on("service move --without-data db.1 node2").ok();
    assert_files(&cluster, "db", "rows");
}

#[test]
fn a_new_stack_finds_existing_data_and_creates_no_external_volume() {
    let Some(cluster) = two_hosts() else {
        return;
    };
    let text = "services:
  external: {<<: *task, volumes: ['data:/d']}
  bind: {<<: *task, volumes: ['/srv/pg:/d']}
  reader: {<<: *task, volumes: ['/srv/site:/d:ro']}
volumes: {data: {external: true, name: precious}}";
    up(&cluster, 1, text).refused(1, &["no node has the external volume `precious`"]);
    cluster.on("node1", "service ls -q").ok().prints("");
    cluster.sh("node1", "mkdir /srv/pg").ok();
    let restore = "minictl volume create precious; cd /srv; mkdir pg site; touch pg/rows site/rows";
    cluster.sh("node2", restore).ok();
    up(&cluster, 1, text).ok();
    assert_eq!(spread(&cluster, "s_external"), "node2=1");
    assert_files(&cluster, "s_bind", "rows");
    assert_files(&cluster, "s_reader", "rows");
}

#[testkit::settings(tier = release)]
#[test]
fn data_that_has_disappeared_is_not_replaced_by_an_empty_copy() {
    let Some(cluster) = two_hosts() else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    let text = "services: {db: {<<: *task, volumes: ['data:/a', '/srv/pg:/d']}}\nvolumes: {data: }";
    on_node2(&cluster, || drop(up(&cluster, 1, text).ok()));
    on("service scale -q s/db=0").ok();
    cluster.eventually("the volume is kept for its service", || {
        let needed = cluster.sh("node2", "test -e $MINI_DATA_ROOT/needed-volumes.json");
        (needed.code == 0).then_some(())
    });
    let removal = cluster.on("node2", "volume rm s_data");
    removal.refused(1, &["a service of the cluster", "--force"]);
    cluster.eventually("the volume is unused, and removed", || {
        (cluster.on("node2", "volume rm --force s_data").code == 0).then_some(())
    });
    cluster.sh("node2", "rmdir /srv/pg").ok();
    on("service scale -d s/db=1").ok();
    for remedy in ["minictl volume create s_data", "mkdir -p /srv/pg"] {
        cluster.eventually(&format!("`why` suggests {remedy}"), || {
            on("why s/db").stdout.contains(remedy).then_some(())
        });
        assert_eq!(spread(&cluster, "s/db"), "");
        cluster.sh("node2", remedy).ok();
    }
    wait_for_spread(&cluster, "s/db", "node2=1");
}
