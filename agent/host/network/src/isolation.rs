//! Keeps the endpoints of a shared network from answering for each other.
//!
//! Neither the host nor its bridge learns addresses from such an endpoint, and the endpoint learns
//! none from its neighbours: all are set when it is connected. The table of the cluster then sees
//! every packet, and drops those between endpoints.

use std::net::IpAddr;

use netlink_packet_route::link::InfoBridgePort;

use crate::error::Result;
use crate::model::{Endpoint, embed_ipv4};
use crate::netlink::{Link, MacAddr, Neighbour, Route};
use crate::{names, sysctl};

/// Ties the addresses of an endpoint to its port of the bridge.
pub(crate) fn pin_on_host(
    route: &mut Route,
    bridge: &Link,
    port: &Link,
    endpoint: &Endpoint,
) -> Result<()> {
    let mac = MacAddr::parse(&endpoint.mac).unwrap_or_else(|| names::mac_of(endpoint.ip));
    route.set_port(&port.name, InfoBridgePort::Learning(false))?;
    route.set_port(&port.name, InfoBridgePort::UnicastFlood(false))?;
    // With br_netfilter, a connection to a published port is bridged instead of routed. The table
    // then sees bridged packets too.
    let is_isolated = !sysctl::bridges_call_iptables();
    route.set_port(&port.name, InfoBridgePort::Isolated(is_isolated))?;
    let addresses = [Some(IpAddr::V4(endpoint.ip)), endpoint.ipv6.map(IpAddr::V6)];
    let neighbours = addresses.into_iter().flatten();
    let neighbours = neighbours.map(|address| Neighbour::Arp(address, mac).put(bridge.index, None));
    route.apply_all(neighbours.chain([mac.put_on_port(port.index)]).collect())
}

/// Tells an endpoint, by a connection `inside` its namespace, the Ethernet address of its gateway.
pub(crate) fn pin_gateway(inside: &mut Route, bridge: &Link, endpoint: &Endpoint) -> Result<()> {
    let link = inside.existing_link(&endpoint.ifname)?;
    let ipv6 = endpoint
        .ipv6
        .map(|own| embed_ipv4(own, endpoint.gateway).into());
    let gateways = [Some(IpAddr::V4(endpoint.gateway)), ipv6]
        .into_iter()
        .flatten();
    let neighbours = gateways.filter_map(|gateway| Some(Neighbour::Arp(gateway, bridge.mac?)));
    inside.apply_all(
        neighbours
            .map(|neighbour| neighbour.put(link.index, None))
            .collect(),
    )
}
