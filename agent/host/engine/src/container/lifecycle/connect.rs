//! The networks of a container that exists: joined and left at once while it runs, and kept for its
//! next start.

use std::fs;
use std::io::{self, Read};
use std::net::IpAddr;
use std::path::Path;

use network::{Driver, Endpoint, Network, PortMapping};
use spec::network::{NetworkAttach, NetworkEndpoint};
use spec::network_driver::InterfaceOptions;
use sys::files::Durable;

use crate::base::Base;
use crate::container::lifecycle::change::Change;
use crate::container::lifecycle::{change, start};
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::networking::plan::{NetworkPlan, plan};
use crate::networking::{attachment, etc_files};
use crate::record::request::RunSpec;
use crate::record::{Record, records, running, short};
use crate::state::json;
use crate::state::lock::Lock;

/// Connects a container to a network. Returns warnings.
pub(crate) fn connect(
    base: &Base,
    name: &str,
    mut endpoint: NetworkEndpoint,
) -> Result<Vec<String>> {
    let (_lock, mut record) = locked(base, name)?;
    endpoint.network = check_endpoint(base, &endpoint, record.spec.of_cluster)?.name;
    record.spec = with_network(&record, endpoint.clone())?;
    if running::status(&base.runtime, &record.id).is_none() {
        return write(base, &record).map(|()| Vec::new());
    }
    if endpoint.network == network::DEFAULT_NETWORK && !endpoint.links.is_empty() {
        let why = "links on the default network are set up at a start; stop the container first";
        return Err(Error::Invalid(why.to_owned()));
    }
    begin(base, &record, &endpoint.network)?;
    let connected = join(base, &record, &endpoint).and_then(|warnings| {
        change::end(base, &record.id)?;
        Ok(warnings)
    });
    if connected.is_err() {
        // Report the first error. The next command undoes what can't be undone now.
        let _ = detach(base, record, &endpoint.network);
    }
    connected
}

/// Checks a new endpoint, also of a stopped container, so that a mistake is reported now and not at
/// the next start.
pub(crate) fn check_endpoint(
    base: &Base,
    endpoint: &NetworkEndpoint,
    of_cluster: bool,
) -> Result<Network> {
    let network = base.networks.get(&endpoint.network)?;
    if !network.admits(of_cluster) {
        return Err(network::Error::NotAttachable(network.name).into());
    }
    let ipv4 = endpoint.ip.map(IpAddr::V4);
    for address in ipv4.into_iter().chain(endpoint.ip6.map(IpAddr::V6)) {
        network.check_address(address, of_cluster)?;
    }
    let is_routed = |address: &&IpAddr| match address {
        IpAddr::V4(address) => !address.is_link_local(),
        IpAddr::V6(address) => !address.is_unicast_link_local(),
    };
    if let Some(address) = endpoint.link_local_ips.iter().find(is_routed) {
        let why = format!("{address} is not link-local: use 169.254.0.0/16 or fe80::/10");
        return Err(Error::Invalid(why));
    }
    if network.driver == Driver::Ipvlan && endpoint.mac.is_some() {
        let why = "containers on an ipvlan network have the MAC address of its parent; use macvlan";
        return Err(Error::Invalid(why.to_owned()));
    }
    InterfaceOptions::new(&endpoint.options)?;
    Ok(network)
}

/// Connects a running container, and writes its record.
fn join(base: &Base, record: &Record, endpoint: &NetworkEndpoint) -> Result<Vec<String>> {
    let namespace = attachment::namespace_of(base, record, "net")?;
    let present = base.networks.endpoints_of(&record.id)?;
    let ports = unpublished(base, record, &present)?;
    let joined = attachment::join(base, record, &namespace, endpoint, ports)?;
    write(base, record)?;
    let now = base.networks.endpoints_of(&record.id)?;
    update_files(base, record, &present, &now)?;
    Ok(joined.warnings)
}

pub(crate) fn disconnect(base: &Base, name: &str, network: &str) -> Result<()> {
    let (_lock, record) = locked(base, name)?;
    let network = base.networks.get(network)?.name;
    // Fails if the container is not connected to it.
    without_network(&record, &network)?;
    if running::status(&base.runtime, &record.id).is_some() {
        begin(base, &record, &network)?;
    }
    detach(base, record, &network)
}

