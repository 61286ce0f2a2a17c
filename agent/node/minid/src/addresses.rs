//! The listen address and the advertised address of this node.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::PathBuf;

use tonic::Status;

use crate::options::Options;

/// An address of this host, and the interface that has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Local {
    pub(crate) interface: String,
    pub(crate) address: IpAddr,
    /// Whether it has no subnet (`/32`), like a virtual address that moves between hosts.
    pub(crate) is_single: bool,
}

/// The addresses of the only manager of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct ManagerAddresses {
    pub(crate) listen: String,
    pub(crate) advertise: String,
    /// Whether the daemon has chosen them.
    pub(crate) is_default: bool,
}

impl ManagerAddresses {
    /// Returns addresses at which other hosts reach the manager. Both options may be empty.
    pub(crate) fn open(options: &Options, listen: &str, advertise: &str) -> Result<Self, Status> {
        let is_default = listen.is_empty() && advertise.is_empty();
        let (listen, advertise) = choose(options, listen, advertise)?;
        Ok(ManagerAddresses {
            listen: listen.to_string(),
            advertise,
            is_default,
        })
    }

    /// Returns addresses at which only this host reaches the manager.
    pub(crate) fn closed(options: &Options) -> Self {
        let address = local_socket(options).display().to_string();
        ManagerAddresses {
            listen: address.clone(),
            advertise: address,
            is_default: false,
        }
    }
}

/// Returns the path at which the manager of a closed cluster listens.
pub(crate) fn local_socket(options: &Options) -> PathBuf {
    let socket = options.run_root.join("local.sock");
    std::path::absolute(&socket).unwrap_or(socket)
}

/// An address that is wrong, or can't be chosen.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AddressError {
    #[error("`{0}` is not a valid listen address: use ADDRESS or ADDRESS:PORT")]
    Listen(String),
    #[error("`{0}` is not a valid manager address: use HOST:PORT")]
    Manager(String),
    #[error(
        "`{0}` is not an address or interface of this host: use --advertise-addr ADDRESS[:PORT]"
    )]
    Advertise(String),
    #[error("this host has no address that other nodes can reach: set one with --advertise-addr")]
    None,
    #[error("this host has several addresses ({}): choose the one for other nodes with --advertise-addr", .0.join(", "))]
    Several(Vec<String>),
    #[error("{0} is not an address that other nodes can reach: set one with --advertise-addr")]
    Unspecified(SocketAddr),
    #[error(
        "nodes reach each other only over IPv4: give this host an IPv4 address and use that of the manager, \
         or connect all nodes with a VPN such as Tailscale or WireGuard, and name its interface with --advertise-addr"
    )]
    OnlyIpv6,
}

spec::into_message!(AddressError);

/// The name prefix of the links of container networks.
const OURS: &str = "mini";

/// The addresses of this host that others could reach.
pub(crate) fn local() -> Vec<Local> {
    if let Some(host) = api::simulation::host() {
        return vec![Local {
            interface: "eth0".to_owned(),
            address: host.address(),
            is_single: false,
        }];
    }

    let Ok(all) = nix::ifaddrs::getifaddrs() else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for one in all {
        let Some(address) = one.address.and_then(|address| {
            address
                .as_sockaddr_in()
                .map(|address| IpAddr::V4(address.ip()))
        }) else {
            continue;
        };
        let mask = one.netmask.as_ref().and_then(|mask| mask.as_sockaddr_in());
        if !address.is_loopback() && !one.interface_name.starts_with(OURS) {
            found.push(Local {
                is_single: mask.is_some_and(|mask| mask.ip() == Ipv4Addr::BROADCAST),
                interface: one.interface_name,
                address,
            });
        }
    }
    found
}

/// The main address of an interface: the first one that has a subnet, or else the first. The kernel
/// lists secondary addresses last.
fn main_of<'a>(interface: &str, local: &'a [Local]) -> Option<&'a Local> {
    let there = local.iter().filter(|one| one.interface == interface);
    there.min_by_key(|one| one.is_single)
}

/// Chooses the listen address and the advertised address from the options.
pub(crate) fn choose(
    options: &Options,
    wanted_listen: &str,
    advertise_option: &str,
) -> Result<(SocketAddr, String), Status> {
    let listen = listen(wanted_listen, options.cluster_port).map_err(Status::invalid_argument)?;
    let advertise =
        advertise(advertise_option, listen, &local()).map_err(Status::invalid_argument)?;
    if ip_of(&advertise).is_some_and(|address| address.is_ipv6() && !address.is_loopback()) {
        return Err(Status::invalid_argument(AddressError::OnlyIpv6));
    }
    Ok((listen, advertise))
}

/// Returns the addresses for a host whose packets the leader sees at `address`.
pub(crate) fn behind_nat(options: &Options, address: IpAddr) -> (SocketAddr, String) {
    let port = options.cluster_port;
    let listen = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port));
    (listen, SocketAddr::new(address, port).to_string())
}

