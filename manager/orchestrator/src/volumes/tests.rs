use std::time::Duration;

use model::volume::{
    BackupHistory, BackupPolicy, Inheritance, LocalCopies, Replica, VolumeSnapshot,
};
use model::{
    ClaimState, DataClaim, MountKind, MountSpec, Node, NodeState, OperationKind, Replicated,
    Service, ServiceMode, Volume, VolumePolicy, VolumeRequest,
};
use safeguards::backup::History;
use spec::Timestamp;
use store::{Change, View};

use super::{DataWithoutBackups, reconcile, recover};
use crate::data::{MoveError, move_slot};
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
            holdings: vec![LocalCopies {
                node_id: "old".to_owned(),
                live: true,
                ..LocalCopies::default()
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
        let [left_out, without_backups] = &warnings[..] else {
            panic!("{warnings:?}")
        };
        assert!(
            left_out.starts_with("db.1 starts with an empty cache"),
            "{left_out}"
        );
        assert!(without_backups.starts_with(words), "{without_backups}");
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

#[test]
fn a_move_without_data_gives_up_a_volume_with_backups_only_if_that_is_named() {
    let view = shop(NOW);
    let (mut changes, _) = recover(&view, DataWithoutBackups::Wait);
    changes.push(Change::remove(&**view.nodes().get("old").unwrap()));
    changes.extend(["first", "second"].map(|name| Change::create(node(name))));
    let view = after(&view, &changes);
    let give_up = |view: &View, only: &[String]| {
        let db = view.services().get("db").unwrap();
        move_slot(view, db, None, &node("second"), only, Default::default())
            .map(|moved| after(view, &moved.changes))
    };
    let node_of = |view: &View, name| view.claims_to(name).next().unwrap().node_id.clone();

    let moved = give_up(&view, &[]).unwrap();
    assert_eq!(node_of(&moved, "other"), "second");
    assert_eq!(node_of(&moved, "data"), "old");
    assert_eq!(
        begun(moved.clone()),
        [(OperationKind::Restore, "second".to_owned())]
    );

    let repeated = give_up(&moved, &[]).err();
    assert_eq!(repeated, Some(MoveError::AwaitsRestore("data".to_owned())));
    let named = give_up(&moved, &["data".to_owned()]).unwrap();
    assert_eq!(node_of(&named, "data"), "second");
}

#[test]
fn nothing_is_removed_under_a_name_that_could_mean_two_things() {
    let holding = |node_id: &str| LocalCopies {
        node_id: node_id.to_owned(),
        replica: Some(Replica::default()),
        snapshots: vec![VolumeSnapshot {
            name: "monday".to_owned(),
            ..VolumeSnapshot::default()
        }],
        ..LocalCopies::default()
    };
    let volume = |id: &str| {
        Change::create(Volume {
            id: id.to_owned(),
            name: "data".to_owned(),
            node_id: "a".to_owned(),
            holdings: vec![holding("a"), holding("b")],
            ..Volume::default()
        })
    };
    let nodes = ["a", "b"].map(|name| Change::create(node(name)));
    let view = after(&View::default(), &[nodes, ["1", "2"].map(volume)].concat());

    for (kind, name, on, expected) in [
        (OperationKind::Remove, "data", "b", "choose data@1 (a copy"),
        (OperationKind::Remove, "data@2", "b", "takes 2 from b"),
        (
            OperationKind::RemoveSnapshot,
            "data@1",
            "",
            "a and b each have",
        ),
        (
            OperationKind::RemoveSnapshot,
            "data@1",
            "b",
            "takes 1 from b",
        ),
    ] {
        let request = VolumeRequest {
            kind: kind.into(),
            volume: name.to_owned(),
            on: on.to_owned(),
            snapshot: "monday".to_owned(),
            ..VolumeRequest::default()
        };
        let result = match super::begin(&view, &request, NOW) {
            Ok(operation) => format!("takes {} from {}", operation.volume_ids[0], operation.to),
            Err(refused) => refused.to_string(),
        };
        assert!(result.contains(expected), "{result}");
    }
}