/// Disconnects a container from a network, even if it is only partly connected. Also undoes a
/// connect that failed or was interrupted. The caller holds the container's lock.
pub(crate) fn detach(base: &Base, record: Record, network: &str) -> Result<()> {
    let mut record = with_names(base, record);
    // The record may have been written already.
    if let Ok(spec) = without_network(&record, network) {
        record.spec = spec;
        write(base, &record)?;
    }
    if running::status(&base.runtime, &record.id).is_some() {
        let namespace = attachment::namespace_of(base, &record, "net")?;
        let present = base.networks.endpoints_of(&record.id)?;
        let mut kept = present.clone();
        kept.retain(|endpoint| endpoint.network != network);
        // Before the endpoint is removed: if this is interrupted, the next attempt still finds its
        // address.
        update_files(base, &record, &present, &kept)?;
        base.networks.leave(&record.id, network, &namespace)?;
        if let Some(left) = present.iter().find(|endpoint| endpoint.network == network) {
            events::record(base, Event::endpoint("disconnect", left));
        }
    }
    change::end(base, &record.id)
}

/// Notes that a running container's connection to a network is changing.
fn begin(base: &Base, record: &Record, network: &str) -> Result<()> {
    change::begin(base, &record.id, &Change::Network(network.to_owned()))
}

fn locked(base: &Base, name: &str) -> Result<(Lock, Record)> {
    let (lock, record) = change::lock(base, name)?;
    Ok((lock, with_names(base, record)))
}

/// Reads a file that the container can write to.
fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    const MAX_SIZE: u64 = 16 << 20;
    let mut bytes = Vec::new();
    let mut file = fs::File::open(path)?.take(MAX_SIZE);
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}

/// Replaces ids of networks by names.
fn with_names(base: &Base, mut record: Record) -> Record {
    for attach in &mut record.spec.networks {
        if let NetworkAttach::Network(endpoint) = attach
            && let Ok(network) = base.networks.get(&endpoint.network)
        {
            endpoint.network = network.name;
        }
    }
    record
}

fn write(base: &Base, record: &Record) -> Result<()> {
    json::write(&base.layout.record(&record.id), record, Durable::Yes)
}

/// The networks of a container. Fails if it shares the network of the host or of another container.
fn endpoints(record: &Record, operation: &'static str) -> Result<Vec<NetworkEndpoint>> {
    let whose = match plan(&record.spec)? {
        NetworkPlan::Networks(endpoints) => return Ok(endpoints),
        NetworkPlan::None => return Ok(Vec::new()),
        NetworkPlan::Host => "the host".to_owned(),
        NetworkPlan::Container(owner) => format!("container {}", short(&owner)),
    };
    Err(Error::State {
        operation,
        object: format!("container {}", record.name),
        why: format!("it uses the network of {whose}"),
    })
}

fn spec_with(record: &Record, endpoints: Vec<NetworkEndpoint>) -> RunSpec {
    let mut spec = record.spec.clone();
    // They applied to the first network, and are part of its endpoint now.
    spec.network_aliases.clear();
    spec.ip = None;
    spec.ip6 = None;
    spec.link_local_ips.clear();
    spec.links.clear();
    spec.mac_address = None;
    spec.networks = endpoints.into_iter().map(NetworkAttach::Network).collect();
    if spec.networks.is_empty() {
        spec.networks.push(NetworkAttach::None);
    }
    spec
}

/// The container's options with one more network.
fn with_network(record: &Record, endpoint: NetworkEndpoint) -> Result<RunSpec> {
    let mut endpoints = endpoints(record, "connect")?;
    if endpoints
        .iter()
        .any(|known| known.network == endpoint.network)
    {
        return Err(Error::State {
            operation: "connect",
            object: format!("container {}", record.name),
            why: format!("it is already connected to network {}", endpoint.network),
        });
    }
    endpoints.push(endpoint);
    let spec = spec_with(record, endpoints);
    plan(&spec).map(|_| spec)
}

/// The container's options without a network; without any, it has only loopback.
fn without_network(record: &Record, network: &str) -> Result<RunSpec> {
    let mut endpoints = endpoints(record, "disconnect")?;
    let before = endpoints.len();
    endpoints.retain(|endpoint| endpoint.network != network);
    if endpoints.len() == before {
        return Err(Error::State {
            operation: "disconnect",
            object: format!("container {}", record.name),
            why: format!("it is not connected to network {network}"),
        });
    }
    Ok(spec_with(record, endpoints))
}

