use fabric::{Fabric, PublicKey};
use model::{
    Endpoint, EndpointAddress, EndpointMode, EndpointState, Network, Peer, PortProtocol, PortSpec,
    PublishMode, ServiceEndpoints, ServiceNetwork, Slice,
};
use network::overlay_bridge;
use spec::Timestamp;

use super::{AssignedState, DesiredNetworkState, MissingNodeNumber};

fn peer(node: &str, number: u32, address: &str) -> Peer {
    Peer {
        encrypts_public: false,
        node_id: node.to_owned(),
        hostname: format!("host-{node}"),
        number,
        address: address.to_owned(),
        tunnel_key: Vec::new(),
    }
}

fn front() -> Network {
    let slice = |node: &str, subnet: &str| Slice {
        node_id: node.to_owned(),
        subnet: subnet.to_owned(),
    };
    let mut network = Network {
        id: "front0network0id".to_owned(),
        subnet: "10.9.0.0/16".to_owned(),
        slices: vec![
            slice("a", "10.9.1.0/24"),
            slice("b", "10.9.2.0/24"),
            slice("a", "10.9.3.0/24"),
            slice("gone", "10.9.4.0/24"),
        ],
        ..Network::default()
    };
    network.spec.name = "front".to_owned();
    network
}

fn endpoint(task: &str, node: &str, address: &str, state: EndpointState) -> Endpoint {
    let on = |network: &str| EndpointAddress {
        network_id: network.to_owned(),
        address: address.to_owned(),
    };
    Endpoint {
        hostname: String::new(),
        container_name: String::new(),
        task_id: task.to_owned(),
        name: format!("web.{task}"),
        node_id: node.to_owned(),
        state: state.into(),
        addresses: vec![on("front0network0id"), on("elsewhere")],
        version: None,
        role: model::EndpointRole::Active.into(),
    }
}

fn port(published: u32, target: u32, protocol: PortProtocol, mode: PublishMode) -> PortSpec {
    PortSpec {
        published,
        target,
        protocol: protocol.into(),
        mode: mode.into(),
        ..PortSpec::default()
    }
}

fn web() -> ServiceEndpoints {
    let mut service = ServiceEndpoints {
        service_id: "s1".to_owned(),
        name: "shop_web".to_owned(),
        networks: vec![ServiceNetwork {
            network_id: "front0network0id".to_owned(),
            vip: "10.9.0.9".to_owned(),
            names: ["shop_web", "web", "WWW"].map(str::to_owned).to_vec(),
        }],
        ports: vec![
            port(80, 8080, PortProtocol::Tcp, PublishMode::Ingress),
            port(53, 53, PortProtocol::Udp, PublishMode::Ingress),
            port(70, 70, PortProtocol::Sctp, PublishMode::Ingress),
            port(443, 8443, PortProtocol::Tcp, PublishMode::Http),
            port(81, 81, PortProtocol::Tcp, PublishMode::Host),
        ],
        published_by: "front0network0id".to_owned(),
        endpoints: vec![
            endpoint("1", "a", "10.9.1.2", EndpointState::Ready),
            endpoint("2", "b", "10.9.2.2", EndpointState::Ready),
            endpoint("3", "b", "10.9.2.3", EndpointState::Draining),
            endpoint("4", "gone", "10.9.4.2", EndpointState::Ready),
        ],
        prefer_local: true,
        ..ServiceEndpoints::default()
    };
    service.set_mode(EndpointMode::Vip);
    service
}

fn assigned_state(change: impl FnOnce(&mut ServiceEndpoints, &mut Vec<Peer>)) -> AssignedState {
    let mut peers = vec![
        peer("a", 1, "192.0.2.1"),
        peer("b", 2, "192.0.2.2"),
        peer("new", 0, "192.0.2.3"),
    ];
    let mut service = web();
    change(&mut service, &mut peers);
    let peers = peers.into_iter();
    AssignedState {
        peers: peers
            .map(|peer| (peer.node_id.clone(), peer.into()))
            .collect(),
        networks: [("front0network0id".to_owned(), front().into())].into(),
        endpoints: [("s1".to_owned(), service.into())].into(),
        ..AssignedState::default()
    }
}

fn network_state(surroundings: &AssignedState, own: &str) -> DesiredNetworkState {
    surroundings.network_state(own).expect("it has a number")
}

fn fabric(surroundings: &AssignedState, own: &str) -> Fabric {
    network_state(surroundings, own).fabric.expect("networks")
}

#[test]
fn only_its_own_node_can_announce_that_a_task_does_not_serve() {
    for (sender, stays_ready) in [("b", false), ("new", true)] {
        let mut state = assigned_state(|_, _| {});
        state.hints.tasks = [(sender.to_owned(), ["2".to_owned()].into())].into();
        let backend = &fabric(&state, "a").services["s1"].backends["2"];
        assert_eq!(backend.ready, stays_ready, "{sender}");
    }
}

