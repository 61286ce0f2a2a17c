use model::*;
use spec::Timestamp;
use store::{Change, State, Transaction};

use super::of;

/// What a task is.
struct Is {
    state: TaskState,
    desired: TaskState,
    routable: bool,
    draining_since: Option<Timestamp>,
    node: &'static str,
    addresses: &'static str,
}

const SERVES: Is = Is {
    state: TaskState::Running,
    desired: TaskState::Running,
    routable: true,
    draining_since: None,
    node: "up",
    addresses: "blog_front=10.0.0.240",
};

fn network(id: &str, name: &str, internal: bool) -> Change {
    let mut network = Network {
        id: id.to_owned(),
        ..Network::default()
    };
    network.spec.name = name.to_owned();
    network.spec.internal = internal;
    Change::create(network)
}

fn node(id: &str, state: NodeState) -> Change {
    let mut node = Node {
        id: id.to_owned(),
        ..Node::default()
    };
    node.status.state = state.into();
    Change::create(node)
}

fn attachment(network: &str, aliases: &[&str]) -> NetworkAttachment {
    NetworkAttachment {
        network: network.to_owned(),
        aliases: aliases.iter().map(|alias| (*alias).to_owned()).collect(),
        ..Default::default()
    }
}

fn port(mode: PublishMode, published: u32) -> PortSpec {
    PortSpec {
        target: 3001,
        published,
        mode: mode.into(),
        ..PortSpec::default()
    }
}

