//! Configures the kernel's WireGuard over generic netlink (`linux/wireguard.h`,
//! `linux/genetlink.h`).

use std::collections::BTreeSet;
use std::io;
use std::net::Ipv4Addr;

use libc::NETLINK_GENERIC;
use netlink_sys::Socket;
use network::netlink::{receive, split_message};
use network::nft::wire::{Attributes, attributes};
use network::transport::{TUNNEL_LINK, TUNNEL_PORT};
use network::{Error, Result};

use crate::key::{PrivateKey, PublicKey};

const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_ACK: u16 = 0x4;
const NLM_F_DUMP: u16 = 0x300;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
/// After `nlmsghdr` and `genlmsghdr`.
const PAYLOAD: usize = 20;

const CONTROL: u16 = 0x10;
const GET_FAMILY: u8 = 3;
const FAMILY_ID: u16 = 1;
const FAMILY_NAME: u16 = 2;

const GET_DEVICE: u8 = 0;
const SET_DEVICE: u8 = 1;
const IFNAME: u16 = 2;
const PRIVATE_KEY: u16 = 3;
const LISTEN_PORT: u16 = 6;
const PEERS: u16 = 8;

const PEER_PUBLIC_KEY: u16 = 1;
const PEER_FLAGS: u16 = 3;
const PEER_ENDPOINT: u16 = 4;
const PEER_ALLOWED: u16 = 9;
const REMOVE_PEER: u32 = 1;
const REPLACE_ALLOWED: u32 = 2;

const ALLOWED_FAMILY: u16 = 1;
const ALLOWED_ADDRESS: u16 = 2;
const ALLOWED_LENGTH: u16 = 3;

/// The most peers in one message: they have to fit into one attribute.
const PEERS_PER_MESSAGE: usize = 200;

/// Whether the kernel has WireGuard, or a module of it that it can load.
pub fn has_wireguard() -> bool {
    Wireguard::open().is_ok()
}

/// A host at the other end of the tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Peer {
    /// Where it is reached; also its only address within the tunnel.
    pub(super) address: Ipv4Addr,
    pub(super) key: PublicKey,
}

/// A socket to the kernel's WireGuard in one network namespace.
pub(crate) struct Wireguard {
    socket: Socket,
    family: u16,
}

impl Wireguard {
    /// Opens a socket in the calling thread's network namespace.
    pub(crate) fn open() -> Result<Wireguard> {
        const WHAT: &str = "the kernel's WireGuard";
        let socket = Socket::new(NETLINK_GENERIC).map_err(Error::system("configure", WHAT))?;
        socket
            .bind_auto()
            .map_err(Error::system("configure", WHAT))?;
        let mut name = Attributes::default();
        name.put_str(FAMILY_NAME, "wireguard");
        let request = message(
            CONTROL,
            NLM_F_REQUEST | NLM_F_ACK,
            GET_FAMILY,
            1,
            &name.bytes,
        );
        let answers = exchange(&socket, &request).map_err(Error::system("configure", WHAT))?;
        let mut found = answers.iter().flat_map(|bytes| attributes(bytes));
        let family = found.find(|(kind, _)| *kind == FAMILY_ID);
        let family = family.and_then(|(_, value)| <[u8; 2]>::try_from(value).ok());
        let absent = || Error::system("configure", WHAT)(io::Error::from(io::ErrorKind::NotFound));
        Ok(Wireguard {
            family: u16::from_ne_bytes(family.ok_or_else(absent)?),
            socket,
        })
    }

    /// Gives the tunnel's link this key and exactly these peers. Peers that it has already keep
    /// their sessions.
    pub(crate) fn configure(&self, key: &PrivateKey, peers: &BTreeSet<Peer>) -> Result<()> {
        let failed = || Error::system("configure wireguard link", TUNNEL_LINK);
        let known = self.known_peers().map_err(failed())?;
        for attributes in device_messages(key, peers, &known) {
            let flags = NLM_F_REQUEST | NLM_F_ACK;
            let request = message(self.family, flags, SET_DEVICE, 1, &attributes.bytes);
            exchange(&self.socket, &request).map_err(failed())?;
        }
        Ok(())
    }

