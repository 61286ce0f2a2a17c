use std::collections::BTreeSet;

use model::*;
use proptest::prelude::*;
use spec::Timestamp;
use store::{Change, State, Transaction};

use super::{INGRESS, allocate, is_allocated};

fn commit(state: &mut State, at_ms: i64, changes: Vec<Change>) {
    state.advance(1, state.version() + 1);
    let applied = state.apply(Transaction {
        changes,
        at: Timestamp::from_millis(at_ms),
        ..Transaction::default()
    });
    assert_eq!(applied.reply.refusal, None);
}

/// Commits what the allocator gives, after which it has nothing more to give.
fn settle(state: &mut State) {
    let plan = allocate(state, Timestamp::EPOCH);
    commit(state, 9, plan.changes);
    assert_eq!(
        allocate(state, Timestamp::EPOCH).changes,
        [],
        "planning twice changes nothing"
    );
}

fn network(name: &str, subnets: &[&str]) -> Network {
    let spec = NetworkSpec {
        name: name.to_owned(),
        subnets: subnets.iter().map(|subnet| (*subnet).to_owned()).collect(),
        ..NetworkSpec::default()
    };
    Network {
        id: format!("id-{name}"),
        spec,
        ..Network::default()
    }
}

fn service(name: &str, networks: &[&str], ports: &[(u32, u32)]) -> Service {
    let mut service = Service {
        id: format!("id-{name}"),
        ..Service::default()
    };
    service.spec.name = name.to_owned();
    for network in networks {
        service
            .spec
            .task
            .networks
            .push(NetworkAttachment::new(*network));
    }
    // Like the code that stores a spec.
    if networks.is_empty() && !ports.is_empty() {
        service
            .spec
            .task
            .networks
            .push(NetworkAttachment::new(INGRESS));
    }
    for (published, target) in ports {
        service.spec.endpoint.ports.push(PortSpec {
            published: *published,
            target: *target,
            ..PortSpec::default()
        });
    }
    service
}

/// Pools and length of the ranges that are cut from them.
fn cluster(pools: &[&str], length: u32) -> Cluster {
    let mut spec = ClusterSpec::standard();
    spec.address_pools = pools.iter().map(|pool| (*pool).to_owned()).collect();
    spec.subnet_length = length;
    Cluster {
        id: "c".to_owned(),
        spec,
        ..Cluster::default()
    }
}

fn state(cluster: Cluster, networks: Vec<Network>, services: Vec<Service>) -> State {
    let mut state = State::default();
    let mut changes = vec![Change::create(cluster)];
    changes.extend(networks.into_iter().map(Change::create));
    changes.extend(services.into_iter().map(Change::create));
    commit(&mut state, 1, changes);
    state
}

/// Range and identifier of each network by name, or its error.
fn networks(state: &State) -> Vec<String> {
    let mut told: Vec<_> = state
        .networks()
        .iter()
        .map(|network| match network.error.as_str() {
            "" => format!("{} {}", network.spec.name, network.subnet),
            error => format!("{} {error}", network.spec.name),
        })
        .collect();
    told.sort();
    told
}

/// Addresses and published ports of each service by name, or its error.
fn services(state: &State) -> Vec<String> {
    let told = |service: &Service| {
        assert_eq!(
            is_allocated(state, service),
            service.error.is_empty(),
            "{service:?}"
        );
        if !service.error.is_empty() {
            return format!("{} {}", service.spec.name, service.error);
        }
        let vips = service
            .allocation
            .vips
            .iter()
            .map(|vip| vip.address.clone());
        let ports = service
            .allocation
            .ports
            .iter()
            .map(|port| port.published.to_string());
        let given: Vec<_> = std::iter::once(service.spec.name.clone())
            .chain(vips)
            .chain(ports)
            .collect();
        given.join(" ")
    };
    let mut told: Vec<_> = state
        .services()
        .iter()
        .map(|service| told(service))
        .collect();
    told.sort();
    told
}

