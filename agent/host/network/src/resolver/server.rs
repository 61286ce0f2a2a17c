//! The sockets and the loop, in the confined child.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, BufReader};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, PoisonError};
use std::time::Instant;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use spec::own_ports::RESOLVER_PORT;
use sys::watch::{Event, WatchFlags, WatchId, Watcher};

use super::answer::{Resolution, answer, pack, read_question};
use super::channel::{self, Request};
use super::relay::{Progress, Relay};
use super::shared::SharedNames;
use super::shares;
use super::tcp::{self, Shared};
use super::zone::Directory;
use crate::error::{Error, Result};
use crate::state::{SHARED_NAMES, State, make_dir};

/// The maximum number of pending queries.
const RELAYS: usize = 512;

/// The server of one host.
pub(crate) struct Server {
    watch: Watcher,
    /// The directory of the endpoints' records.
    records: WatchId,
    listeners: BTreeMap<Ipv4Addr, Listener>,
    relays: Vec<Relay>,
    shared: Arc<Shared>,
}

/// The sockets on one gateway.
struct Listener {
    udp: UdpSocket,
    tcp: TcpListener,
    /// The endpoint's namespace that they are in; `None` for that of the host.
    netns: Option<u64>,
}

/// What a poll has found ready.
enum Ready {
    ParentEnded,
    Watch,
    Udp(Ipv4Addr),
    Tcp(Ipv4Addr),
    Relay(usize),
}

impl Server {
    /// Watches the records. This is the only step that needs their paths.
    pub(crate) fn open(state: &State) -> Result<Server> {
        let directory = state.endpoints_dir();
        make_dir(&directory)?;
        let watch = Watcher::new().map_err(Error::system("open", "inotify"))?;
        let changes = WatchFlags::MOVED_TO
            | WatchFlags::MOVED_FROM
            | WatchFlags::DELETE
            | WatchFlags::DELETE_SELF;
        let records = watch
            .add(&directory, changes)
            .map_err(Error::system("watch", directory.display()))?;
        let beside = WatchFlags::MOVED_TO | WatchFlags::DELETE;
        watch
            .add(state.run_dir(), beside)
            .map_err(Error::system("watch", state.run_dir().display()))?;
        Ok(Server {
            watch,
            records,
            listeners: BTreeMap::new(),
            relays: Vec::new(),
            shared: Arc::default(),
        })
    }

    /// Serves until no user-made network has an endpoint, or the parent has ended.
    pub(crate) fn run(&mut self) -> Result<()> {
        while !self.shared.directory().namespaces().is_empty() {
            for ready in self.wait()? {
                match ready {
                    Ready::ParentEnded => return Ok(()),
                    Ready::Watch => self.follow(),
                    Ready::Udp(gateway) => self.receive(gateway),
                    Ready::Tcp(gateway) => {
                        if let Some(listener) = self.listeners.get(&gateway)
                            && let Ok((stream, _)) = listener.tcp.accept()
                        {
                            tcp::accept(stream, gateway, &self.shared);
                        }
                    }
                    Ready::Relay(index) => self.advance(index, |relay, now| relay.receive(now)),
                }
            }
            let now = Instant::now();
            for index in 0..self.relays.len() {
                if self.relays[index].deadline <= now {
                    self.advance(index, |relay, now| relay.next(now));
                }
            }
            self.relays.retain(|relay| !relay.is_done());
        }
        Ok(())
    }

    /// Reloads the files that have changed.
    fn follow(&mut self) {
        let mut records = false;
        let mut names = false;
        match self.watch.take_events() {
            Ok(events) => {
                for Event { directory, name } in events {
                    names |= name.as_deref() == Some(SHARED_NAMES.as_ref());
                    // An event without a name may stand for any change.
                    records |= name.is_none() || directory == Some(self.records);
                }
            }
            // Events may be lost, so everything is read again.
            Err(_) => records = true,
        }

        // What cannot be read, and a gateway that is not there (yet), leave the others as they are.
        if records {
            let _ = self.reload();
        } else if names && let Ok(shared) = shared_names() {
            let directory = self.shared.directory();
            self.set_directory(directory.sharing(shared));
        }
    }

    fn set_directory(&self, directory: Directory) {
        let current = &self.shared.directory;
        *current.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(directory);
    }

    /// Reads the records, and binds and closes sockets as networks come and go.
    pub(crate) fn reload(&mut self) -> Result<()> {
        let endpoints =
            channel::ask(&Request::Records).map_err(Error::system("read", "the endpoints"))?;
        let directory = Directory::of(endpoints, shared_names().unwrap_or_default());
        let places = directory.places();
        // A socket in the namespace of a client that is gone would keep that namespace alive.
        let namespaces = directory.namespaces();
        let is_gone = |netns: u64| !namespaces.contains(&netns);
        for relay in &mut self.relays {
            if relay.netns().is_some_and(is_gone) {
                relay.finish();
            }
        }
        self.set_directory(directory);
        self.listeners.retain(|gateway, listener| {
            let place = places.get(gateway);
            place.is_some_and(|inside| inside.as_ref().map(|inside| inside.netns) == listener.netns)
        });
        let mut outcome = Ok(());
        for (gateway, inside) in places {
            let Entry::Vacant(place) = self.listeners.entry(gateway) else {
                continue;
            };
            match Listener::open(gateway, inside.as_ref().map(|inside| inside.netns)) {
                Ok(None) => {}
                // A container that breaks its own namespace must not stop the others.
                Err(_) if inside.is_some() => {}
                Ok(Some(listener)) => {
                    place.insert(listener);
                }
                Err(error) => {
                    let address = SocketAddr::from((gateway, RESOLVER_PORT));
                    outcome = Err(Error::system("listen on", address)(error));
                }
            }
        }
        outcome
    }

