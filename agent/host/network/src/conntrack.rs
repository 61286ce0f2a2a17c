//! Counts and deletes conntrack flows. A UDP flow lasts as long as its client keeps sending, so it
//! would keep its old target after an endpoint is removed or a port is published. A TCP client
//! would keep retransmitting to a dead endpoint.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::AsRawFd;

use libc::NETLINK_NETFILTER;
use netlink_sys::Socket;
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv};

use crate::error::{Error, Result};
use crate::netlink::split_message;
use crate::nft::wire::{Attributes, DUMP, PAYLOAD, attributes, write_message};
use crate::protocol::Protocol;

/// A TCP or UDP flow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flow {
    /// The protocol of the flow: TCP or UDP.
    pub protocol: Protocol,
    /// Where its first packet came from.
    pub source: (IpAddr, u16),
    /// Where its first packet was sent to.
    pub destination: (IpAddr, u16),
    /// Where its answers come from: the translated destination.
    pub answered_by: (IpAddr, u16),
    /// The state of a TCP flow, as a value of the kernel's `enum tcp_conntrack`.
    pub tcp_state: Option<u8>,
    /// Whether packets were seen in both directions.
    pub answered: bool,
    /// Whether both sides have sent more than once.
    pub assured: bool,
    /// Seconds until it expires, if nothing more is sent.
    pub remaining: u32,
}

/// Selects the flows that the kernel returns. It always scans all flows of the host, but returning
/// them all takes ten times longer.
#[derive(Debug, Clone, Copy)]
pub enum FlowFilter<'a> {
    /// The flows that one of these addresses answers.
    AnsweredBy(&'a BTreeSet<IpAddr>),
    /// UDP flows.
    Udp,
    /// Flows without a reply yet.
    Unanswered,
    /// All flows of the namespace.
    All,
}

/// Deletes flows that `unwanted` picks.
pub fn forget(filter: FlowFilter, unwanted: impl Fn(&Flow) -> bool) -> Result<()> {
    take(filter, unwanted).map(drop)
}

/// Deletes flows that `unwanted` picks, and returns them.
pub fn take(filter: FlowFilter, unwanted: impl Fn(&Flow) -> bool) -> Result<Vec<Flow>> {
    let socket = open()?;
    let found = list(&socket, filter, unwanted).map_err(Error::system("list", "flows"))?;
    for (flow, known_by) in &found {
        let mut request = Vec::new();
        write_message(
            &mut request,
            CT_DELETE,
            NLM_F_REQUEST | NLM_F_ACK,
            2,
            family(flow.answered_by.0),
            0,
            known_by,
        );
        socket
            .send(&request, 0)
            .map_err(Error::system("forget", "a flow"))?;
        // At worst, the reply says that the flow has already ended.
        let _ = recv(socket.as_raw_fd(), &mut [0; 4096], MsgFlags::empty());
    }
    Ok(found.into_iter().map(|(flow, _)| flow).collect())
}

/// How many flows there are that `counted` picks.
pub fn count(filter: FlowFilter, counted: impl Fn(&Flow) -> bool) -> Result<usize> {
    let found = list(&open()?, filter, counted).map_err(Error::system("list", "flows"))?;
    Ok(found.len())
}

fn open() -> Result<Socket> {
    let socket =
        Socket::new(NETLINK_NETFILTER).map_err(Error::system("open", "conntrack socket"))?;
    socket
        .bind_auto()
        .map_err(Error::system("bind", "conntrack socket"))?;
    Ok(socket)
}

const NLM_F_REQUEST: u16 = 1;
const NLM_F_ACK: u16 = 4;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
/// Flows of every family.
const AF_UNSPEC: u8 = 0;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
/// `NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET`.
const CT_GET: u16 = 1 << 8 | 1;
/// `NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_DELETE`.
const CT_DELETE: u16 = 1 << 8 | 2;
// linux/netfilter/nfnetlink_conntrack.h
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_REPLY: u16 = 2;
const CTA_STATUS: u16 = 3;
const CTA_PROTOINFO: u16 = 4;
const CTA_TIMEOUT: u16 = 7;
const CTA_ID: u16 = 12;
const CTA_FILTER: u16 = 25;
const CTA_STATUS_MASK: u16 = 26;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_IP_V4_SRC: u16 = 1;
const CTA_IP_V4_DST: u16 = 2;
const CTA_IP_V6_SRC: u16 = 3;
const CTA_IP_V6_DST: u16 = 4;
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_SRC_PORT: u16 = 2;
const CTA_PROTO_DST_PORT: u16 = 3;
const CTA_PROTOINFO_TCP: u16 = 1;
const CTA_PROTOINFO_TCP_STATE: u16 = 1;
const CTA_FILTER_REPLY_FLAGS: u16 = 2;
// Fields of a tuple that a filter goes by (net/netfilter/nf_internals.h).
const FILTER_SOURCE: u32 = 1;
const FILTER_PROTOCOL: u32 = 1 << 3;
const UDP: u8 = 17;
/// The status bit `IPS_SEEN_REPLY`.
const SEEN_REPLY: u32 = 1 << 1;
/// The status bit `IPS_ASSURED`.
const ASSURED: u32 = 1 << 2;

