//! Hosts that are killed lose neither changes nor tasks.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use api::v1::*;
use cluster_sim::{Cluster, simulate};
use futures_util::future::join_all;
use model::{Replicated, ServiceMode, ServiceSpec, TaskState};
use tokio::time::sleep;

const MANAGERS: [&str; 3] = ["m1", "m2", "m3"];
const PAUSE: Duration = Duration::from_millis(700);

#[test]
fn nothing_is_lost_when_leaders_are_killed() {
    simulate(1, async || {
        let cluster = Cluster::with_nodes(&MANAGERS, &[]).await;
        write_during(&cluster, async {
            for _ in 0..3 {
                sleep(PAUSE).await;
                let leader = cluster.leader("m1").await;
                cluster.kill(&leader);
                sleep(PAUSE).await;
                cluster.start(&leader);
            }

            // No time passes in between, so all are down at once.
            for name in MANAGERS {
                cluster.kill(name);
                cluster.start(name);
            }
            cluster.leader("m1").await;
            sleep(PAUSE).await;
        })
        .await;
    });
}

/// Creates configs on all managers during a fault. Each must then have all that were acknowledged.
async fn write_during(cluster: &Cluster, fault: impl Future<Output = ()>) {
    let acknowledged = RefCell::new(Vec::new());
    let count = Cell::new(0);
    let writers = join_all(MANAGERS.map(async |manager| {
        loop {
            let name = format!("config{}", count.replace(count.get() + 1));
            if cluster.config(manager, &name).await.is_ok() {
                acknowledged.borrow_mut().push(name);
            }
            sleep(Duration::from_millis(50)).await;
        }
    }));
    tokio::select! {
        () = fault => {}
        _ = writers => {}
    }

    let acknowledged = acknowledged.take();
    assert!(acknowledged.len() > 10, "{acknowledged:?}");
    for manager in MANAGERS {
        cluster.until_connected(manager).await;
        let kept = cluster.configs(manager).await;
        for name in &acknowledged {
            assert!(kept.contains(name), "{manager} has lost {name}");
        }
    }
    assert_eq!(cluster.voters("m2").await, 3);
}

#[test]
fn tasks_of_a_lost_node_are_replaced() {
    simulate(1, async || {
        let cluster = Cluster::with_nodes(&["m1"], &["w1", "w2"]).await;
        let client = cluster.client("m1");
        let request = CreateServiceRequest { spec: Some(web(6)) };
        client.create_service(request).await.expect("created");
        until_spread(&cluster, [2, 2, 2]).await;

        cluster.kill("w1");
        until_spread(&cluster, [3, 2, 3]).await;
        let request = ListTasksRequest {
            node: "w1".into(),
            ..ListTasksRequest::default()
        };
        let lost = client.list_tasks(request).await.expect("tasks").tasks;
        let desired = lost
            .into_iter()
            .map(|view| view.task.expect("a task").desired_state());
        assert_eq!(desired.collect::<Vec<_>>(), [TaskState::Shutdown; 2]);

        cluster.start("w1");
        until_spread(&cluster, [3, 0, 3]).await;
        let request = UpdateServiceRequest {
            service: "web".into(),
            version: 0,
            spec: Some(web(9)),
        };
        client.update_service(request).await.expect("scaled");
        until_spread(&cluster, [3, 3, 3]).await;
    });
}

fn web(replicas: u64) -> ServiceSpec {
    let mut spec = ServiceSpec {
        name: "web".into(),
        mode: Some(ServiceMode::Replicated(Replicated { replicas })),
        ..ServiceSpec::default()
    };
    spec.task.container.image = "web:1".into();
    spec
}

/// Waits until m1, w1 and w2 run so many containers.
async fn until_spread(cluster: &Cluster, counts: [usize; 3]) {
    cluster
        .until(
            &format!("the hosts run {counts:?} containers"),
            async |cluster| ["m1", "w1", "w2"].map(|name| cluster.containers(name).len()) == counts,
        )
        .await;
}
