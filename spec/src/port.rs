//! Published and exposed ports.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ParseError;
use crate::fields::{FieldError, fields, needed};

/// What is wrong with a port.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PortError {
    /// This is not the number of a port.
    #[error("{0:?} is not a valid port: use a number from 1 to 65535")]
    Number(String),
    /// This range ends before it starts.
    #[error("the end of the range {0} is before its start")]
    Backwards(String),
    /// The lengths of the host's range and of the container's.
    #[error("{0} host ports can't be mapped to {1} container ports")]
    Lengths(u32, u32),
    /// The address is invalid.
    #[error("{0:?} is not an IP address")]
    Address(String),
    /// The protocol is unknown.
    #[error("the protocol {0:?} is not valid: use tcp, udp or sctp")]
    UnknownProtocol(String),
    /// The mode is unknown.
    #[error("the mode {0:?} is not valid: use ingress, host or http")]
    UnknownMode(String),
    /// A key of the long form is unknown.
    #[error("unknown key {0:?}")]
    UnknownKey(String),
    /// The port of the container is missing.
    #[error("target= is missing")]
    NoTarget,
    /// HTTP is combined with UDP or SCTP.
    #[error("mode http always uses tcp: remove protocol=")]
    HttpWithoutTcp,
    /// A container asks for SCTP.
    #[error("the protocol \"sctp\" is not supported: use tcp or udp")]
    SctpOfContainer,
    /// A container asks for the HTTP proxy.
    #[error("only services can have the mode http")]
    HttpOfContainer,
    /// A field is malformed.
    #[error(transparent)]
    Field(#[from] FieldError),
}

/// Ports that a container publishes on its host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortSpec {
    /// Where to listen; `None` is every address of the host, `0.0.0.0` every IPv4 address, and `::`
    /// every IPv6 address.
    pub host_ip: Option<IpAddr>,
    /// First and last port of the host; `None` for any free one.
    pub host_ports: Option<(u16, u16)>,
    /// First and last port of the container.
    pub container_ports: (u16, u16),
    /// The protocol of the ports: TCP or UDP.
    pub protocol: Protocol,
}

/// Ports that a service publishes: on every node, or on those that run its tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublishedPorts {
    /// A name for people.
    pub name: String,
    /// The mode, which says where the ports are published.
    pub mode: PublishMode,
    /// The addresses on which it is published, as in [`PortSpec::host_ip`].
    pub host_ip: Option<IpAddr>,
    /// First and last port of the nodes; `None` for any free one.
    pub host_ports: Option<(u16, u16)>,
    /// First and last port of the container.
    pub container_ports: (u16, u16),
    /// The protocol of the ports.
    pub protocol: Protocol,
}

/// Where the ports of a service are published.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PublishMode {
    /// The ports are published on every node.
    #[default]
    Ingress,
    /// The ports are published on the nodes that run the service's tasks.
    Host,
    /// The ports are published on every node, by the HTTP proxy.
    Http,
}

/// A protocol with ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// TCP.
    #[default]
    Tcp,
    /// UDP.
    Udp,
    /// SCTP, which only services publish.
    Sctp,
}

const EXAMPLE: &str = "8080:80, 127.0.0.1:8080:80, 8000-8010:8000-8010 or 53:53/udp";

impl PortSpec {
    /// Pairs of container port and host port; 0 is any free one. If there is a host range for a
    /// single container port, the first free port of it is used: see [`PortSpec::choices`].
    pub fn pairs(&self) -> impl Iterator<Item = (u16, u16)> {
        let (first, last) = self.container_ports;
        // The lengths are equal: the parser saw to it.
        let host = self.host_ports.map(|(host, _)| host);
        (first..=last).map(move |port| (host.map_or(0, |host| host + (port - first)), port))
    }

    /// The host ports to choose from, if there is a host range for one container port.
    pub fn choices(&self) -> Option<std::ops::RangeInclusive<u16>> {
        let (first, last) = self.host_ports?;
        (self.container_ports.0 == self.container_ports.1 && first != last).then_some(first..=last)
    }
}

impl FromStr for PortSpec {
    type Err = ParseError;

    /// Parses ports as for services, but refuses what only services can have.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        PortSpec::try_from(read(text)?).map_err(|why| ParseError::new("port", text, why, EXAMPLE))
    }
}

impl TryFrom<PublishedPorts> for PortSpec {
    type Error = PortError;

