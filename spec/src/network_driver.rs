//! Network drivers, and their options for networks and for the interfaces of containers.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ParseError;
use crate::network::address;

/// How a network is carried.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Driver {
    /// A bridge on this host.
    #[default]
    Bridge,
    /// A bridge on each host of a cluster, routed to those of the others.
    Overlay,
    /// An interface of the host, with an Ethernet address for each container.
    Macvlan,
    /// An interface of the host, whose Ethernet address the containers share.
    Ipvlan,
}

impl Driver {
    /// Whether containers are directly on a network outside, so that the host doesn't route for
    /// them.
    pub fn is_direct(self) -> bool {
        matches!(self, Driver::Macvlan | Driver::Ipvlan)
    }
}

impl FromStr for Driver {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        const ALL: &str = "bridge, macvlan, ipvlan or overlay";
        match text {
            "bridge" | "default" | "" => Ok(Driver::Bridge),
            "overlay" => Ok(Driver::Overlay),
            "macvlan" => Ok(Driver::Macvlan),
            "ipvlan" => Ok(Driver::Ipvlan),
            _ => Err(ParseError::new("driver", text, "there are no plugins", ALL)),
        }
    }
}

impl fmt::Display for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Driver::Bridge => "bridge",
            Driver::Overlay => "overlay",
            Driver::Macvlan => "macvlan",
            Driver::Ipvlan => "ipvlan",
        })
    }
}

/// What the driver options of a network of one host ask for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DriverOptions {
    /// The MTU in bytes.
    pub mtu: Option<u32>,
    /// The name of the bridge.
    pub bridge_name: Option<String>,
    /// Containers can't reach each other.
    pub isolated: bool,
    /// Outgoing packets keep the address of their container.
    pub no_masquerade: bool,
    /// The host's address for published ports that name none.
    pub host_binding: Option<IpAddr>,
    /// The interface of the host that a macvlan or ipvlan network uses.
    pub parent: Option<String>,
    /// The way that frames get from one container to another in a macvlan or ipvlan network.
    pub switching: Switching,
}

/// How frames get from one container to another on the same parent interface.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Switching {
    /// Frames are switched within the host.
    #[default]
    Bridge,
    /// Through the switch outside.
    Vepa,
    /// Frames don't get from one container to another.
    Private,
}

impl DriverOptions {
    /// Sets an option. Returns whether the driver has it.
    pub fn set(&mut self, driver: Driver, key: &str, value: &str) -> Result<bool, ParseError> {
        let fail = |example| {
            let why = "the option can't have this value";
            ParseError::new("network option", &format!("{key}={value}"), why, example)
        };
        let is_off = || match value.to_lowercase().as_str() {
            "true" | "t" | "1" => Ok(false),
            "false" | "f" | "0" => Ok(true),
            _ => Err(fail("true or false")),
        };
        match (driver, key.trim_start_matches("com.docker.network.")) {
            (_, "mtu" | "driver.mtu") => match value.parse() {
                Ok(mtu @ 68..=65535) => self.mtu = Some(mtu),
                _ => return Err(fail("1450, from 68 to 65535")),
            },
            (Driver::Bridge, "bridge.name") => self.bridge_name = Some(interface_name(value)?),
            (Driver::Bridge, "bridge.enable_icc") => self.isolated = is_off()?,
            (Driver::Bridge, "bridge.enable_ip_masquerade") => self.no_masquerade = is_off()?,
            (Driver::Bridge, "bridge.host_binding_ipv4") => {
                // As in Docker, 0.0.0.0 is the default, which includes IPv6.
                self.host_binding = (value != "0.0.0.0").then_some(address(value)?);
            }
            (_, "parent") if driver.is_direct() => self.parent = Some(interface_name(value)?),
            (Driver::Macvlan, "macvlan_mode") | (Driver::Ipvlan, "ipvlan_flag") => {
                self.switching = match value {
                    "bridge" => Switching::Bridge,
                    "vepa" => Switching::Vepa,
                    "private" => Switching::Private,
                    _ => return Err(fail("bridge, vepa or private")),
                }
            }
            (Driver::Ipvlan, "ipvlan_mode") if value == "l2" => {}
            (Driver::Ipvlan, "ipvlan_mode") => return Err(fail("l2, the only supported mode")),
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// What the driver options of a container's connection to a network ask for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InterfaceOptions {
    /// The name of the interface.
    pub name: Option<String>,
    /// Paths below /proc/sys, with `IFNAME` in place of the interface, and their values.
    pub sysctls: Vec<(String, String)>,
}

impl InterfaceOptions {
    /// The option for the name.
    pub const NAME: &str = "com.docker.network.endpoint.ifname";
    const SYSCTLS: &str = "com.docker.network.endpoint.sysctls";

    /// Reads the options, and refuses unknown ones.
    pub fn new(given: &BTreeMap<String, String>) -> Result<InterfaceOptions, ParseError> {
        let mut options = InterfaceOptions::default();
        for (key, value) in given {
            match key.as_str() {
                Self::NAME => options.name = Some(interface_name(value)?),
                Self::SYSCTLS => {
                    options.sysctls = value.split(',').map(sysctl).collect::<Result<_, _>>()?
                }
                _ => {
                    let why = "only an interface's name and sysctls can be set";
                    return Err(ParseError::new("driver option", key, why, Self::SYSCTLS));
                }
            }
        }
        Ok(options)
    }
}

fn sysctl(text: &str) -> Result<(String, String), ParseError> {
    let (name, value) = text.split_once('=').unwrap_or_default();
    match name.split(['.', '/']).collect::<Vec<_>>()[..] {
        // The docker command sends it in lower case.
        ["net", family, group, "IFNAME" | "ifname", setting] => Ok((
            format!("net/{family}/{group}/IFNAME/{setting}"),
            value.to_owned(),
        )),
        _ => Err(ParseError::new(
            "sysctl",
            text,
            "it is not a setting of the interface IFNAME",
            "net.ipv4.conf.IFNAME.log_martians=1",
        )),
    }
}

/// Stricter than the kernel, because the name becomes part of paths and firewall rules.
fn interface_name(name: &str) -> Result<String, ParseError> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    let why = match name {
        "." | ".." | "all" | "default" | "lo" => "it is reserved",
        _ if (1..=15).contains(&name.len()) && name.chars().all(is_plain) => {
            return Ok(name.to_owned());
        }
        _ => "it is not 1 to 15 letters, digits, '_', '.' and '-'",
    };
    Err(ParseError::new("interface name", name, why, "lan0"))
}
