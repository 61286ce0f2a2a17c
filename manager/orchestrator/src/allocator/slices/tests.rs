use std::time::Duration;

use model::*;
use spec::Timestamp;
use store::{Change, State, Transaction};

use super::HOLD_FOR;
use crate::allocator::allocate;

/// A cluster of nodes `n1`, `n2`, ... with one network `a`, and services that have a task for each
/// time that a node is named.
struct World {
    state: State,
    now: Timestamp,
}

impl World {
    fn new(subnet: &str, nodes: usize) -> Self {
        let mut world = World {
            state: State::default(),
            now: Timestamp::from_secs(1),
        };
        let mut network = network(subnet);
        network.spec.attachable = false;
        let mut changes = vec![
            Change::create(Cluster {
                id: "c".to_owned(),
                spec: ClusterSpec::standard(),
                ..Cluster::default()
            }),
            Change::create(network),
        ];
        changes.extend((1..=nodes).map(|number| Change::create(node(&format!("n{number}")))));
        world.commit(changes);
        world
    }

    fn commit(&mut self, changes: Vec<Change>) {
        self.state.advance(1, self.state.version() + 1);
        let applied = self.state.apply(Transaction {
            changes,
            at: self.now,
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
    }

    /// Creates `count` tasks of a service on a node, in the given state.
    fn tasks(&mut self, service: &str, node: &str, count: usize, state: TaskState) {
        let id = format!("id-{service}");
        let mut changes = Vec::new();
        if self.state.services().get(&id).is_none() {
            let (service, revision) = attached(&id, service);
            changes.extend([Change::create(service), Change::create(revision)]);
        }
        for number in 0..count {
            let mut task = Task {
                id: format!("{service}-{node}-{number}"),
                service_id: id.clone(),
                revision: 1,
                node_id: node.to_owned(),
                ..Task::default()
            };
            task.status.state = state.into();
            let known = self.state.tasks().get(&task.id);
            task.meta.version = known.map_or(0, |known| known.meta.version);
            changes.push(match known {
                Some(_) => Change::update(task),
                None => Change::create(task),
            });
        }
        self.commit(changes);
    }

    fn alter_network(&mut self, alter: impl FnOnce(&mut Network)) {
        let mut network = Network::clone(self.state.networks().get("a").expect("it is there"));
        alter(&mut network);
        self.commit(vec![Change::update(network)]);
    }

    fn alter_node(&mut self, id: &str, state: NodeState) {
        let mut node = Node::clone(self.state.nodes().get(id).expect("it is there"));
        node.status.state = state.into();
        self.commit(vec![Change::update(node)]);
    }

    /// Gives what there is to give; when to look again.
    fn settle(&mut self) -> Option<Timestamp> {
        let plan = allocate(&self.state, self.now);
        self.commit(plan.changes);
        let again = allocate(&self.state, self.now);
        assert_eq!(again.changes, [], "planning twice changes nothing");
        again.next_check
    }

    /// The network's allocations and problems.
    fn told(&self) -> String {
        let network = self.state.networks().get("a").expect("it is there");
        let slices = network.slices.iter();
        let mut told: Vec<_> = slices
            .map(|slice| format!("{} {}", slice.node_id, slice.subnet))
            .collect();
        if !network.error.is_empty() {
            told.push(network.error.clone());
        }
        told.join(", ")
    }
}

fn network(subnet: &str) -> Network {
    let spec = NetworkSpec {
        name: "a".to_owned(),
        subnets: vec![subnet.to_owned()],
        ..NetworkSpec::default()
    };
    Network {
        id: "a".to_owned(),
        spec,
        ..Network::default()
    }
}

fn node(id: &str) -> Node {
    let mut node = Node {
        id: id.to_owned(),
        ..Node::default()
    };
    node.description.hostname = format!("host-{id}");
    node.status.state = NodeState::Ready.into();
    node
}

fn attached(id: &str, name: &str) -> (Service, Revision) {
    let mut service = Service {
        id: id.to_owned(),
        revision: 1,
        ..Service::default()
    };
    service.spec.name = name.to_owned();
    service.spec.task.networks.push(NetworkAttachment::new("a"));
    let revision = Revision {
        id: Revision::id_of(id, 1),
        service_id: id.to_owned(),
        number: 1,
        task: service.spec.task.clone(),
        ..Revision::default()
    };
    (service, revision)
}

#[test]
fn a_range_is_cut_by_its_size() {
    let table = [
        ("10.0.0.0/8", 18),
        ("10.0.0.0/16", 26),
        ("10.0.0.0/20", 28),
        ("10.0.0.0/24", 28),
        ("10.0.0.0/26", 28),
        ("10.0.0.0/27", 29),
        ("10.0.0.0/28", 30),
        ("10.0.0.0/29", 30),
    ];
    for (range, expected) in table {
        let range = range.parse().expect("a range");
        assert_eq!(super::slice_length(range), expected, "{range}");
    }
}

#[test]
fn nodes_have_what_their_tasks_need() {
    let mut world = World::new("10.0.0.0/24", 3);
    world.settle();
    assert_eq!(world.told(), "", "nobody needs anything");
    world.tasks("web", "n2", 1, TaskState::Assigned);
    world.tasks("wait", "n1", 1, TaskState::Pending);
    world.settle();
    assert_eq!(world.told(), "n2 10.0.0.240/28");
    world.tasks("web", "n2", 12, TaskState::Running);
    world.tasks("web", "n3", 12, TaskState::Ready);
    world.settle();
    assert_eq!(world.told(), "n2 10.0.0.240/28, n3 10.0.0.224/28");
    world.tasks("more", "n2", 1, TaskState::Assigned);
    world.settle();
    assert_eq!(
        world.told(),
        "n2 10.0.0.240/28, n3 10.0.0.224/28, n2 10.0.0.208/28"
    );
    let numbers: Vec<_> = world.state.nodes().iter().map(|node| node.number).collect();
    assert_eq!(numbers, [1, 2, 3]);
}

#[test]
fn unused_slices_are_reclaimed_after_a_while() {
    let mut world = World::new("10.0.0.0/24", 2);
    world.tasks("web", "n1", 1, TaskState::Running);
    world.tasks("web", "n2", 1, TaskState::Running);
    world.settle();
    world.now += Duration::from_secs(5);
    world.tasks("web", "n1", 1, TaskState::Failed);
    let due_at = world.now + HOLD_FOR;
    assert_eq!(world.settle(), Some(due_at));
    assert!(world.told().starts_with("n1 "), "{}", world.told());
    world.alter_node("n2", NodeState::Down);
    world.tasks("web", "n2", 1, TaskState::Orphaned);
    world.now = due_at;
    assert_eq!(world.settle(), None);
    assert_eq!(
        world.told(),
        "n2 10.0.0.224/28",
        "nobody knows what a node that is down has"
    );
    world.alter_node("n2", NodeState::Ready);
    world.settle();
    assert_eq!(world.told(), "");
    world.tasks("more", "n2", 1, TaskState::Running);
    world.settle();
    assert_eq!(world.told(), "n2 10.0.0.240/28");
    let gone = world.state.nodes().get("n2").expect("a node").clone();
    world.commit(vec![Change::remove(&*gone)]);
    world.settle();
    assert_eq!(world.told(), "", "it was removed");
}

#[test]
fn a_full_network_says_so() {
    let mut world = World::new("10.0.0.0/26", 4);
    for node in ["n1", "n2", "n3", "n4"] {
        world.tasks("web", node, 1, TaskState::Assigned);
    }
    world.settle();
    let line = "10.0.0.0/26 has no addresses left for tasks on host-n4: create it again with a larger subnet";
    assert_eq!(
        world.told(),
        format!("n1 10.0.0.48/28, n2 10.0.0.32/28, n3 10.0.0.16/28, {line}")
    );
    let service = world.state.services().get("id-web").expect("a service");
    assert_eq!(service.error, format!("network `a`: {line}"));
    assert_eq!(service.allocation.vips[0].address, "10.0.0.2");
    world.now += Duration::from_millis(1);
    world.tasks("web", "n1", 1, TaskState::Shutdown);
    world.settle();
    world.now += HOLD_FOR;
    world.settle();
    assert!(
        world.told().ends_with("n4 10.0.0.48/28"),
        "{}",
        world.told()
    );
    let service = world.state.services().get("id-web").expect("a service");
    assert_eq!(service.error, "");
}

#[test]
fn services_and_nodes_never_get_the_same_address() {
    // Three parts of four addresses behind the services' own.
    let mut world = World::new("10.0.0.0/28", 3);
    for number in 0..6 {
        let (service, revision) = attached(&format!("s{number}"), &format!("s{number}"));
        world.commit(vec![Change::create(service), Change::create(revision)]);
    }
    world.settle();
    // Services took .2 to .7: the second part is not given any more.
    for node in ["n1", "n2", "n3"] {
        world.tasks("web", node, 1, TaskState::Assigned);
    }
    world.settle();
    assert_eq!(
        world.told(),
        "n1 10.0.0.12/30, n2 10.0.0.8/30, 10.0.0.0/28 has no addresses left for tasks on host-n3: create it again with a larger subnet"
    );
    let web = world.state.services().get("id-web").expect("a service");
    assert!(
        web.error
            .starts_with("network `a` (10.0.0.0/28) has no address left"),
        "{}",
        web.error
    );
}

#[test]
fn every_node_has_a_part_of_a_network_that_others_may_join() {
    let mut world = World::new("10.0.0.0/26", 5);
    world.alter_node("n1", NodeState::Down);
    world.alter_network(|network| network.spec.attachable = true);
    world.tasks("web", "n5", 1, TaskState::Assigned);
    world.settle();
    assert_eq!(
        world.told(),
        "n5 10.0.0.48/28, n2 10.0.0.32/28, n3 10.0.0.16/28",
        "tasks come first, and what is missing for others is no error"
    );
}

#[test]
fn a_node_without_encryption_gets_no_slice_of_an_attachable_encrypted_network() {
    let mut world = World::new("10.0.0.0/26", 2);
    let mut able = Node::clone(world.state.nodes().get("n2").expect("a node"));
    able.description.tunnel_key = vec![1; 32];
    world.commit(vec![Change::update(able)]);
    world.alter_network(|network| {
        network.spec.attachable = true;
        network.spec.encrypted = true;
    });
    world.settle();
    assert_eq!(world.told(), "n2 10.0.0.48/28");
}