    fn try_from(ports: PublishedPorts) -> Result<Self, PortError> {
        let ports = check_lengths(ports)?;
        if ports.protocol == Protocol::Sctp {
            return Err(PortError::SctpOfContainer);
        }
        if ports.mode == PublishMode::Http {
            return Err(PortError::HttpOfContainer);
        }
        Ok(PortSpec {
            host_ip: ports.host_ip,
            host_ports: ports.host_ports,
            container_ports: ports.container_ports,
            protocol: ports.protocol,
        })
    }
}

impl PublishedPorts {
    /// Pairs of published port and container port; 0 is any free one. If there is a range for a
    /// single container port, all ports of the range lead to it, as in Docker.
    pub fn pairs(&self) -> Vec<(u16, u16)> {
        let (first, last) = self.container_ports;
        match self.host_ports {
            None => (first..=last).map(|port| (0, port)).collect(),
            Some((host, end)) if first == last => (host..=end).map(|host| (host, first)).collect(),
            Some((host, end)) => (host..=end).zip(first..=last).collect(),
        }
    }
}

impl FromStr for PublishedPorts {
    type Err = ParseError;

    /// Parses `[ADDRESS:][HOST_PORT[-LAST]:]PORT[-LAST][/PROTOCOL]`, or
    /// `published=8080,target=80,protocol=tcp,mode=host`.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        read(text)
    }
}

fn read(text: &str) -> Result<PublishedPorts, ParseError> {
    let read = if text.contains('=') {
        long(text)
    } else {
        short(text)
    };
    read.and_then(check_lengths)
        .map_err(|why| ParseError::new("port", text, why, EXAMPLE))
}

fn check_lengths(ports: PublishedPorts) -> Result<PublishedPorts, PortError> {
    match ports.host_ports {
        Some(host) if length(host) != length(ports.container_ports) => {
            match length(ports.container_ports) {
                1 => Ok(ports),
                wanted => Err(PortError::Lengths(length(host), wanted)),
            }
        }
        _ => Ok(ports),
    }
}

fn short(text: &str) -> Result<PublishedPorts, PortError> {
    let (ports, protocol) = protocol(text)?;
    let mut parts = ports.rsplitn(3, ':');
    let container_ports = range(parts.next().unwrap_or_default())?;
    let host_ports = host_range(parts.next().unwrap_or_default())?;
    let host_ip = address(parts.next().unwrap_or_default())?;
    Ok(PublishedPorts {
        name: String::new(),
        mode: PublishMode::default(),
        host_ip,
        host_ports,
        container_ports,
        protocol,
    })
}

fn long(text: &str) -> Result<PublishedPorts, PortError> {
    let mut ports = PublishedPorts {
        name: String::new(),
        mode: PublishMode::default(),
        host_ip: None,
        host_ports: None,
        container_ports: (0, 0),
        protocol: Protocol::default(),
    };
    for (key, value) in fields(text)? {
        let value = needed(&key, value)?;
        match key.as_str() {
            "name" => ports.name = value,
            "target" => ports.container_ports = range(&value)?,
            "published" => ports.host_ports = host_range(&value)?,
            "host-ip" => ports.host_ip = address(&value)?,
            "protocol" => ports.protocol = value.parse()?,
            "mode" => {
                ports.mode = match value.as_str() {
                    "ingress" => PublishMode::Ingress,
                    "host" => PublishMode::Host,
                    "http" => PublishMode::Http,
                    _ => {
                        return Err(PortError::UnknownMode(value));
                    }
                }
            }
            _ => return Err(PortError::UnknownKey(key)),
        }
    }
    if ports.container_ports == (0, 0) {
        return Err(PortError::NoTarget);
    }
    if ports.mode == PublishMode::Http && ports.protocol != Protocol::Tcp {
        return Err(PortError::HttpWithoutTcp);
    }
    Ok(ports)
}

/// The address that a port is published on; `None` if the text is empty.
pub fn address(text: &str) -> Result<Option<IpAddr>, PortError> {
    let address = match text.trim_matches(['[', ']']) {
        "" => return Ok(None),
        "localhost" => IpAddr::from(Ipv4Addr::LOCALHOST),
        bare => bare
            .parse()
            .map_err(|_| PortError::Address(text.to_owned()))?,
    };
    Ok(Some(address.to_canonical()))
}

fn host_range(text: &str) -> Result<Option<(u16, u16)>, PortError> {
    match text {
        "" | "0" => Ok(None),
        text => range(text).map(Some),
    }
}

