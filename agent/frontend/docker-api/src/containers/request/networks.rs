//! The networks, ports and name resolution of a new container.

use std::cmp::Reverse;

use engine::RunSpec;
use spec::network::{DEFAULT_NETWORK, NetworkAttach, NetworkEndpoint};
use spec::port::PortSpec;

use crate::endpoint;
use crate::error::Result;
use crate::fields::Fields;

pub(super) fn read(
    body: &mut Fields,
    host: &mut Fields,
    network_name: &dyn Fn(&str) -> String,
    spec: &mut RunSpec,
    warnings: &mut Vec<String>,
) -> Result<()> {
    spec.links = host.parsed_list("Links")?;
    let mut mode = host.parsed("NetworkMode")?;
    if body.get("NetworkDisabled")? {
        mode = Some(NetworkAttach::None);
    }
    let mut endpoints = body.object("NetworkingConfig")?.object("EndpointsConfig")?;
    spec.networks = attachments(mode, &mut endpoints, network_name, warnings)?;
    spec.mac_address = body.parsed("MacAddress")?;
    spec.ports = ports(host)?;
    spec.publish_all = host.get("PublishAllPorts")?;
    for port in body.keys("ExposedPorts")? {
        spec.expose.push(body.parse("ExposedPorts", &port)?);
    }
    spec.container.dns = host.parsed_list("Dns")?;
    spec.container.dns_search = host.get("DnsSearch")?;
    spec.container.dns_options = host.get("DnsOptions")?;
    spec.container.extra_hosts = host.parsed_list("ExtraHosts")?;
    Ok(())
}

/// The first network has the default route: the one with the highest `GwPriority`, then that of
/// `NetworkMode`.
fn attachments(
    mode: Option<NetworkAttach>,
    endpoints: &mut Fields,
    network_name: &dyn Fn(&str) -> String,
    warnings: &mut Vec<String>,
) -> Result<Vec<NetworkAttach>> {
    let mut joined = Vec::new();
    for key in endpoints.names() {
        let mut fields = endpoints.object(&key)?;
        // The docker command also has an entry for `host`, `none` and `container:NAME`.
        if let NetworkAttach::Network(named) = endpoints.parse(&key, &key)? {
            let priority: i64 = fields.get("GwPriority")?;
            joined.push((
                priority,
                endpoint::read(network_name(&named.network), &mut fields)?,
            ));
        }
        fields.finish(warnings);
    }
    let mut attachments = Vec::new();
    let primary = match mode {
        Some(NetworkAttach::Network(named)) => network_name(&named.network),
        namespace => {
            attachments.extend(namespace);
            DEFAULT_NETWORK.to_owned()
        }
    };
    if primary != DEFAULT_NETWORK && joined.iter().all(|(_, one)| one.network != primary) {
        joined.push((0, NetworkEndpoint::new(&primary)));
    }
    joined.sort_by_key(|(priority, one)| (Reverse(*priority), one.network != primary));
    attachments.extend(
        joined
            .into_iter()
            .map(|(_, one)| NetworkAttach::Network(one)),
    );
    Ok(attachments)
}

/// A port is published even if `ExposedPorts` lacks it.
fn ports(host: &mut Fields) -> Result<Vec<PortSpec>> {
    let mut bindings = host.object("PortBindings")?;
    let mut ports = Vec::new();
    for port in bindings.names() {
        let mut targets = bindings.objects(&port)?;
        if targets.is_empty() {
            targets.push(Fields::new(Default::default()));
        }
        for mut target in targets {
            let address: String = target.get("HostIp")?;
            let host_port = target
                .nonzero("HostPort")?
                .filter(|port: &String| port != "0");
            let text = format!("{address}:{}:{port}", host_port.unwrap_or_default());
            ports.push(host.parse("PortBindings", &text)?);
        }
    }
    Ok(ports)
}