/// Reserved ports that none of the container's networks publishes yet.
fn unpublished(base: &Base, record: &Record, present: &[Endpoint]) -> Result<Vec<PortMapping>> {
    let reserved: Option<Vec<PortMapping>> = json::read(&base.layout.ports(&record.id))?;
    let mut ports = reserved.unwrap_or_default();
    ports.retain(|port| !present.iter().any(|endpoint| endpoint.ports.contains(port)));
    Ok(ports)
}

/// Updates /etc/hosts and /etc/resolv.conf of a running container when its networks change. Lines
/// that were added to /etc/hosts by hand are kept, and so is all of a resolv.conf that was changed
/// in the container.
fn update_files(base: &Base, record: &Record, before: &[Endpoint], now: &[Endpoint]) -> Result<()> {
    let addresses = |endpoints: &[Endpoint]| -> Vec<IpAddr> {
        endpoints.iter().flat_map(Endpoint::addresses).collect()
    };
    let hostname = attachment::hostname_of(record);
    let path = base.layout.file(&record.id, "hosts");
    // The container may have written invalid text.
    let hosts = read_small(&path).map_err(Error::io("read", &path))?;
    let hosts = etc_files::with_addresses(
        &String::from_utf8_lossy(&hosts),
        &addresses(before),
        &addresses(now),
        &hostname,
        record.spec.container.domainname.as_deref(),
    );
    start::write_file(base, record, "hosts", &hosts)?;
    let resolv_conf = |endpoints: &[Endpoint]| {
        let mut resolvers = endpoints
            .iter()
            .filter_map(|endpoint| base.networks.resolver_conf(endpoint));
        start::resolv_conf(&record.spec, false, resolvers.next())
    };
    let former = resolv_conf(before);
    let new = resolv_conf(now);
    let present = read_small(&base.layout.file(&record.id, "resolv.conf"));
    let given = fs::read(base.layout.given_resolv_conf(&record.id));
    if let (Ok(present), Ok(given)) = (present, given) {
        // An interrupted change may have written one of the last two without the copy.
        let ours = [given.as_slice(), former.as_bytes(), new.as_bytes()];
        let is_present = |text: &&[u8]| text.trim_ascii_end() == present.trim_ascii_end();
        if !ours.iter().any(is_present) {
            return Ok(());
        }
    }
    start::write_resolv_conf(base, record, &new)
}

/// Renames a network, also in the records of its containers.
pub(crate) fn rename_network(base: &Base, old: &str, new: &str) -> Result<()> {
    base.networks.rename_network(old, new)?;
    let is_on = |attach: &NetworkAttach| match attach {
        NetworkAttach::Network(on) => on.network == old,
        _ => false,
    };
    for known in records::all(&base.layout)? {
        if !known.spec.networks.iter().any(is_on) {
            continue;
        }
        let (_lock, mut record) = change::lock(base, &known.id)?;
        for attach in &mut record.spec.networks {
            if let NetworkAttach::Network(on) = attach
                && on.network == old
            {
                new.clone_into(&mut on.network);
            }
        }
        json::write(&base.layout.record(&record.id), &record, Durable::Yes)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_come_and_go() {
        fn check(given: &[&str], step: &str, expected: Result<&[&str], &str>) {
            let mut record = crate::oci::test_record();
            record.spec.networks = given.iter().map(|text| text.parse().unwrap()).collect();
            let changed = match step.split_at(1) {
                ("+", name) => with_network(&record, NetworkEndpoint::new(name)),
                (_, name) => without_network(&record, name),
            };
            match (changed, expected) {
                (Ok(spec), Ok(expected)) => {
                    let expected: Vec<NetworkAttach> =
                        expected.iter().map(|text| text.parse().unwrap()).collect();
                    assert_eq!(spec.networks, expected, "{given:?} {step}");
                }
                (Err(error), Err(expected)) => {
                    assert!(error.to_string().contains(expected), "{error}");
                }
                (changed, expected) => panic!("{changed:?}, expected {expected:?}"),
            }
        }
        check(&[], "+a", Ok(&["bridge", "a"]));
        check(&["a"], "+b", Ok(&["a", "b"]));
        check(&["none"], "+a", Ok(&["a"]));
        check(&["a"], "+a", Err("already connected to network a"));
        check(&["host"], "+a", Err("network of the host"));
        check(&["container:db"], "+a", Err("network of container db"));
        check(&["a", "b"], "-a", Ok(&["b"]));
        check(&[], "-bridge", Ok(&["none"]));
        check(&["a"], "-b", Err("not connected to network b"));
        check(&["none"], "-b", Err("not connected to network b"));
    }
}
