//! Services on hosts made of namespaces: what reaches which backend, from where, and what clients
//! notice of changes.

mod changes;
mod ipv6;
mod reach;
mod reuse;
mod sides;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use network::{OverlaySpec, Switch, SwitchPort, overlay_bridge};
use testkit::wait;

use super::*;
use crate::table::{self, samples};
use crate::{Dataplane, Fabric, PublishedPort, Service, open_flows};

/// Hosts 1 to 3 at 192.0.2.N, and a client at 192.0.2.100 that knows nothing of them.
struct Cluster {
    hosts: Vec<Member>,
    client: OwnedFd,
    fabric: Fabric,
    _switch: Switch,
}

struct Member {
    netns: OwnedFd,
    networks: Networks,
    plane: Dataplane,
    roots: tempfile::TempDir,
}

const CLIENT: &str = "192.0.2.100";

impl Cluster {
    /// Creates a cluster, or returns `None` if skipped. Its networks are `front` and `back`,
    /// which lead out, and `vault`.
    fn new() -> Option<Cluster> {
        if !testkit::has(testkit::Need::Networking) {
            return None;
        }
        let mut switch = Switch::create(Netns::create().unwrap()).unwrap();
        let mut plug = |port: &str, address: &str| {
            let netns = Netns::create().unwrap();
            let plug = SwitchPort {
                port,
                netns: &netns,
                link: "eth0",
                address: address.parse().unwrap(),
                prefix_len: 24,
            };
            switch.plug(&plug).unwrap();
            netns
        };
        let client = plug("client", CLIENT);
        let hosts = (1..=3).map(|number| {
            let netns = plug(&format!("port{number}"), &format!("192.0.2.{number}"));
            let roots = tempfile::tempdir().unwrap();
            let networks = open_networks(roots.path(), Vec::new());
            let mut route = Route::open_in(&netns).unwrap();
            let gateway: Ipv4Addr = CLIENT.parse().unwrap();
            assert!(route.add_default_route(gateway, None).unwrap());
            let plane = inside(&netns, || Dataplane::open(&networks, KEY).unwrap());
            Member {
                netns,
                networks,
                plane,
                roots,
            }
        });
        let hosts = hosts.collect();
        let network =
            |name: &str, number: u32| (name.to_owned(), samples::overlay(number, &[1, 2, 3], None));
        let mut fabric = samples::three_hosts();
        fabric.services.clear();
        fabric.networks = [
            network("front", 20),
            network("back", 21),
            network("vault", 22),
        ]
        .into();
        fabric.networks.get_mut("vault").unwrap().internal = true;
        fabric.peers = (1..=3)
            .map(|number| (number, samples::host(number)))
            .collect();
        let mut cluster = Cluster {
            hosts,
            client,
            fabric,
            _switch: switch,
        };
        assert_eq!(cluster.program(), Vec::<String>::new());
        Some(cluster)
    }

    /// Returns the fabric as one host sees it.
    fn seen_by(&self, number: u32) -> Fabric {
        let mut seen = self.fabric.clone();
        seen.own = samples::host(number);
        seen.peers.remove(&number);
        for (id, network) in &mut seen.networks {
            network.bridge = Some(overlay_bridge(id));
        }
        seen
    }

    fn program_on(&mut self, number: u32) -> Vec<String> {
        let fabric = self.seen_by(number);
        let host = &mut self.hosts[number as usize - 1];
        let plane = &mut host.plane;
        inside(&host.netns, || plane.program(&fabric).unwrap())
    }

    fn program(&mut self) -> Vec<String> {
        (1..=3).flat_map(|number| self.program_on(number)).collect()
    }

    fn on<T: Send>(
        &mut self,
        number: u32,
        work: impl FnOnce(&mut Dataplane, &Networks) -> T + Send,
    ) -> T {
        let host = &mut self.hosts[number as usize - 1];
        let plane = &mut host.plane;
        let networks = &host.networks;
        inside(&host.netns, || work(plane, networks))
    }

    fn host(&self, number: u32) -> &OwnedFd {
        &self.hosts[number as usize - 1].netns
    }

    fn endpoint(&mut self, number: u32, id: &str, network: &str) -> (OwnedFd, String) {
        self.endpoint_with(number, id, network, &[])
    }

    /// An endpoint with host-local ports.
    fn endpoint_with(
        &mut self,
        number: u32,
        id: &str,
        network: &str,
        ports: &[PortMapping],
    ) -> (OwnedFd, String) {
        let known = &self.fabric.networks[network];
        let slices = known.slices.iter().filter(|(_, of)| **of == number);
        let overlay = OverlaySpec {
            isolated: false,
            id: network.to_owned(),
            name: network.to_owned(),
            subnet: known.subnet,
            slices: slices.map(|(slice, _)| *slice).collect(),
            ipv6: known.ipv6,
            internal: known.internal,
            attachable: false,
            encrypted: known.encrypted,
            mtu: None,
            labels: BTreeMap::new(),
        };
        let netns = Netns::create().unwrap();
        let attachment = self.on(number, |_, networks| {
            networks.put_overlay(&overlay).unwrap();
            let mut spec = spec(id, &netns, network, ports);
            spec.of_cluster = true;
            networks.connect(&spec).unwrap()
        });
        (netns, attachment.endpoint.ip.to_string())
    }