/// The most IPv4 addresses that are queried one by one. With more, it is faster to dump all flows.
const ONE_BY_ONE: usize = 8;

/// Flows, each with the tuple of its answers and its id (as attributes, ready to be sent back).
type Found = Vec<(Flow, Vec<u8>)>;

/// The flows that `wanted` picks.
fn list(socket: &Socket, filter: FlowFilter, wanted: impl Fn(&Flow) -> bool) -> io::Result<Found> {
    // A kernel that doesn't know a filter returns more flows than requested.
    let is_meant = |flow: &Flow| match filter {
        FlowFilter::AnsweredBy(addresses) => addresses.contains(&flow.answered_by.0),
        FlowFilter::Udp => flow.protocol == Protocol::Udp,
        FlowFilter::Unanswered => !flow.answered,
        FlowFilter::All => true,
    };
    let wanted = |flow: &Flow| is_meant(flow) && wanted(flow);
    let mut found = Found::new();
    for (family, filter) in questions(filter) {
        let before = found.len();
        match dump(socket, family, &filter, wanted, &mut found) {
            // Before Linux 5.8, it may refuse the request instead.
            Err(error) if matches!(error.raw_os_error(), Some(libc::EINVAL | libc::EOPNOTSUPP)) => {
                found.truncate(before);
                dump(socket, family, &[], wanted, &mut found)?;
            }
            other => other?,
        }
    }
    Ok(found)
}

/// What the kernel is asked: the family, and attributes that say which of its flows are meant.
fn questions(filter: FlowFilter) -> Vec<(u8, Vec<u8>)> {
    match filter {
        FlowFilter::AnsweredBy(addresses) => {
            let ipv4 = addresses.iter().filter_map(|address| match address {
                IpAddr::V4(address) => {
                    let source = address.octets();
                    let filter = answers(CTA_TUPLE_IP, CTA_IP_V4_SRC, &source, FILTER_SOURCE);
                    Some((AF_INET, filter))
                }
                IpAddr::V6(_) => None,
            });
            let mut questions: Vec<_> = ipv4.collect();
            if questions.len() > ONE_BY_ONE {
                questions = vec![(AF_INET, Vec::new())];
            }
            // A filter for one IPv6 address returns all others: the kernel's comparison is
            // inverted.
            let all = addresses.iter().any(IpAddr::is_ipv6);
            questions.extend(all.then(|| (AF_INET6, Vec::new())));
            questions
        }
        FlowFilter::All => vec![(AF_UNSPEC, Vec::new())],
        // A tuple filter needs an address family.
        FlowFilter::Udp => {
            let filter = answers(CTA_TUPLE_PROTO, CTA_PROTO_NUM, &[UDP], FILTER_PROTOCOL);
            vec![(AF_INET, filter.clone()), (AF_INET6, filter)]
        }
        FlowFilter::Unanswered => {
            let mut filter = Attributes::default();
            filter.put(CTA_STATUS, &0u32.to_be_bytes());
            filter.put(CTA_STATUS_MASK, &SEEN_REPLY.to_be_bytes());
            vec![(AF_UNSPEC, filter.bytes)]
        }
    }
}

/// A filter for one field of the reply tuple.
fn answers(part: u16, kind: u16, value: &[u8], field: u32) -> Vec<u8> {
    let mut filter = Attributes::default();
    filter.nest(CTA_TUPLE_REPLY, |tuple| {
        tuple.nest(part, |fields| {
            fields.put(kind, value);
        });
    });
    filter.nest(CTA_FILTER, |fields| {
        fields.put(CTA_FILTER_REPLY_FLAGS, &field.to_ne_bytes());
    });
    filter.bytes
}

fn family(address: IpAddr) -> u8 {
    match address {
        IpAddr::V4(_) => AF_INET,
        IpAddr::V6(_) => AF_INET6,
    }
}

