//! A majority that is lost for good, and a backup.

use api::v1::host_reply::State;
use api::v1::*;
use cluster_sim::{Cluster, is_ready, simulate};
use model::{ClusterSpec, NodeSpec};
use tonic::Status;

#[test]
fn a_lost_majority_is_forced_and_a_backup_is_restored() {
    simulate(1, async || {
        let all = Cluster::default();
        for name in ["m1", "m2", "m3"] {
            all.start(name);
        }
        let made = all
            .init(
                "m1",
                ClusterSpec {
                    autolock: true,
                    ..ClusterSpec::standard()
                },
            )
            .await;
        assert!(made.unlock_key.starts_with("MINIKEY-1-"));
        for name in ["m2", "m3"] {
            all.join(name, &made.manager_token, "m1")
                .await
                .expect("joined");
        }
        for number in 0..20 {
            all.config("m1", &format!("config{number}"))
                .await
                .expect("made");
        }
        let backup = all.backup("m2").await;

        all.kill("m2");
        all.kill("m3");
        all.kill("m1");
        all.start("m1");
        assert_eq!(all.host("m1").await.state(), State::Locked);
        let locked = all
            .control("m1")
            .list_nodes(ListNodesRequest {})
            .await
            .expect_err("locked");
        assert!(locked.message().contains("cluster unlock"), "{locked}");
        let wrong = identity::UnlockKey::generate().to_string();
        let refused = all
            .host_client("m1")
            .unlock(UnlockRequest { key: wrong })
            .await
            .expect_err("the wrong key");
        assert!(refused.message().contains("wrong unlock key"), "{refused}");
        all.host_client("m1")
            .unlock(UnlockRequest {
                key: made.unlock_key.clone(),
            })
            .await
            .expect("unlocked");
        let stuck = all.config("m1", "stuck").await.expect_err("no quorum");
        assert!(
            stuck
                .message()
                .contains("the cluster has no leader: 2 of its 3"),
            "{stuck}"
        );

        let forced = InitRequest {
            force_new_cluster: true,
            ..InitRequest::default()
        };
        all.host_client("m1").init(forced).await.expect("forced");
        assert_eq!(all.voters("m1").await, 1);
        for number in 0..20 {
            let asked = GetConfigRequest {
                config: format!("config{number}"),
            };
            all.control("m1")
                .get_config(asked)
                .await
                .expect("nothing acknowledged is lost");
        }
        all.start("m4");
        all.join("m4", &made.manager_token, "m1")
            .await
            .expect("the cluster grows again");
        assert_eq!(all.voters("m1").await, 2);

        all.start("r1");
        let damaged = all
            .restore("r1", &backup[..backup.len() - 1])
            .await
            .expect_err("cut off");
        assert!(
            damaged.message().contains("nothing was changed"),
            "{damaged}"
        );
        assert_eq!(all.host("r1").await.state(), State::Inactive);
        let restored = all.restore("r1", &backup).await.expect("restored");
        assert_eq!(restored.worker_token, made.worker_token);
        let asked = GetConfigRequest {
            config: "config19".into(),
        };
        all.control("r1")
            .get_config(asked)
            .await
            .expect("it is in the backup");
        all.config("r1", "after")
            .await
            .expect("a cluster of one decides");
    });
}

