//! Permanent neighbours, and the rows of a VXLAN link that say which host a neighbour is on.

use std::net::{IpAddr, Ipv4Addr};

use netlink_packet_core::{NLM_F_CREATE, NLM_F_REPLACE};
use netlink_packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};

use super::{MacAddr, Request, Route};
use crate::error::{Error, Result};

/// A permanent neighbour entry in the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Neighbour {
    /// A forwarding entry of a VXLAN link: frames to this Ethernet address are carried to that
    /// host.
    Fdb(MacAddr, Ipv4Addr),
    /// An ARP or NDP entry: this address has that Ethernet address.
    Arp(IpAddr, MacAddr),
}

impl Neighbour {
    /// Adds or replaces the entry on a link. Frames to another host leave by the link `over`, if
    /// there is one.
    pub fn put(&self, link: u32, over: Option<u32>) -> Request {
        Request {
            message: RouteNetlinkMessage::NewNeighbour(self.message(link, over)),
            flags: NLM_F_CREATE | NLM_F_REPLACE,
            ignored: &[],
            operation: "put neighbour",
            object: self.to_string(),
        }
    }

    /// Deletes the entry.
    pub fn delete(&self, link: u32, over: Option<u32>) -> Request {
        Request {
            message: RouteNetlinkMessage::DelNeighbour(self.message(link, over)),
            flags: 0,
            // Its link may be gone, and all neighbours on it.
            ignored: &[libc::ENOENT, libc::ESRCH, libc::ENODEV],
            operation: "delete neighbour",
            object: self.to_string(),
        }
    }

    fn message(&self, link: u32, over: Option<u32>) -> NeighbourMessage {
        let mut message = NeighbourMessage::default();
        message.header.ifindex = link;
        message.header.state = NeighbourState::Permanent;
        let (mac, address) = match *self {
            Neighbour::Fdb(mac, host) => {
                message.header.family = AddressFamily::Bridge;
                message.header.flags = NeighbourFlags::Own;
                (mac, host.into())
            }
            Neighbour::Arp(address, mac) => {
                message.header.family = match address {
                    IpAddr::V4(_) => AddressFamily::Inet,
                    IpAddr::V6(_) => AddressFamily::Inet6,
                };
                (mac, address)
            }
        };
        message.attributes = vec![
            NeighbourAttribute::Destination(NeighbourAddress::from(address)),
            NeighbourAttribute::LinkLayerAddress(mac.0.to_vec()),
        ];
        if let Neighbour::Fdb(..) = self {
            let over = over.map(NeighbourAttribute::IfIndex);
            message.attributes.extend(over);
        }
        message
    }
}

impl MacAddr {
    /// Makes a bridge send the frames for this address to its port with this index, even if
    /// another port sends frames from it.
    pub(crate) fn put_on_port(self, port: u32) -> Request {
        let mut message = NeighbourMessage::default();
        message.header.family = AddressFamily::Bridge;
        message.header.ifindex = port;
        message.header.state = NeighbourState::NoArp;
        message.header.flags = NeighbourFlags::Controller | NeighbourFlags::Sticky;
        message.attributes = vec![NeighbourAttribute::LinkLayerAddress(self.0.to_vec())];
        Request {
            message: RouteNetlinkMessage::NewNeighbour(message),
            flags: NLM_F_CREATE | NLM_F_REPLACE,
            ignored: &[],
            operation: "put forwarding entry",
            object: self.to_string(),
        }
    }
}

impl std::fmt::Display for Neighbour {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Neighbour::Fdb(mac, host) => write!(f, "{mac} on host {host}"),
            Neighbour::Arp(address, mac) => write!(f, "{address} with {mac}"),
        }
    }
}