#[test]
fn the_kernel_gets_nodes_networks_and_services() {
    let all = assigned_state(|_, _| {});
    let told = fabric(&all, "a");
    assert_eq!(
        (told.own.number, told.own.address.to_string()),
        (1, "192.0.2.1".to_owned())
    );
    assert_eq!(
        told.peers.keys().collect::<Vec<_>>(),
        [&2],
        "without itself and who has no number"
    );
    let front = &told.networks["front0network0id"];
    let slices = front
        .slices
        .iter()
        .map(|(subnet, host)| format!("{subnet} {host}"));
    assert_eq!(
        slices.collect::<Vec<_>>(),
        ["10.9.1.0/24 1", "10.9.2.0/24 2", "10.9.3.0/24 1"]
    );
    assert_eq!(front.bridge, Some(overlay_bridge("front0network0id")));
    let service = &told.services["s1"];
    let ports = service.ports.iter();
    let ports: Vec<String> = ports
        .map(|port| format!("{} {}->{}", port.protocol, port.published, port.target))
        .collect();
    assert_eq!(ports, ["tcp 80->8080", "udp 53->53"]);
    let backends: Vec<String> = service
        .backends
        .iter()
        .map(|(task, backend)| {
            let addresses: Vec<String> = backend
                .addresses
                .iter()
                .map(|(network, address)| format!("{network} {address}"))
                .collect();
            format!(
                "{task} {} {} {}",
                backend.host,
                backend.ready,
                addresses.join(" ")
            )
        })
        .collect();
    assert_eq!(
        backends,
        [
            "1 1 true front0network0id 10.9.1.2",
            "2 2 true front0network0id 10.9.2.2",
            "3 2 false front0network0id 10.9.2.3",
        ]
    );
    assert_eq!(service.vips["front0network0id"].to_string(), "10.9.0.9");
    assert_eq!(service.published_by, "front0network0id");
    assert_eq!(
        [service.backends["1"].tier, service.backends["2"].tier],
        [0, 1]
    );
}

#[test]
fn a_bridge_is_where_the_node_has_a_slice() {
    let all = assigned_state(|_, peers| peers.push(peer("c", 3, "192.0.2.4")));
    let of = |node: &str| {
        fabric(&all, node).networks["front0network0id"]
            .bridge
            .clone()
    };
    assert!(of("b").is_some());
    assert_eq!(of("c"), None);
    assert!(network_state(&all, "c").names.networks.is_empty());
}

#[test]
fn a_published_port_needs_the_network_that_leads_to_its_tasks() {
    let all = assigned_state(|service, _| "unknown".clone_into(&mut service.published_by));
    assert!(fabric(&all, "a").services["s1"].ports.is_empty());
}

#[test]
fn nothing_shared_is_nothing_to_know() {
    assert_eq!(
        AssignedState::default().network_state("a"),
        Ok(DesiredNetworkState::default())
    );
    let check = |own: &str, expected: Result<&[&str], MissingNodeNumber>| {
        let all = assigned_state(|_, peers| peers.push(peer("six", 6, "2001:db8::6")));
        match (all.network_state(own), expected) {
            (Err(error), expected) => assert_eq!(expected, Err(error), "{own}"),
            (Ok(network_state), expected) => {
                let problems = expected.expect(own);
                assert_eq!(network_state.fabric.is_none(), own == "six");
                assert_eq!(network_state.problems.len(), problems.len());
                for (told, word) in network_state.problems.iter().zip(problems) {
                    assert!(told.text.contains(word), "{told:?}");
                }
            }
        }
    };
    check("a", Ok(&["host-six"]));
    check("six", Ok(&["2001:db8::6"]));
    check("new", Err(MissingNodeNumber));
    check("nobody", Err(MissingNodeNumber));
}

#[test]
fn names_lead_to_what_serves() {
    fn check(change: impl FnOnce(&mut ServiceEndpoints), own: &[&str], tasks: &[&str]) {
        let all = assigned_state(|service, _| change(service));
        let names = network_state(&all, "a").names;
        let front = &names.networks["front0network0id"];
        let found = |name: &str| -> Vec<String> {
            front.names[name].iter().map(ToString::to_string).collect()
        };
        for name in ["shop_web", "web", "www"] {
            assert_eq!(found(name), own, "{name}");
            assert_eq!(found(&format!("tasks.{name}")), tasks, "tasks.{name}");
        }
        assert_eq!((front.network.as_str(), front.names.len()), ("front", 6));
    }
    let everywhere = ["10.9.1.2", "10.9.2.2", "10.9.4.2"];
    check(|_| {}, &["10.9.0.9"], &everywhere);
    let dnsrr = |service: &mut ServiceEndpoints| {
        service.set_mode(EndpointMode::Dnsrr);
        service.networks[0].vip.clear();
    };
    check(dnsrr, &everywhere, &everywhere);
    check(
        |service| {
            dnsrr(service);
            service.endpoints.retain(|endpoint| endpoint.task_id == "3");
        },
        &["10.9.2.3"],
        &[],
    );
    check(|service| service.endpoints.clear(), &["10.9.0.9"], &[]);
}

