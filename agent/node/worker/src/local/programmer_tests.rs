//! Tests the programmer in its own network namespace and directories. Needs root.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;
use std::sync::Arc;

use engine::{Config, Engine};
use fabric::{Backend, Fabric, Host, Overlay, PublishedPort, Service};
use network::resolver::{NetworkNames, SharedNames};
use network::{Netns, Protocol, overlay_bridge};

use super::programmer::NetworkProgrammer;
use super::tunnel::Tunnel;
use crate::fabric::DesiredNetworkState;

const NETWORK: &str = "front0network0id";
const PORT: u16 = 30_080;

fn on_a_host(test: impl FnOnce(NetworkProgrammer, Arc<Engine>, &std::path::Path) + Send) {
    if !testkit::has(testkit::Need::Networking) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let config = Config {
        data_root: dir.path().join("data"),
        run_root: dir.path().join("run"),
        cgroup_parent: "mini-test-plane".to_owned(),
        minirun: "minirun".into(),
        minictl: "minictl".into(),
        insecure_registries: Vec::new(),
    };
    let tunnel = tunnel_in(dir.path());
    let netns = Netns::create().unwrap();
    let ran = Netns::enter(&netns, || {
        for words in [
            "link set lo up",
            "link add wire type bridge",
            "addr add 192.0.2.1/24 dev wire",
            "link set wire up",
        ] {
            let done = Command::new("ip").args(words.split(' ')).status().unwrap();
            assert!(done.success(), "ip {words}");
        }
        let engine = Arc::new(Engine::open(config).unwrap());
        test(
            NetworkProgrammer::new(engine.clone(), tunnel),
            engine,
            dir.path(),
        );
        Ok(())
    });
    ran.unwrap();
}

fn tunnel_in(dir: &std::path::Path) -> Tunnel {
    Tunnel {
        run_root: dir.join("run"),
    }
}

fn network_state() -> Arc<DesiredNetworkState> {
    let vip = Ipv4Addr::new(10, 9, 0, 9);
    let host = |number: u32| Host {
        tunnelled: false,
        number,
        address: Ipv4Addr::new(192, 0, 2, number as u8),
        key: None,
    };
    let overlay = Overlay {
        isolated: false,
        subnet: "10.9.0.0/16".parse().unwrap(),
        ipv6: None,
        internal: false,
        encrypted: false,
        slices: [("10.9.1.0/24", 1), ("10.9.2.0/24", 2)]
            .map(|(slice, host)| (slice.parse().unwrap(), host))
            .into(),
        bridge: Some(overlay_bridge(NETWORK)),
        closed: Default::default(),
    };
    let backend = |host, address: [u8; 4]| Backend {
        tier: 0,
        host,
        addresses: [(NETWORK.to_owned(), address.into())].into(),
        ipv6: Default::default(),
        ready: true,
    };
    let service = Service {
        proxied_ports: Default::default(),
        starting: Default::default(),
        awaits_successor: false,
        vips: [(NETWORK.to_owned(), vip)].into(),
        ports: [PublishedPort {
            protocol: Protocol::Tcp,
            published: PORT,
            target: 80,
            private: false,
            only: None,
        }]
        .into(),
        published_by: NETWORK.to_owned(),
        backends: [
            ("t1".to_owned(), backend(1, [10, 9, 1, 2])),
            ("t2".to_owned(), backend(2, [10, 9, 2, 2])),
        ]
        .into(),
        standby: Default::default(),
    };
    let names = NetworkNames {
        network: "front".to_owned(),
        starting: Default::default(),
        subnet: overlay.subnet,
        names: [("web".to_owned(), [vip].into())].into(),
        addresses: BTreeMap::new(),
        ipv6: BTreeMap::new(),
    };
    Arc::new(DesiredNetworkState {
        fabric: Some(Fabric {
            own: host(1),
            peers: [(2, host(2))].into(),
            networks: [(NETWORK.to_owned(), overlay)].into(),
            services: [("s1".to_owned(), service)].into(),
            silent: Default::default(),
            lost: Default::default(),
            callers: BTreeMap::new(),
        }),
        names: SharedNames {
            networks: [(NETWORK.to_owned(), names)].into(),
        },
        ..DesiredNetworkState::default()
    })
}

