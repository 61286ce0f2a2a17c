//! The privileged process of the resolver: it reads files, opens sockets and writes rules for its
//! child. It never reads from those sockets, and does not trust the child.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use nix::unistd::{Uid, setfsuid};
use serde::Serialize;
use spec::own_ports::RESOLVER_PORT;
use sys::files::if_there;

use super::channel::{self, Request};
use super::resolv_conf::ResolvConf;
use super::zone::Directory;
use super::{SharedNames, USER, upstream};
use crate::model::{Endpoint, LOCAL_NAME_SERVER};
use crate::netlink::Route;
use crate::netns::Netns;
use crate::nft::{Nft, Ruleset};
use crate::state::{SHARED_NAMES, State};

/// The port that stands for 53 in the namespace of an endpoint. It is above those that the kernel
/// chooses, and no known program listens on it.
const LOCAL_PORT: u16 = 64953;
/// No request is longer, in bytes.
const LONGEST_REQUEST: u32 = 256;

pub(super) struct Parent {
    state: State,
    resolv_conf: ResolvConf,
    /// The child gets sockets only in these places, which come from the records.
    places: BTreeMap<Ipv4Addr, Option<Endpoint>>,
}

impl Parent {
    pub(super) fn new(state: State, resolv_conf: ResolvConf) -> Parent {
        Parent {
            state,
            resolv_conf,
            places: BTreeMap::new(),
        }
    }

    /// Waits for a request of the child, and replies. Fails if the child has ended, or sends
    /// anything else.
    pub(super) fn serve(&mut self, child: &UnixStream) -> io::Result<()> {
        match channel::receive(child, LONGEST_REQUEST)?.0 {
            Request::Records => reply(child, self.records()),
            Request::SharedNames => {
                let file = if_there(File::open(self.state.run_dir().join(SHARED_NAMES)));
                hand_over(child, file.map(|file| file.map(|file| [file.into()])))
            }
            Request::NameServers => reply(child, Ok(self.resolv_conf.servers().0)),
            Request::IsOwn(address) => reply(child, Ok(is_own(address))),
            Request::Listen(place) => hand_over(child, self.listen(place)),
            Request::Socket {
                netns,
                is_ipv6,
                is_tcp,
            } => {
                let socket = self.socket(netns, is_ipv6, is_tcp);
                hand_over(child, socket.map(|socket| Some([socket])))
            }
        }
    }

    fn records(&mut self) -> io::Result<Vec<Endpoint>> {
        let endpoints = self.state.endpoints().map_err(io::Error::other)?;
        self.places = Directory::of(endpoints.clone(), SharedNames::default()).places();
        Ok(endpoints)
    }

    fn listen(&self, place: Ipv4Addr) -> io::Result<Option<[OwnedFd; 2]>> {
        match self.places.get(&place) {
            Some(Some(endpoint)) => upstream::inside(endpoint, bind_inside),
            Some(None) => bind((place, RESOLVER_PORT).into()).map(Some),
            None => Err(io::Error::other("no endpoint has this address or gateway")),
        }
    }

    fn socket(&self, netns: Option<u64>, is_ipv6: bool, is_tcp: bool) -> io::Result<OwnedFd> {
        let family = if is_ipv6 {
            AddressFamily::Inet6
        } else {
            AddressFamily::Inet
        };
        let kind = if is_tcp {
            SockType::Stream
        } else {
            SockType::Datagram
        };
        let make = || as_user(|| Ok(socket(family, kind, SockFlag::SOCK_CLOEXEC, None)?));
        let Some(netns) = netns else {
            return make();
        };
        if !self
            .places
            .values()
            .flatten()
            .any(|endpoint| endpoint.netns == netns)
        {
            return Err(io::Error::other("no endpoint is in this namespace"));
        }
        Netns::enter(upstream::namespace(netns)?, || Ok(make())).map_err(io::Error::other)?
    }
}

fn reply(child: &UnixStream, value: io::Result<impl Serialize>) -> io::Result<()> {
    channel::send(
        child,
        &value.map_err(|error| sys::error::chain(&error)),
        &[],
    )
}

fn hand_over<const N: usize>(
    child: &UnixStream,
    opened: io::Result<Option<[OwnedFd; N]>>,
) -> io::Result<()> {
    match opened {
        Ok(Some(descriptors)) => channel::send(child, &Ok::<(), String>(()), &descriptors),
        other => reply(child, other.map(drop)),
    }
}

/// Whether this host has the address.
fn is_own(address: Ipv4Addr) -> bool {
    let known = Route::open().and_then(|mut route| route.addresses());
    known.is_ok_and(|known| known.iter().any(|(_, own, _)| *own == address))
}

/// Port 53 is translated here too, so that the endpoint can run a name server itself.
fn bind_inside() -> io::Result<[OwnedFd; 2]> {
    let address = SocketAddr::from((LOCAL_NAME_SERVER, LOCAL_PORT));
    let sockets = bind(address)?;
    let written = Nft::open().and_then(|mut nft| nft.refill(&Ruleset::of_resolver(address)));
    written.map(|()| sockets).map_err(io::Error::other)
}

fn bind(address: SocketAddr) -> io::Result<[OwnedFd; 2]> {
    as_user(|| {
        let udp = UdpSocket::bind(address)?;
        udp.set_nonblocking(true)?;
        let tcp = TcpListener::bind(address)?;
        tcp.set_nonblocking(true)?;
        Ok([udp.into(), tcp.into()])
    })
}

/// Makes sockets that belong to the child's user. The packet filter judges a socket by who has made
/// it, and lets those of root send on the overlay.
fn as_user<T>(make: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let own = setfsuid(Uid::from_raw(USER));
    let made = make();
    setfsuid(own);
    made
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_child_gets_no_socket_in_a_place_without_a_record() {
        let root = tempfile::tempdir().unwrap();
        let state = State::new(root.path(), root.path());
        let mut parent = Parent::new(state, ResolvConf::new(root.path().join("none")));
        let (child, other_end) = UnixStream::pair().unwrap();
        let netns = crate::linger::number_of(File::open("/proc/self/ns/net").unwrap()).unwrap();
        let socket = Request::Socket {
            netns: Some(netns),
            is_ipv6: false,
            is_tcp: true,
        };
        for request in [Request::Listen(Ipv4Addr::LOCALHOST), socket] {
            channel::send(&child, &request, &[]).unwrap();
            parent.serve(&other_end).unwrap();
            let (reply, sockets) = channel::receive::<Result<(), String>>(&child, 256).unwrap();
            assert!(reply.unwrap_err().starts_with("no endpoint"), "{request:?}");
            assert!(sockets.is_empty());
        }

        channel::send(&child, &"x".repeat(300), &[]).unwrap();
        let error = parent.serve(&other_end).unwrap_err();
        assert_eq!(error.to_string(), "a message of 302 bytes");
    }
}