/// Pools, length of a range, networks with the ranges they ask for, and what comes of it.
type Given<'a> = (
    &'a [&'a str],
    u32,
    &'a [(&'a str, &'a [&'a str])],
    &'a [&'a str],
);

#[test]
fn a_network_gets_what_it_asks_for_or_the_lowest_that_is_free() {
    let table: &[Given<'_>] = &[
        (
            &["10.0.0.0/8"],
            24,
            &[("a", &[]), ("b", &["10.0.1.0/24"]), ("c", &[])],
            &["a 10.0.0.0/24", "b 10.0.1.0/24", "c 10.0.2.0/24"],
        ),
        // A range that was asked for is larger than those that are cut.
        (
            &["10.0.0.0/8"],
            24,
            &[("a", &["10.0.0.7/16"]), ("b", &[])],
            &["a 10.0.0.0/16", "b 10.1.0.0/24"],
        ),
        (
            &["10.0.0.0/8"],
            24,
            &[
                ("a", &["10.0.0.0/16"]),
                ("b", &["10.0.3.0/24"]),
                ("c", &["fd00::/64"]),
                ("d", &["ten"]),
            ],
            &[
                "a 10.0.0.0/16",
                "b subnet 10.0.3.0/24 overlaps 10.0.0.0/16 of network `a`; choose another one",
                "c 10.1.0.0/24",
                "d subnet `ten` is not a valid range; use one such as 10.1.0.0/24",
            ],
        ),
        (
            &["10.0.0.0/8"],
            24,
            &[
                ("a", &["fd00::/64", "10.9.0.0/29"]),
                ("b", &["10.8.0.0/30"]),
                ("c", &["0.0.0.0/0"]),
                ("d", &["127.1.0.0/24"]),
            ],
            &[
                "a 10.9.0.0/29",
                "b subnet 10.8.0.0/30 is too small; choose /29 or a larger one",
                "c subnet 0.0.0.0/0 overlaps the reserved range 0.0.0.0/8; use a private one, such as 10.1.0.0/24",
                "d subnet 127.1.0.0/24 overlaps the reserved range 127.0.0.0/8; use a private one, such as 10.1.0.0/24",
            ],
        ),
        (
            &[
                "nonsense",
                "192.168.0.0/28",
                "172.16.0.0/23",
                "172.20.0.0/24",
            ],
            24,
            &[("a", &[]), ("b", &[]), ("c", &[]), ("d", &[])],
            &[
                "a 172.16.0.0/24",
                "b 172.16.1.0/24",
                "c 172.20.0.0/24",
                "d no /24 range is left in nonsense, 192.168.0.0/28, 172.16.0.0/23, 172.20.0.0/24: add another pool with `minictl cluster update --default-addr-pool`, or set a subnet for the network",
            ],
        ),
        (
            &["255.255.255.0/24"],
            25,
            &[("a", &[]), ("b", &[]), ("c", &["10.0.0.0/24"])],
            &[
                "a 255.255.255.0/25",
                "b 255.255.255.128/25",
                "c 10.0.0.0/24",
            ],
        ),
    ];
    for (pools, length, asked, expected) in table {
        let asked = asked
            .iter()
            .map(|(name, subnets)| network(name, subnets))
            .collect();
        let mut state = state(cluster(pools, *length), asked, vec![]);
        settle(&mut state);
        assert_eq!(networks(&state), *expected);
    }
}