    fn known_peers(&self) -> io::Result<BTreeSet<PublicKey>> {
        let mut name = Attributes::default();
        name.put_str(IFNAME, TUNNEL_LINK);
        let flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_DUMP;
        let request = message(self.family, flags, GET_DEVICE, 1, &name.bytes);
        let answers = exchange(&self.socket, &request)?;
        Ok(answers.iter().flat_map(|bytes| keys(bytes)).collect())
    }
}

/// The keys of the peers in an answer.
fn keys(bytes: &[u8]) -> BTreeSet<PublicKey> {
    let lists = attributes(bytes).filter(|(kind, _)| *kind == PEERS);
    let peers = lists.flat_map(|(_, list)| attributes(list));
    let keys = peers.filter_map(|(_, peer)| {
        let mut parts = attributes(peer);
        let (_, key) = parts.find(|(kind, _)| *kind == PEER_PUBLIC_KEY)?;
        key.try_into().ok().map(PublicKey)
    });
    keys.collect()
}

/// The link's configuration, in as many messages as it takes. Peers are removed first: another one
/// may get their address.
fn device_messages(
    key: &PrivateKey,
    peers: &BTreeSet<Peer>,
    known: &BTreeSet<PublicKey>,
) -> Vec<Attributes> {
    let wanted: BTreeSet<PublicKey> = peers.iter().map(|peer| peer.key).collect();
    let mut changes: Vec<Attributes> = known.difference(&wanted).map(removed_peer).collect();
    changes.extend(peers.iter().map(configured_peer));
    let mut parts: Vec<&[Attributes]> = changes.chunks(PEERS_PER_MESSAGE).collect();
    if parts.is_empty() {
        parts.push(&[]);
    }
    let messages = parts.into_iter().map(|part| {
        let mut device = Attributes::default();
        device.put_str(IFNAME, TUNNEL_LINK);
        device.put(PRIVATE_KEY, &key.0);
        device.put(LISTEN_PORT, &TUNNEL_PORT.to_ne_bytes());
        device.nest(PEERS, |list| {
            for (index, peer) in (0..).zip(part) {
                list.nest(index, |entry| entry.bytes.extend_from_slice(&peer.bytes));
            }
        });
        device
    });
    messages.collect()
}

fn removed_peer(key: &PublicKey) -> Attributes {
    let mut peer = Attributes::default();
    peer.put(PEER_PUBLIC_KEY, &key.0);
    peer.put(PEER_FLAGS, &REMOVE_PEER.to_ne_bytes());
    peer
}

fn configured_peer(peer: &Peer) -> Attributes {
    // struct sockaddr_in
    let mut endpoint = [0; 16];
    endpoint[..2].copy_from_slice(&(libc::AF_INET as u16).to_ne_bytes());
    endpoint[2..4].copy_from_slice(&TUNNEL_PORT.to_be_bytes());
    endpoint[4..8].copy_from_slice(&peer.address.octets());
    let mut configured = Attributes::default();
    configured.put(PEER_PUBLIC_KEY, &peer.key.0);
    configured.put(PEER_FLAGS, &REPLACE_ALLOWED.to_ne_bytes());
    configured.put(PEER_ENDPOINT, &endpoint);
    configured.nest(PEER_ALLOWED, |list| {
        // An entry of a list has its index in place of a kind.
        list.nest(0, |range| {
            range.put(ALLOWED_FAMILY, &(libc::AF_INET as u16).to_ne_bytes());
            range.put(ALLOWED_ADDRESS, &peer.address.octets());
            range.put(ALLOWED_LENGTH, &[32]);
        });
    });
    configured
}

fn message(kind: u16, flags: u16, command: u8, version: u8, attributes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(PAYLOAD + attributes.len()).expect("a message of ours is small");
    let mut bytes = Vec::with_capacity(PAYLOAD + attributes.len());
    bytes.extend_from_slice(&length.to_ne_bytes());
    bytes.extend_from_slice(&kind.to_ne_bytes());
    bytes.extend_from_slice(&flags.to_ne_bytes());
    bytes.extend_from_slice(&1u32.to_ne_bytes());
    bytes.extend_from_slice(&0u32.to_ne_bytes());
    bytes.extend_from_slice(&[command, version, 0, 0]);
    bytes.extend_from_slice(attributes);
    bytes
}

