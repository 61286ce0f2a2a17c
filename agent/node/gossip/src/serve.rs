//! The sockets and timers of the gossip.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use foca::Member;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::core::Core;
use crate::keys::{Keyring, Keys};
use crate::member::{Liveness, Node};
use crate::outages::{self, Outages};
use crate::paths::sockets::{self, HEADERS, PortListener};
use crate::paths::{Action, Body, Message, PathPlan, PathReport, Paths, Probe, TICK};
use crate::pending_connections::PendingConnections;
use crate::wire::{MAX_STATE, SEAL, pack, unpack};

/// The gossip port for UDP and TCP, as in Docker Swarm.
pub const PORT: u16 = 7946;

/// How often the complete state is exchanged with another node over TCP.
const SYNC_INTERVAL: Duration = Duration::from_secs(30);
/// How often an exchange of the complete state is tried while no other node answers.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long such an exchange may take.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
/// How many incoming exchanges run at once.
const MAX_SYNCS: usize = 16;
/// How far in the future the life of another node may start. Hosts with a larger clock skew have no
/// valid certificate.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(365 * 24 * 3600);

/// Options of the gossip.
#[derive(Clone, Debug)]
pub struct Options {
    /// Its id in the cluster.
    pub node_id: String,
    /// Its address for other nodes.
    pub address: IpAddr,
    /// The gossip port, usually [`PORT`]. It must be the same on all nodes.
    pub port: u16,
    /// The keys of its cluster.
    pub keys: Keys,
    /// How often it probes another node. Its timeouts grow in proportion.
    pub interval: Duration,
}

/// The running gossip of a node. It stops when this is dropped.
pub struct Gossip {
    liveness: watch::Receiver<BTreeMap<String, Liveness>>,
    shared: Arc<Shared>,
    running: JoinSet<()>,
}

struct Shared {
    core: Mutex<Core>,
    begun: Instant,
    ring: Mutex<Keyring>,
    outages: Mutex<Outages>,
    paths: Mutex<Paths>,
    own: SocketAddr,
    udp: UdpSocket,
    /// Notified if there may be messages to send, or an earlier timer.
    changed: Notify,
    answers: Semaphore,
    liveness_tx: watch::Sender<BTreeMap<String, Liveness>>,
}

impl Gossip {
    /// Starts the gossip, and contacts these addresses (without port) until one of them answers.
    ///
    /// # Errors
    /// If it can't listen on the port.
    pub async fn start(
        options: Options,
        seeds: watch::Receiver<Vec<IpAddr>>,
    ) -> io::Result<Gossip> {
        let any = match options.address {
            IpAddr::V4(_) => IpAddr::from([0; 4]),
            IpAddr::V6(_) => IpAddr::from([0; 16]),
        };
        let any = SocketAddr::new(any, options.port);
        let udp = UdpSocket::bind(any).await?;
        let tcp = TcpListener::bind(any).await?;
        Ok(Gossip::with(options, seeds, udp, tcp))
    }

    fn with(
        options: Options,
        seeds: watch::Receiver<Vec<IpAddr>>,
        udp: UdpSocket,
        tcp: TcpListener,
    ) -> Gossip {
        let own = SocketAddr::new(options.address, options.port);
        let node = Node {
            address: own,
            id: options.node_id,
            life: since_1970(Duration::ZERO),
        };
        let random = SmallRng::from_rng(&mut rand::rng());
        let (liveness_tx, liveness) = watch::channel(BTreeMap::new());
        let ports = PortListener::open().ok();
        let shared = Arc::new(Shared {
            paths: Mutex::new(Paths::new(own, ports.is_some())),
            core: Mutex::new(Core::new(node, options.interval, random)),
            begun: Instant::now(),
            outages: Mutex::default(),
            ring: Mutex::new(Keyring::new(options.keys)),
            own,
            udp,
            changed: Notify::new(),
            answers: Semaphore::new(MAX_SYNCS),
            liveness_tx,
        });
        let mut running = JoinSet::new();
        running.spawn(receive(shared.clone()));
        running.spawn(send(shared.clone()));
        running.spawn(test_paths(shared.clone()));
        if let Some(ports) = ports {
            running.spawn(receive_on_other_ports(shared.clone(), ports));
        }
        running.spawn(accept_syncs(shared.clone(), tcp));
        running.spawn(sync_periodically(shared.clone(), seeds, options.port));
        Gossip {
            liveness,
            shared,
            running,
        }
    }

