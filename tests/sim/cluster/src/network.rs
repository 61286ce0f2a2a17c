//! Connections that behave like TCP: bytes arrive in order, each write after a delay of its own.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use api::simulation::{Connection, Host, Listener};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, Sleep, sleep_until};

/// One write in this many is held up, as by a busy machine.
const STALL_RATIO: u32 = 100;
const MAX_STALL_MS: u64 = 60;

/// Draws a duration of at most so many milliseconds.
pub(crate) fn up_to_ms(limit: u64) -> Duration {
    Duration::from_millis(rand::random_range(0..=limit))
}

/// The network between all hosts; clones share it.
#[derive(Clone)]
pub(crate) struct Network(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    max_delay_ms: u64,
    ports: BTreeMap<SocketAddr, Backlog>,
    pipes: Vec<Pipe>,
    cut_off_until: BTreeMap<IpAddr, Instant>,
    traffic: DefaultHasher,
}

/// Takes the new connections of a port.
type Backlog = UnboundedSender<(Box<dyn Connection>, SocketAddr)>;

/// One direction of a connection.
struct Pipe {
    from: IpAddr,
    to: IpAddr,
    /// `None` when it is closed.
    sender: Option<UnboundedSender<Segment>>,
}

/// The time of arrival, and the bytes. No bytes mean the end of the connection.
type Segment = (Instant, Vec<u8>);

impl Network {
    pub(crate) fn new() -> Self {
        let state = State {
            max_delay_ms: rand::random_range(1..=8),
            ..State::default()
        };
        Network(Arc::new(Mutex::new(state)))
    }

    /// Holds back all that a host sends or is sent for some time.
    pub(crate) fn cut_off(&self, host: IpAddr, time: Duration) {
        self.state()
            .cut_off_until
            .insert(host, Instant::now() + time);
    }

    /// Returns a hash of all bytes that were sent, with their times.
    pub(crate) fn digest(&self) -> u64 {
        self.state().traffic.finish()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no task has panicked")
    }

    /// Returns both ends of a new connection.
    fn pair(&self, client: IpAddr, server: IpAddr) -> [Box<Socket>; 2] {
        let (up, requests) = self.state().add_pipe(client, server);
        let (down, responses) = self.state().add_pipe(server, client);
        [(up, responses), (down, requests)].map(|(outgoing, incoming)| {
            Box::new(Socket {
                network: self.clone(),
                outgoing,
                incoming,
                next: None,
            })
        })
    }
}

impl State {
    fn add_pipe(&mut self, from: IpAddr, to: IpAddr) -> (usize, UnboundedReceiver<Segment>) {
        let (sender, receiver) = unbounded_channel();
        self.pipes.push(Pipe {
            from,
            to,
            sender: Some(sender),
        });
        (self.pipes.len() - 1, receiver)
    }

    fn arrival(&self, from: IpAddr, to: IpAddr) -> Instant {
        let now = Instant::now();
        if from == to {
            return now;
        }

        let healed = self
            .cut_off_until
            .get(&from)
            .max(self.cut_off_until.get(&to));
        let limit = if rand::random_ratio(1, STALL_RATIO) {
            MAX_STALL_MS
        } else {
            self.max_delay_ms
        };
        healed.map_or(now, |healed| now.max(*healed)) + up_to_ms(limit)
    }

    fn send(&mut self, pipe: usize, bytes: Vec<u8>) {
        let pipe = &self.pipes[pipe];
        if let Some(sender) = &pipe.sender {
            let segment = (self.arrival(pipe.from, pipe.to), bytes);
            segment.hash(&mut self.traffic);
            // As with TCP, the writer doesn't notice at once that the reader has gone.
            let _ = sender.send(segment);
        }
    }

    fn close(&mut self, pipe: usize) {
        self.send(pipe, Vec::new());
        self.pipes[pipe].sender = None;
    }
}

/// A program on a host, from its start until it is killed.
pub(crate) struct Process {
    pub(crate) host: String,
    address: IpAddr,
    network: Network,
    is_alive: AtomicBool,
}

impl Process {
    pub(crate) fn new(host: &str, address: IpAddr, network: &Network) -> Arc<Self> {
        Arc::new(Process {
            host: host.to_owned(),
            address,
            network: network.clone(),
            is_alive: AtomicBool::new(true),
        })
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.is_alive.load(Ordering::Relaxed)
    }

    /// Closes the ports and connections of its host. Its remaining tasks can't open any.
    pub(crate) fn kill(&self) {
        self.is_alive.store(false, Ordering::Relaxed);

        let mut state = self.network.state();
        for pipe in 0..state.pipes.len() {
            if state.pipes[pipe].from == self.address {
                state.close(pipe);
            }
        }
        state.ports.retain(|port, _| port.ip() != self.address);
    }
}

#[tonic::async_trait]
impl Host for Process {
    fn address(&self) -> IpAddr {
        self.address
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Box<dyn Connection>> {
        let arrival = self.network.state().arrival(self.address, to.ip());
        sleep_until(arrival).await;

        let port = self.network.state().ports.get(&to).cloned();
        let [client, server] = self.network.pair(self.address, to.ip());
        let from = SocketAddr::new(self.address, 0);
        if self.is_alive() && port.is_some_and(|port| port.send((server, from)).is_ok()) {
            Ok(client)
        } else {
            Err(io::ErrorKind::ConnectionRefused.into())
        }
    }

    fn listen(&self, port: u16) -> io::Result<Listener> {
        let address = SocketAddr::new(self.address, port);
        let ports = &mut self.network.state().ports;
        if !self.is_alive() || ports.get(&address).is_some_and(|port| !port.is_closed()) {
            return Err(io::ErrorKind::AddrInUse.into());
        }

        let (sender, listener) = unbounded_channel();
        ports.insert(address, sender);
        Ok(listener)
    }

    /// It is never zero, so a small upload has arrived before the work that reads it blocks the
    /// thread.
    fn work_time(&self) -> Duration {
        Duration::from_millis(1) + up_to_ms(self.network.state().max_delay_ms)
    }
}

/// One end of a connection.
struct Socket {
    network: Network,
    /// The index of its pipe.
    outgoing: usize,
    incoming: UnboundedReceiver<Segment>,
    /// The first segment that has not been read completely.
    next: Option<(Pin<Box<Sleep>>, Vec<u8>)>,
}

impl Connection for Socket {}

impl Drop for Socket {
    fn drop(&mut self) {
        self.network.state().close(self.outgoing);
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.next.is_none() {
            let segment = ready!(self.incoming.poll_recv(context));
            self.next = segment.map(|(arrival, bytes)| (Box::pin(sleep_until(arrival)), bytes));
        }

        if let Some((arrival, bytes)) = &mut self.next {
            ready!(arrival.as_mut().poll(context));
            let length = bytes.len().min(buffer.remaining());
            buffer.put_slice(bytes.drain(..length).as_slice());
            if bytes.is_empty() {
                self.next = None;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut bytes = Vec::new();
        for part in parts {
            bytes.extend_from_slice(part);
        }

        let length = bytes.len();
        if length > 0 {
            self.network.state().send(self.outgoing, bytes);
        }
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.network.state().close(self.outgoing);
        Poll::Ready(Ok(()))
    }
}