#[test]
fn a_forced_cluster_keeps_its_workers_and_takes_its_lost_managers_back() {
    simulate(1, async || {
        let cluster = Cluster::with_nodes(&["m1", "m2", "m3"], &["w1"]).await;
        cluster.config("m2", "from-before").await.expect("created");
        let labelled = NodeSpec {
            labels: [("a".into(), "b".into())].into(),
            ..NodeSpec::default()
        };
        cluster
            .update("m1", "w1", labelled.clone())
            .await
            .expect("labelled");

        let refused = force(&cluster, "m1").await.expect_err("it has a quorum");
        assert!(
            refused.message().contains("3 of the 3 managers answer"),
            "{refused}"
        );
        cluster.kill("m2");
        cluster.kill("m3");
        let refused = force(&cluster, "w1").await.expect_err("a worker");
        assert!(
            refused.message().contains("this node is a worker"),
            "{refused}"
        );

        let forced = force(&cluster, "m1").await.expect("forced");
        assert_eq!(cluster.leader("m1").await, "m1");
        assert_eq!(cluster.voters("m1").await, 1);
        cluster.until_connected("w1").await;
        let worker = cluster.host("w1").await.node_id;
        assert_eq!(cluster.spec("m1", &worker).await, labelled);

        // The lost managers come back with old data, and must join again.
        for name in ["m2", "m3"] {
            remove(&cluster, "m1", name).await;
            cluster.start(name);
            let request = LeaveRequest {
                force: true,
                ..LeaveRequest::default()
            };
            cluster
                .client(name)
                .leave(request)
                .await
                .expect("it leaves");
            cluster
                .join(name, &forced.manager_token, "m1")
                .await
                .expect("it joins");
        }
        assert_eq!(cluster.voters("m3").await, 3);
        assert_eq!(cluster.configs("m3").await, ["from-before"]);
    });
}

#[test]
fn a_restored_cluster_gives_up_its_old_manager_and_can_be_restored_again() {
    simulate(1, async || {
        let cluster = Cluster::default();
        for name in ["m1", "r1", "r2", "w1"] {
            cluster.start(name);
        }
        let created = cluster.init("m1", ClusterSpec::standard()).await;
        cluster.config("m1", "kept").await.expect("created");
        let backup = cluster.backup("m1").await;
        let refused = cluster
            .restore("m1", &backup)
            .await
            .expect_err("it is a node");
        assert!(
            refused.message().contains("belongs to the cluster"),
            "{refused}"
        );

        cluster.kill("m1");
        cluster.restore("r1", &backup).await.expect("restored");
        cluster
            .until("the old manager is down", async |cluster| {
                cluster
                    .nodes("r1")
                    .await
                    .iter()
                    .all(|node| is_ready(node) == (node.id != created.node_id))
            })
            .await;

        // The old manager would continue the old cluster, so nothing advises starting it.
        let client = cluster.client("r1");
        let problems = client
            .list_problems(ListProblemsRequest::default())
            .await
            .expect("problems");
        let advice = format!("{problems:?}");
        assert!(!advice.contains("start its minid"), "{advice}");
        assert!(advice.contains("minictl cluster leave --force"), "{advice}");
        assert!(
            problems.all[0].command().starts_with("minictl node rm"),
            "{advice}"
        );
        remove(&cluster, "r1", "m1").await;
        let problems = client
            .list_problems(ListProblemsRequest::default())
            .await
            .expect("problems");
        assert!(
            problems.all.iter().all(|problem| problem.is_notice),
            "{problems:?}"
        );

        cluster
            .join("w1", &created.worker_token, "r1")
            .await
            .expect("the old token");
        cluster.until_connected("w1").await;
        cluster.config("r1", "goes-on").await.expect("created");
        let backup = cluster.backup("r1").await;
        cluster
            .restore("r2", &backup)
            .await
            .expect("restored again");
        assert_eq!(cluster.configs("r2").await, ["goes-on", "kept"]);
    });
}

async fn force(cluster: &Cluster, name: &str) -> Result<InitReply, Status> {
    let request = InitRequest {
        force_new_cluster: true,
        ..InitRequest::default()
    };
    cluster.client(name).init(request).await
}

async fn remove(cluster: &Cluster, manager: &str, node: &str) {
    let request = RemoveNodeRequest {
        node: node.into(),
        force: true,
        ..RemoveNodeRequest::default()
    };
    cluster
        .client(manager)
        .remove_node(request)
        .await
        .expect("removed");
}