/// Returns whether an address is one of this host.
pub(crate) fn is_own(address: IpAddr) -> bool {
    address.is_loopback() || local().iter().any(|own| own.address == address)
}

/// Returns whether the managers have only IPv6 addresses.
pub(crate) fn are_only_ipv6(managers: &[String]) -> bool {
    let mut found = resolve(managers).peekable();
    found.peek().is_some() && found.all(|address| address.is_ipv6() && !address.ip().is_loopback())
}

/// Returns the addresses of these `host:port`s. Names that can't be resolved are left out.
pub(crate) fn resolve(managers: &[String]) -> impl Iterator<Item = SocketAddr> {
    let found = managers
        .iter()
        .filter_map(|manager| manager.to_socket_addrs().ok());
    found.flatten()
}

/// What to listen on: an address, a port, both, or neither.
fn listen(text: &str, port: u16) -> Result<SocketAddr, AddressError> {
    if text.is_empty() {
        return Ok(SocketAddr::from(([0, 0, 0, 0], port)));
    }
    with_port(text, port).ok_or_else(|| AddressError::Listen(text.to_owned()))
}

/// The advertised address: the given address or interface, with or without a port, or the only
/// address of the host.
fn advertise(text: &str, listen: SocketAddr, local: &[Local]) -> Result<String, AddressError> {
    let named = |name: &str| main_of(name, local).map(|one| one.address);
    let chosen = if text.is_empty() {
        if !listen.ip().is_unspecified() {
            return Ok(listen.to_string());
        }
        match local {
            [only] => SocketAddr::new(only.address, listen.port()),
            [] => return Err(AddressError::None),
            several => {
                let list: Vec<String> = several
                    .iter()
                    .map(|one| format!("{} on {}", one.address, one.interface))
                    .collect();
                return Err(AddressError::Several(list));
            }
        }
    } else {
        let (name, port) = match text.rsplit_once(':') {
            Some((name, port)) if port.parse::<u16>().is_ok() && named(name).is_some() => {
                (name, port.parse().unwrap_or(listen.port()))
            }
            _ => (text, listen.port()),
        };
        let by_interface = named(name).map(|address| SocketAddr::new(address, port));
        by_interface
            .or_else(|| with_port(text, listen.port()))
            .ok_or_else(|| AddressError::Advertise(text.to_owned()))?
    };
    if chosen.ip().is_unspecified() {
        return Err(AddressError::Unspecified(chosen));
    }
    Ok(chosen.to_string())
}

/// The new address of a host that advertised `advertised`, and its interface; `None` if nothing has
/// changed. An address that no interface ever had belongs to a NAT in front of this host, and
/// stays. A lost address is replaced by another one of the same interface, or by the `source`
/// address of packets to the managers. When the `first` address is available again, it is used
/// again.
pub(crate) fn current(
    advertised: SocketAddr,
    first: Option<IpAddr>,
    interface: &str,
    local: &[Local],
    source: impl FnOnce() -> Option<IpAddr>,
) -> Option<(SocketAddr, String)> {
    let has = |address: IpAddr| local.iter().find(move |one| one.address == address);
    let found = match first.and_then(has).or_else(|| has(advertised.ip())) {
        Some(one) => one,
        None if interface.is_empty() => return None,
        None => main_of(interface, local).or_else(|| has(source()?))?,
    };
    let address = SocketAddr::new(found.address, advertised.port());
    let has_changed = address != advertised || found.interface != interface;
    has_changed.then(|| (address, found.interface.clone()))
}

/// A manager's address, with the usual port if none is given; a name stays a name.
pub(crate) fn remote(text: &str) -> Result<String, AddressError> {
    if let Some(address) = with_port(text, api::CLUSTER_PORT) {
        return Ok(address.to_string());
    }
    let named = match text.rsplit_once(':') {
        Some((name, port)) => {
            (!name.is_empty() && port.parse::<u16>().is_ok()).then(|| text.to_owned())
        }
        None => (!text.is_empty()).then(|| format!("{text}:{}", api::CLUSTER_PORT)),
    };
    named.ok_or_else(|| AddressError::Manager(text.to_owned()))
}

/// The IP address of `host:port`; none where the host is a name.
pub(crate) fn ip_of(advertised: &str) -> Option<IpAddr> {
    let address = advertised.parse::<SocketAddr>().ok();
    address.map(|address| address.ip())
}

/// The address from which this host reaches the managers.
pub(crate) fn source_address(managers: &[String]) -> Option<IpAddr> {
    resolve(managers).find_map(|target| {
        let socket = UdpSocket::bind(("0.0.0.0", 0)).ok()?;
        // Sends nothing: the kernel chooses a route and with it an address.
        socket.connect(target).ok()?;
        let own = socket.local_addr().ok()?.ip();
        (!own.is_unspecified()).then_some(own)
    })
}