#[test]
fn addresses_have_names() {
    let names = network_state(&assigned_state(|_, _| {}), "b").names;
    let addresses = &names.networks["front0network0id"].addresses;
    let name = |address: &str| addresses[&address.parse().expect("an address")].as_str();
    assert_eq!(name("10.9.1.2"), "web.1.front");
    assert_eq!(name("10.9.2.3"), "web.3.front");
    assert_eq!(name("10.9.0.9"), "shop_web.front");
}

#[test]
fn ipv6_is_where_a_task_has_it() {
    let mut all = assigned_state(|service, _| {
        let on = EndpointAddress {
            network_id: "front0network0id".to_owned(),
            address: "fd00:1::a09:102".to_owned(),
        };
        service.endpoints[0].addresses.insert(1, on);
    });
    let mut six = front();
    six.spec.ipv6 = true;
    six.spec.subnets = vec!["fd00:1::/64".to_owned()];
    let beside = |all: &AssignedState| -> Vec<String> {
        let told = network_state(all, "a").names;
        let beside = told.networks["front0network0id"].ipv6.iter();
        beside
            .map(|(ipv4, ipv6)| format!("{ipv4} {ipv6}"))
            .collect()
    };
    assert_eq!(beside(&all), [""; 0], "the network has none");
    all.networks.insert(six.id.clone(), six.clone().into());
    let told = fabric(&all, "a");
    let prefix = told.networks["front0network0id"].ipv6;
    assert_eq!(prefix, Some("fd00:1::".parse().expect("an address")));
    let backends = told.services["s1"].backends.values();
    let with: Vec<usize> = backends.map(|backend| backend.ipv6.len()).collect();
    assert_eq!(with, [1, 0, 0]);
    // The service's own, and that of the one task.
    assert_eq!(
        beside(&all),
        ["10.9.0.9 fd00:1::a09:9", "10.9.1.2 fd00:1::a09:102"]
    );
    // Where no task has any, the service has none either.
    let mut without = assigned_state(|_, _| {});
    without.networks.insert(six.id.clone(), six.into());
    assert_eq!(beside(&without), [""; 0]);
}

#[test]
fn the_proxy_gets_the_http_services() {
    fn check(
        options: &[(&str, &str)],
        secrets: &[(&str, &[u8])],
        expected: Result<(&[&str], usize), &str>,
    ) {
        let mut all = assigned_state(|service, _| {
            service.options = options
                .iter()
                .map(|(label, value)| ((*label).to_owned(), (*value).to_owned()))
                .collect();
        });
        for (name, data) in secrets {
            let mut secret = model::Secret::default();
            (*name).clone_into(&mut secret.spec.name);
            secret.spec.data = data.to_vec().into();
            all.secrets.insert((*name).to_owned(), secret.into());
        }
        let told = network_state(&all, "a");
        let (hosts, certificates) = match expected {
            Ok(expected) => expected,
            Err(why) => {
                let mut routes = told
                    .proxy
                    .listeners
                    .iter()
                    .flat_map(|listener| &listener.routes);
                assert!(routes.all(|route| route.backends.is_empty()), "{why}");
                assert!(told.problems[0].text.contains(why), "{told:?}");
                assert_eq!(told.problems[0].about, ["s1"]);
                return;
            }
        };
        assert_eq!(told.problems, []);
        let [listener] = told.proxy.listeners.as_slice() else {
            panic!("one port: {:?}", told.proxy);
        };
        assert_eq!(
            (listener.port, listener.certificates.len()),
            (443, certificates)
        );
        let route = &listener.routes[0];
        assert_eq!(
            (route.service.as_str(), route.hosts.as_slice()),
            (
                "shop_web",
                hosts
                    .iter()
                    .map(|host| (*host).to_owned())
                    .collect::<Vec<_>>()
                    .as_slice()
            )
        );
        let backends = route.backends.iter();
        let backends: Vec<String> = backends
            .map(|backend| format!("{} {} {}", backend.id, backend.address, backend.ready))
            .collect();
        assert_eq!(
            backends,
            [
                "1 10.9.1.2:8443 true",
                "2 10.9.2.2:8443 true",
                "3 10.9.2.3:8443 false",
                "4 10.9.4.2:8443 true",
            ]
        );
    }
    let tls = [
        ("mini.http.host", "example.org"),
        ("mini.http.tls.certificate", "crt"),
        ("mini.http.tls.key", "key"),
    ];
    check(&[], &[], Ok((&[], 0)));
    check(&tls[..1], &[], Ok((&["example.org"], 0)));
    check(
        &tls,
        &[("crt", b"C"), ("key", b"K")],
        Ok((&["example.org"], 1)),
    );
    check(&tls, &[("crt", b"C")], Err("secret key has not arrived"));
    check(
        &tls,
        &[("crt", b"C"), ("key", &[0xff])],
        Err("secret key is not text"),
    );
    check(&tls[1..2], &[], Err("must be used together"));
    check(
        &[("mini.http.hots", "x")],
        &[],
        Err("unknown label mini.http.hots"),
    );
}

