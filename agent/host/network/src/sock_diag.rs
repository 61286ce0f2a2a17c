//! The TCP listeners of a container, and what their connections are doing, from sock_diag(7).

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use libc::NETLINK_SOCK_DIAG;
use netlink_sys::Socket;
use safeguards::stop::Connection;

use crate::netlink::{receive, split_message};
use crate::netns::Netns;

// linux/tcp_states.h
pub(crate) const ESTABLISHED: u8 = 1;
pub(crate) const SYN_RECV: u8 = 3;
pub(crate) const TIME_WAIT: u8 = 6;
pub(crate) const CLOSE: u8 = 7;
pub(crate) const CLOSE_WAIT: u8 = 8;
pub(crate) const LISTEN: u8 = 10;

// linux/netlink.h, linux/sock_diag.h and linux/inet_diag.h
const HEADER_SIZE: usize = 16;
const REQUEST_SIZE: usize = 56;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const INET_DIAG_INFO: u16 = 2;

// Offsets in `struct inet_diag_msg`.
const LOCAL_PORT: usize = 4;
const LOCAL_ADDRESS: usize = 8;
const PEER_ADDRESS: usize = 24;
const WRITE_QUEUE: usize = 60;
const ATTRIBUTES: usize = 72;

// Offsets in `struct tcp_info`.
const LAST_DATA_SENT: usize = 44;
const LAST_DATA_RECEIVED: usize = 52;
const DATA_SEGMENTS_IN: usize = 152;
const DATA_SEGMENTS_OUT: usize = 156;

/// Returns the TCP connections from outside to the listeners in the network namespace of a process,
/// each with the address of its client.
///
/// # Errors
/// The process has ended, or the kernel lacks `tcp_diag`.
pub fn accepted_connections(pid: i32) -> io::Result<Vec<(IpAddr, Connection)>> {
    let mut sockets = tcp_sockets(pid, &[ESTABLISHED, SYN_RECV, CLOSE_WAIT, LISTEN])?;

    let listeners = sockets.extract_if(.., |socket| socket.state == LISTEN);
    let ports: BTreeSet<u16> = listeners.map(|socket| socket.local.port()).collect();
    Ok(sockets
        .into_iter()
        .filter(|socket| ports.contains(&socket.local.port()) && !socket.peer.is_loopback())
        .map(|socket| (socket.peer, socket.connection))
        .collect())
}

/// Returns the addresses on which TCP sockets listen in the network namespace of a process.
///
/// This is much faster than /proc/net/tcp, for which the kernel also walks its table for the
/// connections of the whole host. That table grows with the memory, and takes milliseconds.
///
/// # Errors
/// The process has ended, the caller may not enter its namespace, or the kernel lacks `tcp_diag`.
pub(crate) fn tcp_listeners(pid: i32) -> io::Result<Vec<SocketAddr>> {
    let sockets = tcp_sockets(pid, &[LISTEN])?;
    Ok(sockets.into_iter().map(|socket| socket.local).collect())
}

struct TcpSocket {
    state: u8,
    local: SocketAddr,
    peer: IpAddr,
    connection: Connection,
}

/// Returns the sockets in the network namespace of a process that are in one of these states.
fn tcp_sockets(pid: i32, states: &[u8]) -> io::Result<Vec<TcpSocket>> {
    let namespace = File::open(format!("/proc/{pid}/ns/net"))?;
    let open = || Ok(Socket::new(NETLINK_SOCK_DIAG));
    let netlink = Netns::enter(namespace, open).map_err(io::Error::other)??;

    let mut sockets = dump(&netlink, libc::AF_INET, states)?;
    sockets.extend(dump(&netlink, libc::AF_INET6, states)?);
    Ok(sockets)
}

fn dump(netlink: &Socket, family: i32, states: &[u8]) -> io::Result<Vec<TcpSocket>> {
    netlink.send(&request(family, states), 0)?;
    let mut sockets = Vec::new();
    let mut buffer = vec![0; 32 << 10];
    loop {
        let length = receive(netlink, &mut buffer)?;
        let mut rest = &buffer[..length];
        while let Some((message, after)) = split_message(rest) {
            rest = after;
            let payload = &message[HEADER_SIZE..];
            if field(message, 4).map(u16::from_ne_bytes) != Some(SOCK_DIAG_BY_FAMILY) {
                // Both the end of a dump and an error begin with an error number.
                return match field(payload, 0).map_or(0, i32::from_ne_bytes) {
                    0 => Ok(sockets),
                    code => Err(io::Error::from_raw_os_error(-code)),
                };
            }
            sockets.push(parse(payload).ok_or(io::ErrorKind::InvalidData)?);
        }
    }
}

fn request(family: i32, states: &[u8]) -> Vec<u8> {
    let states: u32 = states.iter().fold(0, |mask, state| mask | 1 << state);
    let extensions = 1 << (INET_DIAG_INFO - 1);
    let mut bytes = Vec::new();
    bytes.extend(((HEADER_SIZE + REQUEST_SIZE) as u32).to_ne_bytes());
    bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    bytes.extend(((libc::NLM_F_REQUEST | libc::NLM_F_DUMP) as u16).to_ne_bytes());
    bytes.resize(HEADER_SIZE, 0);
    bytes.extend([family as u8, libc::IPPROTO_TCP as u8, extensions, 0]);
    bytes.extend(states.to_ne_bytes());
    bytes.resize(HEADER_SIZE + REQUEST_SIZE, 0);
    bytes
}

fn parse(message: &[u8]) -> Option<TcpSocket> {
    let [family, state] = field(message, 0)?;
    let address_at = |offset| match i32::from(family) {
        libc::AF_INET => field::<4>(message, offset).map(IpAddr::from),
        _ => field::<16>(message, offset).map(IpAddr::from),
    };
    let port = u16::from_be_bytes(field(message, LOCAL_PORT)?);

    // A connection has none during its handshake.
    let info = tcp_info(message.get(ATTRIBUTES..)?).unwrap_or_default();
    let number = |offset| field(info, offset).map_or(0, u32::from_ne_bytes);
    let since_sent = Duration::from_millis(number(LAST_DATA_SENT).into());
    let since_received = Duration::from_millis(number(LAST_DATA_RECEIVED).into());
    // These times are only exact to a few milliseconds.
    let awaits_answer = if since_received == since_sent {
        number(DATA_SEGMENTS_IN) > number(DATA_SEGMENTS_OUT)
    } else {
        since_received < since_sent
    };

    Some(TcpSocket {
        state,
        local: SocketAddr::new(address_at(LOCAL_ADDRESS)?, port),
        peer: address_at(PEER_ADDRESS)?.to_canonical(),
        connection: Connection {
            since_received,
            since_sent,
            awaits_answer,
            has_unsent_data: u32::from_ne_bytes(field(message, WRITE_QUEUE)?) > 0,
            is_half_closed: state == CLOSE_WAIT,
            is_from_ingress: false,
        },
    })
}

fn tcp_info(mut attributes: &[u8]) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16::from_ne_bytes(field(attributes, 0)?));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes(field(attributes, 2)?) == INET_DIAG_INFO {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}