fn with_port(text: &str, port: u16) -> Option<SocketAddr> {
    text.parse::<SocketAddr>().ok().or_else(|| {
        text.parse::<IpAddr>()
            .ok()
            .map(|address| SocketAddr::new(address, port))
    })
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::{Local, advertise, current, listen, remote};

    #[test]
    fn an_address_is_chosen_or_asked_for() {
        let any = listen("", 2377).expect("any");
        let at = |text: &str| Local {
            interface: format!("eth{}", text.len()),
            address: text.parse().expect("an address"),
            is_single: false,
        };
        let one = [at("10.0.0.1")];
        let two = [at("10.0.0.1"), at("192.168.0.1")];
        let table = [
            ("", &one[..], Ok("10.0.0.1:2377")),
            ("", &two[..], Err("10.0.0.1 on eth8, 192.168.0.1 on eth11")),
            ("", &[], Err("no address")),
            ("10.9.9.9", &two[..], Ok("10.9.9.9:2377")),
            ("10.9.9.9:99", &two[..], Ok("10.9.9.9:99")),
            ("eth11", &two[..], Ok("192.168.0.1:2377")),
            ("eth11:99", &two[..], Ok("192.168.0.1:99")),
            (
                "0.0.0.0",
                &two[..],
                Err("not an address that other nodes can reach"),
            ),
            ("wlan7", &two[..], Err("not an address or interface")),
        ];
        for (text, local, expected) in table {
            match (advertise(text, any, local), expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found, expected, "{text}"),
                (Err(found), Err(expected)) => {
                    assert!(found.to_string().contains(expected), "{text}: {found}")
                }
                (found, expected) => panic!("{text}: {found:?}, not {expected:?}"),
            }
        }
        let fixed = listen("127.0.0.1:5", 2377).expect("an address");
        assert_eq!(advertise("", fixed, &two).as_deref(), Ok("127.0.0.1:5"));
        assert!(listen("nowhere", 1).is_err());
    }

    #[test]
    fn a_host_that_has_another_address_is_followed() {
        let check =
            |said: &str, interface: &str, local: &[(&str, &str)], expected: Option<&str>| {
                let local: Vec<Local> = local
                    .iter()
                    .map(|(interface, address)| Local {
                        interface: (*interface).to_owned(),
                        address: address.parse().expect("an address"),
                        is_single: address.ends_with(".200"),
                    })
                    .collect();
                let towards = || "192.0.2.7".parse().ok();
                let first = Some(IpAddr::from([192, 0, 2, 1]));
                let said = said.parse().expect("a place");
                let place = current(said, first, interface, &local, towards);
                let place = place.map(|(address, interface)| format!("{address} {interface}"));
                assert_eq!(place.as_deref(), expected, "{said} {interface} {local:?}");
            };
        let said = "192.0.2.1:2377";
        let here = [("eth0", "192.0.2.1"), ("eth1", "10.0.0.1")];
        check(said, "eth0", &here, None);
        check(said, "", &here, Some("192.0.2.1:2377 eth0"));
        check(
            said,
            "eth0",
            &[("br0", "192.0.2.1")],
            Some("192.0.2.1:2377 br0"),
        );
        let moved = [("eth1", "10.0.0.1"), ("eth0", "192.0.2.9")];
        check(said, "eth0", &moved, Some("192.0.2.9:2377 eth0"));
        check(said, "", &moved, None);
        let renamed = [("ens1", "10.0.0.1"), ("ens2", "192.0.2.7")];
        check(said, "eth0", &renamed, Some("192.0.2.7:2377 ens2"));
        // The address of a service that moves between hosts is the last choice, and is given up
        // when the first one is back.
        let shared = ("eth0", "192.0.2.200");
        let two = [shared, ("eth0", "192.0.2.9")];
        check(said, "eth0", &two, Some("192.0.2.9:2377 eth0"));
        check(said, "eth0", &[shared], Some("192.0.2.200:2377 eth0"));
        let back = [shared, ("eth0", "192.0.2.1")];
        let stands_in = "192.0.2.200:2377";
        check(stands_in, "eth0", &back, Some("192.0.2.1:2377 eth0"));
        check(stands_in, "eth0", &[shared], None);
        check(said, "eth0", &[("eth1", "10.0.0.1")], None);
        check(said, "eth0", &[], None);
    }

    #[test]
    fn a_manager_is_found_at_the_usual_port() {
        assert_eq!(remote("10.0.0.1").as_deref(), Ok("10.0.0.1:2377"));
        assert_eq!(remote("manager1").as_deref(), Ok("manager1:2377"));
        assert_eq!(remote("manager1:7").as_deref(), Ok("manager1:7"));
        assert!(remote("").is_err() && remote(":7").is_err() && remote("a:b").is_err());
    }
}
