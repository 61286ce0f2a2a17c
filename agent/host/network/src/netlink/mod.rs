//! rtnetlink, synchronously: one request, its answers, nothing else in flight (RFC 3549,
//! `rtnetlink(7)`).

mod links;
mod monitor;
mod neighbours;
mod routes;
mod rules;
mod vxlan;

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::{Mutex, MutexGuard, PoisonError};

use libc::NETLINK_ROUTE;
use netlink_packet_core::{
    Emitable, NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader,
    NetlinkMessage, NetlinkPayload,
};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_sys::Socket;
use nix::sys::socket::{MsgFlags, recv};

use crate::error::{Error, Result};
use crate::netns::Netns;

pub(crate) use links::Veth;
pub use links::{Link, MacAddr};
pub use monitor::Monitor;
pub use neighbours::Neighbour;
pub use routes::{HostRoute, MAIN_TABLE, OnlinkRoute};
pub use rules::{Action, Rule};
pub use vxlan::Vxlan;

/// Marks routes and rules as ours (`rtm_protocol`, `FRA_PROTOCOL`): a number that no other program
/// uses, the letter m.
pub(crate) const OURS: u8 = b'm';

/// A request that is only acknowledged.
pub struct Request {
    message: RouteNetlinkMessage,
    flags: u16,
    /// Errors that only say that there is nothing to do.
    ignored: &'static [i32],
    operation: &'static str,
    object: String,
}

/// How many requests are sent before their replies are read, so that the replies fit into the
/// socket's buffer.
const AT_ONCE: usize = 64;

/// The kernel has one lock for the links of all namespaces (RTNL). A process that sends a netlink
/// message sleeps until it is free; one that writes an IPv6 setting tries again and again, and
/// keeps a processor busy. So threads that do either take turns.
pub(crate) fn rtnl_turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A netlink socket for the links, addresses and routes of one network namespace.
pub struct Route {
    socket: Socket,
    sequence: u32,
}

impl Route {
    /// Opens a socket in the calling thread's network namespace.
    pub fn open() -> Result<Route> {
        let socket =
            Socket::new(NETLINK_ROUTE).map_err(Error::system("open", "rtnetlink socket"))?;
        socket
            .bind_auto()
            .map_err(Error::system("bind", "rtnetlink socket"))?;
        Ok(Route {
            socket,
            sequence: 0,
        })
    }

    /// Opens a socket in `netns`, for use from wherever the caller is: a netlink socket belongs to
    /// the namespace that it was made in.
    pub fn open_in(netns: &OwnedFd) -> Result<Route> {
        Netns::enter(netns, Route::open)
    }

    /// Sends a request that is only acknowledged.
    fn apply(&mut self, message: RouteNetlinkMessage, flags: u16) -> io::Result<()> {
        self.talk::<RouteNetlinkMessage>(message, NLM_F_REQUEST | NLM_F_ACK | flags)
            .map(drop)
    }

    /// Tries all requests, and returns the first error.
    pub fn apply_all(&mut self, requests: Vec<Request>) -> Result<()> {
        let refused = self.apply_each(requests)?;
        refused.into_iter().next().map_or(Ok(()), Err)
    }

    /// Carries out requests that do not depend on each other, many in one message to the kernel.
    /// Returns the refusals, each of which is about one request.
    pub fn apply_each(&mut self, requests: Vec<Request>) -> Result<Vec<Error>> {
        let mut requests = requests.into_iter().peekable();
        let mut refused = Vec::new();
        while requests.peek().is_some() {
            let some: Vec<Request> = requests.by_ref().take(AT_ONCE).collect();
            refused.extend(self.apply_some(some)?);
        }
        Ok(refused)
    }