/// An exposed port of the image or of `--expose`: `80`, `80/udp`, `8000-8010`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExposedPort {
    /// The first port.
    pub first: u16,
    /// The last port.
    pub last: u16,
    /// The protocol of the ports.
    pub protocol: Protocol,
}

impl FromStr for ExposedPort {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let fail =
            |why: PortError| ParseError::new("exposed port", text, why, "80, 53/udp or 8000-8010");
        let (ports, protocol) = protocol(text).map_err(fail)?;
        let (first, last) = range(ports).map_err(fail)?;
        Ok(ExposedPort {
            first,
            last,
            protocol,
        })
    }
}

impl fmt::Display for ExposedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            write!(f, "{}/{}", self.first, self.protocol)
        } else {
            write!(f, "{}-{}/{}", self.first, self.last, self.protocol)
        }
    }
}

impl FromStr for Protocol {
    type Err = PortError;

    fn from_str(text: &str) -> Result<Self, PortError> {
        match text.to_ascii_lowercase().as_str() {
            "tcp" => Ok(Protocol::Tcp),
            "udp" => Ok(Protocol::Udp),
            "sctp" => Ok(Protocol::Sctp),
            _ => Err(PortError::UnknownProtocol(text.to_owned())),
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Protocol::Tcp => "tcp",
            Protocol::Udp => "udp",
            Protocol::Sctp => "sctp",
        })
    }
}

fn protocol(text: &str) -> Result<(&str, Protocol), PortError> {
    match text.split_once('/') {
        None => Ok((text, Protocol::Tcp)),
        Some((ports, name)) => Ok((ports, name.parse()?)),
    }
}

/// `80` or `80-90`, as the first and the last port.
pub fn range(text: &str) -> Result<(u16, u16), PortError> {
    let port = |text: &str| match text.parse::<u16>() {
        Ok(port) if port > 0 && text.bytes().all(|b| b.is_ascii_digit()) => Ok(port),
        _ => Err(PortError::Number(text.to_owned())),
    };
    match text.split_once('-') {
        None => port(text).map(|port| (port, port)),
        Some((first, last)) => {
            let first = port(first)?;
            let last = port(last)?;
            if first <= last {
                Ok((first, last))
            } else {
                Err(PortError::Backwards(text.to_owned()))
            }
        }
    }
}

