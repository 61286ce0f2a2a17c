//! What nodes learn about each other, and what waits until they have programmed it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use api::v1::*;
use model::{
    EndpointState, NetworkAttachment, NetworkSpec, NodeState, PortSpec, PublishMode, ServiceSpec,
    TaskState, UpdateConfig, UpdateOrder,
};
use store::View;

use crate::tests::place::{HollowNode, Place, Received, description};
use crate::tests::services::{create, spec};

async fn network(place: &mut Place, name: &str) {
    let spec = NetworkSpec {
        name: name.to_owned(),
        ..NetworkSpec::default()
    };
    let asked = CreateNetworkRequest { spec: Some(spec) };
    place.control.create_network(asked).await.expect("made");
}

fn on(name: &str, replicas: u64, network: &str) -> ServiceSpec {
    let mut spec = spec(name, replicas);
    spec.task.networks.push(NetworkAttachment::new(network));
    spec.update = Some(UpdateConfig {
        parallelism: 1,
        order: UpdateOrder::StartFirst.into(),
        monitor_ms: 1,
        ..UpdateConfig::default()
    });
    spec
}

fn ready(received: &Received) -> Vec<String> {
    let endpoints = received
        .endpoints
        .values()
        .flat_map(|endpoint| &endpoint.endpoints);
    let ready = endpoints.filter(|endpoint| endpoint.state() == EndpointState::Ready);
    ready.map(|endpoint| endpoint.task_id.clone()).collect()
}

/// A port on which nobody listens.
const NOWHERE: u16 = 1;