/// Our table as the kernel lists it; empty if it is missing.
fn table() -> String {
    let words = ["list", "table", "ip", "mini-cluster"];
    let listed = Command::new("nft").args(words).output().unwrap();
    String::from_utf8(listed.stdout).unwrap()
}

#[test]
fn the_programmed_state_stays_in_the_kernel_until_the_node_leaves() {
    on_a_host(|programmer, engine, dir| {
        let names = dir.join("run/network/names.json");
        let nothing = Arc::new(DesiredNetworkState::default());
        programmer.program(&nothing).unwrap();
        assert!(table().is_empty() && !names.exists());

        let programmed = programmer.program(&network_state()).unwrap();
        assert_eq!(programmed.ports_taken, 0, "{programmed:?}");
        let told = table();
        for address in ["10.9.0.9", "10.9.1.2", "10.9.2.2"] {
            assert!(told.contains(address), "{address} in {told}");
        }
        assert!(names.exists());
        let open_ports = dir.join("run/network/open-ports.json");
        let taken = programmer.open_for_proxy([80].into(), true).unwrap();
        assert!(taken.is_empty() && open_ports.exists());
        assert!(TcpListener::bind(("0.0.0.0", PORT)).is_err(), "it is held");
        assert_eq!(programmer.open_flows(&[[10, 9, 1, 2].into()]).unwrap(), 0);

        programmer.withdraw("t1").unwrap();
        assert!(!table().contains(": 10.9.1.2") && table().contains(": 10.9.2.2"));
        programmer.program(&network_state()).unwrap();
        assert!(
            !table().contains(": 10.9.1.2"),
            "whatever the managers still say"
        );

        let flushed = Command::new("nft").args(["flush", "ruleset"]).status();
        assert!(flushed.unwrap().success() && table().is_empty());
        programmer.resync().unwrap();
        assert!(table().contains("10.9.2.2"));

        // A restarted daemon, before assignments arrive.
        drop(programmer);
        assert!(table().contains("10.9.2.2"));
        let flushed = Command::new("nft").args(["flush", "ruleset"]).status();
        assert!(flushed.unwrap().success());
        let programmer = NetworkProgrammer::new(engine, tunnel_in(dir));
        programmer.resync().unwrap();
        let told = table();
        assert!(
            told.contains("10.9.2.2") && !told.contains(": 10.9.1.2"),
            "{told}"
        );
        programmer.open_for_proxy(BTreeSet::new(), true).unwrap();
        assert!(open_ports.exists(), "its proxy may serve still");

        programmer.program(&nothing).unwrap();
        assert!(table().is_empty() && !names.exists() && !open_ports.exists());
        assert!(
            TcpListener::bind(("0.0.0.0", PORT)).is_ok(),
            "it is free again"
        );
    });
}

#[test]
fn a_port_of_somebody_else_is_left_to_it_and_taken_when_it_is_free() {
    on_a_host(|programmer, _, _| {
        let other = TcpListener::bind(("0.0.0.0", PORT)).unwrap();
        let programmed = programmer.program(&network_state()).unwrap();
        assert_eq!(programmed.ports_taken, 1);
        let problem = &programmed.problems[0];
        assert!(problem.text.contains("port 30080/tcp"), "{problem:?}");
        assert_eq!(problem.about, ["s1"]);
        assert!(!table().contains("30080"), "{}", table());
        drop(other);
        assert_eq!(programmer.resync().unwrap().ports_taken, 0);
        assert!(table().contains("30080"));
        programmer.unprogram().unwrap();
        assert!(table().is_empty());
    });
}

#[test]
fn a_network_that_a_task_is_about_to_join_stays_while_nothing_is_programmed() {
    on_a_host(|programmer, engine, _| {
        let spec = network::OverlaySpec {
            isolated: false,
            id: NETWORK.to_owned(),
            name: "front".to_owned(),
            subnet: "10.9.0.0/16".parse().unwrap(),
            slices: vec!["10.9.1.0/24".parse().unwrap()],
            ipv6: None,
            internal: false,
            attachable: false,
            encrypted: false,
            mtu: None,
            labels: BTreeMap::new(),
        };
        programmer.program(&network_state()).unwrap();
        engine.networks().put_overlay(&spec).unwrap();
        programmer
            .program(&Arc::new(DesiredNetworkState::default()))
            .unwrap();
        assert!(engine.networks().get("front").is_ok());
    });
}