#[test]
fn keys_and_what_is_encrypted_are_handed_on() {
    let mut all = assigned_state(|_, peers| {
        peers[1].tunnel_key = vec![7; 32];
        peers[0].tunnel_key = vec![7; 31];
    });
    assert!(!fabric(&all, "a").encrypts());
    let mut secret = front();
    secret.spec.encrypted = true;
    all.networks.insert(secret.id.clone(), secret.into());
    let told = fabric(&all, "a");
    assert!(told.encrypts() && told.networks["front0network0id"].encrypted);
    assert_eq!(told.peers[&2].key, Some(PublicKey([7; 32])));
    assert_eq!(told.own.key, None, "that is no key");
}

#[test]
fn conflicting_entries_are_left_out_and_reported() {
    let check =
        |change: &dyn Fn(&mut AssignedState), peers: &[u32], keys: &[u32], about: &[&str]| {
            let mut all = assigned_state(|_, _| {});
            change(&mut all);
            let told = network_state(&all, "a");
            let fabric = told.fabric.expect("a fabric");
            assert_eq!(fabric.peers.keys().copied().collect::<Vec<_>>(), peers);
            let keyed = fabric.peers.values().filter(|peer| peer.key.is_some());
            assert_eq!(keyed.map(|peer| peer.number).collect::<Vec<_>>(), keys);
            // A node that is left out has no slices and no backends.
            let networks = fabric.networks.values();
            let slices = networks.flat_map(|network| network.slices.values());
            let services = fabric.services.values();
            let backends = services.flat_map(|service| service.backends.values());
            for host in slices.copied().chain(backends.map(|backend| backend.host)) {
                assert!(host == 1 || peers.contains(&host), "{host}");
            }
            let problems = told.problems.iter().flat_map(|problem| &problem.about);
            assert_eq!(problems.collect::<Vec<_>>(), about, "{:?}", told.problems);
        };
    let join = |all: &mut AssignedState, id: &str, number: u32, address: &str, key: u8| {
        let mut peer = peer(id, number, address);
        peer.tunnel_key = vec![key; 32];
        all.peers.insert(id.to_owned(), peer.into());
    };
    check(&|_| {}, &[2], &[], &[]);
    // It rejoined as a new node, and its old entry still exists.
    check(
        &|all| join(all, "again", 3, "192.0.2.2", 1),
        &[3],
        &[3],
        &["b"],
    );
    check(
        &|all| join(all, "mine", 3, "192.0.2.1", 1),
        &[2],
        &[],
        &["mine"],
    );
    let cloned = |all: &mut AssignedState| {
        join(all, "c", 3, "192.0.2.4", 1);
        join(all, "d", 4, "192.0.2.5", 1);
    };
    check(&cloned, &[2, 3, 4], &[4], &["c"]);

    let mut all = assigned_state(|_, _| {});
    for (id, range, created_ms) in [
        ("wide", "10.0.0.0/8", 3),
        ("part", "10.9.4.0/24", 2),
        ("beside", "10.10.0.0/16", 1),
    ] {
        let mut network = front();
        network.id = id.to_owned();
        network.spec.name = id.to_owned();
        network.subnet = range.to_owned();
        network.meta.created_at = Timestamp::from_millis(created_ms);
        all.networks.insert(id.to_owned(), network.into());
    }
    let told = network_state(&all, "a");
    let fabric = told.fabric.expect("a fabric");
    assert_eq!(
        fabric.networks.keys().collect::<Vec<_>>(),
        ["beside", "front0network0id"]
    );
    assert!(
        told.problems[0]
            .text
            .contains("overlaps 10.9.0.0/16 of network front")
    );
    let about = told.problems.iter().flat_map(|problem| &problem.about);
    assert_eq!(about.collect::<Vec<_>>(), ["part", "wide"]);
}