    fn wait(&self) -> Result<Vec<Ready>> {
        let parent = io::stdin();
        let mut what = vec![Ready::ParentEnded, Ready::Watch];
        let mut descriptors = vec![
            // A hang-up is always reported. Input is the reply to another thread.
            PollFd::new(parent.as_fd(), PollFlags::empty()),
            PollFd::new(self.watch.as_fd(), PollFlags::POLLIN),
        ];
        for (gateway, listener) in &self.listeners {
            what.extend([Ready::Udp(*gateway), Ready::Tcp(*gateway)]);
            descriptors.push(PollFd::new(listener.udp.as_fd(), PollFlags::POLLIN));
            descriptors.push(PollFd::new(listener.tcp.as_fd(), PollFlags::POLLIN));
        }
        for (index, relay) in self.relays.iter().enumerate() {
            what.push(Ready::Relay(index));
            descriptors.push(PollFd::new(relay.socket.as_fd(), PollFlags::POLLIN));
        }
        match poll(&mut descriptors, self.timeout()) {
            Ok(_) | Err(nix::errno::Errno::EINTR) => {}
            Err(errno) => return Err(Error::system("poll", "sockets")(errno)),
        }
        // The watch comes first: a question that follows an endpoint's record is answered out of
        // it.
        let ready = descriptors
            .iter()
            .map(|d| d.any().unwrap_or(false))
            .collect::<Vec<_>>();
        Ok(what
            .into_iter()
            .zip(ready)
            .filter_map(|(what, ready)| ready.then_some(what))
            .collect())
    }

    /// Until the first relay's time is over.
    fn timeout(&self) -> PollTimeout {
        let Some(first) = self.relays.iter().map(|relay| relay.deadline).min() else {
            return PollTimeout::NONE;
        };
        let milliseconds = first.saturating_duration_since(Instant::now()).as_millis() + 1;
        PollTimeout::try_from(milliseconds).unwrap_or(PollTimeout::MAX)
    }

    fn receive(&mut self, gateway: Ipv4Addr) {
        let mut buffer = [0; 4096];
        let Some(listener) = self.listeners.get(&gateway) else {
            return;
        };
        let Ok((length, client)) = listener.udp.recv_from(&mut buffer) else {
            return;
        };
        let bytes = &buffer[..length];
        let (Some(question), IpAddr::V4(address)) = (read_question(bytes), client.ip()) else {
            return;
        };
        let zone = self.shared.zone(gateway, address);
        match answer(&question, &zone, self.shared.next_turn()) {
            Resolution::Answer(response) => {
                let limit = usize::from(question.max_payload()).clamp(512, 4096);
                if let Some(bytes) = pack(&response, limit) {
                    let _ = listener.udp.send_to(&bytes, client);
                }
            }
            Resolution::Forward => match Relay::start(
                bytes,
                client,
                gateway,
                zone.netns,
                self.shared.upstream(&zone),
                Instant::now(),
            ) {
                Ok(relay) => {
                    self.relays.push(relay);
                    self.limit_relays();
                }
                Err(failure) => drop(listener.udp.send_to(&failure, client)),
            },
        }
    }

    /// Gives up the oldest query of the client that has the most, if there are too many.
    fn limit_relays(&mut self) {
        let pending = self.relays.iter().filter(|relay| !relay.is_done());
        if pending.clone().count() <= RELAYS {
            return;
        }
        let busiest = shares::busiest(pending.map(|relay| relay.owner));
        let is_surplus = |relay: &Relay| !relay.is_done() && Some(relay.owner) == busiest;
        if let Some(index) = self.relays.iter().position(is_surplus) {
            self.advance(index, |relay, _| relay.give_up());
        }
    }

    fn advance(&mut self, index: usize, step: impl FnOnce(&mut Relay, Instant) -> Progress) {
        let Some(relay) = self.relays.get_mut(index).filter(|relay| !relay.is_done()) else {
            return;
        };
        if let Progress::Answered(bytes) = step(relay, Instant::now()) {
            if let Some(listener) = self.listeners.get(&relay.gateway) {
                let _ = listener.udp.send_to(&bytes, relay.client);
            }
            relay.finish();
        }
    }
}

impl Listener {
    /// Returns `None` if the namespace is gone.
    fn open(place: Ipv4Addr, netns: Option<u64>) -> io::Result<Option<Listener>> {
        let sockets = channel::open(&Request::Listen(place))?.try_into().ok();
        Ok(sockets.map(|[udp, tcp]: [OwnedFd; 2]| Listener {
            udp: udp.into(),
            tcp: tcp.into(),
            netns,
        }))
    }
}

fn shared_names() -> io::Result<SharedNames> {
    match channel::open(&Request::SharedNames)?.pop() {
        Some(file) => Ok(serde_json::from_reader(BufReader::new(File::from(file)))?),
        None => Ok(SharedNames::default()),
    }
}
