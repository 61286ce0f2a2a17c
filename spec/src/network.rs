//! Networks, name servers and entries of /etc/hosts.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{AddrParseError, IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ParseError;
use crate::fields::{fields, pair};

/// Docker's name for the default network.
pub const DEFAULT_NETWORK: &str = "bridge";

/// The value of one `--network` option.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NetworkAttach {
    /// A network namespace with only a loopback interface.
    None,
    /// The host's network.
    Host,
    /// The network namespace of another container, by name or id.
    Container(String),
    /// A network, the default one included.
    Network(NetworkEndpoint),
}

/// How a network is joined.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkEndpoint {
    /// The network's name or id.
    pub network: String,
    /// Further names of the container on it.
    #[serde(default)]
    pub aliases: Vec<String>,
    /// Its address; `None` for the next free one.
    #[serde(default)]
    pub ip: Option<Ipv4Addr>,
    /// Its Ethernet address; `None` for one that follows from `ip`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mac: Option<MacAddress>,
    /// Its IPv6 address; `None` for a free one, if the network has IPv6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip6: Option<Ipv6Addr>,
    /// Further addresses, in 169.254.0.0/16 or fe80::/10.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub link_local_ips: Vec<IpAddr>,
    /// Its own names for other containers on the network.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<ContainerLink>,
    /// Driver options as given: see [`crate::network_driver::InterfaceOptions`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
}

impl NetworkEndpoint {
    /// A network without special options.
    pub fn new(network: impl Into<String>) -> Self {
        NetworkEndpoint {
            network: network.into(),
            ..NetworkEndpoint::default()
        }
    }
}

impl FromStr for NetworkAttach {
    type Err = ParseError;

    /// A name, `bridge`, `default`, `host`, `none`, `container:NAME`, or
    /// `name=NET,alias=NAME,ip=ADDRESS,mac-address=ADDRESS`.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let fail = |why: String| {
            ParseError::new(
                "network",
                text,
                why,
                "bridge, host, none, container:NAME, or name=NET,alias=NAME",
            )
        };
        match text {
            "" => return Err(fail("it is empty".to_owned())),
            "none" => return Ok(NetworkAttach::None),
            "host" => return Ok(NetworkAttach::Host),
            "default" => {
                let default = NetworkEndpoint::new(DEFAULT_NETWORK);
                return Ok(NetworkAttach::Network(default));
            }
            _ => {}
        }
        if let Some(container) = text.strip_prefix("container:") {
            return match container {
                "" => Err(fail("the container's name is missing".to_owned())),
                _ => Ok(NetworkAttach::Container(container.to_owned())),
            };
        }
        if !text.contains('=') {
            return Ok(NetworkAttach::Network(NetworkEndpoint::new(text)));
        }
        let mut endpoint = NetworkEndpoint::new("");
        for (key, value) in fields(text).map_err(|why| fail(why.into()))? {
            match value.as_deref().map(|value| (key.as_str(), value)) {
                Some(("name", name)) => endpoint.network = name.to_owned(),
                Some(("alias", alias)) if !alias.is_empty() => {
                    endpoint.aliases.push(alias.to_owned())
                }
                Some(("ip", ip)) => endpoint.ip = Some(address(ip)?),
                Some(("ip6", ip)) => endpoint.ip6 = Some(address(ip)?),
                Some(("link-local-ip", ip)) => endpoint.link_local_ips.push(address(ip)?),
                Some(("driver-opt", option)) => {
                    let option = pair(option).map_err(|why| fail(why.into()))?;
                    endpoint.options.extend([option]);
                }
                Some(("mac-address", mac)) => endpoint.mac = Some(mac.parse()?),
                _ => {
                    return Err(fail(format!(
                        "{key:?} is not name=, alias=, ip=, ip6=, link-local-ip=, driver-opt= or mac-address="
                    )));
                }
            }
        }
        if endpoint.network.is_empty() {
            Err(fail("name= is missing".to_owned()))
        } else {
            Ok(NetworkAttach::Network(endpoint))
        }
    }
}

/// Parses an IPv4 address, an IPv6 address, or either.
pub fn address<T: FromStr<Err = AddrParseError>>(text: &str) -> Result<T, ParseError> {
    let example = "10.20.0.5 for IPv4, or fd00::5 for IPv6";
    T::from_str(text).map_err(|why| ParseError::new("address", text, why.to_string(), example))
}

/// `--link CONTAINER[:ALIAS]`: a name that one container has for another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerLink {
    /// The name or ID of the other container.
    pub container: String,
    /// The name that resolves to it.
    pub alias: String,
}

impl FromStr for ContainerLink {
    type Err = ParseError;

    /// Parses `CONTAINER` or `CONTAINER:ALIAS`, and also `/db:/web/alias`, as `inspect` shows it.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (container, alias) = text.split_once(':').unwrap_or((text, text));
        let container = container.trim_start_matches('/').to_owned();
        let alias = alias.rsplit('/').next().unwrap_or_default().to_owned();
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        if container.is_empty() || alias.is_empty() || !alias.chars().all(is_plain) {
            let why = "it is not CONTAINER or CONTAINER:ALIAS";
            return Err(ParseError::new("link", text, why, "postgres:db"));
        }
        Ok(ContainerLink { container, alias })
    }
}

