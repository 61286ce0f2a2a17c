//! The networks of a file, and which of them a service is attached to.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use model::{NetworkAttachment, NetworkSpec, NodeAttachment, NodeNetwork, StackSpec};
use spec::network::{MacAddress, address};
use spec::network_driver::{Driver, InterfaceOptions};
use spec::subnet::{Subnet, SubnetKeys};
use spec::suggest::did_you_mean;

use super::names::{full, names_owner};
use super::options;
use super::tables::Tables;
use crate::error::Result;
use crate::host;
use crate::resolve::DEFAULT_NETWORK;
use crate::values;
use crate::view::{Fields, View};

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
    /// Set if a stack has it on the node of each task, and not across the cluster.
    of_node: Option<NodeNetwork>,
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

    /// The networks that a service uses, except the predefined ones.
    pub(super) fn of_host(self, also_unused: bool) -> Vec<host::Network> {
        let used = self.0.into_iter().filter(|(_, network)| {
            (network.used.get() || also_unused)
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
        let all = self.0.into_values();
        let used = all.filter(|network| network.used.get() && network.of_node.is_none());
        let specs = used.filter_map(|network| network.spec);
        let by_name: BTreeMap<String, NetworkSpec> =
            specs.map(|spec| (spec.name.clone(), spec)).collect();
        by_name.into_values().collect()
    }
}

/// The networks of a service.
#[derive(Default)]
pub(super) struct Attachments {
    pub(super) networks: Vec<NetworkAttachment>,
    pub(super) node_networks: Vec<NodeAttachment>,
    /// Its fixed IPv4 addresses on `networks`, by the names of these.
    pub(super) addresses: BTreeMap<String, String>,
}

impl Attachments {
    /// Whether the service uses the host's network, or none.
    pub(super) fn are_predefined(&self) -> bool {
        self.networks
            .iter()
            .any(|attachment| matches!(attachment.network.as_str(), "host" | "none"))
    }
}

/// Reads the networks of a service whose name in the files is `short`.
pub(super) fn attachments(
    fields: &Fields<'_>,
    short: &str,
    tables: &Tables<'_>,
) -> Result<Attachments> {
    let mut all = Attachments::default();
    let networks = fields.get("networks");
    if let Some(view) = fields.get("network_mode") {
        if networks.is_some() {
            return Err(view.fault("a service can't have both `networks` and `network_mode`"));
        }
        all.networks.extend(of_mode(&view)?);
        return Ok(all);
    }
    let Some(networks) = networks else {
        return Ok(all);
    };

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
        network.used.set(true);

        let (attachment, ipv4_address) = attachment(&view, &network.name, short)?;
        if network.of_node.is_some() {
            all.node_networks.push(NodeAttachment {
                attachment,
                ipv4_address,
                network: network.of_node.clone(),
            });
        } else {
            all.addresses
                .extend(ipv4_address.map(|address| (network.name.clone(), address)));
            all.networks.push(attachment);
        }
    }

    all.networks.sort_by(|a, b| a.network.cmp(&b.network));
    all.networks.dedup_by(|a, b| a.network == b.network);
    all.node_networks
        .sort_by(|a, b| a.attachment.network.cmp(&b.attachment.network));
    Ok(all)
}

/// Returns the network that `network_mode` names; `None` for that of another container.
fn of_mode(view: &View<'_>) -> Result<Option<NetworkAttachment>> {
    let network = match view.text()? {
        text if names_owner(text) => return Ok(None),
        "host" => "host",
        "none" => "none",
        // `bridge`, or any other network of the host.
        text if view.on_host() => text,
        _ => view.choice(&[("host", "host"), ("none", "none")])?,
    };
    Ok(Some(NetworkAttachment::new(network)))
}

/// Reads the settings of a service on a network. Also returns its fixed IPv4 address.
fn attachment(
    view: &View<'_>,
    network: &str,
    short: &str,
) -> Result<(NetworkAttachment, Option<String>)> {
    let mut attachment = NetworkAttachment::new(network);
    if view.node.is_null() {
        attachment.aliases.push(short.to_owned());
        return Ok((attachment, None));
    }

    let fields = view.fields()?;
    attachment.hides_service_name =
        fields.maybe("use_service_name_alias", View::boolean)? == Some(false);
    let service_name = (!attachment.hides_service_name).then(|| short.to_owned());
    let aliases = fields.or_default("aliases", View::strings)?;
    for alias in service_name.into_iter().chain(aliases) {
        if !attachment.aliases.contains(&alias) {
            attachment.aliases.push(alias);
        }
    }

    let ipv4_address = fields.maybe("ipv4_address", ipv4)?;
    let ipv6_address = fields.maybe("ipv6_address", |view| view.read(address::<Ipv6Addr>))?;
    attachment.ipv6_address = ipv6_address.map(|address| address.to_string());
    for item in fields.or_default("link_local_ips", View::items)? {
        let address = item.read(address::<IpAddr>)?;
        attachment.link_local_ips.push(address.to_string());
    }
    attachment.mac_address = fields.maybe("mac_address", options::checked::<MacAddress>)?;
    attachment.gateway_priority = fields.or_default("gw_priority", View::number)?;

    attachment.options = fields.or_default("driver_opts", View::pairs)?;
    if let Some(name) = fields.maybe("interface_name", View::string)? {
        let key = InterfaceOptions::NAME.to_owned();
        attachment.options.insert(key, name);
    }
    InterfaceOptions::new(&attachment.options).map_err(|why| view.fault(why))?;

    let why = "networks are joined in the order of `gw_priority`, and then of their names";
    fields.unsupported(&[("priority", why)]);
    fields.finish()?;
    Ok((attachment, ipv4_address.map(|address| address.to_string())))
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
    let driver_name = driver.as_ref().map(View::text).transpose()?;
    let is_of_one_host = view.on_host() || matches!(driver_name, Some("macvlan" | "ipvlan"));
    let (keys, subnets) = fields.or_default("ipam", |view| ipam(view, is_of_one_host))?;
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
                return Ok(Network {
                    of_node: Some(of_node(text, &spec, keys)),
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
        of_node: None,
    }
}

fn own(spec: NetworkSpec) -> Network {
    let name = spec.name.clone();
    Network {
        spec: Some(spec),
        ..existing(name)
    }
}

fn of_node(driver: &str, spec: &NetworkSpec, keys: SubnetKeys) -> NodeNetwork {
    NodeNetwork {
        driver: driver.to_owned(),
        options: spec.options.clone(),
        subnets: keys.subnets,
        gateways: keys.gateways,
        ip_ranges: keys.ip_ranges,
        aux_addresses: keys.aux_addresses.into_iter().collect(),
        ipv6: spec.ipv6,
        internal: spec.internal,
        labels: spec.labels.clone(),
    }
}

/// Reads the subnets, as they are written and parsed. The managers divide a network of the cluster
/// among the nodes, so only a network of one host can have further settings.
fn ipam(view: &View<'_>, is_of_one_host: bool) -> Result<(SubnetKeys, Vec<Subnet>)> {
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
        if is_of_one_host {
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

    let subnets = keys.check().map_err(|why| view.fault(why))?;
    Ok((keys, subnets))
}

fn cidr(view: &View<'_>) -> Result<IpNet> {
    view.read(|text| {
        text.parse()
            .map_err(|_| format!("`{text}` is not a valid subnet: use a range such as 10.5.0.0/16"))
    })
}