    /// Stops the gossip, and returns when the port is free.
    pub async fn shutdown(mut self) {
        self.running.shutdown().await;
    }

    /// Sets new keys. The previous key is still accepted for a while.
    pub fn set_keys(&self, keys: Keys) {
        let now = self.shared.now();
        self.shared.ring().set_keys(keys, now);
    }

    /// Random addresses of other nodes that are not down, at most `most`.
    pub fn sample(&self, most: usize) -> Vec<IpAddr> {
        let known = self.shared.known_addresses();
        let some = known.sample(&mut rand::rng(), most);
        some.map(SocketAddr::ip).collect()
    }

    /// Tells all other nodes that the tasks with these IDs don't serve. Repeat it every second.
    pub async fn announce_outages(&self, tasks: &[String]) {
        for message in outages::messages(tasks) {
            let sealed = self.shared.ring().seal(&message);
            for address in self.shared.known_addresses() {
                // An error is the same as a lost datagram.
                let _ = self.shared.udp.send_to(&sealed, address).await;
            }
        }
    }

    /// The IDs of the tasks that other nodes have announced in the last few seconds, by the ID of
    /// the node at the sender's address.
    pub fn outages(&self) -> BTreeMap<String, BTreeSet<String>> {
        let announced = self.shared.outages().current(self.shared.now());
        let nodes = self.shared.core().live_nodes();
        let nodes: BTreeMap<IpAddr, String> = nodes
            .into_iter()
            .map(|(address, node)| (address.ip().to_canonical(), node))
            .collect();

        let mut outages: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (from, task) in announced {
            if let Some(node) = nodes.get(&from.to_canonical()) {
                outages.entry(node.clone()).or_default().insert(task);
            }
        }
        outages
    }

    /// Sets the ports and links that are tested from now on.
    pub fn set_path_plan(&self, plan: PathPlan) {
        self.shared.paths().set_plan(plan);
    }

    /// Returns what is known about the paths to the other nodes that are not down, by ID.
    pub fn paths(&self) -> BTreeMap<String, PathReport> {
        self.shared.paths().reports()
    }

    /// The liveness of the other nodes by ID, and all changes.
    pub fn liveness(&self) -> watch::Receiver<BTreeMap<String, Liveness>> {
        self.liveness.clone()
    }
}

impl Shared {
    fn core(&self) -> MutexGuard<'_, Core> {
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ring(&self) -> MutexGuard<'_, Keyring> {
        self.ring.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn outages(&self) -> MutexGuard<'_, Outages> {
        self.outages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn paths(&self) -> MutexGuard<'_, Paths> {
        self.paths.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    /// The complete state as a message.
    fn packed_state(&self) -> Vec<u8> {
        let known = self.core().state();
        pack(&self.ring(), &known)
    }

    /// Merges the state of another node.
    fn learn(&self, members: Vec<Member<Node>>) {
        let latest = since_1970(MAX_CLOCK_SKEW);
        self.core().learn(self.now(), latest, members);
        self.publish();
        self.changed.notify_one();
    }

    /// The addresses of the other nodes that are not down.
    fn known_addresses(&self) -> Vec<SocketAddr> {
        let known = self.core().state();
        let alive = known
            .iter()
            .filter(|member| member.state() != foca::State::Down);
        alive
            .map(|member| member.id().address)
            .filter(|address| *address != self.own)
            .collect()
    }

    /// Publishes the liveness of the other nodes, if it has changed.
    fn publish(&self) {
        let liveness = self.core().liveness();
        self.liveness_tx.send_if_modified(|current| {
            let changed = *current != liveness;
            *current = liveness;
            changed
        });
    }
}

/// The time `after` now, in milliseconds since 1970 (UTC).
fn since_1970(after: Duration) -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let then = now.unwrap_or_default() + after;
    u64::try_from(then.as_millis()).unwrap_or(u64::MAX)
}

