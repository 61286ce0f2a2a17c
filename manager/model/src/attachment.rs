//! The networks that the tasks of a service are attached to.

use std::collections::BTreeMap;

use spec::ParseError;
use spec::network::{NetworkEndpoint, address};
use spec::network_driver::{Driver, InterfaceOptions};
use spec::subnet::{Subnet, SubnetKeys};

/// A network that tasks are attached to.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct NetworkAttachment {
    /// Name or id of the network; `host` and `none` are those of the node.
    #[prost(string, tag = "1")]
    pub network: String,
    /// Further names on it.
    #[prost(string, repeated, tag = "2")]
    pub aliases: Vec<String>,
    /// Whether the name that the service has in its files is left out there.
    #[prost(bool, tag = "3")]
    pub hides_service_name: bool,
    /// The network with the highest number has the default route. Of equal ones, the first does.
    #[prost(int64, tag = "4")]
    pub gateway_priority: i64,
    /// The MAC address of the container there.
    #[prost(string, optional, tag = "5")]
    pub mac_address: Option<String>,
    /// The IPv6 address of the container there. On a network of the cluster it can't be chosen.
    #[prost(string, optional, tag = "6")]
    pub ipv6_address: Option<String>,
    /// Further addresses, in 169.254.0.0/16 or fe80::/10.
    #[prost(string, repeated, tag = "7")]
    pub link_local_ips: Vec<String>,
    /// The name and the sysctls of the interface: see [`InterfaceOptions`].
    #[prost(btree_map = "string, string", tag = "8")]
    pub options: BTreeMap<String, String>,
}

impl NetworkAttachment {
    /// Returns an attachment without special settings.
    pub fn new(network: impl Into<String>) -> Self {
        NetworkAttachment {
            network: network.into(),
            ..NetworkAttachment::default()
        }
    }

    /// Returns how a container joins the network, or says which setting is invalid.
    pub fn endpoint(&self) -> Result<NetworkEndpoint, ParseError> {
        InterfaceOptions::new(&self.options)?;
        let link_local_ips = self.link_local_ips.iter().map(|text| address(text));

        Ok(NetworkEndpoint {
            aliases: self.aliases.clone(),
            mac: self.mac_address.as_deref().map(str::parse).transpose()?,
            ip6: self.ipv6_address.as_deref().map(address).transpose()?,
            link_local_ips: link_local_ips.collect::<Result<_, _>>()?,
            options: self.options.clone(),
            ..NetworkEndpoint::new(&self.network)
        })
    }
}

/// An attachment to a network that only the task's node has, such as a macvlan network. The
/// managers give it no addresses and no names.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct NodeAttachment {
    /// The name of the network, and the settings of the container there.
    #[prost(message, required, tag = "1")]
    pub attachment: NetworkAttachment,
    /// The IPv4 address of the container there.
    #[prost(string, optional, tag = "2")]
    pub ipv4_address: Option<String>,
    /// The network that the node creates for its tasks; `None` if it must exist already.
    #[prost(message, optional, tag = "3")]
    pub network: Option<NodeNetwork>,
}

impl NodeAttachment {
    /// Returns how a container joins the network, or says which setting is invalid.
    pub fn endpoint(&self) -> Result<NetworkEndpoint, ParseError> {
        Ok(NetworkEndpoint {
            ip: self.ipv4_address.as_deref().map(address).transpose()?,
            ..self.attachment.endpoint()?
        })
    }
}

/// A network of one node, in the notations of `minictl network create`.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct NodeNetwork {
    /// The driver: `macvlan` or `ipvlan`.
    #[prost(string, tag = "1")]
    pub driver: String,
    /// The options of the driver, such as `parent`.
    #[prost(btree_map = "string, string", tag = "2")]
    pub options: BTreeMap<String, String>,
    /// The subnets.
    #[prost(string, repeated, tag = "3")]
    pub subnets: Vec<String>,
    /// The routers of the subnets.
    #[prost(string, repeated, tag = "4")]
    pub gateways: Vec<String>,
    /// The parts of the subnets that automatic addresses come from.
    #[prost(string, repeated, tag = "5")]
    pub ip_ranges: Vec<String>,
    /// The addresses that no container gets, by name.
    #[prost(btree_map = "string, string", tag = "6")]
    pub aux_addresses: BTreeMap<String, String>,
    /// Whether it has IPv6.
    #[prost(bool, tag = "7")]
    pub ipv6: bool,
    /// Whether it has no way out.
    #[prost(bool, tag = "8")]
    pub internal: bool,
    /// The labels of the network.
    #[prost(btree_map = "string, string", tag = "9")]
    pub labels: BTreeMap<String, String>,
}

impl NodeNetwork {
    /// Parses the driver and the subnets.
    pub fn parse(&self) -> Result<(Driver, Vec<Subnet>), ParseError> {
        let keys = SubnetKeys {
            subnets: self.subnets.clone(),
            gateways: self.gateways.clone(),
            ip_ranges: self.ip_ranges.clone(),
            aux_addresses: self.aux_addresses.clone().into_iter().collect(),
        };
        Ok((self.driver.parse()?, keys.check()?))
    }
}
