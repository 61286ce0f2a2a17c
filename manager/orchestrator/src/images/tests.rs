use model::{ImageBlob, ManagerMember, Revision, Rollout, Task, TaskState};
use store::{State, Transaction};

use super::*;

const OLD: &str = "cluster.local/web:1@sha256:aa";
const NEW: &str = "cluster.local/web:1@sha256:bb";
const NAME: &str = "cluster.local/web:1";
const PRIVATE: &str = "example.com/private:1@sha256:cc";
const NOW: Timestamp = Timestamp::from_secs(10 * 3600);

fn commit(state: &mut State, changes: Vec<Change>) {
    state.advance(1, state.version() + 1);
    let applied = state.apply(Transaction {
        changes,
        ..Transaction::default()
    });
    assert_eq!(applied.reply.refusal, None);
}

/// The managers `m1` and `m2`, and the workers `w1` and `w2`. [`OLD`] and then [`NEW`] were pushed
/// to `m1`.
fn cluster() -> State {
    let mut state = State::default();
    let nodes = ["m1", "m2", "w1", "w2"].map(|id| {
        let mut node = Node {
            id: id.to_owned(),
            member: id.starts_with('m').then(ManagerMember::default),
            ..Node::default()
        };
        node.description.hostname = id.to_owned();
        node.status.state = NodeState::Ready.into();
        Change::create(node)
    });
    commit(&mut state, nodes.to_vec());
    for id in [OLD, NEW] {
        push(&mut state, id);
    }
    state
}

fn push(state: &mut State, id: &str) {
    let image = ClusterImage {
        id: id.to_owned(),
        origin: "m1".to_owned(),
        blobs: vec![ImageBlob {
            digest: format!("manifest of {id}"),
            size: 1,
        }],
        ..ClusterImage::default()
    };
    let changes = add(state, &image, NOW);
    commit(state, changes);
}

/// A service that runs `running` on `node`, with a rollout to `wanted` if that is another image.
fn deploy(state: &mut State, node: &str, running: &str, wanted: &str, constraints: &[&str]) {
    let id = format!("on-{node}");
    let mut service = Service {
        id: id.clone(),
        rollout: (running != wanted).then(Rollout::default),
        ..Service::default()
    };
    service.spec.name.clone_from(&id);
    service.spec.task.container.image = wanted.to_owned();
    service.spec.task.placement.constraints = constraints.iter().map(|&c| c.to_owned()).collect();
    let mut revision = Revision {
        id: Revision::id_of(&id, 1),
        service_id: id.clone(),
        number: 1,
        ..Revision::default()
    };
    revision.task.container.image = running.to_owned();
    let mut task = Task {
        id: format!("task-{id}"),
        service_id: id,
        node_id: node.to_owned(),
        revision: 1,
        ..Task::default()
    };
    task.set_desired_state(TaskState::Running);
    task.status.set_state(TaskState::Running);
    let objects = [service.into(), revision.into(), task.into()];
    let changes = objects.map(|object: store::Kind| Change::create(object));
    commit(state, changes.to_vec());
}

fn having(ids: &[&str]) -> Inventory {
    let manifests = ids.iter();
    Inventory {
        manifests: manifests
            .map(|&id| (id.to_owned(), format!("manifest of {id}")))
            .collect(),
        ..Inventory::default()
    }
}

fn report(state: &mut State, node: &str, inventory: Inventory) {
    let inventories = BTreeMap::from([(node.to_owned(), inventory)]);
    let changes = reconcile(state, &inventories, NOW);
    commit(state, changes);
    assert_eq!(reconcile(state, &inventories, NOW), []);
}

/// The image that a node fetches, and those that it removes.
fn work(state: &State, node: &str, inventory: &Inventory) -> (Option<String>, Vec<String>) {
    let work = next_for(state, state.nodes().get(node).unwrap(), inventory);
    (work.fetch.map(|image| image.id.clone()), work.remove)
}

fn ids(state: &State) -> Vec<&str> {
    let images = state.images().iter();
    images.map(|image| image.id.as_str()).collect()
}

#[test]
fn a_node_gets_only_the_images_of_its_own_tasks() {
    for (running, wanted, constraints, allowed) in [
        (OLD, OLD, &[][..], &[OLD][..]),
        (NAME, NAME, &[], &[NEW]),
        (PRIVATE, PRIVATE, &[], &[PRIVATE]),
        (OLD, NEW, &[], &[OLD, NEW]),
        (OLD, NEW, &["node.hostname!=w1"], &[OLD]),
        (OLD, PRIVATE, &[], &[OLD]),
    ] {
        let mut state = cluster();
        deploy(&mut state, "w1", running, wanted, constraints);
        for image in [OLD, NEW, PRIVATE] {
            let may = |node| may_download(&state, state.nodes().get(node).unwrap(), image);
            assert_eq!(may("w1"), allowed.contains(&image), "{wanted} {image}");
            assert!(!may("w2"));
            assert_eq!(may("m2"), image != PRIVATE);
        }
    }
}

#[test]
fn a_manager_fetches_all_it_lacks_and_a_worker_drops_what_it_no_longer_needs() {
    let mut state = cluster();
    let gone = "cluster.local/gone:1@sha256:dd";
    assert_eq!(
        work(&state, "m2", &having(&[OLD, gone])),
        (Some(NEW.to_owned()), vec![gone.to_owned()])
    );
    assert_eq!(work(&state, "m2", &having(&[OLD, NEW])), (None, vec![]));
    assert_eq!(
        work(&state, "w1", &having(&[OLD])),
        (None, vec![OLD.to_owned()])
    );
    report(&mut state, "m1", having(&[]));
    assert_eq!(
        work(&state, "w1", &having(&[OLD])),
        (None, vec![]),
        "the last copy stays"
    );
}