#[test]
fn a_freed_resource_goes_to_a_waiting_object() {
    let mut state = state(
        cluster(&["10.0.0.0/24"], 24),
        vec![network("a", &[]), network("b", &[])],
        vec![
            service("one", &[], &[(30_000, 80)]),
            service("two", &[], &[(30_000, 80)]),
        ],
    );
    settle(&mut state);
    let told = networks(&state);
    assert_eq!(told[0], "a 10.0.0.0/24");
    assert!(told[1].starts_with("b no /24 range is left"), "{told:?}");
    // The network `ingress` finds no range either: nobody gets a port.
    assert!(
        told[2].starts_with("ingress no /24 range is left"),
        "{told:?}"
    );
    assert!(services(&state)[0].starts_with("one network `ingress` can't be used: no /24"));
    let a = network("a", &[]);
    commit(&mut state, 2, vec![Change::remove(&a)]);
    settle(&mut state);
    // The oldest waiting network gets it.
    assert_eq!(networks(&state)[0], "b 10.0.0.0/24");
    let b = network("b", &[]);
    commit(&mut state, 3, vec![Change::remove(&b)]);
    settle(&mut state);
    assert_eq!(networks(&state), ["ingress 10.0.0.0/24"]);
    assert_eq!(
        services(&state),
        [
            "one 10.0.0.2 30000",
            "two port 30000 belongs to service `one`: publish another port, or remove that service",
        ]
    );
    let one = service("one", &[], &[]);
    commit(&mut state, 4, vec![Change::remove(&one)]);
    settle(&mut state);
    assert_eq!(services(&state), ["two 10.0.0.2 30000"]);
}

#[test]
fn a_service_gets_an_address_on_every_network_and_keeps_what_it_has() {
    let mut by_tasks = service("names", &["a"], &[]);
    by_tasks.spec.endpoint.mode = EndpointMode::Dnsrr.into();
    let mut state = state(
        cluster(&["10.0.0.0/8"], 24),
        vec![network("a", &[]), network("b", &["10.5.0.0/29"])],
        vec![
            service("both", &["a", "id-b"], &[]),
            service("first", &["a"], &[]),
            service("none", &["host"], &[]),
            service("lost", &["c"], &[]),
            by_tasks,
        ],
    );
    settle(&mut state);
    assert_eq!(
        services(&state),
        [
            "both 10.0.0.2 10.5.0.2",
            "first 10.0.0.3",
            "lost network `c` does not exist; create it or remove it from the service",
            "names",
            "none",
        ]
    );
    // Other networks, or another mode, take addresses back; those that stay do not change.
    let mut both = Service::clone(state.services().get("id-both").expect("it is there"));
    both.spec.task.networks.remove(0);
    let mut late = service("late", &["a", "b"], &[]);
    late.spec.task.networks.reverse();
    commit(
        &mut state,
        2,
        vec![
            Change::update(both),
            Change::create(network("c", &[])),
            Change::create(late),
        ],
    );
    settle(&mut state);
    assert_eq!(
        services(&state),
        [
            "both 10.5.0.2",
            "first 10.0.0.3",
            "late 10.5.0.3 10.0.0.2",
            "lost 10.0.1.2",
            "names",
            "none"
        ]
    );
    // .0 and .7 are reserved and .1 is the gateway, which leaves five.
    for number in 0..4 {
        commit(
            &mut state,
            3,
            vec![Change::create(service(&format!("x{number}"), &["b"], &[]))],
        );
    }
    settle(&mut state);
    let told = services(&state);
    assert_eq!(&told[6..9], ["x0 10.5.0.4", "x1 10.5.0.5", "x2 10.5.0.6"]);
    assert!(
        told[9].starts_with("x3 network `b` (10.5.0.0/29) has no address left"),
        "{told:?}"
    );
}

