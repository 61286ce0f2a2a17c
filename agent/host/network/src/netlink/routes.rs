//! Addresses and routes.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE};
use netlink_packet_route::address::{
    AddressAttribute, AddressHeaderFlags, AddressMessage, AddressScope,
};
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteFlags, RouteHeader, RouteMessage, RouteMetric,
    RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};

use super::{Link, OURS, Request, Route};
use crate::error::{Error, Result};

/// A unicast route of the namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostRoute {
    /// The range that it leads to.
    pub destination: IpNet,
    /// The index of the output link.
    pub link: Option<u32>,
    /// The metric of the route. Of several routes to a range, the one with the lowest is taken.
    pub metric: u32,
    /// `rtm_protocol`: who made it.
    pub protocol: u8,
}

/// The routing table that every packet is looked up in.
pub const MAIN_TABLE: u32 = RouteHeader::RT_TABLE_MAIN as u32;

/// A route by a next hop that is taken to be a neighbour on the link, whatever its address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OnlinkRoute {
    /// The range that it leads to.
    pub destination: IpNet,
    /// The next hop.
    pub gateway: IpAddr,
    /// The routing table that it is in.
    pub table: u32,
}

/// The routing table for this host's own addresses.
const LOCAL_TABLE: u8 = 255;
/// The lowest metric of our routes that give way to another one for the same range. For `::1`, that
/// is the route on `lo`, which the host itself uses.
const LATE: u32 = 4096;

impl OnlinkRoute {
    /// A default route.
    pub fn default_by(gateway: impl Into<IpAddr>, table: u32) -> OnlinkRoute {
        let gateway = gateway.into();
        OnlinkRoute {
            destination: match gateway {
                IpAddr::V4(_) => Ipv4Net::default().into(),
                IpAddr::V6(_) => Ipv6Net::default().into(),
            },
            gateway,
            table,
        }
    }

    /// Makes the route, in place of one to the same destination in that table.
    pub fn put(&self, link: u32) -> Request {
        Request {
            message: RouteNetlinkMessage::NewRoute(self.message(link)),
            flags: NLM_F_CREATE | NLM_F_REPLACE,
            ignored: &[],
            operation: "put route",
            object: self.to_string(),
        }
    }

    /// Deletes the route.
    pub fn delete(&self, link: u32) -> Request {
        Request {
            message: RouteNetlinkMessage::DelRoute(self.message(link)),
            flags: 0,
            ignored: &[libc::ESRCH],
            operation: "delete route",
            object: self.to_string(),
        }
    }

    fn message(&self, link: u32) -> RouteMessage {
        let mut message = RouteMessage::default();
        message.header.address_family = family(self.gateway);
        message.header.destination_prefix_length = self.destination.prefix_len();
        message.header.protocol = RouteProtocol::from(OURS);
        message.header.scope = RouteScope::Universe;
        message.header.kind = RouteType::Unicast;
        message.header.flags = RouteFlags::OnLink;
        let destination = RouteAddress::from(self.destination.network());
        if self.destination.prefix_len() > 0 {
            message
                .attributes
                .push(RouteAttribute::Destination(destination));
        }
        let gateway = RouteAddress::from(self.gateway);
        message.attributes.extend([
            RouteAttribute::Gateway(gateway),
            RouteAttribute::Oif(link),
            RouteAttribute::Table(self.table),
        ]);
        message
    }
}

impl fmt::Display for OnlinkRoute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "to {} via {}", self.destination, self.gateway)?;
        if self.table != MAIN_TABLE {
            write!(f, " in table {}", self.table)?;
        }
        Ok(())
    }
}

impl Route {
    /// Gives a link an address; one that it has already stays.
    pub fn add_address(
        &mut self,
        link: &Link,
        address: impl Into<IpAddr>,
        prefix_len: u8,
    ) -> Result<()> {
        let address = address.into();
        let mut message = AddressMessage::default();
        message.header.family = family(address);
        message.header.prefix_len = prefix_len;
        message.header.scope = AddressScope::Universe;
        message.header.index = link.index;
        if address.is_ipv6() {
            // The address is unique, so skip duplicate address detection and use it at once.
            message.header.flags = AddressHeaderFlags::NoDad;
        }
        message.attributes.extend([
            AddressAttribute::Local(address),
            AddressAttribute::Address(address),
        ]);
        if let IpAddr::V4(address) = address
            && let Ok(net) = Ipv4Net::new(address, prefix_len)
            && prefix_len < 31
        {
            message
                .attributes
                .push(AddressAttribute::Broadcast(net.broadcast()));
        }
        self.apply(
            RouteNetlinkMessage::NewAddress(message),
            NLM_F_CREATE | NLM_F_REPLACE,
        )
        .map_err(Error::system(
            "add address",
            format_args!("{address}/{prefix_len} to link {}", link.name),
        ))
    }

