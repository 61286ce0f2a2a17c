//! The subnets of a network of one host.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::ParseError;
use crate::network::address;

/// A subnet, and how its addresses are used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subnet {
    /// The range of all addresses of the subnet.
    pub cidr: IpNet,
    /// The address of the router, if one is chosen.
    pub gateway: Option<IpAddr>,
    /// The part that automatic addresses come from; `None` for all of it.
    pub ip_range: Option<IpNet>,
    /// Addresses that no container gets, by name.
    pub aux_addresses: BTreeMap<String, IpAddr>,
}

impl Subnet {
    /// A subnet without further settings.
    pub fn new(cidr: impl Into<IpNet>) -> Subnet {
        Subnet {
            cidr: cidr.into(),
            gateway: None,
            ip_range: None,
            aux_addresses: BTreeMap::new(),
        }
    }

    /// The chosen gateway, or else the first address.
    pub fn router(&self) -> IpAddr {
        self.gateway.unwrap_or(match self.cidr.network() {
            IpAddr::V4(own) => Ipv4Addr::from(own.to_bits() | 1).into(),
            IpAddr::V6(own) => Ipv6Addr::from(own.to_bits() | 1).into(),
        })
    }

    /// Whether a container may ask for this address.
    pub fn allows(&self, address: IpAddr) -> bool {
        self.has_host(address)
            && address != self.router()
            && self.aux_addresses.values().all(|aux| *aux != address)
    }

    /// Whether a container may get this address without asking for it.
    pub fn offers(&self, address: IpAddr) -> bool {
        self.allows(address) && self.ip_range.is_none_or(|range| range.contains(&address))
    }

    fn has_host(&self, address: IpAddr) -> bool {
        let is_broadcast = address.is_ipv4() && address == self.cidr.broadcast();
        self.cidr.contains(&address) && address != self.cidr.network() && !is_broadcast
    }
}

/// The settings of subnets as people write them. Each belongs to the subnet that contains it.
#[derive(Debug, Clone, Default)]
pub struct SubnetKeys {
    /// The values of `--subnet`.
    pub subnets: Vec<String>,
    /// The values of `--gateway`.
    pub gateways: Vec<String>,
    /// The values of `--ip-range`.
    pub ip_ranges: Vec<String>,
    /// `--aux-address`: names with their addresses.
    pub aux_addresses: Vec<(String, String)>,
}

impl SubnetKeys {
    /// Converts the settings to subnets, or says which one fits none.
    pub fn check(&self) -> Result<Vec<Subnet>, ParseError> {
        const NO_PLACE: &str = "it is in none of the subnets, or its subnet has one already";
        let mut all = Vec::new();
        for text in &self.subnets {
            all.push(Subnet::new(cidr("subnet", text)?));
        }
        for text in &self.gateways {
            let gateway = address(text)?;
            match all.iter_mut().find(|subnet| subnet.has_host(gateway)) {
                Some(subnet) if subnet.gateway.is_none() => subnet.gateway = Some(gateway),
                _ => return Err(ParseError::new("gateway", text, NO_PLACE, "10.20.0.1")),
            }
        }
        for text in &self.ip_ranges {
            let range = cidr("IP range", text)?;
            match all.iter_mut().find(|subnet| subnet.cidr.contains(&range)) {
                Some(subnet) if subnet.ip_range.is_none() => subnet.ip_range = Some(range),
                _ => return Err(ParseError::new("IP range", text, NO_PLACE, "10.20.0.0/25")),
            }
        }
        for (name, text) in &self.aux_addresses {
            let fail = |why| ParseError::new("auxiliary address", text, why, "nas=10.20.0.5");
            let aux = address(text)?;
            let subnet = all.iter_mut().find(|subnet| subnet.cidr.contains(&aux));
            let subnet = subnet.ok_or_else(|| fail("it is in none of the subnets"))?;
            if subnet.aux_addresses.insert(name.clone(), aux).is_some() {
                return Err(fail("its name is given twice"));
            }
        }
        Ok(all)
    }
}

fn cidr(what: &'static str, text: &str) -> Result<IpNet, ParseError> {
    text.parse()
        .map_err(|_| ParseError::new(what, text, "it is not ADDRESS/LENGTH", "10.20.0.0/24"))
}
