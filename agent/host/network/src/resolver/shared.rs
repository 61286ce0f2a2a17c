//! Names on networks that this host shares with others. The caller writes them into one file, which
//! the server watches.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

/// Names on networks that this host shares with others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedNames {
    /// The names of each network, by network ID.
    pub networks: BTreeMap<String, NetworkNames>,
}

/// The names of one of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkNames {
    /// The network's name, which may follow each of the others.
    pub network: String,
    /// The whole range of the network. Reverse lookups in it are never forwarded.
    pub subnet: Ipv4Net,
    /// The addresses of each name, in lower case. One that has none is known, and nothing serves it
    /// now.
    pub names: BTreeMap<String, BTreeSet<Ipv4Addr>>,
    /// For each name that lists the endpoints of a service, those that are still starting.
    #[serde(default)]
    pub starting: BTreeMap<String, BTreeSet<Ipv4Addr>>,
    /// The name of each address, except those that are starting.
    pub addresses: BTreeMap<Ipv4Addr, String>,
    /// The IPv6 address for each IPv4 address that has one.
    #[serde(default)]
    pub ipv6: BTreeMap<Ipv4Addr, Ipv6Addr>,
}

impl NetworkNames {
    /// The addresses of a name, with or without the network's behind it.
    pub(crate) fn find(&self, name: &str) -> Option<&BTreeSet<Ipv4Addr>> {
        let short = || {
            let head = name.strip_suffix(self.network.to_ascii_lowercase().as_str())?;
            self.names.get(head.strip_suffix('.')?)
        };
        self.names.get(name).or_else(short)
    }

    /// The endpoints that a name lists, with those that are starting. A name with a virtual address
    /// lists none.
    pub(crate) fn peers(&self, name: &str) -> Option<BTreeSet<Ipv4Addr>> {
        let listed = self.names.get(name)?;
        let starting = self.starting.get(name);
        Some(
            starting
                .map(|starting| listed | starting)
                .unwrap_or_default(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_with_and_without_their_network() {
        let address = BTreeSet::from([Ipv4Addr::new(10, 9, 0, 5)]);
        let names = NetworkNames {
            network: "Front".to_owned(),
            starting: Default::default(),
            subnet: "10.9.0.0/16".parse().unwrap(),
            names: [("web", address.clone()), ("tasks.web", BTreeSet::new())]
                .map(|(name, addresses)| (name.to_owned(), addresses))
                .into(),
            addresses: BTreeMap::new(),
            ipv6: BTreeMap::new(),
        };
        let check = |name: &str, expected: Option<usize>| {
            assert_eq!(names.find(name).map(BTreeSet::len), expected, "{name}")
        };
        check("web", Some(1));
        check("web.front", Some(1));
        check("tasks.web", Some(0));
        check("tasks.web.front", Some(0));
        check("webfront", None);
        check("front", None);
        check("db", None);
    }
}