#[test]
fn a_published_port_is_chosen_once_and_stays() {
    let mut udp = service("dns", &[], &[(53, 53), (53, 53)]);
    udp.spec.endpoint.ports[1].protocol = PortProtocol::Udp.into();
    let mut on_nodes = service("host", &[], &[(53, 53), (0, 80)]);
    on_nodes.spec.task.networks.clear();
    for port in &mut on_nodes.spec.endpoint.ports {
        port.mode = PublishMode::Host.into();
    }
    let mut state = state(
        cluster(&["10.0.0.0/8"], 24),
        vec![],
        vec![
            udp,
            on_nodes,
            service("any", &[], &[(0, 80), (30_001, 81), (0, 82)]),
            service("more", &[], &[(0, 80)]),
        ],
    );
    settle(&mut state);
    assert_eq!(
        state
            .networks()
            .get(INGRESS)
            .map(|network| network.spec.name.as_str()),
        Some(INGRESS)
    );
    let expected = [
        "any 10.0.0.2 30000 30001 30002",
        "dns 10.0.0.3 53 53",
        "host 53 0",
        "more 10.0.0.4 30003",
    ];
    assert_eq!(services(&state), expected);
    // One of them goes, another comes: the others stay.
    let mut any = Service::clone(state.services().get("id-any").expect("it is there"));
    any.spec.endpoint.ports.remove(0);
    any.spec.endpoint.ports.push(PortSpec {
        target: 83,
        ..PortSpec::default()
    });
    commit(&mut state, 2, vec![Change::update(any)]);
    settle(&mut state);
    assert_eq!(services(&state)[0], "any 10.0.0.2 30001 30002 30000");
    // What one gives up, another may have in the same plan.
    let mut any = Service::clone(state.services().get("id-any").expect("it is there"));
    any.spec.endpoint.ports = vec![PortSpec {
        published: 53,
        target: 1,
        ..PortSpec::default()
    }];
    let mut dns = Service::clone(state.services().get("id-dns").expect("it is there"));
    dns.spec.endpoint.ports.remove(0);
    commit(
        &mut state,
        3,
        vec![Change::update(any), Change::update(dns)],
    );
    settle(&mut state);
    assert_eq!(
        services(&state)[..2],
        ["any 10.0.0.2 53", "dns 10.0.0.3 53"]
    );
}

#[test]
fn ports_by_http_are_shared_by_those_who_want_that() {
    let by_http = |name: &str, port: u32| {
        let mut service = service(name, &[], &[(port, 3000)]);
        service.spec.endpoint.ports[0].mode = PublishMode::Http.into();
        service
    };
    let mut state = state(
        cluster(&["10.0.0.0/8"], 24),
        vec![],
        vec![
            by_http("a", 80),
            by_http("b", 80),
            service("c", &[], &[(80, 80)]),
            service("d", &[], &[(81, 80)]),
            by_http("e", 81),
        ],
    );
    settle(&mut state);
    assert_eq!(
        services(&state),
        [
            "a 10.0.0.2 80",
            "b 10.0.0.3 80",
            "c port 80 belongs to service `b`: publish another port, or remove that service",
            "d 10.0.0.4 81",
            "e port 81 belongs to service `d`: publish another port, or remove that service",
        ]
    );
}

#[test]
fn a_service_whose_ports_lead_nowhere_says_so() {
    let mut web = service("web", &[], &[(80, 80)]);
    web.spec.task.networks.clear();
    let mut inner = network("inner", &[]);
    inner.spec.internal = true;
    let mut state = state(
        cluster(&["10.0.0.0/8"], 24),
        vec![inner],
        vec![
            web,
            service("back", &["inner"], &[(81, 80)]),
            service("host", &["host"], &[(82, 82)]),
        ],
    );
    let plan = allocate(&state, Timestamp::EPOCH);
    commit(&mut state, 9, plan.changes);
    let told: Vec<_> = state
        .services()
        .iter()
        .map(|service| service.error.split(':').next().unwrap_or_default())
        .collect();
    let line = "its tasks can't be reached through its published ports";
    assert_eq!(told, [line, "", line]);
}

#[test]
fn a_network_that_people_called_ingress_is_it() {
    let mut state = state(
        cluster(&["10.0.0.0/8"], 24),
        vec![network("ingress", &["10.7.0.0/24"])],
        vec![service("web", &[], &[(80, 80)])],
    );
    settle(&mut state);
    assert_eq!(services(&state), ["web 10.7.0.2 80"]);
}