impl Route {
    /// The neighbours whose Ethernet addresses the kernel knows: link and address.
    pub(crate) fn found_neighbours(&mut self) -> Result<Vec<(u32, IpAddr)>> {
        let found = |answer| match answer {
            RouteNetlinkMessage::NewNeighbour(message) => resolved(&message),
            _ => None,
        };
        let mut neighbours = Vec::new();
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let mut message = NeighbourMessage::default();
            message.header.family = family;
            let answers = self
                .dump(RouteNetlinkMessage::GetNeighbour(message))
                .map_err(Error::system("list", "neighbours"))?;
            neighbours.extend(answers.into_iter().filter_map(found));
        }
        Ok(neighbours)
    }

    /// Deletes neighbour entries, so that the kernel resolves them again.
    pub(crate) fn forget_neighbours(&mut self, neighbours: &[(u32, IpAddr)]) -> Result<()> {
        let forget = |(link, address): &(u32, IpAddr)| {
            // The Ethernet address doesn't matter to the kernel.
            Neighbour::Arp(*address, MacAddr([0; 6])).delete(*link, None)
        };
        self.apply_all(neighbours.iter().map(forget).collect())
    }

    /// The permanent neighbours on a link, except hosts whose frames leave by another link than
    /// `over`.
    pub fn neighbours(&mut self, link: u32, over: Option<u32>) -> Result<Vec<Neighbour>> {
        let mut found = Vec::new();
        for family in [
            AddressFamily::Bridge,
            AddressFamily::Inet,
            AddressFamily::Inet6,
        ] {
            let mut message = NeighbourMessage::default();
            message.header.family = family;
            let answers = self
                .dump(RouteNetlinkMessage::GetNeighbour(message))
                .map_err(Error::system("list", "neighbours"))?;
            found.extend(
                answers
                    .into_iter()
                    .filter_map(|answer| read(answer, link, over)),
            );
        }
        Ok(found)
    }
}

fn resolved(message: &NeighbourMessage) -> Option<(u32, IpAddr)> {
    let has_answered = NeighbourState::Delay
        | NeighbourState::Permanent
        | NeighbourState::Probe
        | NeighbourState::Reachable
        | NeighbourState::Stale;
    if !message.header.state.intersects(has_answered) {
        return None;
    }
    let address = message
        .attributes
        .iter()
        .find_map(|attribute| match attribute {
            NeighbourAttribute::Destination(NeighbourAddress::Inet(ip)) => Some(IpAddr::V4(*ip)),
            NeighbourAttribute::Destination(NeighbourAddress::Inet6(ip)) => Some(IpAddr::V6(*ip)),
            _ => None,
        });
    // Each link of an endpoint has a link-local IPv6 address, which is in no record.
    let address =
        address.filter(|ip| !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()))?;
    Some((message.header.ifindex, address))
}

fn read(answer: RouteNetlinkMessage, link: u32, over: Option<u32>) -> Option<Neighbour> {
    let RouteNetlinkMessage::NewNeighbour(message) = answer else {
        return None;
    };
    if message.header.ifindex != link || message.header.state != NeighbourState::Permanent {
        return None;
    }
    let mut mac = None;
    let mut address = None::<IpAddr>;
    let mut leaves_by = None;
    for attribute in &message.attributes {
        match attribute {
            NeighbourAttribute::LinkLayerAddress(bytes) => {
                mac = bytes.as_slice().try_into().ok().map(MacAddr);
            }
            NeighbourAttribute::IfIndex(index) => leaves_by = Some(*index),
            NeighbourAttribute::Destination(NeighbourAddress::Inet(ip)) => {
                address = Some((*ip).into());
            }
            NeighbourAttribute::Destination(NeighbourAddress::Inet6(ip)) => {
                address = Some((*ip).into());
            }
            NeighbourAttribute::Destination(NeighbourAddress::Other(bytes)) => {
                address = <[u8; 4]>::try_from(bytes.as_slice())
                    .ok()
                    .map(|bytes| Ipv4Addr::from(bytes).into());
            }
            _ => {}
        }
    }
    Some(match message.header.family {
        AddressFamily::Bridge if leaves_by != over => return None,
        AddressFamily::Bridge => match address? {
            IpAddr::V4(host) => Neighbour::Fdb(mac?, host),
            IpAddr::V6(_) => return None,
        },
        _ => Neighbour::Arp(address?, mac?),
    })
}
