//! The network of a container: its namespace, the networks that this is connected to, and the
//! published ports.

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::PathBuf;

use network::{Attachment, EndpointSpec, Netns, PortMapping};
use spec::network::NetworkEndpoint;
use spec::network_driver::InterfaceOptions;
use spec::security::Sysctl;
use sys::files::Durable;

use crate::base::Base;
use crate::conflicts;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::networking::addresses;
use crate::networking::plan::{NetworkPlan, Publish, endpoints_of, plan, published};
use crate::record::{Record, records, running, short};
use crate::state::json;

/// The network of a container that is being started.
pub(crate) struct ContainerNetwork {
    /// `None` is the host's.
    pub(crate) namespace: Option<PathBuf>,
    pub(crate) hostname: String,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) gateway: Option<Ipv4Addr>,
    /// The resolver of a user-made network.
    pub(crate) resolver: Option<Ipv4Addr>,
    /// The container whose `hosts` and `resolv.conf` are shared.
    pub(crate) files_of: Option<String>,
    pub(crate) on_host: bool,
    /// Locked by the monitor while it keeps the network after the container's end.
    pub(crate) linger_file: Option<PathBuf>,
    pub(crate) warnings: Vec<String>,
}

/// Makes the network of a container: a namespace that is connected to its networks, or that of the
/// host or of another container. `own` is the new network namespace of its user namespace, if it
/// has one.
pub(crate) fn set_up(
    base: &Base,
    record: &Record,
    own: Option<OwnedFd>,
    inherited: &mut Vec<OwnedFd>,
) -> Result<ContainerNetwork> {
    let spec = &record.spec;
    let mut network = ContainerNetwork {
        namespace: None,
        hostname: hostname_of(record),
        addresses: Vec::new(),
        gateway: None,
        resolver: None,
        files_of: None,
        on_host: false,
        linger_file: None,
        warnings: Vec::new(),
    };
    match plan(spec)? {
        NetworkPlan::Host => {
            network.on_host = true;
            if spec.container.hostname.is_none() {
                network.hostname = hostname()?;
            }
            if !spec.ports.is_empty() || spec.publish_all {
                network.warnings.push(
                    "-p and -P have no effect with --network host: the container uses the host's ports directly"
                        .to_owned(),
                );
            }
            if spec.container.sysctls.iter().any(Sysctl::is_network) {
                return Err(Error::Invalid(
                    "--sysctl net.* can't be combined with --network host".to_owned(),
                ));
            }
        }
        NetworkPlan::None => {
            // It may be connected to a network later, which publishes them then.
            reserve(base, record, None, inherited)?;
            let namespace = new_namespace(own)?;
            network.linger_file = Some(base.networks.linger_file(&namespace)?);
            network.namespace = Some(hand_over(namespace, inherited));
        }
        NetworkPlan::Container(other) => {
            let owner = records::find(&base.layout, &other)?;
            let namespace = namespace_of(base, &owner, "net")?;
            network.namespace = Some(hand_over(namespace, inherited));
            network.hostname = hostname_of(&owner);
            network.files_of = Some(owner.id);
        }
        NetworkPlan::Networks(endpoints) => {
            let joined = endpoints
                .iter()
                .map(|endpoint| base.networks.get(&endpoint.network));
            let joined = joined.collect::<network::Result<Vec<_>>>()?;
            // Ports are published on the first network that can have them. If none can, it warns.
            let publisher = joined
                .iter()
                .position(|network| network.publishes())
                .unwrap_or(0);
            let host_ip = joined[publisher].settings.host_binding;
            let ports = reserve(base, record, host_ip, inherited)?;
            let namespace = new_namespace(own)?;
            network.linger_file = Some(base.networks.linger_file(&namespace)?);
            let mut ports = Some(ports);
            for (index, endpoint) in endpoints.iter().enumerate() {
                let ports = ports.take_if(|_| index == publisher).unwrap_or_default();
                let attachment = join(base, record, &namespace, endpoint, ports)?;
                network.addresses.extend(attachment.endpoint.addresses());
                if !attachment.endpoint.is_direct() {
                    network.gateway.get_or_insert(attachment.endpoint.gateway);
                }
                network.resolver = network
                    .resolver
                    .or(base.networks.resolver_conf(&attachment.endpoint));
                network.warnings.extend(attachment.warnings);
            }
            network.namespace = Some(hand_over(namespace, inherited));
        }
    }
    Ok(network)
}

fn new_namespace(own: Option<OwnedFd>) -> network::Result<OwnedFd> {
    match own {
        Some(namespace) => Netns::prepare(&namespace).map(|()| namespace),
        None => Netns::create(),
    }
}

