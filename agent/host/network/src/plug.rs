//! Creates the link of an endpoint, and gives it its addresses and routes.

use std::net::{IpAddr, Ipv4Addr};

use netlink_packet_route::link::InfoBridgePort;

use crate::error::Result;
use crate::model::{Driver, Endpoint, EndpointSpec, Network};
use crate::netlink::{self, Link, MAIN_TABLE, MacAddr, OnlinkRoute, Route, Veth};
use crate::netns::Netns;
use crate::{direct, isolation, names, overlay, sysctl};

pub(crate) fn plug(
    spec: &EndpointSpec<'_>,
    network: &Network,
    bridge: &Link,
    endpoint: &Endpoint,
    route: &mut Route,
) -> Result<()> {
    let mut inside = Route::open_in(spec.netns)?;
    if network.driver.is_direct() {
        // Older kernels refuse a name that a link of the host has, so it gets its own afterwards.
        let draft = &endpoint.host_ifname;
        let switching = network.settings.switching;
        route.create_child(draft, bridge, spec.netns, network.driver, switching)?;
        inside.set_mtu(draft, endpoint.mtu)?;
        if network.driver == Driver::Macvlan {
            direct::when_free(|| inside.set_mac(draft, mac_of(spec, endpoint.ip)))?;
        }
        inside.rename(draft, spec.ifname, draft)?;
        return direct::when_free(|| configure(spec, network, endpoint, &mut inside));
    }
    let _guard = netlink::rtnl_turn();
    route.create_veth(&Veth {
        host_name: &endpoint.host_ifname,
        bridge,
        netns: spec.netns,
        name: spec.ifname,
        mac: mac_of(spec, endpoint.ip),
        mtu: endpoint.mtu,
    })?;
    sysctl::without_ipv6(&endpoint.host_ifname)?;
    if sysctl::bridges_call_iptables() {
        // br_netfilter bridges a packet whose translated destination is on the same bridge, even on
        // the same port.
        route.set_port(&endpoint.host_ifname, InfoBridgePort::HairpinMode(true))?;
    }
    let is_shared = network.settings.isolated && network.driver == Driver::Overlay;
    if is_shared {
        let port = route.existing_link(&endpoint.host_ifname)?;
        isolation::pin_on_host(route, bridge, &port, endpoint)?;
    } else if network.settings.isolated {
        route.set_port(&endpoint.host_ifname, InfoBridgePort::Isolated(true))?;
    }
    configure(spec, network, endpoint, &mut inside)?;
    // The bridge's carrier follows that of its port.
    route.notice_carrier(&endpoint.host_ifname)?;
    route.notice_carrier(&network.bridge)?;
    // Set again, now that the link works, to announce it: neighbours may remember another one for
    // this IP address.
    inside.set_mac(spec.ifname, mac_of(spec, endpoint.ip))?;
    // This comes last, because setting the address clears the neighbours.
    if is_shared {
        isolation::pin_gateway(&mut inside, bridge, endpoint)?;
    } else if spec.cloud_metadata {
        isolation::pin_alone(route, spec.netns, bridge, endpoint)?;
    }
    Ok(())
}

/// Brings an endpoint's link up, with its addresses, routes and sysctls.
fn configure(
    spec: &EndpointSpec<'_>,
    network: &Network,
    endpoint: &Endpoint,
    inside: &mut Route,
) -> Result<()> {
    let link = inside.existing_link(spec.ifname)?;
    if endpoint.ipv6.is_some() || spec.link_local_ips.iter().any(IpAddr::is_ipv6) {
        Netns::enter(spec.netns, || sysctl::with_ipv6(spec.ifname))?;
    }
    if network.driver == Driver::Overlay {
        overlay::set_routes(inside, &link, network, endpoint)?;
    } else {
        set_routes(inside, &link, network, endpoint.ip.into())?;
        if let Some(own) = endpoint.ipv6 {
            set_routes(inside, &link, network, own.into())?;
        }
    }
    for address in spec.link_local_ips {
        inside.add_address(&link, *address, if address.is_ipv4() { 16 } else { 64 })?;
    }
    for (setting, value) in spec.sysctls {
        let setting = setting.replace("IFNAME", spec.ifname);
        Netns::enter(spec.netns, || sysctl::write(&setting, value))?;
    }
    Ok(())
}

/// Gives a link an address, and routes to the network's other subnets and to the outside.
fn set_routes(inside: &mut Route, link: &Link, network: &Network, own: IpAddr) -> Result<()> {
    let subnet = network.subnet_for(own)?;
    inside.add_address(link, own, subnet.cidr.prefix_len())?;
    inside.set_up(&link.name)?;
    let mut route = OnlinkRoute::default_by(subnet.router(), MAIN_TABLE);
    for other in network.cidrs() {
        if other != subnet.cidr && other.addr().is_ipv4() == own.is_ipv4() {
            route.destination = other;
            inside.apply_all(vec![route.put(link.index)])?;
        }
    }
    if !network.internal {
        inside.add_default_route(subnet.router(), None)?;
    }
    Ok(())
}

pub(crate) fn mac_of(spec: &EndpointSpec<'_>, ip: Ipv4Addr) -> MacAddr {
    spec.mac.map_or_else(|| names::mac_of(ip), MacAddr)
}