    /// Adds the default route, unless the namespace has one; returns whether it was added. Where a
    /// link is named, the gateway is taken to be a neighbour on it.
    pub fn add_default_route(
        &mut self,
        gateway: impl Into<IpAddr>,
        on: Option<&Link>,
    ) -> Result<bool> {
        let gateway = gateway.into();
        let mut message = RouteMessage::default();
        message.header.address_family = family(gateway);
        message.header.table = RouteHeader::RT_TABLE_MAIN;
        message.header.protocol = RouteProtocol::Boot;
        message.header.scope = RouteScope::Universe;
        message.header.kind = RouteType::Unicast;
        message
            .attributes
            .push(RouteAttribute::Gateway(RouteAddress::from(gateway)));
        if let Some(link) = on {
            message.header.flags = RouteFlags::OnLink;
            message.attributes.push(RouteAttribute::Oif(link.index));
        }
        match self.apply(
            RouteNetlinkMessage::NewRoute(message),
            NLM_F_CREATE | NLM_F_EXCL,
        ) {
            Err(error) if error.raw_os_error() == Some(libc::EEXIST) => Ok(false),
            other => other
                .map(|()| true)
                .map_err(Error::system("add default route via", gateway)),
        }
    }

    /// Makes a range directly reachable on a link.
    pub(crate) fn put_link_route(&mut self, link: &Link, range: Ipv4Net) -> Result<()> {
        let mut message = RouteMessage::default();
        message.header.address_family = AddressFamily::Inet;
        message.header.destination_prefix_length = range.prefix_len();
        message.header.table = RouteHeader::RT_TABLE_MAIN;
        message.header.protocol = RouteProtocol::from(OURS);
        message.header.scope = RouteScope::Link;
        message.header.kind = RouteType::Unicast;
        message.attributes = vec![
            RouteAttribute::Destination(RouteAddress::Inet(range.network())),
            RouteAttribute::Oif(link.index),
            // The same range may be a slice, whose route must stay.
            RouteAttribute::Priority(LATE),
        ];
        self.apply(
            RouteNetlinkMessage::NewRoute(message),
            NLM_F_CREATE | NLM_F_REPLACE,
        )
        .map_err(Error::system("put route to", range))
    }

    /// Replaces the route to the subnet of a link by one whose TCP connections use this congestion
    /// control algorithm, like `congctl` in ip-route(8).
    pub(crate) fn set_congestion_control(
        &mut self,
        link: &Link,
        subnet: Ipv4Net,
        algorithm: &str,
    ) -> Result<()> {
        let mut message = RouteMessage::default();
        message.header.address_family = AddressFamily::Inet;
        message.header.destination_prefix_length = subnet.prefix_len();
        message.header.table = RouteHeader::RT_TABLE_MAIN;
        message.header.protocol = RouteProtocol::Kernel;
        message.header.scope = RouteScope::Link;
        message.header.kind = RouteType::Unicast;
        message.attributes = vec![
            RouteAttribute::Destination(RouteAddress::Inet(subnet.network())),
            RouteAttribute::PrefSource(RouteAddress::Inet(subnet.addr())),
            RouteAttribute::Oif(link.index),
            RouteAttribute::Metrics(vec![RouteMetric::CcAlgo(algorithm.to_owned())]),
        ];
        self.apply(RouteNetlinkMessage::NewRoute(message), NLM_F_REPLACE)
            .map_err(Error::system("choose the congestion control", algorithm))
    }