fn dump(
    socket: &Socket,
    family: u8,
    filter: &[u8],
    wanted: impl Fn(&Flow) -> bool,
    found: &mut Found,
) -> io::Result<()> {
    let mut request = Vec::new();
    write_message(
        &mut request,
        CT_GET,
        NLM_F_REQUEST | DUMP,
        1,
        family,
        0,
        filter,
    );
    socket.send(&request, 0)?;
    let mut buffer = vec![0u8; 64 * 1024];
    loop {
        let received = match recv(socket.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
            Err(Errno::EINTR) => continue,
            other => other?,
        };
        let mut rest = &buffer[..received];
        while let Some((message, next)) = split_message(rest) {
            rest = next;
            match u16::from_ne_bytes([message[4], message[5]]) {
                NLMSG_DONE => return Ok(()),
                NLMSG_ERROR => {
                    let code = message.get(16..20).and_then(|code| code.try_into().ok());
                    return match code.map_or(0, i32::from_ne_bytes) {
                        0 => Ok(()),
                        code => Err(io::Error::from_raw_os_error(-code)),
                    };
                }
                _ => {
                    let read = message.get(PAYLOAD.start..).and_then(read_flow);
                    let wanted = read.filter(|(flow, _)| wanted(flow));
                    found.extend(wanted.map(|(flow, known_by)| (flow, known_by.attributes())));
                }
            }
        }
    }
}

/// Identifies a flow. The original tuple is not enough: client ports and ids are reused, so it may
/// by now match a flow with another target.
struct FlowKey<'a> {
    answers: &'a [u8],
    id: Option<&'a [u8]>,
}

impl FlowKey<'_> {
    fn attributes(&self) -> Vec<u8> {
        let mut again = Attributes::default();
        again.nest(CTA_TUPLE_REPLY, |nest| {
            nest.bytes.extend_from_slice(self.answers);
        });
        if let Some(id) = self.id {
            again.put(CTA_ID, id);
        }
        again.bytes
    }
}

fn read_flow(payload: &[u8]) -> Option<(Flow, FlowKey<'_>)> {
    // A single pass over the attributes: there may be a hundred thousand flows.
    let mut question = None;
    let mut answers = None;
    let mut id = None;
    let mut status = 0;
    let mut remaining = 0;
    let mut tcp_state = None;
    for (kind, value) in attributes(payload) {
        match kind {
            CTA_TUPLE_ORIG => question = Some(value),
            CTA_TUPLE_REPLY => answers = Some(value),
            CTA_ID => id = Some(value),
            CTA_STATUS => status = number(value)?,
            CTA_TIMEOUT => remaining = number(value)?,
            CTA_PROTOINFO => {
                let tcp = find(value, CTA_PROTOINFO_TCP);
                tcp_state =
                    tcp.and_then(|tcp| find(tcp, CTA_PROTOINFO_TCP_STATE)?.first().copied());
            }
            _ => {}
        }
    }
    let answers = answers?;
    let question = read_tuple(question?)?;
    let reply = read_tuple(answers)?;
    let flow = Flow {
        protocol: question.protocol,
        source: question.source,
        destination: question.destination,
        answered_by: reply.source,
        tcp_state,
        answered: status & SEEN_REPLY != 0,
        assured: status & ASSURED != 0,
        remaining,
    };
    Some((flow, FlowKey { answers, id }))
}

fn number(value: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(value.try_into().ok()?))
}

/// One direction of a flow.
struct Tuple {
    protocol: Protocol,
    source: (IpAddr, u16),
    destination: (IpAddr, u16),
}

/// Parses the attributes of a tuple (`enum ctattr_tuple`).
fn read_tuple(tuple: &[u8]) -> Option<Tuple> {
    let ip = find(tuple, CTA_TUPLE_IP)?;
    let proto = find(tuple, CTA_TUPLE_PROTO)?;
    let protocol = match i32::from(*find(proto, CTA_PROTO_NUM)?.first()?) {
        libc::IPPROTO_TCP => Protocol::Tcp,
        libc::IPPROTO_UDP => Protocol::Udp,
        _ => return None,
    };
    let address = |ipv4, ipv6| match find(ip, ipv4) {
        Some(bytes) => Some(Ipv4Addr::from(<[u8; 4]>::try_from(bytes).ok()?).into()),
        None => {
            let bytes = <[u8; 16]>::try_from(find(ip, ipv6)?).ok()?;
            Some(Ipv6Addr::from(bytes).into())
        }
    };
    let port = |kind| Some(u16::from_be_bytes(find(proto, kind)?.try_into().ok()?));
    Some(Tuple {
        protocol,
        source: (
            address(CTA_IP_V4_SRC, CTA_IP_V6_SRC)?,
            port(CTA_PROTO_SRC_PORT)?,
        ),
        destination: (
            address(CTA_IP_V4_DST, CTA_IP_V6_DST)?,
            port(CTA_PROTO_DST_PORT)?,
        ),
    })
}

fn find(bytes: &[u8], wanted: u16) -> Option<&[u8]> {
    attributes(bytes)
        .find(|(kind, _)| *kind == wanted)
        .map(|(_, value)| value)
}