#[test]
fn a_rollout_waits_until_its_nodes_have_the_image_or_have_failed() {
    let mut failed = having(&[OLD]);
    failed
        .failures
        .insert(NEW.to_owned(), "no space".to_owned());
    for inventory in [having(&[OLD, NEW]), failed] {
        let mut state = cluster();
        deploy(&mut state, "w1", OLD, NEW, &[]);
        let waits = |state: &State| awaited(state, state.services().get("on-w1").unwrap());
        assert_eq!(waits(&state).as_deref(), Some("the image on w1"));
        assert_eq!(work(&state, "w1", &having(&[OLD])).0.as_deref(), Some(NEW));
        assert_eq!(work(&state, "w1", &inventory), (None, vec![]));
        report(&mut state, "w1", inventory);
        assert_eq!(waits(&state), None);
    }
}

#[test]
fn a_superseded_image_goes_when_nothing_refers_to_it() {
    let later = NOW + SUPERSEDED_GRACE;
    let mut state = cluster();
    assert_eq!(
        reconcile(&state, &BTreeMap::new(), later - Duration::from_millis(1)),
        []
    );
    let mut in_use = state.clone();
    deploy(&mut in_use, "w1", OLD, NEW, &[]);
    assert_eq!(reconcile(&in_use, &BTreeMap::new(), later), []);
    let changes = reconcile(&state, &BTreeMap::new(), later);
    commit(&mut state, changes);
    assert_eq!(ids(&state), [NEW]);
}

#[test]
fn pushing_an_earlier_image_again_gives_it_the_name_and_keeps_its_copies() {
    let mut state = cluster();
    report(&mut state, "m2", having(&[OLD]));
    push(&mut state, OLD);
    let current = find(&state, NAME).unwrap();
    assert_eq!(current.id, OLD);
    assert_eq!(current.nodes, ["m1", "m2"]);
}

#[test]
fn an_image_is_not_removed_from_under_a_service() {
    let mut state = cluster();
    deploy(&mut state, "w1", OLD, PRIVATE, &[]);
    let changes = remove(&state, NAME).unwrap();
    commit(&mut state, changes);
    assert_eq!(ids(&state), [OLD], "a rollback needs it");
    assert_eq!(find(&state, NAME), None);
    deploy(&mut state, "w2", OLD, OLD, &[]);
    assert!(
        remove(&state, NAME)
            .unwrap_err()
            .to_string()
            .contains("service on-w2")
    );
}

#[test]
fn the_images_of_the_last_two_deployments_are_needed() {
    let mut state = State::default();
    let deployments = (1..=3).map(|number| {
        let mut service = model::ServiceSpec::default();
        service.task.container.image = format!("web:{number}");
        let mut deployment = model::Deployment {
            id: model::Deployment::id_of("shop", number),
            stack_id: "shop".to_owned(),
            number,
            outcome: model::DeploymentOutcome::Succeeded.into(),
            ..Default::default()
        };
        deployment.spec.services.push(service);
        Change::create(deployment)
    });
    commit(&mut state, deployments.collect());
    let expected = [
        ("web:1", ImageUse::InHistory),
        ("web:2", ImageUse::Needed),
        ("web:3", ImageUse::Needed),
    ];
    assert_eq!(references(&state).collect::<Vec<_>>(), expected);
}

#[test]
fn an_unused_tag_expires_unless_it_is_the_newest_of_its_repository() {
    let [other, used, unused, newest] =
        ["db:1", "web:1", "web:2", "web:3"].map(|name| format!("cluster.local/{name}@sha256:aa"));
    let mut pushed = State::default();
    commit(
        &mut pushed,
        vec![Change::create(model::Cluster {
            id: "c".to_owned(),
            ..Default::default()
        })],
    );
    for (second, id) in (1..).zip([&other, &used, &unused, &newest]) {
        pushed.advance(1, pushed.version() + 1);
        pushed.apply(Transaction {
            changes: vec![Change::create(ClusterImage {
                id: id.clone(),
                ..ClusterImage::default()
            })],
            at: Timestamp::from_secs(second),
            ..Transaction::default()
        });
    }
    deploy(&mut pushed, "w1", &used, PRIVATE, &[]);

    for (hours, free_bytes, expires) in [
        (167, None, false),
        (168, None, true),
        (1, Some(3 << 30), false),
        (1, Some(1), true),
        (0, Some(1), false),
    ] {
        let mut state = pushed.clone();
        for now in [NOW, NOW + Duration::from_hours(hours)] {
            let changes = expire_tags(&state, free_bytes, now);
            commit(&mut state, changes);
        }

        let mut expected = vec![&*other, &*used, &*unused, &*newest];
        expected.retain(|id| !expires || *id != unused);
        assert_eq!(ids(&state), expected, "{hours} {free_bytes:?}");
    }
}

#[test]
fn a_patch_needs_a_base_that_both_nodes_have_and_may_read() {
    fn base(state: &State, receiver: &str) -> Option<String> {
        let node = |id| state.nodes().get(id).expect("a node");
        patch_base(state, NEW, node("m1"), node(receiver))
    }
    let mut state = cluster();
    deploy(&mut state, "w1", OLD, NEW, &[]);
    deploy(&mut state, "w2", NEW, NEW, &[]);
    assert_eq!(base(&state, "w1"), None);

    // Only the tasks of `w1` give a right to the old image.
    for worker in ["w1", "w2"] {
        report(&mut state, worker, having(&[OLD]));
    }
    assert_eq!(base(&state, "w1").as_deref(), Some(OLD));
    assert_eq!(base(&state, "w2"), None);
}
