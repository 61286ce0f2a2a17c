//! Networks, and which of them a service is attached to.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnet::{IpNet, Ipv4Net};
use model::{NetworkAttachment, NetworkSpec, StackSpec};
use spec::network::MacAddress;
use spec::suggest::did_you_mean;

use super::names::full;
use super::tables::Tables;
use crate::error::Result;
use crate::host::{self, Owner};
use crate::resolve::DEFAULT_NETWORK;
use crate::values;
use crate::view::{Fields, ValueLocation, View};

pub(super) struct Networks(BTreeMap<String, Network>);

struct Network {
    name: String,
    /// `None` for an external network.
    spec: Option<NetworkSpec>,
    /// Its first IPv4 subnet, the only one that it has on one host.
    subnet: Option<Ipv4Net>,
    /// The address of the host in it. Only one host follows it.
    gateway: Option<Ipv4Addr>,
    used: Cell<bool>,
    /// Why no service can be attached to it.
    refused: Option<(ValueLocation, String)>,
}

impl Networks {
    pub(super) fn read(section: Option<View<'_>>, stack: &str) -> Result<Networks> {
        let mut networks = BTreeMap::new();
        let entries = match &section {
            Some(section) => section.entries()?,
            None => Vec::new(),
        };
        for (key, view) in entries {
            networks.insert(key.text.clone(), network(&key.text, &view, stack)?);
        }
        Ok(Networks(networks))
    }

    /// The MAC addresses in the `networks` of a service, by the name of the network.
    pub(super) fn mac_addresses(&self, view: &View<'_>) -> Result<BTreeMap<String, MacAddress>> {
        let mut found = BTreeMap::new();
        for (key, view) in view.entries()? {
            if let Some(network) = self.0.get(&key.text)
                && !view.node.is_null()
                && let Some(address) = view.fields()?.maybe("mac_address", View::parse)?
            {
                found.insert(network.name.clone(), address);
            }
        }
        Ok(found)
    }

    /// The networks that a service uses, except the predefined ones.
    pub(super) fn of_host(self) -> Vec<host::Network> {
        let used = self.0.into_iter().filter(|(_, network)| {
            network.used.get() && !matches!(network.name.as_str(), "host" | "none" | "bridge")
        });
        let network = |(key, network): (String, Network)| {
            let external = network.spec.is_none();
            let NetworkSpec {
                name: _,
                labels,
                internal,
                options,
                // Only for a cluster.
                subnets: _,
                attachable: _,
                ipv6: _,
                encrypted: _,
            } = network.spec.unwrap_or_default();
            host::Network {
                key,
                name: network.name,
                external,
                internal,
                subnet: network.subnet,
                gateway: network.gateway,
                labels,
                options,
            }
        };
        used.map(network).collect()
    }

    /// The networks that the stack creates and that a service uses.
    pub(super) fn used(self) -> Vec<NetworkSpec> {
        let used = self.0.into_values().filter(|network| network.used.get());
        let specs = used.filter_map(|network| network.spec);
        let by_name: BTreeMap<String, NetworkSpec> =
            specs.map(|spec| (spec.name.clone(), spec)).collect();
        by_name.into_values().collect()
    }
}

/// Whether a service uses the host's network, or none.
pub(super) fn is_of_node(attachments: &[NetworkAttachment]) -> bool {
    attachments
        .iter()
        .any(|attachment| matches!(attachment.network.as_str(), "host" | "none"))
}

