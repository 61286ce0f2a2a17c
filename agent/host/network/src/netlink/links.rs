//! Links: bridges, veth pairs, macvlan and ipvlan.

use std::fmt;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use netlink_packet_core::{
    DecodeError, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, NLM_F_REQUEST,
    NetlinkDeserializable, NetlinkHeader, NlasIterator, parse_u32,
};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{
    BridgeStpState, InfoBridge, InfoBridgePort, InfoData, InfoIpVlan, InfoKind, InfoMacVlan,
    InfoPortData, InfoPortKind, InfoVeth, IpVlanFlags, IpVlanMode, LinkAttribute, LinkFlags,
    LinkHeader, LinkInfo, LinkMessage, MacVlanMode,
};
use spec::network_driver::{Driver, Switching};

use super::Route;
use crate::error::{Error, Result};

/// A network link (interface).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// Its number in its network namespace.
    pub index: u32,
    /// The name of the link, such as `eth0`.
    pub name: String,
    /// The kind of the link, such as `bridge` or `veth`.
    pub kind: String,
    /// The largest packet that it carries, in bytes.
    pub mtu: u32,
    /// Whether it was brought up.
    pub up: bool,
    /// The index of the bridge it is a port of.
    pub master: Option<u32>,
    /// A text that names its owner.
    pub alias: Option<String>,
    /// Its Ethernet address, if it has one.
    pub mac: Option<MacAddr>,
}

/// An Ethernet address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MacAddr(pub [u8; 6]);

impl MacAddr {
    /// Reads the form in which it is displayed.
    pub(crate) fn parse(text: &str) -> Option<MacAddr> {
        let bytes = text
            .split(':')
            .map(|byte| u8::from_str_radix(byte, 16).ok());
        bytes
            .collect::<Option<Vec<u8>>>()?
            .try_into()
            .ok()
            .map(MacAddr)
    }
}

impl fmt::Display for MacAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, e, g] = self.0;
        write!(f, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{g:02x}")
    }
}

/// A veth pair to create: one end a port of a bridge here, the other inside a namespace.
pub(crate) struct Veth<'a> {
    pub(crate) host_name: &'a str,
    pub(crate) bridge: &'a Link,
    pub(crate) netns: &'a OwnedFd,
    pub(crate) name: &'a str,
    pub(crate) mac: MacAddr,
    pub(crate) mtu: u32,
}

impl Route {
    /// The link of this name, if there is one.
    pub fn link(&mut self, name: &str) -> Result<Option<Link>> {
        match self.ask_for_links(by_name(name), NLM_F_ACK) {
            Ok(mut links) => Ok(links.pop()),
            Err(error) if is_gone(&error) => Ok(None),
            Err(error) => Err(Error::system("look up link", name)(error)),
        }
    }

    /// Returns the link of this name, and fails if there is none.
    pub(crate) fn existing_link(&mut self, name: &str) -> Result<Link> {
        let gone = || Error::system("look up link", name)(nix::errno::Errno::ENODEV);
        self.link(name)?.ok_or_else(gone)
    }

    /// The link of this number, if there is one.
    pub fn link_at(&mut self, index: u32) -> Result<Option<Link>> {
        let mut message = LinkMessage::default();
        message.header.index = index;
        match self.ask_for_links(message, NLM_F_ACK) {
            Ok(mut links) => Ok(links.pop()),
            Err(error) if is_gone(&error) => Ok(None),
            Err(error) => Err(Error::system("look up link", index)(error)),
        }
    }

    /// Makes the kernel notice at once that a link has a carrier. Otherwise that takes up to a
    /// second, during which the link drops outgoing packets.
    pub(crate) fn notice_carrier(&mut self, name: &str) -> Result<()> {
        // Querying the link makes the kernel update its state.
        self.link(name).map(drop)
    }

    /// Every link of the namespace.
    pub fn links(&mut self) -> Result<Vec<Link>> {
        self.ask_for_links(LinkMessage::default(), NLM_F_DUMP)
            .map_err(Error::system("list", "links"))
    }

    fn ask_for_links(&mut self, message: LinkMessage, flags: u16) -> io::Result<Vec<Link>> {
        self.talk(RouteNetlinkMessage::GetLink(message), NLM_F_REQUEST | flags)
    }

    /// Makes a bridge, which is not up yet. It forwards from the first frame (no spanning tree, no
    /// delay).
    pub(crate) fn create_bridge(&mut self, name: &str, mac: MacAddr, mtu: u32) -> Result<()> {
        let mut message = by_name(name);
        message
            .attributes
            .push(LinkAttribute::Address(mac.0.to_vec()));
        message.attributes.push(LinkAttribute::Mtu(mtu));
        message.attributes.push(LinkAttribute::LinkInfo(vec![
            LinkInfo::Kind(InfoKind::Bridge),
            LinkInfo::Data(InfoData::Bridge(vec![
                InfoBridge::ForwardDelay(0),
                InfoBridge::StpState(BridgeStpState::Disabled),
            ])),
        ]));
        self.apply(
            RouteNetlinkMessage::NewLink(message),
            NLM_F_CREATE | NLM_F_EXCL,
        )
        .map_err(Error::system("create bridge", name))
    }

