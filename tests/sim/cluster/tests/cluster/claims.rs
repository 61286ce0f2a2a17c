//! Workers that report what is not true.

use api::v1::dispatcher_client::DispatcherClient;
use api::v1::*;
use cluster_sim::{Cluster, simulate};
use model::{ClusterSpec, NodeDescription, NodeStorage};
use tonic::{Code, Status, Streaming};

/// Starts a manager, and joins two workers that wait for approval. The test then speaks for them.
async fn cluster() -> Cluster {
    let all = Cluster::default();
    all.start("m1");
    let spec = ClusterSpec {
        approve_workers: Some(true),
        ..ClusterSpec::standard()
    };
    let made = all.init("m1", spec).await;
    for name in ["w1", "w2"] {
        all.start(name);
        all.join(name, &made.worker_token, "m1").await.unwrap();
        all.kill(name);
    }
    all
}

async fn approve(all: &Cluster, name: &str) -> Result<(), Status> {
    let request = UpdateNodeRequest {
        node: name.to_owned(),
        spec: Some(Default::default()),
        approve: true,
        version: 0,
    };
    all.control("m1").update_node(request).await.map(drop)
}

async fn register(
    all: &Cluster,
    name: &str,
    address: &str,
    change: fn(&mut NodeDescription),
) -> Result<Streaming<SessionMessage>, Status> {
    let mut description = NodeDescription {
        hostname: name.to_owned(),
        ..NodeDescription::default()
    };
    change(&mut description);
    let request = SessionRequest {
        description: Some(description),
        address: address.to_owned(),
        ..SessionRequest::default()
    };
    let mut dispatcher = DispatcherClient::new(all.as_node(name, "m1"));
    Ok(dispatcher.session(request).await?.into_inner())
}

#[test]
fn the_reports_of_an_unapproved_worker_block_nothing() {
    simulate(1, async || {
        let all = cluster().await;
        let mut session = register(&all, "w1", "10.9.0.1", |_| {}).await.unwrap();
        let session_id = session.message().await.unwrap().unwrap().session_id;
        let mut dispatcher = DispatcherClient::new(all.as_node("w1", "m1"));
        let storage = NodeStorage {
            projects: vec!["shop".to_owned()],
            ..NodeStorage::default()
        };
        let heartbeat = HeartbeatRequest {
            session_id: session_id.clone(),
            storage: Some(StorageReport {
                number: 1,
                storage: Some(storage),
            }),
            ..HeartbeatRequest::default()
        };
        dispatcher.heartbeat(heartbeat).await.unwrap();
        let problem = Problem {
            text: "invented".to_owned(),
            ..Problem::default()
        };
        let report = UpdateTasksRequest {
            session_id,
            problems: Some(NodeProblems {
                number: 1,
                all: vec![problem],
            }),
            ..UpdateTasksRequest::default()
        };
        dispatcher.update_tasks(report).await.unwrap();

        let nodes = all.control("m1").list_nodes(ListNodesRequest {}).await;
        let shown = format!("{:?}", nodes.unwrap());
        assert!(
            !shown.contains("\"shop\"") && !shown.contains("invented"),
            "{shown}"
        );

        approve(&all, "w2").await.unwrap();
        let _session = register(&all, "w2", "10.9.0.1", |_| {}).await.unwrap();
        assert_eq!(
            approve(&all, "w1").await.unwrap_err().code(),
            Code::AlreadyExists
        );
    });
}

#[test]
fn a_worker_gets_no_foreign_key_and_no_address_of_many_hosts() {
    simulate(1, async || {
        let all = cluster().await;
        for name in ["w1", "w2"] {
            approve(&all, name).await.unwrap();
        }
        let with_key = |description: &mut NodeDescription| description.tunnel_key = vec![7; 32];
        // Only a node's first session may replace a node that doesn't answer.
        register(&all, "w1", "10.9.0.1", |_| {}).await.unwrap();
        let _session = register(&all, "w2", "10.9.0.2", with_key).await.unwrap();

        let refused = register(&all, "w1", "10.9.0.1", with_key).await;
        assert_eq!(refused.unwrap_err().code(), Code::AlreadyExists);
        for address in ["0.0.0.0", "224.0.0.1", "255.255.255.255", "two\nlines"] {
            let refused = register(&all, "w1", address, |_| {}).await;
            assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
        }
        let refused = register(&all, "w1", "10.9.0.1", |description| {
            description.version.push('\n')
        })
        .await;
        assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    });
}