/// The Ethernet address of one interface: `02:42:ac:11:00:02`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MacAddress(pub [u8; 6]);

impl FromStr for MacAddress {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let fail = |why: &str| ParseError::new("MAC address", text, why, "02:42:ac:11:00:02");
        let byte = |digits: &str| {
            let is_byte =
                digits.len() == 2 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
            u8::from_str_radix(digits, 16).ok().filter(|_| is_byte)
        };
        let bytes: Option<Vec<u8>> = text.split([':', '-']).map(byte).collect();
        match bytes.and_then(|bytes| <[u8; 6]>::try_from(bytes).ok()) {
            None => Err(fail("it is not six pairs of hexadecimal digits")),
            Some([0, 0, 0, 0, 0, 0]) => Err(fail("it is zero")),
            Some([first, ..]) if first & 1 == 1 => Err(fail(
                "it is a multicast address, because its first byte is odd",
            )),
            Some(bytes) => Ok(MacAddress(bytes)),
        }
    }
}

/// `--add-host NAME:ADDRESS` (or `NAME=ADDRESS`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtraHost {
    /// The name.
    pub name: String,
    /// The address; `None` is `host-gateway`, the address at which the container reaches the host.
    pub address: Option<IpAddr>,
}

impl FromStr for ExtraHost {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let fail =
            |why: &str| ParseError::new("host", text, why, "db:10.0.0.5 or host:host-gateway");
        let (name, address) = text
            .split_once('=')
            .or_else(|| text.split_once(':'))
            .ok_or_else(|| fail("it has no address after a colon"))?;
        if name.is_empty() || name.contains(char::is_whitespace) {
            return Err(fail("the name is empty or has a space"));
        }
        if address == "host-gateway" {
            return Ok(ExtraHost {
                name: name.to_owned(),
                address: None,
            });
        }
        let bare = address.trim_start_matches('[').trim_end_matches(']');
        match bare.parse() {
            Ok(address) => Ok(ExtraHost {
                name: name.to_owned(),
                address: Some(address),
            }),
            Err(_) => Err(fail("the address is not an IP address or host-gateway")),
        }
    }
}

impl fmt::Display for ExtraHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address {
            Some(address) => write!(f, "{}:{address}", self.name),
            None => write!(f, "{}:host-gateway", self.name),
        }
    }
}

/// The address of a name server, as given with `--dns`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NameServer(pub IpAddr);

impl FromStr for NameServer {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text.parse() {
            Ok(address) => Ok(NameServer(address)),
            Err(_) => Err(ParseError::new(
                "name server",
                text,
                "it is not an IP address",
                "8.8.8.8",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mac_addresses_are_read() {
        fn check(text: &str, expected: Option<[u8; 6]>) {
            assert_eq!(text.parse().ok(), expected.map(MacAddress), "{text:?}");
        }
        check("02:42:AC:11:00:ff", Some([2, 0x42, 0xac, 0x11, 0, 0xff]));
        check("02-00-00-00-00-01", Some([2, 0, 0, 0, 0, 1]));
        check("02:00:00:00:00", None);
        check("02:00:00:00:00:+1", None);
        check("01:00:00:00:00:01", None);
        check("00:00:00:00:00:00", None);
    }

    #[test]
    fn networks_are_read() {
        fn check(text: &str, expected: Option<NetworkAttach>) {
            assert_eq!(text.parse().ok(), expected, "{text:?}");
        }
        check("none", Some(NetworkAttach::None));
        check("host", Some(NetworkAttach::Host));
        check(
            "bridge",
            Some(NetworkAttach::Network(NetworkEndpoint::new("bridge"))),
        );
        check(
            "default",
            Some(NetworkAttach::Network(NetworkEndpoint::new("bridge"))),
        );
        check(
            "shop",
            Some(NetworkAttach::Network(NetworkEndpoint::new("shop"))),
        );
        check(
            "container:db",
            Some(NetworkAttach::Container("db".to_owned())),
        );
        check(
            "name=shop,alias=db,alias=sql,ip=10.1.2.3",
            Some(NetworkAttach::Network(NetworkEndpoint {
                network: "shop".to_owned(),
                aliases: vec!["db".to_owned(), "sql".to_owned()],
                ip: Some(Ipv4Addr::new(10, 1, 2, 3)),
                ..NetworkEndpoint::default()
            })),
        );
        check("", None);
        check("container:", None);
        check("name=", None);
        check("alias=x", None);
        check("name=shop,ip=x", None);
        check("name=shop,color=red", None);
    }

    #[test]
    fn hosts_are_read() {
        fn check(text: &str, expected: Option<(&str, Option<&str>)>) {
            let read = text
                .parse::<ExtraHost>()
                .ok()
                .map(|h| (h.name, h.address.map(|a| a.to_string())));
            let expected = expected.map(|(n, a)| (n.to_owned(), a.map(str::to_owned)));
            assert_eq!(read, expected, "{text:?}");
        }
        check("db:10.0.0.5", Some(("db", Some("10.0.0.5"))));
        check("db=10.0.0.5", Some(("db", Some("10.0.0.5"))));
        check("six:::1", Some(("six", Some("::1"))));
        check("six:[::1]", Some(("six", Some("::1"))));
        check("gw:host-gateway", Some(("gw", None)));
        check("db", None);
        check(":1.2.3.4", None);
        check("db:nowhere", None);
    }
}
