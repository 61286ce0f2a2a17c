//! The parts of a rule: what is matched, what is done. Each has a text and an encoding as kernel
//! expressions.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;

use super::expression::*;
pub use super::field::Field;
use super::table::octets;

/// One part of a rule, in the order they are tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Clause {
    /// The input link has (or doesn't have) this name. A final `*` matches any suffix.
    InLink(Is, String),
    /// The output link has (or doesn't have) this name. A final `*` matches any suffix.
    OutLink(Is, String),
    /// A field is in a range, whose ends are included and in network byte order.
    Between(Field, Box<[u8]>, Box<[u8]>),
    /// The input link is of this kind, such as `bridge`.
    InLinkKind(&'static str),
    /// The output link is of this kind, such as `vxlan`.
    OutLinkKind(&'static str),
    /// The input link is in a set of names.
    InLinkIn(&'static str),
    /// The input link is not in a set of names.
    InLinkNotIn(&'static str),
    /// The output link is in a set of names.
    OutLinkIn(&'static str),
    /// The output link is not in a set of names.
    OutLinkNotIn(&'static str),
    /// The pair of both links is in a set.
    LinksIn(&'static str),
    /// The pair of the output link and the connection's mark is not in a set.
    OutLinkAndFlowMarkNotIn(&'static str),
    /// The output link, the protocol and the destination port are in a set.
    OutLinkAndPortIn(&'static str),
    /// The destination address, the protocol and the destination port are in a set.
    DestinationAndPortIn(&'static str),
    /// Looks up the input link in a verdict map.
    FollowInLink(&'static str),
    /// The frame carries an IPv4 packet.
    Ipv4,
    /// The source address lies in a subnet.
    Source(IpNet),
    /// The source address does not lie in a subnet.
    SourceNot(IpNet),
    /// The source address is in a set.
    SourceIn(&'static str),
    /// The source address is not in a set.
    SourceNotIn(&'static str),
    /// The source address, twice, is in a set of pairs.
    SourceTwiceIn(&'static str),
    /// The pair of source and destination is in a set.
    SourceAndDestinationIn(&'static str),
    /// Source and port of a TCP packet are in a set.
    TcpSourceIn(&'static str),
    /// Source and port of a TCP packet are not in a set.
    TcpSourceNotIn(&'static str),
    /// Puts source and port of a TCP packet into a set with a timeout, unless they are there.
    RememberTcpSource(&'static str),
    /// The destination address lies in a subnet.
    Destination(IpNet),
    /// The destination address does not lie in a subnet.
    DestinationNot(IpNet),
    /// The destination address is in a set.
    DestinationIn(&'static str),
    /// Looks up the destination address in a verdict map.
    FollowDestination(&'static str),
    /// The destination is an address of this host.
    DestinationLocal,
    /// Protocol and destination port are in a set.
    PortIn(&'static str),
    /// Looks up protocol and destination port in a verdict map.
    FollowPort(&'static str),
    /// A TCP packet.
    Tcp,
    /// A TCP packet to this port.
    TcpTo(u16),
    /// A UDP packet to this port.
    UdpTo(u16),
    /// The VXLAN packet has this network identifier (VNI).
    Vxlan(u32),
    /// A TCP reset (RST, ACK) that refuses a new connection.
    TcpRefusal,
    /// A TCP packet that doesn't open a connection.
    TcpWithoutSyn,
    /// One of so many packets, at random.
    OneIn(u32),
    /// The first packet of a connection.
    New,
    /// The connection is known, or belongs to one that is.
    Established,
    /// Connection tracking considers the packet invalid.
    Untrackable,
    /// The packet is exempt from connection tracking.
    Untracked,
    /// Exempt the packet from connection tracking.
    Untrack,
    /// The connection's destination was (or was not) translated.
    Translated(bool),
    /// The connection's mark has this value in the bits of a mask.
    FlowMark {
        /// The bits.
        mask: u32,
        /// The value that the masked bits must have.
        value: u32,
    },
    /// The packet's mark has this value in the bits of a mask.
    Mark {
        /// The bits.
        mask: u32,
        /// The value that the masked bits must have.
        value: u32,
    },
    /// The connection's mark becomes a map's value for the frame's sender.
    FlowMarkOfSender(&'static str),
    /// The packet's mark becomes the connection's.
    MarkOfFlow,
    /// The packet has no mark from here on.
    Unmark,
    /// The packet's priority is the traffic class with this major number.
    Class(u16),
    /// The packet's priority becomes the traffic class with this major number.
    SetClass(u16),
    /// The packet comes from a socket of this network namespace whose owner is not root.
    NotFromRoot,
    /// Packets that begin connections are tracked in the zone that a map has for the frame's
    /// sender.
    ZoneOfSender(&'static str),
    /// Translate the destination to this address; the port stays.
    ToAddress(IpAddr),
    /// Translate the destination to this address and port.
    ToAddressAndPort(SocketAddr),
    /// Translate the destination to a map's value for `address . protocol . port`.
    ToAddressAndPortOf(&'static str),
    /// Translate the destination to a map's value for `protocol . port`.
    ToPortOf(&'static str),
    /// Translate the destination to a map's value for `address . random number below`; the port
    /// stays.
    ToOneOfAddress(u32, &'static str),
    /// Translate the destination to a map's value for `protocol . port . random number below`.
    ToOneOfPort(u32, &'static str),
    /// Translate the source to the address of the output link.
    Masquerade,
    /// Translate the source to this address.
    FromAddress(IpAddr),
    /// Reject with a TCP reset.
    RejectByReset,
    /// Reject with ICMP "port unreachable".
    RejectPort,
    /// Continue in another chain, and come back.
    Jump(&'static str),
    /// Go back to the chain that jumped here.
    Return,
    /// Accept the packet.
    Accept,
    /// Drop the packet.
    Drop,
}

/// Whether a comparison has to hold or to fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Is {
    /// The values must be equal.
    Same,
    /// The values must differ.
    Other,
}

impl fmt::Display for Clause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Clause::InLink(is, name) => write!(f, "iifname {is}{name:?}"),
            Clause::OutLink(is, name) => write!(f, "oifname {is}{name:?}"),
            Clause::Between(field, first, last) if first == last => {
                write!(f, "{field} {}", value_text(first))
            }
            Clause::Between(field, first, last) => {
                write!(f, "{field} {}-{}", value_text(first), value_text(last))
            }
            Clause::InLinkKind(kind) => write!(f, "meta iifkind {kind:?}"),
            Clause::OutLinkKind(kind) => write!(f, "meta oifkind {kind:?}"),
            Clause::InLinkIn(set) => write!(f, "iifname @{set}"),
            Clause::InLinkNotIn(set) => write!(f, "iifname != @{set}"),
            Clause::OutLinkIn(set) => write!(f, "oifname @{set}"),
            Clause::OutLinkNotIn(set) => write!(f, "oifname != @{set}"),
            Clause::LinksIn(set) => write!(f, "iifname . oifname @{set}"),
            Clause::OutLinkAndFlowMarkNotIn(set) => write!(f, "oifname . ct mark != @{set}"),
            Clause::OutLinkAndPortIn(set) => {
                write!(f, "oifname . meta l4proto . th dport @{set}")
            }
            Clause::DestinationAndPortIn(set) => {
                write!(f, "ip daddr . meta l4proto . th dport @{set}")
            }
            Clause::FollowInLink(map) => write!(f, "iifname vmap @{map}"),
            Clause::Ipv4 => f.write_str("meta protocol ip"),
            Clause::Source(net) => write!(f, "ip saddr {}", Range(net)),
            Clause::SourceNot(net) => write!(f, "ip saddr != {}", Range(net)),
            Clause::SourceIn(set) => write!(f, "ip saddr @{set}"),
            Clause::SourceNotIn(set) => write!(f, "ip saddr != @{set}"),
            Clause::SourceTwiceIn(set) => write!(f, "ip saddr . ip saddr @{set}"),
            Clause::SourceAndDestinationIn(set) => write!(f, "ip saddr . ip daddr @{set}"),
            Clause::TcpSourceIn(set) => write!(f, "ip saddr . tcp sport @{set}"),
            Clause::TcpSourceNotIn(set) => write!(f, "ip saddr . tcp sport != @{set}"),
            Clause::RememberTcpSource(set) => write!(f, "add @{set} {{ ip saddr . tcp sport }}"),
            Clause::Destination(net) => write!(f, "ip daddr {}", Range(net)),
            Clause::DestinationNot(net) => write!(f, "ip daddr != {}", Range(net)),
            Clause::DestinationIn(set) => write!(f, "ip daddr @{set}"),
            Clause::FollowDestination(map) => write!(f, "ip daddr vmap @{map}"),
            Clause::DestinationLocal => f.write_str("fib daddr type local"),
            Clause::PortIn(set) => write!(f, "meta l4proto . th dport @{set}"),
            Clause::FollowPort(map) => write!(f, "meta l4proto . th dport vmap @{map}"),
            Clause::Tcp => f.write_str("meta l4proto tcp"),
            Clause::TcpTo(port) => write!(f, "tcp dport {port}"),
            Clause::UdpTo(port) => write!(f, "udp dport {port}"),
            Clause::Vxlan(id) => write!(f, "@th,96,24 {id:#x}"),
            Clause::TcpRefusal => f.write_str("tcp flags rst,ack / fin,syn,rst,ack tcp sequence 0"),
            Clause::TcpWithoutSyn => f.write_str("tcp flags ! syn"),
            Clause::OneIn(of) => write!(f, "numgen random mod {of} 0"),
            Clause::ToAddress(address) => write!(f, "dnat to {address}"),
            Clause::ToAddressAndPort(target) => write!(f, "dnat to {target}"),
            Clause::New => f.write_str("ct state new"),
            Clause::Established => f.write_str("ct state established,related"),
            Clause::Untrackable => f.write_str("ct state invalid"),
            Clause::Untracked => f.write_str("ct state untracked"),
            Clause::Untrack => f.write_str("notrack"),
            Clause::Translated(true) => f.write_str("ct status dnat"),
            Clause::Translated(false) => f.write_str("ct status ! dnat"),
            Clause::FlowMark { mask, value } => {
                write!(f, "ct mark & {mask:#010x} == {value:#010x}")
            }
            Clause::Mark { mask, value } => {
                write!(f, "meta mark & {mask:#010x} == {value:#010x}")
            }
            Clause::FlowMarkOfSender(map) => write!(f, "ct mark set ether saddr map @{map}"),
            Clause::MarkOfFlow => f.write_str("meta mark set ct mark"),
            Clause::Unmark => f.write_str("meta mark set 0x00000000"),
            Clause::Class(major) => write!(f, "meta priority {major:x}:0"),
            Clause::SetClass(major) => write!(f, "meta priority set {major:x}:0"),
            Clause::NotFromRoot => f.write_str("meta skuid != 0"),
            Clause::ZoneOfSender(map) => {
                write!(f, "ct original zone set ether saddr map @{map}")
            }
            Clause::ToAddressAndPortOf(map) => {
                write!(f, "dnat to ip daddr . meta l4proto . th dport map @{map}")
            }
            Clause::ToPortOf(map) => write!(f, "dnat to meta l4proto . th dport map @{map}"),
            Clause::ToOneOfAddress(of, map) => {
                write!(f, "dnat to ip daddr . numgen random mod {of} map @{map}")
            }
            Clause::ToOneOfPort(of, map) => write!(
                f,
                "dnat to meta l4proto . th dport . numgen random mod {of} map @{map}"
            ),
            Clause::FromAddress(address) => write!(f, "snat to {address}"),
            Clause::Masquerade => f.write_str("masquerade"),
            Clause::RejectByReset => f.write_str("reject with tcp reset"),
            Clause::RejectPort => f.write_str("reject"),
            Clause::Jump(chain) => write!(f, "jump {chain}"),
            Clause::Return => f.write_str("return"),
            Clause::Accept => f.write_str("accept"),
            Clause::Drop => f.write_str("drop"),
        }
    }
}

/// Shows the value of a field as an address or a number, depending on its size.
fn value_text(bytes: &[u8]) -> String {
    let number = super::field::big_endian(bytes);
    match bytes.len() {
        4 => IpAddr::V4((number as u32).into()).to_string(),
        16 => IpAddr::V6(number.into()).to_string(),
        _ => number.to_string(),
    }
}

/// Displays a range, without the prefix length if it is a single address.
struct Range<'a>(&'a IpNet);

impl fmt::Display for Range<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.prefix_len() == self.0.max_prefix_len() {
            self.0.addr().fmt(f)
        } else {
            self.0.fmt(f)
        }
    }
}

impl fmt::Display for Is {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Is::Same => "",
            Is::Other => "!= ",
        })
    }
}

impl Clause {
    /// Appends the clause's expressions to a rule's list.
    pub(crate) fn encode(&self, rule: &mut Expressions) {
        // The first register after an address.
        let next = rule.family.registers();
        match self {
            Clause::InLink(is, name) => rule.meta(META_IIFNAME, 0).compare(*is, &beginning(name)),
            Clause::OutLink(is, name) => rule.meta(META_OIFNAME, 0).compare(*is, &beginning(name)),
            Clause::Between(field, first, last) => rule.field(*field).between(first, last),
            Clause::InLinkKind(kind) => rule
                .meta(META_IIFKIND, 0)
                .compare(Is::Same, &link_name(kind)),
            Clause::OutLinkKind(kind) => rule
                .meta(META_OIFKIND, 0)
                .compare(Is::Same, &link_name(kind)),
            Clause::InLinkIn(set) => rule.meta(META_IIFNAME, 0).lookup(set, None),
            Clause::InLinkNotIn(set) => rule.meta(META_IIFNAME, 0).lookup_none(set),
            Clause::OutLinkIn(set) => rule.meta(META_OIFNAME, 0).lookup(set, None),
            Clause::OutLinkNotIn(set) => rule.meta(META_OIFNAME, 0).lookup_none(set),
            Clause::LinksIn(set) => rule
                .meta(META_IIFNAME, 0)
                .meta(META_OIFNAME, 4)
                .lookup(set, None),
            Clause::OutLinkAndFlowMarkNotIn(set) => rule
                .meta(META_OIFNAME, 0)
                .ct_into(CT_MARK, 4)
                .lookup_none(set),
            Clause::OutLinkAndPortIn(set) => rule
                .meta(META_OIFNAME, 0)
                .meta(META_L4PROTO, 4)
                .destination_port(5)
                .lookup(set, None),
            Clause::DestinationAndPortIn(set) => rule
                .destination(0)
                .meta(META_L4PROTO, next)
                .destination_port(next + 1)
                .lookup(set, None),
            Clause::FollowInLink(map) => rule.meta(META_IIFNAME, 0).follow(map),
            Clause::Ipv4 => rule
                .meta(META_PROTOCOL, 0)
                .compare(Is::Same, &ETH_P_IP.to_be_bytes()),
            Clause::Source(net) => rule.source(0).in_subnet(Is::Same, net),
            Clause::SourceNot(net) => rule.source(0).in_subnet(Is::Other, net),
            Clause::SourceIn(set) => rule.source(0).lookup(set, None),
            Clause::SourceNotIn(set) => rule.source(0).lookup_none(set),
            Clause::SourceTwiceIn(set) => rule.source(0).source(next).lookup(set, None),
            Clause::SourceAndDestinationIn(set) => {
                rule.source(0).destination(next).lookup(set, None)
            }
            Clause::TcpSourceIn(set) => rule.is_tcp().source(0).source_port(next).lookup(set, None),
            Clause::TcpSourceNotIn(set) => {
                rule.is_tcp().source(0).source_port(next).lookup_none(set)
            }
            Clause::RememberTcpSource(set) => {
                rule.is_tcp().source(0).source_port(next).remember(set)
            }
            Clause::Destination(net) => rule.destination(0).in_subnet(Is::Same, net),
            Clause::DestinationNot(net) => rule.destination(0).in_subnet(Is::Other, net),
            Clause::DestinationIn(set) => rule.destination(0).lookup(set, None),
            Clause::FollowDestination(map) => rule.destination(0).follow(map),
            Clause::DestinationLocal => rule.destination_type(),
            Clause::PortIn(set) => rule.protocol_and_port().lookup(set, None),
            Clause::FollowPort(map) => rule.protocol_and_port().follow(map),
            Clause::Tcp => rule.is_tcp(),
            Clause::TcpTo(port) => rule
                .is_tcp()
                .destination_port(0)
                .compare(Is::Same, &port.to_be_bytes()),
            Clause::UdpTo(port) => rule
                .is_udp()
                .destination_port(0)
                .compare(Is::Same, &port.to_be_bytes()),
            Clause::Vxlan(id) => rule.vxlan().compare(Is::Same, &id.to_be_bytes()[1..]),
            Clause::TcpRefusal => rule
                .is_tcp()
                .tcp_flags()
                .mask(&[TCP_FIN | TCP_SYN | TCP_RST | TCP_ACK])
                .compare(Is::Same, &[TCP_RST | TCP_ACK])
                .tcp_sequence()
                .compare(Is::Same, &[0; 4]),
            Clause::TcpWithoutSyn => rule
                .is_tcp()
                .tcp_flags()
                .mask(&[TCP_SYN])
                .compare(Is::Same, &[0]),
            Clause::OneIn(of) => rule.random(*of, 0).compare(Is::Same, &[0; 4]),
            Clause::ToAddress(address) => rule.constant(&octets(*address)).translate_destination(),
            Clause::ToAddressAndPort(target) => rule
                .constant(&octets(target.ip()))
                .constant_into(&target.port().to_be_bytes(), next)
                .translate_destination_and_port(),
            Clause::New => rule.ct(CT_STATE).has_bit(STATE_NEW, true),
            Clause::Established => rule
                .ct(CT_STATE)
                .has_bit(STATE_ESTABLISHED | STATE_RELATED, true),
            Clause::Untrackable => rule.ct(CT_STATE).has_bit(STATE_INVALID, true),
            Clause::Untracked => rule.ct(CT_STATE).has_bit(STATE_UNTRACKED, true),
            Clause::Untrack => rule.add("notrack", |_| {}),
            Clause::Translated(yes) => rule.ct(CT_STATUS).has_bit(IPS_DST_NAT, *yes),
            Clause::FlowMark { mask, value } => rule
                .ct(CT_MARK)
                .mask(&mask.to_ne_bytes())
                .compare(Is::Same, &value.to_ne_bytes()),
            Clause::Mark { mask, value } => rule
                .meta(META_MARK, 0)
                .mask(&mask.to_ne_bytes())
                .compare(Is::Same, &value.to_ne_bytes()),
            Clause::FlowMarkOfSender(map) => rule.sender().lookup(map, Some(0)).set_ct_mark(),
            Clause::MarkOfFlow => rule.ct(CT_MARK).set_meta(META_MARK),
            Clause::Unmark => rule.constant(&[0; 4]).set_meta(META_MARK),
            Clause::Class(major) => rule
                .meta(META_PRIORITY, 0)
                .compare(Is::Same, &class(*major)),
            Clause::SetClass(major) => rule.constant(&class(*major)).set_meta(META_PRIORITY),
            Clause::NotFromRoot => rule.meta(META_SKUID, 0).compare(Is::Other, &[0; 4]),
            Clause::ZoneOfSender(map) => rule.sender().lookup(map, Some(0)).set_original_zone(),
            Clause::ToAddressAndPortOf(map) => rule
                .destination(0)
                .meta(META_L4PROTO, next)
                .destination_port(next + 1)
                .lookup(map, Some(0))
                .translate_destination_and_port(),
            Clause::ToPortOf(map) => rule
                .protocol_and_port()
                .lookup(map, Some(0))
                .translate_destination_and_port(),
            Clause::ToOneOfAddress(of, map) => rule
                .destination(0)
                .random(*of, next)
                .lookup(map, Some(0))
                .translate_destination(),
            Clause::ToOneOfPort(of, map) => rule
                .protocol_and_port()
                .random(*of, 2)
                .lookup(map, Some(0))
                .translate_destination_and_port(),
            Clause::FromAddress(address) => rule.constant(&octets(*address)).translate_source(),
            Clause::Masquerade => rule.add("masq", |_| {}),
            Clause::RejectByReset => rule.reject_by_reset(),
            Clause::RejectPort => rule.reject_port(),
            Clause::Jump(chain) => rule.verdict(NFT_JUMP, Some(chain)),
            Clause::Return => rule.verdict(NFT_RETURN, None),
            Clause::Accept => rule.verdict(NF_ACCEPT, None),
            Clause::Drop => rule.verdict(NF_DROP, None),
        };
    }
}

/// Encodes the traffic class `major:0`.
fn class(major: u16) -> [u8; 4] {
    (u32::from(major) << 16).to_ne_bytes()
}

/// What the kernel compares of a link's name: all of it, or what is before a `*`.
fn beginning(name: &str) -> Vec<u8> {
    match name.strip_suffix('*') {
        Some(beginning) => beginning.as_bytes().to_vec(),
        None => link_name(name).to_vec(),
    }
}

/// A link's name as the kernel compares it: 16 bytes, filled up with zeros.
pub(crate) fn link_name(name: &str) -> [u8; 16] {
    let mut bytes = [0; 16];
    let length = name.len().min(15);
    bytes[..length].copy_from_slice(&name.as_bytes()[..length]);
    bytes
}