fn state_of(view: &View, node: &str) -> Option<NodeState> {
    Some(view.nodes().get(node)?.status.state())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_told_of_each_other_when_they_share_a_network() {
    let mut place = Place::new(&["w1", "w2", "w3"]).await;
    let nodes = [
        place.worker("w1").await,
        place.worker("w2").await,
        place.worker("w3").await,
    ];
    create(&mut place, spec("plain", 3)).await;
    place.running("plain", 3).await;
    assert!(nodes.iter().all(|node| node.received().version == 0));
    network(&mut place, "front").await;
    let mut web = on("web", 2, "front");
    let placement = &mut web.task.placement;
    placement.constraints.push("node.id != w3".to_owned());
    create(&mut place, web).await;
    place.running("web", 2).await;
    for node in &nodes[..2] {
        node.until("both tasks serve", |received| {
            let web = received.endpoints.values().next();
            web.is_some_and(|web| web.endpoints.len() == 2 && !web.networks[0].vip.is_empty())
        })
        .await;
        let received = node.received();
        let peers: Vec<_> = received.peers.keys().collect();
        assert_eq!(peers, ["w1", "w2"]);
        let front = received.networks.values().next().expect("the network");
        assert_eq!(front.slices.len(), 2);
        assert!(received.version > 0);
    }
    {
        let received = nodes[2].received();
        assert!(
            received.peers.is_empty()
                && received.endpoints.is_empty()
                && received.networks.is_empty()
        );
    }
    let asked = GetNetworkRequest {
        network: "front".to_owned(),
    };
    let shown = place.control.get_network(asked).await.expect("shown");
    let shown = shown.into_inner();
    let peers: Vec<_> = shown
        .peers
        .iter()
        .filter_map(|peer| peer.peer.as_ref())
        .collect();
    assert_eq!(peers.len(), 2);
    assert!(shown.peers.iter().all(|peer| peer.slices.len() == 1));
    assert_eq!(shown.services.len(), 1);
    assert_eq!(shown.services[0].endpoints.len(), 2);
    let mut published = spec("open", 1);
    published.endpoint.ports.push(PortSpec {
        target: 80,
        published: 8080,
        mode: PublishMode::Ingress.into(),
        ..PortSpec::default()
    });
    create(&mut place, published).await;
    let tasks = place.running("open", 1).await;
    for node in &nodes {
        node.until("every node answers on the port", |received| {
            let mut open = received.endpoints.values();
            open.any(|endpoint| endpoint.published_by == "ingress" && endpoint.endpoints.len() == 1)
        })
        .await;
    }
    let asked = GetServiceRequest {
        service: "open".to_owned(),
    };
    let shown = place.control.get_service(asked).await.expect("shown");
    let endpoints = shown.into_inner().endpoints.expect("endpoints");
    assert_eq!(endpoints.endpoints[0].task_id, tasks[0].id);
    let asked = RemoveServiceRequest {
        service: "open".to_owned(),
    };
    place.control.remove_service(asked).await.expect("removed");
    nodes[2]
        .until("nothing is left to know", |received| {
            received.peers.is_empty() && received.endpoints.is_empty()
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_is_ended_when_every_node_has_programmed_that_another_serves() {
    let mut place = Place::new(&["w1", "w2"]).await;
    let nodes = [place.worker("w1").await, place.worker("w2").await];
    network(&mut place, "front").await;
    create(&mut place, on("web", 2, "front")).await;
    let before = place.running("web", 2).await;
    for node in &nodes {
        node.until("both serve", |received| {
            received
                .endpoints
                .values()
                .any(|endpoint| endpoint.endpoints.len() == 2)
        })
        .await;
    }
    nodes[1]
        .options
        .acknowledges_nothing
        .store(true, Ordering::SeqCst);
    let mut newer = on("web", 2, "front");
    newer.task.container.image = "web:2".to_owned();
    let asked = UpdateServiceRequest {
        service: "web".to_owned(),
        version: 0,
        spec: Some(newer),
    };
    place.control.update_service(asked).await.expect("updated");
    let is_old = |id: &String| before.iter().any(|task| task.id == *id);
    nodes[0]
        .until("a new one serves", |received| {
            ready(received).iter().any(|id| !is_old(id))
        })
        .await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    let kept = |view: &View| {
        let old = before.iter().filter_map(|task| view.tasks().get(&task.id));
        old.filter(|task| task.desired_state() == TaskState::Running)
            .count()
    };
    assert_eq!(
        kept(&place.manager.replica().view()),
        2,
        "one node does not know yet"
    );
    nodes[1]
        .options
        .acknowledges_nothing
        .store(false, Ordering::SeqCst);
    nodes[1].acknowledge().await;
    place
        .until("all tasks are new", |view| {
            let service = view.services().named("web")?;
            let mut wanted = view.tasks_of(&service.id).filter(|task| task.is_wanted());
            wanted
                .all(|task| task.revision == 2 && task.status.routable)
                .then_some(())
        })
        .await;
    assert_eq!(kept(&place.manager.replica().view()), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_suspected_speaks_or_is_unreachable() {
    let place = Place::new(&["w1", "w2"]).await;
    let nodes = [place.worker("w1").await, place.worker("w2").await];
    nodes[1].options.is_mute.store(true, Ordering::SeqCst);
    let begun = std::time::Instant::now();
    let unheard = ["w1", "w2", "nobody"].map(str::to_owned);
    place.manager.suspect_nodes(unheard.into(), NOWHERE);
    place
        .until("the mute one is unreachable", |view| {
            is_unreachable(view, "w2").then_some(())
        })
        .await;
    assert!(begun.elapsed() >= Duration::from_secs(1));
    let view = place.manager.replica().view();
    assert_eq!(state_of(&view, "w2"), Some(NodeState::Ready));
    assert!(!is_unreachable(&view, "w1"));
    nodes[0]
        .until("it is asked no more", |received| {
            !received.session.session_id.is_empty() && !received.session.speak
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_no_time_to_speak_is_reachable_while_it_listens() {
    let place = Place::new(&["w1"]).await;
    let node = place.worker("w1").await;
    node.options.is_mute.store(true, Ordering::SeqCst);
    let gossips = std::net::TcpListener::bind("0.0.0.0:0").expect("a port");
    let port = gossips.local_addr().expect("an address").port();
    place.manager.suspect_nodes(["w1".to_owned()].into(), port);
    tokio::time::sleep(Duration::from_millis(2500)).await;
    let view = place.manager.replica().view();
    assert!(!is_unreachable(&view, "w1"));
    drop(gossips);
    place
        .until("it is unreachable", |view| {
            is_unreachable(view, "w1").then_some(())
        })
        .await;
}

fn is_unreachable(view: &store::View, node: &str) -> bool {
    view.nodes().get(node).expect("a node").status.unreachable
}

/// Nodes that are held for dead come again just as that is being written down. None may stay down
/// with a session that goes on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_comes_while_it_is_marked_as_down_is_called_again() {
    let names: Vec<String> = (0..100).map(|number| format!("w{number}")).collect();
    let mut place = Place::new(&names.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let spec = model::ClusterSpec {
        node_heartbeat_ms: 1000,
        ..model::ClusterSpec::standard()
    };
    let request = UpdateClusterRequest {
        spec: Some(spec),
        ..UpdateClusterRequest::default()
    };
    place
        .control
        .update_cluster(request)
        .await
        .expect("a shorter heartbeat");
    let mut nodes = Vec::new();
    for name in &names {
        let node = place.worker(name).await;
        node.options.is_mute.store(true, Ordering::SeqCst);
        nodes.push(node);
    }
    // All sessions begin now, so they expire together. The leader notices within half a second, and
    // the nodes come back during that time.
    let register = |(name, node): (&String, &HollowNode)| {
        let mut dispatcher = node.dispatcher.clone();
        let asked = SessionRequest {
            description: Some(description(name)),
            ..SessionRequest::default()
        };
        tokio::spawn(async move { dispatcher.session(asked).await })
    };
    let _expiring: Vec<_> = names.iter().zip(&nodes).map(register).collect();
    tokio::time::sleep(Duration::from_secs(3)).await;
    let mut coming = Vec::new();
    for node in names.iter().zip(&nodes) {
        coming.push(register(node));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let mut sessions = Vec::new();
    for session in coming {
        sessions.push(session.await.expect("it has come").expect("a session"));
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    let view = place.manager.replica().view();
    for (name, session) in names.iter().zip(sessions) {
        let mut messages = session.into_inner();
        let goes_on = loop {
            let next = tokio::time::timeout(Duration::from_millis(10), messages.message()).await;
            match next {
                Ok(Ok(Some(_))) => {}
                Ok(_) => break false,
                Err(_) => break true,
            }
        };
        let is_ready = state_of(&view, name) == Some(NodeState::Ready);
        assert!(is_ready || !goes_on, "{name} is down, and nobody tells it");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_nodes_that_ask_for_a_free_name_at_once_one_gets_it() {
    let place = Place::new(&["w1", "w2"]).await;
    let nodes = [place.worker("w1").await, place.worker("w2").await];
    for round in 0..20 {
        let ask = |node: &HollowNode| {
            let mut dispatcher = node.dispatcher.clone();
            let asked = SessionRequest {
                description: Some(description(&format!("free{round}"))),
                ..SessionRequest::default()
            };
            async move { dispatcher.session(asked).await.is_ok() }
        };
        let (first, second) = tokio::join!(ask(&nodes[0]), ask(&nodes[1]));
        assert!(first != second, "round {round}: {first}, {second}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_gossip_key_changes_when_a_node_is_removed() {
    let mut place = Place::new(&["w1", "w2"]).await;
    let key = place
        .until("the cluster has a key", |view| {
            let key = &view.cluster()?.gossip_key;
            (key.len() == 32).then(|| key.clone())
        })
        .await;
    let node = place.worker("w1").await;
    place
        .manager
        .suspect_nodes(["w1".to_owned()].into(), NOWHERE);
    node.until("nodes are given it", |received| {
        received.session.gossip_key == key
    })
    .await;
    assert!(node.received().session.next_gossip_key.is_empty());
    let asked = RemoveNodeRequest {
        node: "w2".to_owned(),
        force: true,
        ..RemoveNodeRequest::default()
    };
    place.control.remove_node(asked).await.expect("removed");
    node.until("it hears of the next one before that is used", |received| {
        let session = &received.session;
        session.gossip_key == key && session.next_gossip_key.len() == 32
    })
    .await;
}
