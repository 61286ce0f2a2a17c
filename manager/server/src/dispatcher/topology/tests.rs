use std::collections::BTreeSet;

use model::*;
use spec::Timestamp;
use store::{Change, Event, State, Transaction};

use super::{AffectedNodes, Topology};

/// Nodes `n1` to `n5`. On network `front` are `n1` and `n2`, on `back` are `n2` and `n3`, on the
/// internal `ingress` is `n4`. Service `web` is on `front` with a task on `n1`, service `db` on
/// `back`.
struct World {
    state: State,
    topology: Topology,
}

impl World {
    fn new() -> Self {
        let mut world = World {
            state: State::default(),
            topology: Topology::default(),
        };
        let mut changes: Vec<_> = (1..=5).map(|number| Change::create(node(number))).collect();
        changes.extend([
            Change::create(network("front", &["n1", "n2"])),
            Change::create(network("back", &["n2", "n3"])),
            Change::create(network("ingress", &["n4"])),
            Change::create(service("web", "front")),
            Change::create(service("db", "back")),
            Change::create(task("w1", "web", "n1")),
        ]);
        world.change(changes);
        world.topology = Topology::new(&world.state);
        world
    }

    fn change(&mut self, changes: Vec<Change>) -> Vec<Event> {
        self.state.advance(1, self.state.version() + 1);
        let applied = self.state.apply(Transaction {
            changes,
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        applied.events
    }

    /// The nodes that a change affects. The incremental result must match a rebuild.
    fn concerned(&mut self, changes: Vec<Change>) -> String {
        let events = self.change(changes);
        let AffectedNodes { all, nodes } = self.topology.note(&self.state, events.iter());
        let anew = Topology::new(&self.state);
        assert_eq!(self.topology.version(), anew.version());
        for number in 1..=5 {
            let id = format!("n{number}");
            assert_eq!(self.topology.needed_by(&id), anew.needed_by(&id), "{id}");
        }
        if all {
            "all".to_owned()
        } else {
            Vec::from_iter(nodes).join(" ")
        }
    }

    fn update<T: Into<store::Kind>>(&mut self, object: T) -> String {
        self.concerned(vec![Change::update(object)])
    }

    /// What a node needs to know: networks, services, peers, secrets.
    fn needed(&self, node: &str) -> String {
        let needed = self.topology.needed_by(node);
        let words = |words: BTreeSet<&str>| Vec::from_iter(words).join(" ");
        let secrets = needed.secrets.into_iter().flatten().map(String::as_str);
        format!(
            "{} | {} | {} | {}",
            words(needed.networks),
            words(needed.services.into_keys().collect()),
            words(needed.peers.into_keys().collect()),
            words(secrets.collect()),
        )
    }
}

fn node(number: u32) -> Node {
    let mut node = Node {
        id: format!("n{number}"),
        number,
        ..Node::default()
    };
    node.status.state = NodeState::Ready.into();
    node.status.address = format!("192.0.2.{number}");
    node
}

fn network(name: &str, nodes: &[&str]) -> Network {
    let mut network = Network {
        id: format!("id-{name}"),
        ..Network::default()
    };
    network.spec.name = name.to_owned();
    network.slices = nodes
        .iter()
        .map(|node| Slice {
            node_id: (*node).to_owned(),
            subnet: "10.0.0.240/28".to_owned(),
        })
        .collect();
    network
}

fn service(name: &str, network: &str) -> Service {
    let mut service = Service {
        id: name.to_owned(),
        ..Service::default()
    };
    service.spec.name = name.to_owned();
    service.spec.task.networks.push(NetworkAttachment {
        network: network.to_owned(),
        ..NetworkAttachment::default()
    });
    service
}

/// Reached on every node by network `ingress`.
fn published(name: &str, mode: PublishMode) -> Service {
    let mut service = service(name, "ingress");
    let port = PortSpec {
        target: 80,
        published: 80,
        mode: mode.into(),
        ..PortSpec::default()
    };
    service.spec.endpoint.ports = vec![port.clone()];
    service.allocation.ports = vec![port];
    service
        .spec
        .labels
        .insert("mini.http.tls.certificate".to_owned(), "pem".to_owned());
    service
}

fn task(id: &str, service: &str, node: &str) -> Task {
    let mut task = Task {
        id: id.to_owned(),
        service_id: service.to_owned(),
        node_id: node.to_owned(),
        desired_state: TaskState::Running.into(),
        ..Task::default()
    };
    task.status.state = TaskState::Running.into();
    task.status.routable = true;
    task.status.addresses = vec![TaskAddress {
        network: "front".to_owned(),
        address: "10.0.0.242".to_owned(),
    }];
    task
}

#[test]
fn nodes_know_what_is_on_their_networks() {
    let world = World::new();
    assert_eq!(world.needed("n1"), "id-front | web | n1 n2 | ");
    assert_eq!(
        world.needed("n2"),
        "id-back id-front | db web | n1 n2 n3 | "
    );
    assert_eq!(world.needed("n4"), "id-ingress |  | n4 | ");
    assert_eq!(world.needed("n5"), " |  |  | ", "it is on none");
}

#[test]
fn every_node_knows_what_is_published() {
    let mut world = World::new();
    let made = Change::create(published("blog", PublishMode::Ingress));
    assert_eq!(world.concerned(vec![made]), "all");
    assert_eq!(
        world.needed("n1"),
        "id-front id-ingress | blog web | n1 n2 n4 | "
    );
    assert_eq!(world.needed("n5"), "id-ingress | blog | n4 n5 | ");
    // Anybody may pass a connection on to where its tasks are.
    assert_eq!(world.needed("n4"), "id-ingress | blog | n1 n2 n3 n4 n5 | ");
    let mut by_http = published("blog", PublishMode::Http);
    by_http.meta.version = world.state.version();
    assert_eq!(world.update(by_http), "all");
    assert_eq!(world.needed("n5"), "id-ingress | blog | n4 n5 | pem");
    let mut secret = Secret {
        id: "s".to_owned(),
        ..Secret::default()
    };
    secret.spec.name = "pem".to_owned();
    assert_eq!(world.concerned(vec![Change::create(secret)]), "all");
    let blog = world
        .state
        .services()
        .get("blog")
        .expect("it is there")
        .clone();
    assert_eq!(world.concerned(vec![Change::remove(&*blog)]), "all");
    assert_eq!(world.needed("n5"), " |  |  | ");
}

#[test]
fn only_affected_nodes_get_a_change() {
    let mut world = World::new();
    assert_eq!(world.update(task("w1", "web", "n1")), "", "it is as it was");
    let mut draining = task("w1", "web", "n1");
    draining.draining_since = Some(Timestamp::from_millis(7));
    assert_eq!(world.update(draining), "n1 n2");
    let first = Change::create(task("w2", "web", "n2"));
    assert_eq!(world.concerned(vec![first]), "n1 n2");
    let elsewhere = Change::create(task("x", "none", "n2"));
    assert_eq!(world.concerned(vec![elsewhere]), "");
    assert_eq!(world.update(network("front", &["n2", "n5"])), "n1 n2 n5");
    let mut labelled = node(2);
    labelled.spec.labels = [("a".to_owned(), "b".to_owned())].into();
    assert_eq!(world.update(labelled), "");
    let mut moved = node(2);
    moved.status.address = "192.0.2.99".to_owned();
    assert_eq!(world.update(moved), "n2 n3 n5");
    let mut alone = node(1);
    alone.status.address = "192.0.2.98".to_owned();
    assert_eq!(world.update(alone), "", "nobody sends it anything");
    let mut down = node(2);
    down.status.address = "192.0.2.99".to_owned();
    down.status.state = NodeState::Down.into();
    assert_eq!(world.update(down), "n2 n5", "its tasks serve no more");
    let mut both = service("db", "back");
    both.spec.task.networks.push(NetworkAttachment {
        network: "front".to_owned(),
        ..NetworkAttachment::default()
    });
    assert_eq!(world.update(both), "n2 n3 n5");
    let gone = world.state.nodes().get("n3").expect("a node").clone();
    assert_eq!(world.concerned(vec![Change::remove(&*gone)]), "n2 n3");
}

#[test]
fn a_rejoined_node_replaces_its_former_self() {
    let mut world = World::new();
    let mut down = node(1);
    down.status.state = NodeState::Down.into();
    world.update(down);
    // On the same host, and on the network of both.
    let mut again = node(5);
    again.status.address = node(1).status.address;
    assert_eq!(world.update(again), "n1 n2");
    assert_eq!(
        world.update(network("front", &["n1", "n2", "n5"])),
        "n1 n2 n5"
    );
    assert_eq!(
        world.needed("n2"),
        "id-back id-front | db web | n2 n3 n5 | "
    );
    assert_eq!(world.needed("n5"), "id-front | web | n2 n5 | ");
    assert_eq!(
        world.needed("n1"),
        "id-front | web | n1 n2 n5 | ",
        "it has to know itself"
    );
    let gone = world.state.nodes().get("n5").expect("a node").clone();
    assert_eq!(world.concerned(vec![Change::remove(&*gone)]), "n1 n2 n5");
    assert_eq!(
        world.needed("n2"),
        "id-back id-front | db web | n1 n2 n3 | "
    );
}

#[test]
fn a_network_that_comes_later_is_taken_in() {
    let mut world = World::new();
    let waits = Change::create(service("waits", "later"));
    assert_eq!(world.concerned(vec![waits]), "");
    let later = Change::create(network("later", &["n5"]));
    assert_eq!(world.concerned(vec![later]), "n5");
    assert_eq!(world.needed("n5"), "id-later | waits | n5 | ");
    let later = world
        .state
        .networks()
        .get("id-later")
        .expect("it is there")
        .clone();
    assert_eq!(world.concerned(vec![Change::remove(&*later)]), "n5");
    assert_eq!(world.needed("n5"), " |  |  | ");
}

#[test]
fn a_node_without_encryption_gets_no_encrypted_network() {
    let mut world = World::new();
    let mut secret = network("front", &["n1", "n2"]);
    secret.spec.encrypted = true;
    assert_eq!(world.update(secret), "n1 n2");
    assert_eq!(world.needed("n1"), " | web | n1 | ");
    assert_eq!(world.needed("n2"), "id-back | db web | n2 n3 | ");
    let mut able = node(1);
    able.description.tunnel_key = vec![1; 32];
    assert_eq!(world.update(able), "n1 n2");
    assert_eq!(world.needed("n1"), "id-front | web | n1 n2 | ");
    let peer = world.topology.peer("n1").expect("a peer");
    assert_eq!(peer.tunnel_key, [1; 32]);
    world.update(network("front", &["n1", "n2"]));
    assert_eq!(
        world.needed("n2"),
        "id-back id-front | db web | n1 n2 n3 | "
    );
}
