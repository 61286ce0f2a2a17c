//! The cluster through the Docker Engine API, with the real docker command. Starting a cluster
//! takes seconds, so the cases share one.

mod parity;
mod services;
mod stacks;
mod view;

use tests::Cluster;
use tests::args::Args;
use tests::docker_socket::DockerSocket;

use crate::services::kit::cluster;

testkit::module_settings!(tier = ci);

/// A manager and a worker, with their Docker sockets.
struct Swarm<'a> {
    cluster: &'a Cluster,
    manager: DockerSocket<'a>,
    worker: DockerSocket<'a>,
}

impl Swarm<'_> {
    /// The output of a docker command that succeeds on the manager.
    #[track_caller]
    fn docker(&self, words: impl Args) -> String {
        self.manager.docker(words).ok().text()
    }

    /// Waits until a docker command prints these lines, in any order.
    #[track_caller]
    fn wait_for(&self, words: &[&str], expected: &[&str]) {
        let what = format!("docker {words:?} prints {expected:?}");
        self.cluster.eventually(&what, || {
            let mut lines = self.manager.docker(words).lines();
            lines.sort();
            (lines == expected).then_some(())
        });
    }
}

#[test]
fn docker_manages_a_cluster() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let swarm = Swarm {
        cluster: &cluster,
        manager: DockerSocket::on_node(&cluster, "node1", &["--view", "cluster"]),
        worker: DockerSocket::on_node(&cluster, "node2", &[]),
    };
    nodes_and_settings(&swarm);
    std::thread::scope(|scope| {
        scope.spawn(|| services::are_updated_and_rolled_back(&swarm));
        scope.spawn(|| services::jobs_and_files(&swarm));
        scope.spawn(|| stacks::are_shared_with_minictl(&swarm));
        scope.spawn(|| view::shows_all_nodes(&swarm));
    });
    leave_and_join(&swarm);
}

fn nodes_and_settings(swarm: &Swarm) {
    let format = "{{.Hostname}} {{.Status}} {{.Self}} {{.ManagerStatus}}.";
    let nodes = ["node1 Ready true Leader.", "node2 Ready false ."];
    swarm.wait_for(&["node", "ls", "--format", format], &nodes);
    swarm.docker("node update --label-add disk=ssd node2");
    let labelled = swarm.docker("node ls -f node.label=disk=ssd --format {{.Hostname}}");
    assert_eq!(labelled, "node2");
    swarm
        .manager
        .docker("node inspect --pretty node1")
        .ok()
        .has("Leader");
    swarm.docker("swarm update --task-history-limit 3");
    swarm
        .manager
        .docker("info")
        .ok()
        .has("Task History Retention Limit: 3");
    let token = swarm.docker("swarm join-token -q worker");
    assert_ne!(swarm.docker("swarm join-token -q --rotate worker"), token);

    assert_eq!(
        swarm.worker.get("/_ping").header("Swarm"),
        Some("active/worker")
    );
    swarm
        .worker
        .get("/services")
        .refused(503, "not a swarm manager");
}

fn leave_and_join(swarm: &Swarm) {
    swarm.worker.docker("swarm leave").ok();
    swarm.wait_for(
        &["node", "inspect", "-f", "{{.Status.State}}", "node2"],
        &["disconnected"],
    );
    swarm.docker("node rm node2");
    let token = swarm.docker("swarm join-token -q worker");
    let join = ["swarm", "join", "--token", &token, "10.66.0.11:2377"];
    swarm
        .worker
        .docker(join)
        .ok()
        .has("joined a swarm as a worker");

    swarm.worker.docker("swarm leave").ok();
    swarm
        .worker
        .docker("swarm init --autolock")
        .ok()
        .has("docker swarm unlock");
    swarm
        .worker
        .docker("node ls --format {{.Hostname}}")
        .ok()
        .prints("node2");
}
