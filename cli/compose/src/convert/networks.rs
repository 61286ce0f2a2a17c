//! Networks, and which of them a service is attached to.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnet::IpNet;
use model::{NetworkAttachment, NetworkSpec, StackSpec};
use spec::network::{NetworkEndpoint, address};
use spec::network_driver::{Driver, InterfaceOptions};
use spec::subnet::{Subnet, SubnetKeys};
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
    /// Its driver on one host.
    driver: Driver,
    /// Its subnets on one host.
    subnets: Vec<Subnet>,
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

    /// What only one host follows in the `networks` of a service, by the name of the network.
    pub(super) fn endpoints(&self, view: &View<'_>) -> Result<BTreeMap<String, NetworkEndpoint>> {
        let mut found = BTreeMap::new();
        for (key, view) in view.entries()? {
            if let Some(network) = self.0.get(&key.text)
                && !view.node.is_null()
            {
                found.insert(
                    network.name.clone(),
                    endpoint(&network.name, &view.fields()?)?,
                );
            }
        }
        Ok(found)
    }

    /// The networks that a service uses, except the predefined ones.
    pub(super) fn of_host(self, also_unused: bool) -> Vec<host::Network> {
        let used = self.0.into_iter().filter(|(_, network)| {
            (network.used.get() || (also_unused && network.refused.is_none()))
                && !matches!(network.name.as_str(), "host" | "none" | "bridge")
        });
        let network = |(key, network): (String, Network)| {
            let external = network.spec.is_none();
            let NetworkSpec {
                name: _,
                labels,
                internal,
                options,
                ipv6,
                // Only for a cluster.
                subnets: _,
                attachable: _,

                encrypted: _,
            } = network.spec.unwrap_or_default();
            host::Network {
                key,
                name: network.name,
                external,
                internal,
                driver: network.driver,
                subnets: network.subnets,
                ipv6,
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
    let network = if view.on_host() {
        // `bridge`, or any other network of the host.
        text
    } else {
        view.choice(&[("host", "host"), ("none", "none")])?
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
    if view.on_host() {
        // This marks its keys as known.
        endpoint("", &fields)?;
    } else {
        fields.refuse(&[("ipv6_address", ADDRESS), ("link_local_ips", ADDRESS)])?;
        fields.unsupported(&[
            ("mac_address", "MAC addresses are assigned by the cluster"),
            ("driver_opts", "driver options are not supported"),
            ("interface_name", "interface names can't be set"),
        ]);
    }
    fields.unsupported(&[
        ("priority", "the order of networks can't be set"),
        ("gw_priority", "the order of networks can't be set"),
    ]);
    fields.finish()?;
    Ok((aliases, address))
}

fn endpoint(network: &str, fields: &Fields<'_>) -> Result<NetworkEndpoint> {
    let mut options = fields.or_default("driver_opts", View::pairs)?;
    let name = fields.maybe("interface_name", View::string)?;
    options.extend(name.map(|name| (InterfaceOptions::NAME.to_owned(), name)));
    InterfaceOptions::new(&options).map_err(|why| fields.view.fault(why))?;
    let addresses = |view: &View<'_>| {
        view.items()?
            .iter()
            .map(|item| item.read(address))
            .collect()
    };
    Ok(NetworkEndpoint {
        mac: fields.maybe("mac_address", View::parse)?,
        ip6: fields.maybe("ipv6_address", |view| view.read(address))?,
        link_local_ips: fields.or_default("link_local_ips", addresses)?,
        options,
        ..NetworkEndpoint::new(network)
    })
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
    let subnets = fields.or_default("ipam", ipam)?;
    let spec = NetworkSpec {
        name: name.clone().unwrap_or(plain.name),
        labels,
        internal: fields.or_default("internal", View::boolean)?,
        attachable: fields.or_default("attachable", View::boolean)?,
        ipv6: fields.or_default("enable_ipv6", View::boolean)?,
        subnets: subnets
            .iter()
            .map(|subnet| subnet.cidr.to_string())
            .collect(),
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
    let mut of_host = Driver::Bridge;
    if let Some(driver) = driver {
        match driver.text()? {
            // Both mean a network on which the services reach each other.
            "overlay" | "bridge" => {}
            text @ ("host" | "none") => return Ok(existing(text.to_owned())),
            "macvlan" | "ipvlan" if view.on_host() => of_host = driver.parse()?,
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
        driver: of_host,
        subnets,
        ..own(spec)
    })
}

/// A network that is there without the stack.
fn existing(name: String) -> Network {
    Network {
        name,
        spec: None,
        driver: Driver::Bridge,
        subnets: Vec::new(),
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

/// The subnets, and on one host their settings.
fn ipam(view: &View<'_>) -> Result<Vec<Subnet>> {
    let fields = view.fields()?;
    if let Some(driver) = fields.get("driver")
        && driver.text()? != "default"
    {
        driver.warn("addresses are assigned automatically");
    }
    fields.unsupported(&[("options", "addresses are assigned automatically")]);
    let mut keys = SubnetKeys::default();
    for range in fields.or_default("config", View::items)? {
        let fields = range.fields()?;
        if let Some(subnet) = fields.get("subnet") {
            keys.subnets.push(cidr(&subnet)?.to_string());
        }
        const GIVEN: &str =
            "only `subnet` is supported; addresses within it are assigned automatically";
        if view.on_host() {
            keys.gateways.extend(fields.maybe("gateway", View::string)?);
            keys.ip_ranges
                .extend(fields.maybe("ip_range", View::string)?);
            keys.aux_addresses
                .extend(fields.or_default("aux_addresses", View::pairs)?);
        } else {
            fields.unsupported(&["gateway", "ip_range", "aux_addresses"].map(|key| (key, GIVEN)));
        }
        fields.finish()?;
    }
    fields.finish()?;
    keys.check().map_err(|why| view.fault(why))
}

fn cidr(view: &View<'_>) -> Result<IpNet> {
    view.read(|text| {
        text.parse()
            .map_err(|_| format!("`{text}` is not a valid subnet: use a range such as 10.5.0.0/16"))
    })
}