    /// Removes an address from a link. A missing address is not an error.
    pub fn delete_address(
        &mut self,
        link: &Link,
        address: impl Into<IpAddr>,
        prefix_len: u8,
    ) -> Result<()> {
        let address = address.into();
        let mut message = AddressMessage::default();
        message.header.family = family(address);
        message.header.prefix_len = prefix_len;
        message.header.index = link.index;
        message.attributes.push(AddressAttribute::Local(address));
        match self.apply(RouteNetlinkMessage::DelAddress(message), 0) {
            Err(error) if error.raw_os_error() != Some(libc::EADDRNOTAVAIL) => {
                Err(Error::system(
                    "delete address",
                    format_args!("{address}/{prefix_len} of link {}", link.name),
                )(error))
            }
            _ => Ok(()),
        }
    }

    /// Every IPv4 address of the namespace, with its prefix length and the index of its link.
    pub fn addresses(&mut self) -> Result<Vec<(u32, Ipv4Addr, u8)>> {
        let found = self.addresses_of(AddressFamily::Inet)?.into_iter();
        let ipv4 = found.filter_map(|(link, address, prefix_len)| match address {
            IpAddr::V4(address) => Some((link, address, prefix_len)),
            IpAddr::V6(_) => None,
        });
        Ok(ipv4.collect())
    }

    /// Lists every IPv4 and IPv6 address of the namespace, with its prefix length and the index of
    /// its link.
    pub fn all_addresses(&mut self) -> Result<Vec<(u32, IpAddr, u8)>> {
        self.addresses_of(AddressFamily::Unspec)
    }

    fn addresses_of(&mut self, family: AddressFamily) -> Result<Vec<(u32, IpAddr, u8)>> {
        let mut message = AddressMessage::default();
        message.header.family = family;
        let answers = self
            .dump(RouteNetlinkMessage::GetAddress(message))
            .map_err(Error::system("list", "addresses"))?;
        Ok(answers.into_iter().filter_map(read_address).collect())
    }

    /// Gives a link exactly these IPv6 addresses, besides link-local ones. Also lets this host send
    /// from `::1` on the link, and receive the replies.
    pub fn set_ipv6(&mut self, link: &Link, wanted: &BTreeSet<(Ipv6Addr, u8)>) -> Result<()> {
        let found = self.addresses_of(AddressFamily::Inet6)?.into_iter();
        let found: BTreeSet<(Ipv6Addr, u8)> = found
            .filter_map(|(index, address, prefix_len)| match address {
                IpAddr::V6(address) if index == link.index => Some((address, prefix_len)),
                _ => None,
            })
            .filter(|(address, _)| !address.is_unicast_link_local())
            .collect();
        for (address, prefix_len) in wanted.difference(&found) {
            self.add_address(link, *address, *prefix_len)?;
        }
        for (address, prefix_len) in found.difference(wanted) {
            self.delete_address(link, *address, *prefix_len)?;
        }
        let mut message = RouteMessage::default();
        message.header.address_family = AddressFamily::Inet6;
        message.header.destination_prefix_length = 128;
        message.header.table = LOCAL_TABLE;
        message.header.protocol = RouteProtocol::from(OURS);
        message.header.scope = RouteScope::Universe;
        message.header.kind = RouteType::Local;
        message.attributes = vec![
            RouteAttribute::Destination(RouteAddress::Inet6(Ipv6Addr::LOCALHOST)),
            RouteAttribute::Oif(link.index),
            // Each link gets its own metric, so that the routes don't replace each other.
            RouteAttribute::Priority(LATE + link.index),
        ];
        self.apply(
            RouteNetlinkMessage::NewRoute(message),
            NLM_F_CREATE | NLM_F_REPLACE,
        )
        .map_err(Error::system("route ::1 by", &link.name))
    }

    /// Every unicast route of every table, of IPv4 and IPv6.
    pub(crate) fn routes(&mut self) -> Result<Vec<HostRoute>> {
        self.routes_of(AddressFamily::Unspec)
    }

    fn routes_of(&mut self, family: AddressFamily) -> Result<Vec<HostRoute>> {
        let mut message = RouteMessage::default();
        message.header.address_family = family;
        let answers = self
            .dump(RouteNetlinkMessage::GetRoute(message))
            .map_err(Error::system("list", "routes"))?;
        Ok(answers.into_iter().filter_map(read_route).collect())
    }