/// The networks of a service, and its fixed addresses. Its short name is an alias on each network.
pub(super) fn attachments(
    fields: &Fields<'_>,
    short: &str,
    tables: &Tables<'_>,
) -> Result<(Vec<NetworkAttachment>, BTreeMap<String, String>)> {
    let mut addresses = BTreeMap::new();
    let networks = fields.get("networks");
    if let Some(view) = fields.get("network_mode") {
        if networks.is_some() {
            return Err(view.fault("a service can't have both `networks` and `network_mode`"));
        }
        return Ok((of_mode(&view)?, addresses));
    }
    let Some(networks) = networks else {
        return Ok((Vec::new(), addresses));
    };
    let mut attachments = Vec::new();
    for (key, view) in networks.entries()? {
        let known = &tables.networks.0;
        let Some(network) = known.get(&key.text) else {
            let hint = did_you_mean(&key.text, known.keys().map(String::as_str));
            let why = format!(
                "network `{}` does not exist: add it to `networks` at the top level{hint}",
                key.text
            );
            return Err(crate::error::Fault::new(key.at, &view.path, why));
        };
        if let Some((location, why)) = &network.refused {
            return Err(location.fault(why));
        }
        network.used.set(true);
        let mut aliases = vec![short.to_owned()];
        if !view.node.is_null() {
            let (own, address) = own_names(&view)?;
            for alias in own {
                if !aliases.contains(&alias) {
                    aliases.push(alias);
                }
            }
            addresses.extend(address.map(|address| (network.name.clone(), address)));
        }
        attachments.push(NetworkAttachment {
            network: network.name.clone(),
            aliases,
        });
    }
    attachments.sort_by(|a, b| a.network.cmp(&b.network));
    attachments.dedup_by(|a, b| a.network == b.network);
    Ok((attachments, addresses))
}

fn of_mode(view: &View<'_>) -> Result<Vec<NetworkAttachment>> {
    let text = view.text()?;
    if Owner::parse(text).is_some() {
        if view.on_host() {
            // It is in the options for one host.
            return Ok(Vec::new());
        }
        return Err(view.fault(
            "tasks of a cluster can't share a network namespace, because they may run on different nodes; connect both services to the same network",
        ));
    }
    let network = match view.on_host() {
        // `bridge`, or any other network of the host.
        true => text,
        false => view.choice(&[("host", "host"), ("none", "none")])?,
    };
    Ok(vec![NetworkAttachment {
        network: network.to_owned(),
        aliases: Vec::new(),
    }])
}

/// The aliases of a service on a network, and its fixed address.
fn own_names(view: &View<'_>) -> Result<(Vec<String>, Option<String>)> {
    let fields = view.fields()?;
    let aliases = fields.or_default("aliases", View::strings)?;
    let address = fields
        .maybe("ipv4_address", ipv4)?
        .map(|address| address.to_string());
    const ADDRESS: &str = "only an IPv4 address can be set, with `ipv4_address`; services reach each other by name over IPv6 too";
    fields.refuse(&[("ipv6_address", ADDRESS), ("link_local_ips", ADDRESS)])?;
    match view.on_host() {
        true => drop(fields.get("mac_address")),
        false => {
            fields.unsupported(&[("mac_address", "MAC addresses are assigned by the cluster")])
        }
    }
    fields.unsupported(&[
        ("driver_opts", "driver options are not supported"),
        ("priority", "the order of networks can't be set"),
        ("gw_priority", "the order of networks can't be set"),
        ("interface_name", "interface names can't be set"),
    ]);
    fields.finish()?;
    Ok((aliases, address))
}

fn ipv4(view: &View<'_>) -> Result<Ipv4Addr> {
    view.read(|text| {
        text.parse()
            .map_err(|_| format!("`{text}` is not an IPv4 address"))
    })
}