    /// Makes a WireGuard link, which is not up yet.
    pub fn create_wireguard(&mut self, name: &str, mtu: u32) -> Result<()> {
        let mut message = by_name(name);
        message.attributes.push(LinkAttribute::Mtu(mtu));
        message
            .attributes
            .push(LinkAttribute::LinkInfo(vec![LinkInfo::Kind(
                InfoKind::Wireguard,
            )]));
        let created = self.apply(
            RouteNetlinkMessage::NewLink(message),
            NLM_F_CREATE | NLM_F_EXCL,
        );
        let explained = |error: io::Error| match error.raw_os_error() {
            Some(libc::EOPNOTSUPP) => {
                io::Error::other("the kernel has no WireGuard: load it with `modprobe wireguard`")
            }
            _ => error,
        };
        created
            .map_err(explained)
            .map_err(Error::system("create wireguard link", name))
    }

    /// Makes a veth pair: one end up and a port of the bridge, the other *created* in the namespace
    /// (to move it there afterwards costs the kernel several grace periods) and still down, since
    /// it is made first and has no peer yet.
    pub(crate) fn create_veth(&mut self, veth: &Veth<'_>) -> Result<()> {
        let mut peer = by_name(veth.name);
        peer.attributes
            .push(LinkAttribute::NetNsFd(veth.netns.as_raw_fd()));
        peer.attributes
            .push(LinkAttribute::Address(veth.mac.0.to_vec()));
        peer.attributes.push(LinkAttribute::Mtu(veth.mtu));

        let mut message = by_name(veth.host_name);
        set_flags(&mut message, LinkFlags::Up);
        message.attributes.push(LinkAttribute::Mtu(veth.mtu));
        message
            .attributes
            .push(LinkAttribute::Controller(veth.bridge.index));
        message.attributes.push(LinkAttribute::LinkInfo(vec![
            LinkInfo::Kind(InfoKind::Veth),
            LinkInfo::Data(InfoData::Veth(vec![InfoVeth::Peer(peer)])),
        ]));
        self.apply(
            RouteNetlinkMessage::NewLink(message),
            NLM_F_CREATE | NLM_F_EXCL,
        )
        .map_err(Error::system(
            "create veth pair",
            format_args!("{} and {}", veth.host_name, veth.name),
        ))
    }

    /// Makes a macvlan or ipvlan link in a namespace. It is not up yet.
    pub(crate) fn create_child(
        &mut self,
        name: &str,
        parent: &Link,
        netns: &OwnedFd,
        driver: Driver,
        switching: Switching,
    ) -> Result<()> {
        let (mode, flags) = match switching {
            Switching::Bridge => (MacVlanMode::Bridge, IpVlanFlags::empty()),
            Switching::Vepa => (MacVlanMode::Vepa, IpVlanFlags::Vepa),
            Switching::Private => (MacVlanMode::Private, IpVlanFlags::Private),
        };
        let macvlan = vec![InfoMacVlan::Mode(mode)];
        let ipvlan = vec![InfoIpVlan::Mode(IpVlanMode::L2), InfoIpVlan::Flags(flags)];
        let (kind, data) = match driver {
            Driver::Ipvlan => (InfoKind::IpVlan, InfoData::IpVlan(ipvlan)),
            _ => (InfoKind::MacVlan, InfoData::MacVlan(macvlan)),
        };
        let mut message = by_name(name);
        message.attributes.extend([
            LinkAttribute::Link(parent.index),
            LinkAttribute::NetNsFd(netns.as_raw_fd()),
            LinkAttribute::LinkInfo(vec![LinkInfo::Kind(kind), LinkInfo::Data(data)]),
        ]);
        let explained = |error: io::Error| match error.raw_os_error() {
            Some(libc::EOPNOTSUPP) => io::Error::other(format!("the kernel has no {driver}")),
            _ => error,
        };
        let message = RouteNetlinkMessage::NewLink(message);
        self.apply(message, NLM_F_CREATE | NLM_F_EXCL)
            .map_err(explained)
            .map_err(Error::system("create a link on", &parent.name))
    }

    /// Gives a link that is not up another name and an alias, in one step.
    pub(crate) fn rename(&mut self, old: &str, new: &str, alias: &str) -> Result<()> {
        let mut message = by_name(new);
        message.header.index = self.existing_link(old)?.index;
        let alias = LinkAttribute::IfAlias(alias.to_owned());
        message.attributes.push(alias);
        self.apply(RouteNetlinkMessage::SetLink(message), 0)
            .map_err(Error::system("name a link", new))
    }

