//! Keeps the endpoints of a shared network from answering for each other.
//!
//! Neither the host nor its bridge learns addresses from such an endpoint, and the endpoint learns
//! none from its neighbours: all are set when it is connected. The table of the cluster then sees
//! every packet, and drops those between endpoints.

use std::net::IpAddr;
use std::os::fd::OwnedFd;

use netlink_packet_route::link::InfoBridgePort;

use crate::error::Result;
use crate::model::Endpoint;
use crate::netlink::{Link, MacAddr, Neighbour, Route};
use crate::netns::Netns;
use crate::{names, sysctl};

/// Ties the addresses of an endpoint to its port of the bridge.
pub(crate) fn pin_on_host(
    route: &mut Route,
    bridge: &Link,
    port: &Link,
    endpoint: &Endpoint,
) -> Result<()> {
    route.set_port(&port.name, InfoBridgePort::Learning(false))?;
    route.set_port(&port.name, InfoBridgePort::UnicastFlood(false))?;
    // With br_netfilter, a connection to a published port is bridged instead of routed. The table
    // then sees bridged packets too.
    let is_isolated = !sysctl::bridges_call_iptables();
    route.set_port(&port.name, InfoBridgePort::Isolated(is_isolated))?;
    pin_addresses(route, bridge, port, endpoint)
}

/// Keeps the neighbours of one endpoint on an ordinary network from getting between it and the
/// host. They still reach it.
pub(crate) fn pin_alone(
    route: &mut Route,
    netns: &OwnedFd,
    bridge: &Link,
    endpoint: &Endpoint,
) -> Result<()> {
    let port = route.existing_link(&endpoint.host_ifname)?;
    pin_addresses(route, bridge, &port, endpoint)?;
    Netns::enter(netns, || {
        for link in ["all", &endpoint.ifname] {
            sysctl::write(&format!("net/ipv4/conf/{link}/accept_redirects"), "0")?;
        }
        pin_gateway(&mut Route::open()?, bridge, endpoint)
    })
}

/// Tells the host and its bridge where the addresses of an endpoint are.
pub(crate) fn pin_addresses(
    route: &mut Route,
    bridge: &Link,
    port: &Link,
    endpoint: &Endpoint,
) -> Result<()> {
    let mac = MacAddr::parse(&endpoint.mac).unwrap_or_else(|| names::mac_of(endpoint.ip));
    let addresses = [Some(IpAddr::V4(endpoint.ip)), endpoint.ipv6.map(IpAddr::V6)];
    let neighbours = addresses.into_iter().flatten();
    let neighbours = neighbours.map(|address| Neighbour::Arp(address, mac).put(bridge.index, None));
    route.apply_all(neighbours.chain([mac.put_on_port(port.index)]).collect())
}

/// Tells an endpoint, by a connection `inside` its namespace, the Ethernet address of its gateway.
pub(crate) fn pin_gateway(inside: &mut Route, bridge: &Link, endpoint: &Endpoint) -> Result<()> {
    let link = inside.existing_link(&endpoint.ifname)?;
    let ipv6 = endpoint.ipv6_route().map(|(gateway, _)| gateway);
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
