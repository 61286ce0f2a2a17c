//! One race: a cluster is set up, gets requests during a transition, and must end up well.

use api::v1::*;
use futures_util::future::join_all;
use model::{ClusterSpec, TaskState};
use tokio::sync::RwLock;
use tokio::time::sleep;

use crate::checks;
use crate::cluster::Cluster;
use crate::network::up_to_ms;
use crate::operator::{Operator, SERVICE, WORKER, global_service};
use crate::transitions::{LEADER, Transition};
use crate::workloads::Workload;

/// The time within which the transition begins, and half of the workloads.
const EARLY_MS: u64 = 300;
/// The time within which the other workloads begin. An election takes about as long.
const LATE_MS: u64 = 2500;

/// Sends the requests of some workloads during a transition.
///
/// # Panics
/// If a request fails that shouldn't, or the cluster doesn't settle as it should.
pub async fn race(transition: Transition, workloads: &[Workload]) {
    let cluster = Cluster::default();
    let operator = &set_up(&cluster, transition).await;
    tracing::info!("{transition:?} meets {workloads:?}");

    let requests = join_all(workloads.iter().map(|workload| async move {
        sleep(up_to_ms(if rand::random() { EARLY_MS } else { LATE_MS })).await;
        workload.run(operator).await;
    }));
    let change = async {
        sleep(up_to_ms(EARLY_MS)).await;
        transition.run(operator).await;
    };
    if transition.restarts_own_daemon() {
        change.await;
        requests.await;
    } else {
        tokio::join!(change, requests);
    }

    checks::after_transition(operator).await;
    tracing::info!("the digest of all traffic is {:016x}", cluster.digest());
}

async fn set_up(cluster: &Cluster, transition: Transition) -> Operator<'_> {
    // Heartbeats take most of the processor's time, so few clusters have the default ones.
    let mut spec = ClusterSpec::standard();
    if rand::random_ratio(9, 10) {
        spec.heartbeat_ms = 250;
        spec.election_ms = 500;
    }

    cluster.start(LEADER);
    let created = cluster.init(LEADER, spec).await;
    let client = cluster.client(LEADER);
    let request = CreateServiceRequest {
        spec: Some(global_service(SERVICE, "web:1")),
    };
    client.create_service(request).await.expect("a service");

    cluster
        .add(transition.workers(), &created.worker_token, LEADER)
        .await;
    cluster
        .add(transition.followers(), &created.manager_token, LEADER)
        .await;

    cluster
        .until("the service runs", async |cluster| {
            let reply = client.list_tasks(ListTasksRequest::default()).await;
            let tasks = reply
                .expect("tasks")
                .tasks
                .into_iter()
                .filter_map(|view| view.task);
            let running = tasks.filter(|task| task.status.state() == TaskState::Running);
            running.count() == cluster.names().len()
        })
        .await;

    Operator {
        cluster,
        manager: transition.followers().first().unwrap_or(&LEADER),
        task: cluster.containers(WORKER).pop_first().expect("a task"),
        tokens: RwLock::default(),
    }
}