    /// Changes a setting of a bridge's port.
    pub(crate) fn set_port(&mut self, port: &str, setting: InfoBridgePort) -> Result<()> {
        let mut message = by_name(port);
        message.attributes.push(LinkAttribute::LinkInfo(vec![
            LinkInfo::PortKind(InfoPortKind::Bridge),
            LinkInfo::PortData(InfoPortData::BridgePort(vec![setting])),
        ]));
        self.apply(RouteNetlinkMessage::NewLink(message), 0)
            .map_err(Error::system("configure bridge port", port))
    }

    /// Sets the Ethernet address of a link.
    pub(crate) fn set_mac(&mut self, name: &str, mac: MacAddr) -> Result<()> {
        let mut message = by_name(name);
        message
            .attributes
            .push(LinkAttribute::Address(mac.0.to_vec()));
        self.apply(RouteNetlinkMessage::NewLink(message), 0)
            .map_err(Error::system("set the Ethernet address of", name))
    }

    /// Brings a link up.
    pub(crate) fn set_up(&mut self, name: &str) -> Result<()> {
        let mut message = by_name(name);
        set_flags(&mut message, LinkFlags::Up);
        self.apply(RouteNetlinkMessage::NewLink(message), 0)
            .map_err(Error::system("bring up link", name))
    }

    /// Brings a link up, and sets its alias, which names its owner in `ip link`.
    pub fn set_up_as(&mut self, name: &str, alias: &str) -> Result<()> {
        let mut message = by_name(name);
        set_flags(&mut message, LinkFlags::Up);
        message
            .attributes
            .push(LinkAttribute::IfAlias(alias.to_owned()));
        self.apply(RouteNetlinkMessage::NewLink(message), 0)
            .map_err(Error::system("bring up link", name))
    }

    /// Makes a link a port of a bridge.
    pub(crate) fn set_master(&mut self, name: &str, bridge: &Link) -> Result<()> {
        let mut message = by_name(name);
        message
            .attributes
            .push(LinkAttribute::Controller(bridge.index));
        self.apply(RouteNetlinkMessage::NewLink(message), 0)
            .map_err(Error::system(
                "make a port",
                format_args!("{name} of bridge {}", bridge.name),
            ))
    }

    /// Sets the size of the packets that a link carries, in bytes.
    pub fn set_mtu(&mut self, name: &str, mtu: u32) -> Result<()> {
        let mut message = by_name(name);
        message.attributes.push(LinkAttribute::Mtu(mtu));
        self.apply(RouteNetlinkMessage::NewLink(message), 0)
            .map_err(Error::system("set the MTU of link", name))
    }

    /// Deletes a link, and its peer if it is a veth. A missing link is not an error.
    pub fn delete_link(&mut self, name: &str) -> Result<()> {
        match self.apply(RouteNetlinkMessage::DelLink(by_name(name)), 0) {
            Err(error) if !is_gone(&error) => Err(Error::system("delete link", name)(error)),
            _ => Ok(()),
        }
    }
}

pub(super) fn by_name(name: &str) -> LinkMessage {
    let mut message = LinkMessage::default();
    message
        .attributes
        .push(LinkAttribute::IfName(name.to_owned()));
    message
}

fn set_flags(message: &mut LinkMessage, flags: LinkFlags) {
    message.header.flags = flags;
    message.header.change_mask = flags;
}

pub(super) fn is_gone(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ENODEV)
}

/// Reads a message of the type `RTM_NEWLINK` (rtnetlink(7)). The library would parse all of its
/// hundreds of settings and counters, which takes longer than all else that an idle node does.
impl NetlinkDeserializable for Link {
    fn deserialize(_: &NetlinkHeader, payload: &[u8]) -> Result<Link, DecodeError> {
        let header = LinkHeader::parse(payload)?;
        let mut link = Link {
            index: header.index,
            name: String::new(),
            kind: String::new(),
            mtu: 0,
            up: header.flags.contains(LinkFlags::Up),
            master: None,
            alias: None,
            mac: None,
        };

        for attribute in NlasIterator::new(&payload[size_of::<libc::ifinfomsg>()..])? {
            let value = attribute.value();
            match attribute.kind_bare() {
                libc::IFLA_IFNAME => link.name = text(value),
                libc::IFLA_MTU => link.mtu = parse_u32(value)?,
                libc::IFLA_MASTER => link.master = Some(parse_u32(value)?),
                libc::IFLA_IFALIAS => link.alias = Some(text(value)),
                libc::IFLA_ADDRESS => link.mac = value.try_into().ok().map(MacAddr),
                libc::IFLA_LINKINFO => link.kind = kind_in(value)?,
                _ => {}
            }
        }
        Ok(link)
    }
}

/// Returns the kind in the attributes of `IFLA_LINKINFO`. A physical link has none.
fn kind_in(info: &[u8]) -> Result<String, DecodeError> {
    for attribute in NlasIterator::new(info)? {
        if attribute.kind_bare() == libc::IFLA_INFO_KIND {
            return Ok(text(attribute.value()));
        }
    }
    Ok(String::new())
}

/// Reads a string that ends with a null byte.
fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value.strip_suffix(&[0]).unwrap_or(value)).into_owned()
}