    fn apply_some(&mut self, requests: Vec<Request>) -> Result<Vec<Error>> {
        let first = self.sequence.wrapping_add(1);
        let mut bytes = Vec::new();
        let mut labels = Vec::new();
        for request in requests {
            let flags = NLM_F_REQUEST | NLM_F_ACK | request.flags;
            let start = bytes.len();
            self.pack(request.message, flags, &mut bytes)
                .map_err(Error::system(request.operation, &request.object))?;
            bytes.resize(start + (bytes.len() - start).next_multiple_of(4), 0);
            labels.push((request.operation, request.object, request.ignored));
        }
        let failed = Error::system("change", "links and routes");
        self.socket.send(&bytes, 0).map_err(failed)?;
        let mut refused = Vec::new();
        let mut buffer = vec![0u8; 64 * 1024];
        let mut open = labels.len();
        while open > 0 {
            let received = receive(&self.socket, &mut buffer);
            let received = received.map_err(Error::system("change", "links and routes"))?;
            let mut rest = &buffer[..received];
            while let Some((one, next)) = split_message(rest) {
                rest = next;
                let Ok(message) = NetlinkMessage::<RouteNetlinkMessage>::deserialize(one) else {
                    continue;
                };
                let index = message.header.sequence_number.wrapping_sub(first) as usize;
                let (NetlinkPayload::Error(error), Some(label)) =
                    (message.payload, labels.get(index))
                else {
                    continue;
                };
                open -= 1;
                if error.code != 0 && !label.2.contains(&-error.code) {
                    refused.push(Error::system(label.0, &label.1)(error.to_io()));
                }
            }
        }
        Ok(refused)
    }

    /// Asks for one object.
    fn get(&mut self, message: RouteNetlinkMessage) -> io::Result<Option<RouteNetlinkMessage>> {
        Ok(self.talk(message, NLM_F_REQUEST | NLM_F_ACK)?.pop())
    }

    /// Asks for every object of a kind.
    fn dump(&mut self, message: RouteNetlinkMessage) -> io::Result<Vec<RouteNetlinkMessage>> {
        self.talk(message, NLM_F_REQUEST | NLM_F_DUMP)
    }

    /// Appends a request with the next sequence number.
    fn pack(
        &mut self,
        message: RouteNetlinkMessage,
        flags: u16,
        bytes: &mut Vec<u8>,
    ) -> io::Result<()> {
        self.sequence = self.sequence.wrapping_add(1);
        let mut header = NetlinkHeader::default();
        header.flags = flags;
        header.sequence_number = self.sequence;
        let request = NetlinkMessage::new(header, NetlinkPayload::from(message));
        request.emit(bytes).map_err(io::Error::other)
    }

    /// Sends a request, and reads each of its answers as a `T`.
    fn talk<T: NetlinkDeserializable>(
        &mut self,
        message: RouteNetlinkMessage,
        flags: u16,
    ) -> io::Result<Vec<T>> {
        let mut bytes = Vec::new();
        self.pack(message, flags, &mut bytes)?;
        self.socket.send(&bytes, 0)?;

        let mut answers = Vec::new();
        let mut buffer = vec![0u8; 64 * 1024];
        loop {
            let received = receive(&self.socket, &mut buffer)?;
            let mut rest = &buffer[..received];
            while let Some((one, next)) = split_message(rest) {
                rest = next;
                // A message that the library can't parse is about a kind of link or route that we
                // don't use.
                let Ok(message) = NetlinkMessage::<T>::deserialize(one) else {
                    continue;
                };
                if message.header.sequence_number != self.sequence {
                    continue;
                }
                match message.payload {
                    NetlinkPayload::Done(_) => return Ok(answers),
                    NetlinkPayload::Error(error) if error.code == 0 => return Ok(answers),
                    NetlinkPayload::Error(error) => return Err(error.to_io()),
                    NetlinkPayload::InnerMessage(inner) => answers.push(inner),
                    _ => {}
                }
            }
        }
    }
}

/// Receives a datagram, also when a signal comes first.
pub fn receive(socket: &Socket, buffer: &mut [u8]) -> io::Result<usize> {
    loop {
        match recv(socket.as_raw_fd(), buffer, MsgFlags::empty()) {
            Err(nix::errno::Errno::EINTR) => {}
            other => return Ok(other?),
        }
    }
}

/// Takes one netlink message off the front of a datagram (`netlink(7)`: length first, aligned to
/// 4).
pub fn split_message(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = u32::from_ne_bytes(bytes.get(..4)?.try_into().ok()?) as usize;
    if length < 16 {
        return None;
    }
    let message = bytes.get(..length)?;
    Some((
        message,
        bytes.get(length.next_multiple_of(4)..).unwrap_or_default(),
    ))
}