/// Service `blog_web` of stack `blog` on `blog_front` and the internal `blog_back`.
fn web() -> Service {
    let mut web = Service {
        id: "web".to_owned(),
        stack_id: "stack".to_owned(),
        revision: 1,
        ..Service::default()
    };
    web.spec.name = "blog_web".to_owned();
    web.spec.task.networks = vec![
        attachment("blog_back", &[]),
        attachment("front", &["www", "web"]),
    ];
    web.spec.endpoint.ports = vec![port(PublishMode::Ingress, 0), port(PublishMode::Host, 9)];
    web.allocation.ports = vec![
        port(PublishMode::Ingress, 30_000),
        port(PublishMode::Host, 9),
    ];
    web.allocation.vips = vec![VirtualAddress {
        network_id: "front".to_owned(),
        address: "10.0.0.2".to_owned(),
    }];
    web.spec.labels = [("mini.http.host", "a.example"), ("other", "x")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
    web
}

fn state(web: &Service, tasks: &[Is]) -> State {
    let mut state = State::default();
    state.advance(1, 1);
    let stack = Stack {
        id: "stack".to_owned(),
        name: "blog".to_owned(),
        ..Stack::default()
    };
    let mut changes = vec![
        network("front", "blog_front", false),
        network("back", "blog_back", true),
        network("ingress", "ingress", false),
        node("up", NodeState::Ready),
        node("down", NodeState::Down),
        Change::create(stack),
        Change::create(web.clone()),
    ];
    for (at, is) in tasks.iter().enumerate() {
        let mut task = Task {
            id: format!("t{at}"),
            service_id: "web".to_owned(),
            revision: 1,
            slot: at as u64 + 1,
            node_id: is.node.to_owned(),
            desired_state: is.desired.into(),
            draining_since: is.draining_since,
            ..Task::default()
        };
        task.status.state = is.state.into();
        task.status.routable = is.routable;
        let addresses = is.addresses.split_whitespace();
        task.status.addresses = addresses
            .filter_map(|known| known.split_once('='))
            .map(|(network, address)| TaskAddress {
                network: network.to_owned(),
                address: address.to_owned(),
            })
            .collect();
        changes.push(Change::create(task));
    }
    let applied = state.apply(Transaction {
        changes,
        ..Transaction::default()
    });
    assert_eq!(applied.reply.refusal, None);
    state
}

#[test]
fn tasks_of_lost_nodes_are_the_last_resort() {
    let lost = Is {
        node: "down",
        ..SERVES
    };
    let web = web();
    let found = of(&state(&web, &[lost, SERVES]), &web).expect("it is on networks");
    let ids: Vec<_> = found
        .endpoints
        .iter()
        .map(|endpoint| endpoint.task_id.as_str())
        .collect();
    assert_eq!(ids, ["t1"]);
}

#[test]
fn only_tasks_that_serve_are_endpoints() {
    let check = |is: Is, expected: Option<EndpointState>| {
        let told = format!(
            "{} {} {} {:?}",
            is.state, is.desired, is.routable, is.draining_since
        );
        let web = web();
        let found = of(&state(&web, &[is]), &web).expect("it is on networks");
        let states: Vec<_> = found
            .endpoints
            .iter()
            .map(|endpoint| endpoint.state())
            .collect();
        assert_eq!(states, expected.into_iter().collect::<Vec<_>>(), "{told}");
    };
    use EndpointState::{Draining, Ready};
    use TaskState::{Running, Shutdown, Starting};
    check(SERVES, Some(Ready));
    check(
        Is {
            routable: false,
            ..SERVES
        },
        None,
    );
    check(
        Is {
            state: Starting,
            ..SERVES
        },
        None,
    );
    check(
        Is {
            desired: TaskState::Ready,
            ..SERVES
        },
        None,
    );
    // Nothing is known of it, and there is no other.
    check(
        Is {
            node: "down",
            ..SERVES
        },
        Some(Draining),
    );
    check(
        Is {
            node: "gone",
            ..SERVES
        },
        None,
    );
    check(
        Is {
            state: Shutdown,
            ..SERVES
        },
        None,
    );
    check(
        Is {
            addresses: "",
            ..SERVES
        },
        None,
    );
    check(
        Is {
            addresses: "bridge=172.17.0.2",
            ..SERVES
        },
        None,
    );
    check(
        Is {
            draining_since: Some(Timestamp::from_millis(7)),
            ..SERVES
        },
        Some(Draining),
    );
    check(
        Is {
            desired: Shutdown,
            ..SERVES
        },
        Some(Draining),
    );
    let ended = Is {
        desired: Shutdown,
        routable: false,
        ..SERVES
    };
    check(ended, None);
    let lost = Is {
        draining_since: Some(Timestamp::from_millis(7)),
        node: "down",
        ..SERVES
    };
    check(lost, Some(Draining));
    let first = Is {
        state: Running,
        desired: TaskState::Remove,
        ..SERVES
    };
    check(first, Some(Draining));
}

#[test]
fn a_service_is_found_by_its_names_and_reached_by_what_it_publishes() {
    let web = web();
    let both = Is {
        addresses: "blog_front=10.0.0.241 blog_back=10.0.1.241",
        ..SERVES
    };
    let found = of(&state(&web, &[both]), &web).expect("it is on networks");
    assert_eq!(
        (found.service_id.as_str(), found.name.as_str()),
        ("web", "blog_web")
    );
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let expected = [
        ServiceNetwork {
            network_id: "back".to_owned(),
            vip: String::new(),
            names: names(&["blog_web", "web"]),
        },
        ServiceNetwork {
            network_id: "front".to_owned(),
            vip: "10.0.0.2".to_owned(),
            names: names(&["blog_web", "web", "www"]),
        },
    ];
    assert_eq!(found.networks, expected);
    assert_eq!(found.ports, [port(PublishMode::Ingress, 30_000)]);
    assert_eq!(found.published_by, "front");
    let options: Vec<_> = found.options.keys().collect();
    assert_eq!(options, ["mini.http.host"]);
    let endpoint = &found.endpoints[0];
    assert_eq!(
        (endpoint.name.as_str(), endpoint.node_id.as_str()),
        ("blog_web.1", "up")
    );
    let addresses: Vec<_> = endpoint
        .addresses
        .iter()
        .map(|address| format!("{} {}", address.network_id, address.address))
        .collect();
    assert_eq!(addresses, ["back 10.0.1.241", "front 10.0.0.241"]);
}

#[test]
fn published_ports_follow_the_tasks_to_another_network() {
    let check = |tasks: &[Is], expected: &str| {
        let mut web = web();
        web.spec.task.networks = vec![attachment("ingress", &[])];
        let found = of(&state(&web, tasks), &web).expect("it is on networks");
        assert_eq!(found.published_by, expected);
        assert_eq!(
            found.networks[0].names, [""; 0],
            "nobody calls it by a name there"
        );
    };
    let before = || Is { ..SERVES };
    let after = || Is {
        addresses: "ingress=10.0.9.9",
        ..SERVES
    };
    let inside = || Is {
        addresses: "blog_back=10.0.1.9",
        ..SERVES
    };
    check(&[], "ingress");
    check(&[before()], "front");
    check(&[inside()], "ingress");
    check(&[before(), after()], "ingress");
}

#[test]
fn a_service_without_networks_has_no_endpoints() {
    let mut web = web();
    web.spec.task.networks = vec![attachment("host", &[])];
    assert_eq!(of(&state(&web, &[SERVES]), &web), None);
    web.spec.task.networks = vec![attachment("blog_back", &[])];
    let inside = of(&state(&web, &[SERVES]), &web).expect("it is on a network");
    assert_eq!(
        (inside.published_by.as_str(), inside.ports.len()),
        ("front", 1)
    );
    web.spec.endpoint.ports.clear();
    let inside = of(&state(&web, &[SERVES]), &web).expect("it is on a network");
    assert_eq!((inside.published_by.as_str(), inside.ports.len()), ("", 0));
}
