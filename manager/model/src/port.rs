//! Published ports and their addresses.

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
    /// The only address of the nodes on which the port is published; empty for all. With mode
    /// `ingress` it must be a loopback address, and each node only answers itself.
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
    /// The mode `host` needs IPv4.
    #[error("with mode host, a port can be published only on an IPv4 address, not on {0}")]
    NotIpv4(String),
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
    /// Normalizes `host_ip`: `None` for all addresses, and no brackets.
    pub fn host_ip_of(text: &str) -> &str {
        match text.trim_matches(['[', ']']) {
            "0.0.0.0" | "::" => "",
            address => address,
        }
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

    /// Whether `other` already includes this port. All loopback addresses are the same here,
    /// because each node only answers itself on them.
    pub fn repeats(&self, other: &PortSpec) -> bool {
        let is_private =
            |port: &PortSpec| port.mode() != PublishMode::Host && !port.host_ip.is_empty();
        let there = PortSpec {
            host_ip: other.host_ip.clone(),
            ..self.clone()
        };
        there == *other && (self.host_ip == other.host_ip || is_private(self) && is_private(other))
    }

    /// Refuses an address on which the port can't be published.
    pub fn check_host_ip(&self) -> Result<(), HostIpError> {
        let text = self.host_ip.as_str();
        if text.is_empty() {
            return Ok(());
        }
        let address: std::net::IpAddr = text
            .parse()
            .map_err(|_| HostIpError::Invalid(text.to_owned()))?;
        match self.mode() {
            PublishMode::Host if address.is_ipv4() => Ok(()),
            PublishMode::Host => Err(HostIpError::NotIpv4(text.to_owned())),
            PublishMode::Ingress if address.is_loopback() => Ok(()),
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