fn length((first, last): (u16, u16)) -> u32 {
    u32::from(last) - u32::from(first) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_ports_are_read() {
        fn check(text: &str, expected: Result<&str, &str>) {
            let read = text.parse::<PortSpec>();
            let shown = read.map(|spec| {
                let address = spec.host_ip.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
                let pairs = spec.pairs();
                pairs
                    .map(|(host, port)| format!("{address}:{host}->{port}/{}", spec.protocol))
                    .collect::<Vec<_>>()
                    .join(" ")
            });
            match (&shown, expected) {
                (Ok(shown), Ok(expected)) => assert_eq!(shown, expected, "{text:?}"),
                (Err(error), Err(expected)) => {
                    assert!(error.to_string().contains(expected), "{text:?}: {error}");
                }
                _ => panic!("{text:?}: {shown:?}, expected {expected:?}"),
            }
        }
        check("80", Ok("0.0.0.0:0->80/tcp"));
        check("8080:80", Ok("0.0.0.0:8080->80/tcp"));
        check("8080:80/udp", Ok("0.0.0.0:8080->80/udp"));
        check("8080:80/TCP", Ok("0.0.0.0:8080->80/tcp"));
        check("127.0.0.1:8080:80", Ok("127.0.0.1:8080->80/tcp"));
        check("localhost:8080:80", Ok("127.0.0.1:8080->80/tcp"));
        check("127.0.0.1::80", Ok("127.0.0.1:0->80/tcp"));
        check("127.0.0.1:0:80", Ok("127.0.0.1:0->80/tcp"));
        check("0.0.0.0:8080:80", Ok("0.0.0.0:8080->80/tcp"));
        check(
            "8000-8001:9000-9001",
            Ok("0.0.0.0:8000->9000/tcp 0.0.0.0:8001->9001/tcp"),
        );
        check("9000-9001", Ok("0.0.0.0:0->9000/tcp 0.0.0.0:0->9001/tcp"));
        check("8000-8005:80", Ok("0.0.0.0:8000->80/tcp"));
        check("65535:65535", Ok("0.0.0.0:65535->65535/tcp"));
        check("", Err("not a valid port"));
        check(":", Err("not a valid port"));
        check("80:", Err("not a valid port"));
        check("80:0", Err("not a valid port"));
        check("65536:80", Err("not a valid port"));
        check("+80:80", Err("not a valid port"));
        check("a:80", Err("not a valid port"));
        check("published=8080,target=80", Ok("0.0.0.0:8080->80/tcp"));
        check("1.2.3:80:80", Err("not an IP address"));
        check("8001-8000:80-81", Err("before its start"));
        check("8000-8001:80-82", Err("2 host ports can't be mapped to 3"));
        check("80:80/sctp", Err("use tcp or udp"));
        check("[::1]:80:80", Ok("::1:80->80/tcp"));
        check("[::]::80", Ok(":::0->80/tcp"));
        check("[::ffff:10.0.0.1]:80:80", Ok("10.0.0.1:80->80/tcp"));
        check("::1:80:80", Ok("::1:80->80/tcp"));
        check("target=80,mode=http", Err("only services"));
    }

    #[test]
    fn ports_of_services_are_read() {
        fn check(text: &str, expected: Result<&str, &str>) {
            let read = text.parse::<PublishedPorts>();
            let shown = read.map(|ports| {
                let address = ports.host_ip.map_or("*".to_owned(), |ip| ip.to_string());
                let pairs = ports.pairs().into_iter();
                let pairs = pairs.map(|(host, port)| format!("{host}->{port}"));
                let pairs = pairs.collect::<Vec<_>>().join(" ");
                format!("{address} {pairs} {} {:?}", ports.protocol, ports.mode)
            });
            match (&shown, expected) {
                (Ok(shown), Ok(expected)) => assert_eq!(shown, expected, "{text}"),
                (Err(error), Err(named)) => {
                    assert!(error.to_string().contains(named), "{text}: {error}");
                }
                _ => panic!("{text}: {shown:?}, expected {expected:?}"),
            }
        }
        check("80", Ok("* 0->80 tcp Ingress"));
        check("0:80", Ok("* 0->80 tcp Ingress"));
        check("53:53/UDP", Ok("* 53->53 udp Ingress"));
        check("8000-8001:90-91", Ok("* 8000->90 8001->91 tcp Ingress"));
        check("8000-8001:80", Ok("* 8000->80 8001->80 tcp Ingress"));
        check("127.0.0.1::80", Ok("127.0.0.1 0->80 tcp Ingress"));
        check("[::1]:8080:80", Ok("::1 8080->80 tcp Ingress"));
        check("[::]:8080:80", Ok(":: 8080->80 tcp Ingress"));
        check("0.0.0.0:8080:80", Ok("0.0.0.0 8080->80 tcp Ingress"));
        check(
            "published=8080,target=80,mode=host,host-ip=10.0.0.7",
            Ok("10.0.0.7 8080->80 tcp Host"),
        );
        check("published=0,target=80,mode=http", Ok("* 0->80 tcp Http"));
        check("target=9,protocol=sctp", Ok("* 0->9 sctp Ingress"));
        check("target=80,protocol=udp,mode=http", Err("always uses tcp"));
        check("here:8080:80", Err("not an IP address"));
        check("9-8", Err("before its start"));
        check("+80", Err("not a valid port"));
        check("80/icmp", Err("use tcp, udp or sctp"));
        check("published=80", Err("target="));
        check("target=80,mode=maybe", Err("use ingress, host or http"));
        check("target=80,color=red", Err("unknown"));
    }

    #[test]
    fn a_host_range_for_one_port_is_a_choice() {
        fn check(text: &str, expected: Option<(u16, u16)>) {
            let spec: PortSpec = text.parse().unwrap();
            assert_eq!(
                spec.choices().map(|r| (*r.start(), *r.end())),
                expected,
                "{text}"
            );
        }
        check("8000-8005:80", Some((8000, 8005)));
        check("8000:80", None);
        check("8000-8001:80-81", None);
    }

    #[test]
    fn exposed_ports_are_read() {
        fn check(text: &str, expected: Option<&str>) {
            let read = text.parse::<ExposedPort>().ok().map(|p| p.to_string());
            assert_eq!(read.as_deref(), expected, "{text:?}");
        }
        check("80", Some("80/tcp"));
        check("53/udp", Some("53/udp"));
        check("80-82/tcp", Some("80-82/tcp"));
        check("0", None);
        check("x", None);
    }
}
