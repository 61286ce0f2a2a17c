use std::time::Duration;

use model::volume::{BackupHistory, BackupPolicy, Holding, Inheritance};
use model::{
    ClaimState, DataClaim, MountKind, MountSpec, Node, NodeState, OperationKind, Replicated,
    Service, ServiceMode, Volume, VolumePolicy,
};
use spec::Timestamp;
use spec::backup::History;
use store::{Change, View};

use super::{DataWithoutBackups, reconcile, recover};
use crate::plan::after;

const HOUR: Duration = Duration::from_hours(1);
const NOW: Timestamp = Timestamp::from_secs(500_000 * 3600 + 60);

fn node(name: &str) -> Node {
    let mut node = Node {
        id: name.to_owned(),
        ..Node::default()
    };
    node.description.hostname = name.to_owned();
    node.description.feature_level = model::FEATURE_LEVEL;
    node.status.set_state(NodeState::Ready);
    node
}

/// The service `db` on the node `old`. Its volume `data` has hourly backups, which were last tried
/// at `tried_at` and do without the volume `cache`. Nothing is said about the volume `other`.
fn shop(tried_at: Timestamp) -> View {
    let mut service = Service {
        id: "db".to_owned(),
        ..Service::default()
    };
    service.spec.name = "db".to_owned();
    service.spec.mode = Some(ServiceMode::Replicated(Replicated { replicas: 1 }));
    service.spec.volumes = vec![VolumePolicy {
        source: "data".to_owned(),
        replication: None,
        backup: Some(BackupPolicy {
            to: "/backups".to_owned(),
            schedule: "@hourly".to_owned(),
            without: vec!["/cache".to_owned()],
            ..BackupPolicy::default()
        }),
    }];
    let history = History {
        tried_at: Some(tried_at),
        ..History::since(NOW - 9 * HOUR)
    };
    let mut changes = vec![Change::create(node("old"))];
    for name in ["data", "cache", "other"] {
        service.spec.task.container.mounts.push(MountSpec {
            kind: MountKind::Volume.into(),
            source: name.to_owned(),
            target: format!("/{name}"),
            ..MountSpec::default()
        });
        changes.push(Change::create(Volume {
            id: name.to_owned(),
            name: name.to_owned(),
            node_id: "old".to_owned(),
            holdings: vec![Holding {
                node_id: "old".to_owned(),
                live: true,
                ..Holding::default()
            }],
            backups: BackupHistory::new("/backups".to_owned(), history.clone()),
            ..Volume::default()
        }));
        changes.push(Change::create(DataClaim {
            id: DataClaim::id_of("db", 1, name),
            service_name: "db".to_owned(),
            slot: 1,
            source: name.to_owned(),
            node_id: "old".to_owned(),
            state: ClaimState::Used.into(),
            ..DataClaim::default()
        }));
    }
    changes.push(Change::create(service));
    after(&View::default(), &changes)
}

/// Lets the leader plan until it has nothing to do. Returns what it has begun, and on which node.
fn begun(mut view: View) -> Vec<(OperationKind, String)> {
    loop {
        let plan = reconcile(&view, &crate::Acks::all(), NOW, &mut || {
            "operation".to_owned()
        });
        if plan.is_empty() {
            let operations = view.operations().iter();
            return operations.map(|one| (one.kind(), one.to.clone())).collect();
        }
        view = after(&view, &plan.changes);
    }
}

#[test]
fn a_backup_is_due_after_its_time_and_after_a_leader_whose_clock_was_ahead() {
    let backup = [(OperationKind::Backup, "old".to_owned())];
    assert_eq!(begun(shop(NOW - Duration::from_secs(1))), []);
    assert_eq!(begun(shop(NOW - HOUR)), backup);
    assert_eq!(begun(shop(NOW + 72 * HOUR)), backup);
}

#[test]
fn only_data_that_was_given_up_loses_its_claim_when_all_nodes_are_lost() {
    for (rest, claimed, words) in [
        (
            DataWithoutBackups::Wait,
            &["data", "other"][..],
            "db.1 waits, because other",
        ),
        (
            DataWithoutBackups::StartEmpty,
            &["data"],
            "db.1 starts with an empty other",
        ),
    ] {
        let view = shop(NOW);
        let (mut changes, warnings) = recover(&view, rest);
        changes.push(Change::remove(&**view.nodes().get("old").unwrap()));
        let view = after(&view, &changes);
        let sources: Vec<&str> = view.claims().iter().map(|claim| &*claim.source).collect();
        assert_eq!(sources, claimed);
        assert!(
            warnings.len() == 1 && warnings[0].starts_with(words),
            "{warnings:?}"
        );
        let data = view.volumes().get("data").unwrap();
        assert_eq!(data.inheritance(), Inheritance::AwaitsRestore);

        assert_eq!(begun(view.clone()), []);
        let joined = after(&view, &[Change::create(node("new"))]);
        assert_eq!(begun(joined), [(OperationKind::Restore, "new".to_owned())]);
    }
}

#[test]
fn a_reported_volume_gets_no_backups_on_a_node_that_may_not_run_its_service() {
    let backups_with = |constraint: &str| {
        let view = shop(NOW - HOUR);
        let mut service = Service::clone(view.services().get("db").unwrap());
        service.spec.task.placement.constraints = vec![constraint.to_owned()];
        let claims = view.claims_of("db").map(|claim| Change::remove(&**claim));
        let changes: Vec<Change> = claims.chain([Change::update(service)]).collect();
        super::Policies::of(&after(&view, &changes)).backups.len()
    };
    assert_eq!(backups_with("node.hostname==old"), 1);
    assert_eq!(backups_with("node.role==manager"), 0);
}