async fn receive(shared: Arc<Shared>) {
    // A probe is as large as the MTU of its link.
    let mut datagram = vec![0; usize::from(u16::MAX)];
    loop {
        // The error may belong to an earlier message that could not be delivered.
        let Ok((length, from)) = shared.udp.recv_from(&mut datagram).await else {
            continue;
        };
        let sealed = datagram.get(..length).unwrap_or_default();
        let now = shared.now();
        let opened = shared.ring().open(sealed, now);
        if let Some(message) = opened.as_deref().and_then(Message::decode) {
            let actions = shared.paths().receive(now, message);
            carry_out(&shared, actions).await;
        } else if let Some(message) = opened
            && !shared.outages().receive(from.ip(), &message, now)
        {
            let latest = since_1970(MAX_CLOCK_SKEW);
            shared.core().receive(now, latest, &message);
            shared.publish();
            shared.changed.notify_one();
        }
    }
}

async fn send(shared: Arc<Shared>) {
    loop {
        let mut messages = Vec::new();
        let due = {
            let mut core = shared.core();
            let now = shared.now();
            core.tick(now);
            while let Some(message) = core.outgoing(now) {
                messages.push(message);
            }
            core.next_due()
        };
        let sent = !messages.is_empty();
        for (to, message) in messages {
            // Errors are ignored, because an unreachable node does not answer, which is detected
            // anyway.
            let sealed = shared.ring().seal(&message);
            let _ = shared.udp.send_to(&sealed, to).await;
        }
        if sent {
            shared.publish();
        }
        let due = due.map(|due| shared.begun + due);
        tokio::select! {
            () = shared.changed.notified() => {}
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
        }
    }
}

async fn test_paths(shared: Arc<Shared>) {
    loop {
        tokio::time::sleep(TICK).await;
        let nodes = shared.core().live_nodes();
        let actions = shared.paths().tick(shared.now(), &nodes);
        carry_out(&shared, actions).await;
        let longest = shared.paths().longest_round_trip();
        shared.core().set_round_trip(longest);
    }
}

async fn receive_on_other_ports(shared: Arc<Shared>, ports: PortListener) {
    loop {
        let sealed = ports.receive().await;
        let now = shared.now();
        let opened = shared.ring().open(&sealed, now);
        if let Some(message) = opened.as_deref().and_then(Message::decode) {
            let actions = shared.paths().receive(now, message);
            carry_out(&shared, actions).await;
        }
    }
}

/// Sends the messages and probes that test paths. An error is the same as a lost packet.
async fn carry_out(shared: &Arc<Shared>, actions: Vec<Action>) {
    for action in actions {
        let _ = match action {
            Action::Send(to, message) => {
                let sealed = shared.ring().seal(&message.encode(0));
                shared.udp.send_to(&sealed, to).await.map(drop)
            }
            Action::Probe(to, round, probe) => send_probe(shared, to, round, probe),
        };
    }
}

fn send_probe(shared: &Arc<Shared>, to: SocketAddr, round: u32, probe: Probe) -> io::Result<()> {
    let message = Message {
        from: shared.own,
        round,
        body: Body::Probe(probe.clone()),
    };
    let seal = |length| shared.ring().seal(&message.encode(length));
    match probe {
        Probe::Overlay { link, size } => {
            let length = usize::from(size).saturating_sub(HEADERS + SEAL);
            sockets::send_through(&link, to, &seal(length))
        }
        Probe::Udp { port } => sockets::send_to_port(SocketAddr::new(to.ip(), port), &seal(0)),
        Probe::Tcp { port } => {
            // The connection must not keep the gossip's port open when that stops.
            let shared = Arc::downgrade(shared);
            tokio::spawn(async move {
                if sockets::reaches(SocketAddr::new(to.ip(), port)).await
                    && let Some(shared) = shared.upgrade()
                {
                    shared.paths().arrived(to, round, probe);
                }
            });
            Ok(())
        }
    }
}

/// Accepts TCP connections.
async fn accept_syncs(shared: Arc<Shared>, tcp: TcpListener) {
    let mut pending = PendingConnections::default();
    loop {
        let Ok((stream, from)) = tcp.accept().await else {
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        };
        let shared = shared.clone();
        pending.admit(from.ip(), |unknown| async move {
            let _ = timeout(SYNC_TIMEOUT, serve_sync(&shared, stream, unknown)).await;
        });
        // Lets connections that have sent data continue before accepting another one.
        tokio::task::yield_now().await;
    }
}

