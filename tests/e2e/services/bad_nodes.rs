//! A node that has a bad disk, can't program its kernel, can't reach another one, or pulls from a
//! registry that hangs, hurts only itself.

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Running};

use crate::services::kit::{SLEEP, cluster, create, spread};

#[track_caller]
fn wait_for_doctor(cluster: &Cluster, words: &str) {
    cluster.eventually(words, || {
        cluster
            .on("node1", "doctor")
            .stdout
            .contains(words)
            .then_some(())
    });
}

#[test]
fn a_node_with_a_full_or_read_only_disk_gets_no_tasks_and_can_be_drained() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let on_disk = |script: &str| {
        drop(
            cluster
                .sh("node2", &format!("D=$MINI_DATA_ROOT; {script}"))
                .ok(),
        )
    };
    cluster.restart_unnoticed("node2", || on_disk("truncate -s 200M $D.disk; mkfs.ext4 -q -d $D $D.disk; mount -o loop,errors=remount-ro $D.disk $D"));
    on_disk("cat /dev/zero >$D/filler || sync -f $D");
    wait_for_doctor(&cluster, "node2: its disk is full");
    create(&cluster, "web", "--replicas 2", &SLEEP).ok();
    assert_eq!(spread(&cluster, "web"), "node1=2");

    on_disk("rm $D/filler; sync -f $D");
    wait_for_doctor(&cluster, "No problems found");
    cluster.on("node1", "service scale -q web=3").ok();
    assert_eq!(spread(&cluster, "web"), "node1=2 node2=1");
    on_disk("echo test >/sys/fs/ext4/$(basename $(findmnt -no SOURCE $D))/trigger_fs_error");
    wait_for_doctor(&cluster, "node2: its disk is read-only");
    cluster
        .on("node1", "node update --availability drain --wait node2")
        .ok();
    assert_eq!(spread(&cluster, "web"), "node1=3");
}

#[test]
fn a_node_that_cannot_program_its_kernel_stops_no_update() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    create(
        &cluster,
        "web",
        "--constraint node.hostname==node1 -p 3001:80 --drain-timeout 1s",
        &SLEEP,
    )
    .ok();
    let mut nft = cluster.command("node2", "nft");
    nft.arg("-i");
    let mut owner = Running::start(nft);
    owner.write("delete table ip mini-cluster; add table ip mini-cluster { flags owner; }\n");
    cluster.eventually("another process owns the table", || {
        cluster
            .sh("node2", "nft list ruleset")
            .stdout
            .contains("flags owner")
            .then_some(())
    });
    cluster
        .on("node1", "node update --availability drain node2")
        .ok();
    cluster
        .spawn("node1", "service update -q --force web")
        .wait_for(2 * tests::wait::timeout())
        .ok();
    wait_for_doctor(&cluster, "node2: has not applied changes");
    owner.close_stdin();
    owner.wait();
}

#[test]
fn two_nodes_that_cannot_reach_each_other_are_named_and_use_other_tasks() {
    let cluster = tests::cluster_with_client!(1, 2);
    cluster.serve("web", "abrupt", "--replicas 3 -p 3001:80");
    cluster.lab("partition", "node2 node3").ok();
    wait_for_doctor(&cluster, "node2: can't reach node3");
    for _ in 0..20 {
        cluster
            .get(&format!("{}:3001", crate::services::kit::address("node2")))
            .ok();
    }
    cluster.lab("heal", "").ok();
    wait_for_doctor(&cluster, "No problems found");
}

#[test]
fn a_removed_service_no_longer_blocks_the_pulls_of_others() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    // It passes on the registry's answers, but those with a layer only slowly.
    let script = r#"
import http.server as h, time, urllib.request as u
class Slow(h.BaseHTTPRequestHandler):
    def do_GET(self):
        answer = u.urlopen(u.Request('http://127.0.0.1:5000' + self.path, headers={'Accept': self.headers['Accept'] or '*/*'}))
        self.send_response(200)
        for header in answer.getheaders(): self.send_header(*header)
        self.end_headers()
        while self.command == 'GET' and self.wfile.write(answer.read(9000)) == 9000:
            print('trickling'); time.sleep(5)
    do_HEAD = do_GET
h.test(Slow, port=5001, bind='127.0.0.1')
"#;
    let mut python = cluster.command("node1", "python3");
    python.args(["-uc", script]);
    let slow = Running::start(python);
    let wait_for =
        |word: &str| cluster.eventually(word, || slow.stdout().contains(word).then_some(()));
    wait_for("Serving");
    create(
        &cluster,
        "slow",
        "-d",
        &[&BUSYBOX.replace(":5000", ":5001"), "true"],
    )
    .ok();
    wait_for("trickling");
    let pull = cluster.spawn("node1", ["pull", BUSYBOX]);
    cluster.eventually("the pull says why it waits", || {
        (pull.stdout() + &pull.stderr())
            .contains("another pull")
            .then_some(())
    });
    cluster.on("node1", "service rm slow").ok();
    pull.wait().ok();
    slow.kill9();
}