fn network(short: &str, view: &View<'_>, stack: &str) -> Result<Network> {
    let plain = NetworkSpec {
        name: full(stack, short),
        labels: StackSpec::labels(stack),
        ..NetworkSpec::default()
    };
    if view.node.is_null() {
        return Ok(own(plain));
    }
    let fields = view.fields()?;
    let external = fields.or_default("external", View::boolean)?;
    let name = fields.maybe("name", View::string)?;
    let driver = fields.get("driver");
    let mut options = fields.or_default("driver_opts", View::pairs)?;
    let mut labels = fields.or_default("labels", View::pairs)?;
    labels.extend(StackSpec::labels(stack));
    let encrypted = options.remove("encrypted");
    let (subnets, gateway) = fields.or_default("ipam", ipam)?;
    let subnet = subnets.iter().find_map(|subnet| match subnet {
        IpNet::V4(subnet) => Some(*subnet),
        IpNet::V6(_) => None,
    });
    let spec = NetworkSpec {
        name: name.clone().unwrap_or(plain.name),
        labels,
        internal: fields.or_default("internal", View::boolean)?,
        attachable: fields.or_default("attachable", View::boolean)?,
        ipv6: fields.or_default("enable_ipv6", View::boolean)?,
        subnets: subnets.iter().map(IpNet::to_string).collect(),
        // Unknown values count as true: encryption is the safe choice.
        encrypted: encrypted
            .is_some_and(|text| text.is_empty() || values::boolean(&text) != Ok(false)),
        options,
    };
    if let Some(ipv4) = fields.get("enable_ipv4")
        && !ipv4.boolean()?
    {
        ipv4.warn("IPv4 can't be disabled");
    }
    if spec.ipv6 && view.on_host() {
        fields.unsupported(&[("enable_ipv6", "networks of one host have only IPv4")]);
    }
    fields.finish()?;
    if external {
        let name = name.unwrap_or_else(|| short.to_owned());
        if name == "bridge" && !view.on_host() {
            view.warn("the `bridge` network of a node is not available in a cluster: the stack's default network is used instead");
            return Ok(own(NetworkSpec {
                name: full(stack, DEFAULT_NETWORK),
                labels: StackSpec::labels(stack),
                ..NetworkSpec::default()
            }));
        }
        return Ok(existing(name));
    }
    if let Some(driver) = driver {
        match driver.text()? {
            // Both mean a network on which the services reach each other.
            "overlay" | "bridge" => {}
            text @ ("host" | "none") => return Ok(existing(text.to_owned())),
            text @ ("macvlan" | "ipvlan") => {
                let why = format!(
                    "network driver `{text}` is not supported: services get no addresses in the nodes' own network; publish their `ports`, or use `network_mode: host`"
                );
                return Ok(Network {
                    refused: Some((driver.location(), why)),
                    ..own(spec)
                });
            }
            text if view.on_host() => driver.warn(format!(
                "network driver `{text}` is not supported: the network is created as a bridge"
            )),
            text => driver.warn(format!(
                "network driver `{text}` is not supported: the network is created as an overlay network"
            )),
        }
    }
    Ok(Network {
        subnet,
        gateway,
        ..own(spec)
    })
}

/// A network that is there without the stack.
fn existing(name: String) -> Network {
    Network {
        name,
        spec: None,
        subnet: None,
        gateway: None,
        used: Cell::default(),
        refused: None,
    }
}

fn own(spec: NetworkSpec) -> Network {
    let name = spec.name.clone();
    Network {
        spec: Some(spec),
        ..existing(name)
    }
}

/// The subnets, and on one host the gateway.
fn ipam(view: &View<'_>) -> Result<(Vec<IpNet>, Option<Ipv4Addr>)> {
    let fields = view.fields()?;
    if let Some(driver) = fields.get("driver")
        && driver.text()? != "default"
    {
        driver.warn("addresses are assigned automatically");
    }
    fields.unsupported(&[("options", "addresses are assigned automatically")]);
    let (mut subnets, mut gateway) = (Vec::new(), None);
    for range in fields.or_default("config", View::items)? {
        let fields = range.fields()?;
        if let Some(subnet) = fields.get("subnet") {
            subnets.push(cidr(&subnet)?);
        }
        const GIVEN: &str =
            "only `subnet` is supported; addresses within it are assigned automatically";
        match fields.get("gateway") {
            Some(view) if view.on_host() && !view.text()?.contains(':') => {
                gateway = Some(ipv4(&view)?)
            }
            _ => fields.unsupported(&[("gateway", GIVEN)]),
        }
        fields.unsupported(&[("ip_range", GIVEN), ("aux_addresses", GIVEN)]);
        fields.finish()?;
    }
    fields.finish()?;
    Ok((subnets, gateway))
}

fn cidr(view: &View<'_>) -> Result<IpNet> {
    view.read(|text| {
        text.parse()
            .map_err(|_| format!("`{text}` is not a valid subnet: use a range such as 10.5.0.0/16"))
    })
}