/// Sends a request. Returns the attributes of each answer.
fn exchange(socket: &Socket, request: &[u8]) -> io::Result<Vec<Vec<u8>>> {
    socket.send(request, 0)?;
    let mut answers = Vec::new();
    let mut buffer = vec![0u8; 64 * 1024];
    loop {
        let received = receive(socket, &mut buffer)?;
        let mut rest = &buffer[..received];
        while let Some((answer, next)) = split_message(rest) {
            rest = next;
            let code = || {
                let bytes = answer.get(16..20)?;
                bytes.try_into().ok().map(i32::from_ne_bytes)
            };
            match u16::from_ne_bytes([answer[4], answer[5]]) {
                NLMSG_ERROR | NLMSG_DONE => {
                    return match code() {
                        Some(code) if code != 0 => Err(io::Error::from_raw_os_error(-code)),
                        _ => Ok(answers),
                    };
                }
                _ => answers.push(answer.get(PAYLOAD..).unwrap_or_default().to_vec()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(last: u8) -> Peer {
        Peer {
            address: [192, 0, 2, last].into(),
            key: PublicKey([last; 32]),
        }
    }

    fn messages(
        key: u8,
        peers: impl IntoIterator<Item = u8>,
        known: &BTreeSet<PublicKey>,
    ) -> Vec<Attributes> {
        let peers = peers.into_iter().map(peer).collect();
        device_messages(&PrivateKey([key; 32]), &peers, known)
    }

    /// Returns for each peer in a message the first byte of its key, its flags and its endpoint.
    fn read(message: &Attributes) -> Vec<(u8, u32, Vec<u8>)> {
        let lists = attributes(&message.bytes).filter(|(kind, _)| *kind == PEERS);
        let peers = lists.flat_map(|(_, list)| attributes(list));
        let peers = peers.map(|(_, peer)| {
            let part = |wanted: u16| {
                let mut parts = attributes(peer);
                let found = parts.find(|(kind, _)| *kind == wanted);
                found.map(|(_, value)| value.to_vec()).unwrap_or_default()
            };
            let flags = part(PEER_FLAGS).try_into().map(u32::from_ne_bytes);
            (
                part(PEER_PUBLIC_KEY)[0],
                flags.unwrap(),
                part(PEER_ENDPOINT),
            )
        });
        peers.collect()
    }

    #[test]
    fn peers_that_are_gone_are_removed_and_the_others_keep_their_sessions() {
        fn check(wanted: &[u8], known: &[u8], expected: &[(u8, u32)]) {
            let known = known.iter().map(|last| peer(*last).key).collect();
            let messages = messages(9, wanted.iter().copied(), &known);
            let peers: Vec<_> = messages.iter().flat_map(read).collect();
            let flags: Vec<_> = peers.iter().map(|(key, flags, _)| (*key, *flags)).collect();
            assert_eq!(flags, expected);
            assert!(messages.iter().all(|message| {
                attributes(&message.bytes).any(|part| part == (PRIVATE_KEY, &[9; 32]))
            }));
        }
        check(&[], &[], &[]);
        check(&[2, 3], &[], &[(2, 2), (3, 2)]);
        check(&[3], &[2, 3], &[(2, 1), (3, 2)]);
        check(&[], &[2], &[(2, 1)]);
    }

    #[test]
    fn the_endpoint_of_a_peer() {
        let messages = messages(0, [5], &BTreeSet::new());
        let mut endpoint = vec![2, 0, 0x1f, 0x0b, 192, 0, 2, 5];
        endpoint.resize(16, 0);
        assert_eq!(read(&messages[0]), [(5, REPLACE_ALLOWED, endpoint)]);
    }

    #[test]
    fn many_peers_take_several_messages() {
        let messages = messages(0, 0..=250, &BTreeSet::new());
        let counts: Vec<usize> = messages.iter().map(|message| read(message).len()).collect();
        assert_eq!(counts, [200, 51]);
        assert!(messages.iter().all(|message| message.bytes.len() < 1 << 16));
    }

    #[test]
    fn keys_are_read_from_an_answer() {
        let messages = messages(0, [4, 6], &BTreeSet::new());
        assert_eq!(keys(&messages[0].bytes), [peer(4).key, peer(6).key].into());
        assert_eq!(keys(&[1, 2, 3]), BTreeSet::new());
    }
}