/// Connects the network namespace of a container to a network.
pub(crate) fn join(
    base: &Base,
    record: &Record,
    namespace: &OwnedFd,
    endpoint: &NetworkEndpoint,

    ports: Vec<PortMapping>,
) -> Result<Attachment> {
    let interface = InterfaceOptions::new(&endpoint.options)?;
    let former_ip = addresses::former(&base.layout, record).remove(&endpoint.network);
    let attachment = base.networks.connect(&EndpointSpec {
        id: &record.id,
        netns: namespace,
        network: &endpoint.network,
        ifname: &interface
            .name
            .map_or_else(|| free_ifname(base, record), Ok)?,
        hostname: record.name.clone(),
        aliases: aliases(record, endpoint),
        dns: record
            .spec
            .container
            .dns
            .iter()
            .map(|server| server.0)
            .collect(),
        ip: endpoint.ip,
        ip6: endpoint.ip6,
        link_local_ips: &endpoint.link_local_ips,
        links: &endpoint.links,
        sysctls: &interface.sysctls,
        former_ip,
        mac: endpoint.mac.map(|mac| mac.0),
        ports,
        of_cluster: record.spec.of_cluster,
        cloud_metadata: record.spec.container.allows_cloud_metadata(),
    });
    let attachment = attachment.map_err(|error| conflicts::of_network(base, error))?;
    events::record(base, Event::endpoint("connect", &attachment.endpoint));
    if attachment.network.driver != network::Driver::Overlay || record.spec.of_cluster {
        addresses::remember(
            &base.layout,
            record,
            &endpoint.network,
            attachment.endpoint.ip,
        )?;
    }
    Ok(attachment)
}

/// The first `ethN` that the container neither has nor asks for.
fn free_ifname(base: &Base, record: &Record) -> Result<String> {
    let present = base.networks.endpoints_of(&record.id)?.into_iter();
    let mut taken: Vec<String> = present.map(|endpoint| endpoint.ifname).collect();
    for endpoint in endpoints_of(record) {
        taken.extend(InterfaceOptions::new(&endpoint.options)?.name);
    }
    let mut names = (0..).map(|number| format!("eth{number}"));
    Ok(names.find(|name| !taken.contains(name)).unwrap_or_default())
}

/// The names of a container on a network beside its own.
fn aliases(record: &Record, endpoint: &NetworkEndpoint) -> Vec<String> {
    let mut aliases = vec![short(&record.id).to_owned()];
    aliases.extend(endpoint.aliases.iter().cloned());

    // The names of tasks come from the managers.
    let hostname = record.spec.container.hostname.clone();
    let is_new = |name: &String| *name != record.name && !endpoint.aliases.contains(name);
    aliases.extend(hostname.filter(|name| !record.spec.of_cluster && is_new(name)));
    aliases
}

/// Reserves the published ports: the sockets go to the monitor, which keeps them as long as the
/// container lives. Notes them for networks that it is connected to later. `host_ip` is for those
/// that name no address.
fn reserve(
    base: &Base,
    record: &Record,
    host_ip: Option<IpAddr>,
    inherited: &mut Vec<OwnedFd>,
) -> Result<Vec<PortMapping>> {
    let wanted = published(record);
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    let fixed = wanted.iter().flat_map(|publish| match publish {
        Publish::All(mappings) => mappings.as_slice(),
        Publish::Any(_) => &[],
    });
    network::check_ephemeral_ports(&fixed.copied().collect::<Vec<_>>())?;

    let mut ports = Vec::new();
    for mut publish in wanted {
        let (Publish::All(mappings) | Publish::Any(mappings)) = &mut publish;
        for mapping in mappings {
            mapping.host_ip = mapping.host_ip.or(host_ip);
        }
        let (sockets, mappings) = match publish {
            Publish::All(mappings) => base
                .networks
                .reserve_ports(&mappings)
                .map_err(|error| conflicts::of_network(base, error))?,
            Publish::Any(choices) => any_of(base, &choices)?,
        };
        inherited.extend(sockets);
        ports.extend(mappings);
    }
    if !ports.is_empty() {
        json::write(&base.layout.ports(&record.id), &ports, Durable::No)?;
    }
    Ok(ports)
}

fn any_of(base: &Base, choices: &[PortMapping]) -> Result<(Vec<OwnedFd>, Vec<PortMapping>)> {
    let mut last = None;
    for choice in choices {
        match base.networks.reserve_ports(std::slice::from_ref(choice)) {
            Err(error @ network::Error::PortTaken { .. }) => last = Some(error),
            other => return Ok(other?),
        }
    }
    match last {
        Some(error) => Err(conflicts::of_network(base, error)),
        None => Ok((Vec::new(), Vec::new())),
    }
}

/// Passes a namespace to the monitor. Returns the path under which the runtime finds it there.
pub(crate) fn hand_over(namespace: OwnedFd, inherited: &mut Vec<OwnedFd>) -> PathBuf {
    let path = PathBuf::from(format!("/proc/self/fd/{}", namespace.as_raw_fd()));
    inherited.push(namespace);
    path
}

/// A namespace of a running container.
pub(crate) fn namespace_of(base: &Base, owner: &Record, kind: &str) -> Result<OwnedFd> {
    let not_running = || Error::State {
        operation: "join the namespaces of",
        object: format!("container {}", owner.name),
        why: "it is not running; start it first".to_owned(),
    };
    let status = running::status(&base.runtime, &owner.id).ok_or_else(not_running)?;
    let path = format!("/proc/{}/ns/{kind}", status.pid);
    let file = File::open(&path).map_err(Error::io("open", &path))?;
    // The same process still: so the path was not that of another one that got its number.
    match running::status(&base.runtime, &owner.id) {
        Some(again) if again.pid == status.pid => Ok(file.into()),
        _ => Err(not_running()),
    }
}

/// The host name of a container that has its own network.
pub(crate) fn hostname_of(record: &Record) -> String {
    let requested = record.spec.container.hostname.clone();
    requested.unwrap_or_else(|| short(&record.id).to_owned())
}

fn hostname() -> Result<String> {
    let name = nix::unistd::gethostname().map_err(Error::errno("read", "the host's name"))?;
    Ok(name.to_string_lossy().into_owned())
}