proptest! {
    /// Checks that objects get the same in whatever order they came, and that none gets what
    /// another has.
    #[test]
    fn the_order_of_coming_does_not_matter(
        order in Just((0..12_usize).collect::<Vec<_>>()).prop_shuffle(),
        asked in proptest::collection::vec((0..4_u32, 0..3_usize), 12),
    ) {
        let objects = |at: usize| {
            let (port, network_of) = asked[at];
            match at {
                0..3 => Change::create(network(&format!("n{at}"), &[])),
                _ => Change::create(service(
                    &format!("s{at:02}"),
                    &[&format!("n{network_of}")],
                    &if port == 0 { vec![(0, 80)] } else { vec![(30_000 + port, 80)] },
                )),
            }
        };
        let build = |order: &[usize]| {
            let mut state = State::default();
            commit(&mut state, 1, vec![Change::create(cluster(&["10.0.0.0/8"], 24))]);
            for at in order {
                commit(&mut state, 1, vec![objects(*at)]);
            }
            settle(&mut state);
            state
        };
        let sorted: Vec<_> = (0..12).collect();
        let (one, other) = (build(&sorted), build(&order));
        prop_assert_eq!(services(&one), services(&other));
        prop_assert_eq!(networks(&one), networks(&other));
        let mut given = BTreeSet::new();
        for service in one.services().iter() {
            for vip in &service.allocation.vips {
                let address = format!("{} {}", vip.network_id, vip.address);
                prop_assert!(given.insert(address), "an address twice");
            }
            for port in &service.allocation.ports {
                let port = format!("{} {}", port.protocol, port.published);
                prop_assert!(given.insert(port), "a port twice");
            }
        }
    }
}

#[test]
fn a_service_has_the_address_that_it_asks_for() {
    fn check(asked: &[(&str, &str)], expected: &[&str]) {
        let with_address = |(name, address): &(&str, &str)| {
            let mut service = service(name, &["front"], &[]);
            if !address.is_empty() {
                let addresses = &mut service.spec.endpoint.addresses;
                addresses.insert("front".to_owned(), (*address).to_owned());
            }
            service
        };
        let asked = asked.iter().map(with_address).collect();
        let networks = vec![network("front", &["10.5.0.0/24"])];
        let mut state = state(cluster(&["10.0.0.0/8"], 24), networks, asked);
        settle(&mut state);
        assert_eq!(services(&state), expected);
    }
    // No other service gets it, even an older one.
    check(
        &[("a", ""), ("b", "10.5.0.2"), ("c", "")],
        &["a 10.5.0.3", "b 10.5.0.2", "c 10.5.0.4"],
    );
    check(
        &[("a", "10.5.0.9"), ("b", "10.5.0.9")],
        &[
            "a 10.5.0.9",
            "b address 10.5.0.9 of network `front` is in use; choose another one",
        ],
    );
    check(
        &[("a", "10.6.0.9")],
        &[
            "a network `front` (10.5.0.0/24) has no address 10.6.0.9; choose another one or another subnet",
        ],
    );
}

#[test]
fn another_address_takes_the_place_of_the_first() {
    let networks = vec![network("front", &["10.5.0.0/24"])];
    let web = vec![service("web", &["front"], &[(80, 80)])];
    let mut state = state(cluster(&["10.0.0.0/8"], 24), networks, web);
    settle(&mut state);
    assert_eq!(services(&state), ["web 10.5.0.2 80"]);
    let mut web = Service::clone(state.services().get("id-web").expect("web"));
    let endpoint = &mut web.spec.endpoint;
    endpoint
        .addresses
        .insert("front".to_owned(), "10.5.0.7".to_owned());
    endpoint.ports[0].host_ip = "127.0.0.1".to_owned();
    commit(&mut state, 10, vec![Change::update(web.clone())]);
    assert!(!is_allocated(&state, &web));
    settle(&mut state);
    assert_eq!(services(&state), ["web 10.5.0.7 80"]);
    let web = state.services().get("id-web").expect("web");
    assert_eq!(web.allocation.ports[0].host_ip, "127.0.0.1");
}