/// Finds other nodes at the start, and exchanges the complete state with one of them at intervals.
async fn sync_periodically(shared: Arc<Shared>, seeds: watch::Receiver<Vec<IpAddr>>, port: u16) {
    loop {
        let known = shared.known_addresses();
        let seeds: Vec<SocketAddr> = seeds
            .borrow()
            .iter()
            .map(|address| SocketAddr::new(*address, port))
            .filter(|address| *address != shared.own)
            .collect();
        let alone = known.is_empty();
        let all = if alone { &seeds } else { &known };
        let chosen = all.choose(&mut rand::rng()).copied();
        if alone {
            for seed in &seeds {
                let now = shared.now();
                shared.core().announce(now, *seed);
            }
            shared.changed.notify_one();
        }
        if let Some(address) = chosen {
            let _ = timeout(SYNC_TIMEOUT, sync_with(&shared, address)).await;
        }
        tokio::time::sleep(if alone { RETRY_INTERVAL } else { SYNC_INTERVAL }).await;
    }
}

/// Exchanges the complete state with another node.
async fn sync_with(shared: &Shared, address: SocketAddr) -> io::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(&shared.packed_state()).await?;
    if let Some(members) = read_state(shared, &mut stream).await? {
        shared.learn(members);
    }
    Ok(())
}

/// Handles an incoming exchange. `unknown` is dropped when the other side has proved that it has
/// the key.
async fn serve_sync(shared: &Shared, mut stream: TcpStream, unknown: Arc<()>) -> io::Result<()> {
    let heard = read_state(shared, &mut stream).await?;
    drop(unknown);
    if let Some(members) = heard {
        let _guard = shared.answers.acquire().await;
        stream.write_all(&shared.packed_state()).await?;
        shared.learn(members);
    }
    Ok(())
}

/// Reads the state of the other side; `None` if it does not have the key.
async fn read_state(
    shared: &Shared,
    stream: &mut TcpStream,
) -> io::Result<Option<Vec<Member<Node>>>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let length = u32::from_be_bytes(length);
    if length > MAX_STATE {
        return Ok(None);
    }
    // The buffer grows with the received data, not with the announced length.
    let mut sealed = Vec::new();
    stream.take(length.into()).read_to_end(&mut sealed).await?;
    Ok(unpack(&shared.ring(), &sealed, shared.now()))
}

#[cfg(test)]
mod tests {
    use identity::GossipKey;

    use super::*;

    fn keys() -> Keys {
        Keys::from_bytes(&GossipKey::generate().bytes(), &[]).expect("a key")
    }

    async fn start(number: u8, keys: &Keys) -> Gossip {
        let options = Options {
            node_id: format!("n{number}"),
            address: IpAddr::from([127, 0, 91, number]),
            // Each has an address of its own on the loopback, so that all can have one port.
            port: 27_946,
            interval: crate::core::PROBE_INTERVAL,
            keys: keys.clone(),
        };
        let (_, seeds) = watch::channel(vec![IpAddr::from([127, 0, 91, 1])]);
        Gossip::start_at(options, seeds).await.expect("it listens")
    }

    impl Gossip {
        /// Listens only on the node's own address.
        async fn start_at(
            options: Options,
            seeds: watch::Receiver<Vec<IpAddr>>,
        ) -> io::Result<Gossip> {
            let own = SocketAddr::new(options.address, options.port);
            let udp = UdpSocket::bind(own).await?;
            let tcp = TcpListener::bind(own).await?;
            Ok(Gossip::with(options, seeds, udp, tcp))
        }
    }

    async fn until(gossip: &Gossip, id: &str, standing: Liveness) {
        let mut liveness = gossip.liveness();
        let seen = liveness.wait_for(|all| all.get(id) == Some(&standing));
        let seen = timeout(testkit::wait::timeout(), seen).await;
        assert!(
            seen.is_ok(),
            "{id} never was {standing:?}: {:?}",
            gossip.liveness().borrow()
        );
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn nodes_find_each_other_and_notice_lost_ones() {
        let own = keys();
        let one = start(1, &own).await;
        let two = start(2, &own).await;
        let three = start(3, &own).await;
        let stranger = start(4, &keys()).await;
        for id in ["n2", "n3"] {
            until(&one, id, Liveness::Alive).await;
        }
        until(&two, "n3", Liveness::Alive).await;
        until(&three, "n1", Liveness::Alive).await;
        drop(three);
        until(&one, "n3", Liveness::Down).await;
        until(&two, "n3", Liveness::Down).await;
        assert!(stranger.liveness().borrow().is_empty(), "it has no key");
        assert!(!one.liveness().borrow().contains_key("n4"));
        stranger.shutdown().await;
        start(4, &own).await;
    }
}
