//! Published ports and their addresses.

use std::net::IpAddr;

use spec::port::{self, PublishedPorts};

/// A published port.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Message)]
pub struct PortSpec {
    /// A name for people.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The protocol of the port.
    #[prost(enumeration = "PortProtocol", tag = "2")]
    pub protocol: i32,
    /// Port of the container.
    #[prost(uint32, tag = "3")]
    pub target: u32,
    /// Port of the nodes; 0 for one that the managers choose.
    #[prost(uint32, tag = "4")]
    pub published: u32,
    /// Whether the port is published on every node, or where the task is.
    #[prost(enumeration = "PublishMode", tag = "5")]
    pub mode: i32,
    /// The address of the nodes on which the port is published: empty for all, `0.0.0.0` for those
    /// of IPv4, and `::` for those of IPv6. With mode `ingress`, another one must be a loopback
    /// address, and each node only answers itself.
    #[prost(string, tag = "6")]
    pub host_ip: String,
}

/// Protocol of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum PortProtocol {
    /// TCP.
    Tcp = 0,
    /// UDP.
    Udp = 1,
    /// SCTP.
    Sctp = 2,
}

/// Where a port is published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum PublishMode {
    /// The port is published on every node.
    Ingress = 0,
    /// The port is published on the node of each task.
    Host = 1,
    /// The port is published on every node, by a proxy that understands HTTP.
    Http = 2,
}

/// An address that a port can't be published on.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HostIpError {
    /// It is not an address.
    #[error("`{0}` is not an IP address")]
    Invalid(String),
    /// The mode `ingress` needs a loopback address.
    #[error(
        "a port of every node can be published only on all addresses or on 127.0.0.1: use mode host to publish on {0} of the task's node"
    )]
    NotLoopback(String),
    /// The mode `http` takes no address.
    #[error(
        "with mode http, a port is published on all addresses of the nodes, not only on {0}: use mode ingress or host"
    )]
    Http(String),
}

impl PortSpec {
    /// Returns the address in `host_ip`; `None` for all addresses of both families.
    pub fn address(&self) -> Option<IpAddr> {
        self.host_ip.parse().ok()
    }

    /// Returns the address as it is written before a port: `10.0.0.7`, or `[::1]`.
    pub fn written_address(&self) -> Option<String> {
        Some(match self.address()? {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => format!("[{address}]"),
        })
    }

    /// Converts the notation that people write, which may contain ranges, to one entry for each
    /// port.
    pub fn all_of(requested: &PublishedPorts) -> Result<Vec<PortSpec>, HostIpError> {
        let host_ip = requested.host_ip.map(|address| address.to_string());
        let port = |(published, target): (u16, u16)| PortSpec {
            name: requested.name.clone(),
            protocol: PortProtocol::from(requested.protocol).into(),
            target: target.into(),
            published: published.into(),
            mode: match requested.mode {
                port::PublishMode::Ingress => PublishMode::Ingress,
                port::PublishMode::Host => PublishMode::Host,
                port::PublishMode::Http => PublishMode::Http,
            }
            .into(),
            host_ip: host_ip.clone().unwrap_or_default(),
        };
        let ports: Vec<PortSpec> = requested.pairs().into_iter().map(port).collect();
        ports.iter().try_for_each(PortSpec::check_host_ip)?;
        Ok(ports)
    }

    /// Whether `other` already includes this port.
    pub fn repeats(&self, other: &PortSpec) -> bool {
        let there = PortSpec {
            host_ip: other.host_ip.clone(),
            ..self.clone()
        };
        let is_covered = match (self.address(), other.address()) {
            (own, None) => own.is_none_or(|own| own.is_unspecified()),
            (None, Some(_)) => false,
            // Each node answers itself on all loopback addresses of a family.
            (Some(own), Some(theirs)) if self.mode() == PublishMode::Ingress => {
                own.is_ipv4() == theirs.is_ipv4() && own.is_loopback() == theirs.is_loopback()
            }
            (Some(own), Some(theirs)) => own == theirs,
        };
        there == *other && is_covered
    }

    /// Whether one service can publish both ports under the same number.
    pub fn fits_beside(&self, other: &PortSpec) -> bool {
        let (Some(own), Some(theirs)) = (self.address(), other.address()) else {
            return false;
        };
        let families_differ = own.is_ipv4() != theirs.is_ipv4();
        match (self.mode(), other.mode()) {
            (PublishMode::Host, PublishMode::Host) => {
                families_differ
                    || own != theirs && !own.is_unspecified() && !theirs.is_unspecified()
            }
            // The nodes balance a number, whichever family a client has.
            (PublishMode::Ingress, PublishMode::Ingress) => {
                families_differ && self.target == other.target
            }
            _ => false,
        }
    }

    /// Refuses an address on which the port can't be published.
    pub fn check_host_ip(&self) -> Result<(), HostIpError> {
        let text = self.host_ip.as_str();
        if text.is_empty() {
            return Ok(());
        }
        let address: IpAddr = text
            .parse()
            .map_err(|_| HostIpError::Invalid(text.to_owned()))?;
        match self.mode() {
            PublishMode::Host => Ok(()),
            PublishMode::Ingress if address.is_loopback() || address.is_unspecified() => Ok(()),
            PublishMode::Ingress => Err(HostIpError::NotLoopback(text.to_owned())),
            PublishMode::Http => Err(HostIpError::Http(text.to_owned())),
        }
    }
}

impl From<port::Protocol> for PortProtocol {
    fn from(protocol: port::Protocol) -> PortProtocol {
        match protocol {
            port::Protocol::Tcp => PortProtocol::Tcp,
            port::Protocol::Udp => PortProtocol::Udp,
            port::Protocol::Sctp => PortProtocol::Sctp,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(text: &str) -> PortSpec {
        PortSpec::all_of(&text.parse().unwrap()).unwrap().remove(0)
    }

    #[test]
    fn two_ports_of_one_number_repeat_each_other_or_fit_or_collide() {
        let host = |address| format!("mode=host,published=80,target=80,host-ip={address}");
        for (first, second, expected) in [
            ("80:80", "0.0.0.0:80:80", "repeats"),
            ("80:80", "127.0.0.1:80:80", "collides"),
            ("127.0.0.1:80:80", "127.0.0.2:80:80", "repeats"),
            ("0.0.0.0:80:80", "[::]:80:80", "fits"),
            ("0.0.0.0:80:80", "[::1]:80:80", "fits"),
            ("127.0.0.1:80:80", "[::1]:80:80", "fits"),
            ("0.0.0.0:80:80", "127.0.0.1:80:80", "collides"),
            ("0.0.0.0:80:80", "[::]:80:81", "collides"),
            ("0.0.0.0:80:80", &host("::"), "collides"),
            (&host("0.0.0.0"), &host("::"), "fits"),
            (&host("10.0.0.7"), &host("10.0.0.8"), "fits"),
            (&host("10.0.0.7"), &host("0.0.0.0"), "collides"),
        ] {
            let found = if port(second).repeats(&port(first)) {
                "repeats"
            } else if port(second).fits_beside(&port(first)) {
                "fits"
            } else {
                "collides"
            };
            assert_eq!(found, expected, "{first} and {second}");
        }
    }
}