    /// Our routes by a link, of IPv4 and IPv6.
    pub fn routes_by(&mut self, link: u32) -> Result<Vec<OnlinkRoute>> {
        let mut found = Vec::new();
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let mut message = RouteMessage::default();
            message.header.address_family = family;
            let answers = self
                .dump(RouteNetlinkMessage::GetRoute(message))
                .map_err(Error::system("list", "routes"))?;
            let by_link = answers
                .into_iter()
                .filter_map(|answer| read_onlink(answer, link));
            found.extend(by_link);
        }
        Ok(found)
    }

    /// The preferred IPv4 default route.
    pub fn default_route(&mut self) -> Result<Option<HostRoute>> {
        let routes = self.routes_of(AddressFamily::Inet)?.into_iter();
        let default = routes.filter(|r| r.destination.prefix_len() == 0 && r.protocol != OURS);
        Ok(default.min_by_key(|r| r.metric))
    }

    /// The MTU of the link that the default route leaves by, in bytes.
    pub(crate) fn default_route_mtu(&mut self) -> Result<Option<u32>> {
        let Some(index) = self.default_route()?.and_then(|route| route.link) else {
            return Ok(None);
        };
        Ok(self.link_at(index)?.map(|link| link.mtu))
    }
}

fn family(address: IpAddr) -> AddressFamily {
    match address {
        IpAddr::V4(_) => AddressFamily::Inet,
        IpAddr::V6(_) => AddressFamily::Inet6,
    }
}

fn read_address(message: RouteNetlinkMessage) -> Option<(u32, IpAddr, u8)> {
    let RouteNetlinkMessage::NewAddress(message) = message else {
        return None;
    };
    // The kernel sets `Local` for all IPv4 addresses, but for IPv6 only on point-to-point
    // addresses.
    let of = |attribute: &AddressAttribute| match attribute {
        AddressAttribute::Local(address) => Some(*address),
        AddressAttribute::Address(address @ IpAddr::V6(_)) => Some(*address),
        _ => None,
    };
    let local = message.attributes.iter().find_map(of);
    Some((message.header.index, local?, message.header.prefix_len))
}

/// The destination of a route that names none.
fn everywhere(family: AddressFamily) -> IpAddr {
    match family {
        AddressFamily::Inet6 => Ipv6Addr::UNSPECIFIED.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    }
}

fn read_ip(address: &RouteAddress) -> Option<IpAddr> {
    match address {
        RouteAddress::Inet(address) => Some(IpAddr::V4(*address)),
        RouteAddress::Inet6(address) => Some(IpAddr::V6(*address)),
        _ => None,
    }
}

fn read_route(message: RouteNetlinkMessage) -> Option<HostRoute> {
    let RouteNetlinkMessage::NewRoute(message) = message else {
        return None;
    };
    if message.header.kind != RouteType::Unicast {
        return None;
    }
    let mut destination = everywhere(message.header.address_family);
    let mut link = None;
    let mut metric = 0;
    for attribute in &message.attributes {
        match attribute {
            RouteAttribute::Destination(to) => destination = read_ip(to)?,
            RouteAttribute::Oif(index) => link = Some(*index),
            RouteAttribute::Priority(priority) => metric = *priority,
            _ => {}
        }
    }
    let destination = IpNet::new(destination, message.header.destination_prefix_length).ok()?;
    Some(HostRoute {
        destination,
        link,
        metric,
        protocol: message.header.protocol.into(),
    })
}

fn read_onlink(message: RouteNetlinkMessage, link: u32) -> Option<OnlinkRoute> {
    let RouteNetlinkMessage::NewRoute(message) = message else {
        return None;
    };
    if message.header.kind != RouteType::Unicast || u8::from(message.header.protocol) != OURS {
        return None;
    }
    let mut destination = everywhere(message.header.address_family);
    let mut gateway = None;
    let mut by = None;
    let mut table = u32::from(message.header.table);
    for attribute in &message.attributes {
        match attribute {
            RouteAttribute::Destination(to) => destination = read_ip(to)?,
            RouteAttribute::Gateway(via) => gateway = read_ip(via),
            RouteAttribute::Oif(index) => by = Some(*index),
            RouteAttribute::Table(number) => table = *number,
            _ => {}
        }
    }
    let length = message.header.destination_prefix_length;
    (by == Some(link)).then_some(OnlinkRoute {
        destination: IpNet::new(destination, length).ok()?,
        gateway: gateway?,
        table,
    })
}