    /// Leaves the service without backends beyond the grace period.
    fn nobody_for_a_while(&mut self) {
        self.web(&[]);
        std::thread::sleep(Duration::from_secs(4));
        for number in 1..=3 {
            self.on(number, |plane, _| plane.resync().unwrap());
        }
    }

    /// A service `web` with the virtual address 10.20.0.9 on `front` and port 8080 of every host;
    /// its backends by name, host, address, readiness.
    fn web(&mut self, backends: &[(&str, u32, &str, bool)]) {
        let backends = backends.iter();
        let backends: Vec<_> = backends
            .map(|(name, host, address, ready)| {
                (
                    *name,
                    samples::backend(*host, *ready, &[("front", address)]),
                )
            })
            .collect();
        let udp = PublishedPort {
            protocol: Protocol::Udp,
            published: 8053,
            target: 53,
            private: false,
            only: None,
        };
        let web: Service = samples::service(
            &[("front", "10.20.0.9")],
            &[samples::tcp(8080, 80), udp],
            "front",
            &backends,
        );
        self.fabric.services.insert("web".to_owned(), web);
        if self.fabric.networks["front"].ipv6.is_some() {
            self.fabric = samples::with_ipv6(self.fabric.clone());
        }
        self.program();
    }

    /// Takes everything down, and checks that nothing stays.
    fn end(self, ids: &[&str]) {
        for host in self.hosts {
            let file = host.roots.path().join("run/network/fabric.json");
            inside(&host.netns, || {
                assert!(file.exists());
                for id in ids {
                    host.networks.disconnect(id).unwrap();
                }
                let table = table::of(&self.fabric, &BTreeSet::new());
                host.plane.remove().unwrap();
                assert!(!file.exists());
                assert!(!Nft::open().unwrap().holds(&table).unwrap());
                let mut links = Route::open().unwrap().links().unwrap();
                links.retain(|link| link.name.starts_with("mini"));
                assert_eq!(links, []);
                let forwards = std::fs::read_to_string("/proc/sys/net/ipv6/conf/all/forwarding");
                assert_eq!(forwards.unwrap_or_default().trim(), "0");
            });
        }
    }
}

const ASKED: usize = 24;

/// A server that answers each byte with `NAME PEER\n`, until the client goes.
struct Echo {
    _server: Server,
    stop: Arc<AtomicBool>,
}

impl Echo {
    fn start(netns: &OwnedFd, name: &str, port: u16) -> Echo {
        let listener = inside(netns, || TcpListener::bind(("0.0.0.0", port)).unwrap());
        Echo::on(listener, name)
    }

    fn on(listener: TcpListener, name: &str) -> Echo {
        listener.set_nonblocking(true).unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let name = name.to_owned();
        let stopped = Arc::clone(&stop);
        let server = Server::spin(move || {
            while let Ok((stream, peer)) = listener.accept() {
                let answer = format!("{name} {}\n", peer.ip());
                let stopped = Arc::clone(&stopped);
                std::thread::spawn(move || serve(stream, &answer, &stopped));
            }
        });
        Echo {
            _server: server,
            stop,
        }
    }
}

impl Drop for Echo {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

fn serve(mut stream: TcpStream, answer: &str, stopped: &AtomicBool) {
    let _ = stream.set_nonblocking(false);
    let _ = stream.set_read_timeout(Some(Duration::from_millis(50)));
    let mut byte = [0];
    while !stopped.load(Ordering::Relaxed) {
        match stream.read(&mut byte) {
            Ok(1..) if stream.write_all(answer.as_bytes()).is_ok() => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            _ => return,
        }
    }
}

/// Asks once over a connection that stays.
fn say(stream: &mut TcpStream) -> io::Result<String> {
    stream.write_all(b"?")?;
    let mut answer = Vec::new();
    let mut byte = [0];
    while byte != *b"\n" {
        stream.read_exact(&mut byte)?;
        answer.push(byte[0]);
    }
    answer.pop();
    Ok(String::from_utf8(answer).unwrap())
}

fn dial(netns: &OwnedFd, to: &str, max_wait: Duration) -> io::Result<TcpStream> {
    let stream = inside(netns, || {
        TcpStream::connect_timeout(&to.parse().unwrap(), max_wait)
    })?;
    stream.set_read_timeout(Some(max_wait))?;
    Ok(stream)
}

fn ask_names(from: &OwnedFd, to: &str) -> Vec<String> {
    let answers = (0..ASKED).map(|_| say(&mut dial(from, to, wait::timeout()).unwrap()).unwrap());
    let names = answers.map(|answer| answer.split(' ').next().unwrap().to_owned());
    names.collect::<BTreeSet<_>>().into_iter().collect()
}
