//! Published ports.

use std::net::IpAddr;

use model::{PortProtocol, PortSpec, PublishMode};
use spec::port::{Protocol, PublishedPorts, range};

use crate::error::Result;
use crate::view::{Fields, View};

/// The ports of a service. `of_node`: it has the node's own network.
pub(super) fn ports(fields: &Fields<'_>, of_node: bool) -> Result<Vec<PortSpec>> {
    let Some(view) = fields.get("ports") else {
        return Ok(Vec::new());
    };
    let mut ports = Vec::new();
    for item in view.items()? {
        for port in long(&item)? {
            if !ports.iter().any(|known| port.repeats(known)) {
                ports.push(port);
            }
        }
    }
    if of_node && !ports.is_empty() {
        view.warn("ignored: the service uses the node's network, or none");
        ports.clear();
    }
    Ok(ports)
}

/// The ports of a service that the ingress of one host serves.
pub(super) fn by_http(fields: &Fields<'_>) -> Result<Vec<PortSpec>> {
    let mut ports = Vec::new();
    for item in fields.or_default("ports", View::items)? {
        let mode = ["x-mode", "mode"]
            .into_iter()
            .find_map(|key| item.node.as_map()?.given(key)?.as_text());
        if mode == Some("http") {
            super::needs_server::warn_of_site(&item, "mode: http");
            ports.extend(long(&item)?);
        }
    }
    Ok(ports)
}

/// Reads a service's ports for one host, except those of mode `http`. The other modes mean the same
/// there.
pub(super) fn of_host(fields: &Fields<'_>) -> Result<Vec<spec::port::PortSpec>> {
    let mut ports = Vec::new();
    for item in fields.or_default("ports", View::items)? {
        let Entry {
            name,
            protocol,
            mode,
            target,
            published,
            host_ip,
            address: _,
        } = Entry::read(&item)?;
        if mode == Some(PublishMode::Http) {
            continue;
        }
        let requested = PublishedPorts {
            name,
            mode: Default::default(),
            host_ip,
            host_ports: published,
            container_ports: target,
            protocol,
        };
        let port = spec::port::PortSpec::try_from(requested).map_err(|why| item.fault(why))?;
        if !ports.contains(&port) {
            ports.push(port);
        }
    }
    Ok(ports)
}

/// A port or a range, in long form.
struct Entry<'a> {
    name: String,
    protocol: Protocol,
    mode: Option<PublishMode>,
    target: (u16, u16),
    published: Option<(u16, u16)>,
    /// `None` for all addresses of both families.
    host_ip: Option<IpAddr>,
    address: Option<View<'a>>,
}

impl<'a> Entry<'a> {
    fn read(view: &View<'a>) -> Result<Entry<'a>> {
        let fields = view.fields()?;
        let protocols = [
            ("tcp", Protocol::Tcp),
            ("udp", Protocol::Udp),
            ("sctp", Protocol::Sctp),
        ];
        let modes = [
            ("ingress", PublishMode::Ingress),
            ("host", PublishMode::Host),
            ("http", PublishMode::Http),
        ];
        let name = fields.or_default("name", View::string)?;
        let protocol = fields.or_default("protocol", |view| view.choice(&protocols))?;
        let (mode, extension) = (fields.get("mode"), fields.get("x-mode"));
        let mode = extension
            .or(mode)
            .map(|view| view.choice(&modes))
            .transpose()?;
        let target = fields.maybe("target", |view| view.read(range))?;
        let published = fields
            .get("published")
            .filter(|view| !matches!(view.node.as_text(), Some("" | "0")));
        let published = published.map(|view| view.read(range)).transpose()?;
        let address = fields.get("host_ip");
        let host_ip = match &address {
            Some(view) => view.read(spec::port::address)?,
            None => None,
        };
        fields.unsupported(&[("app_protocol", "the application protocol is ignored")]);
        fields.finish()?;
        let by_http = mode == Some(PublishMode::Http);
        if by_http && protocol != Protocol::Tcp {
            return Err(
                view.fault("mode http always uses tcp: remove `protocol`, or use another `mode`")
            );
        }
        let Some(target) = target else {
            return Err(view.fault("must have `target`, the container port"));
        };
        Ok(Entry {
            name,
            protocol,
            mode,
            target,
            published,
            host_ip,
            address,
        })
    }
}

fn long(view: &View<'_>) -> Result<Vec<PortSpec>> {
    let Entry {
        name,
        protocol,
        mode,
        target,
        published,
        host_ip,
        address,
    } = Entry::read(view)?;

    // Only one node has such an address.
    let is_of_one_node = host_ip.is_some_and(|ip| !ip.is_loopback() && !ip.is_unspecified());
    let mode = match mode.unwrap_or(PublishMode::Ingress) {
        PublishMode::Ingress if is_of_one_node => PublishMode::Host,
        mode => mode,
    };
    let spec = |target: u16, published: u16| PortSpec {
        name: name.clone(),
        protocol: PortProtocol::from(protocol) as i32,
        target: u32::from(target),
        published: u32::from(published),
        mode: mode as i32,
        host_ip: host_ip
            .map(|address| address.to_string())
            .unwrap_or_default(),
    };
    if let Some(view) = &address {
        spec(1, 1).check_host_ip().map_err(|why| view.fault(why))?;
    }
    let targets = target.0..=target.1;
    match published {
        None => Ok(targets.map(|target| spec(target, 0)).collect()),
        Some((first, last)) if target.0 == target.1 => Ok((first..=last)
            .map(|published| spec(target.0, published))
            .collect()),
        Some((first, last)) if last - first == target.1 - target.0 => Ok(targets
            .zip(first..=last)
            .map(|(target, published)| spec(target, published))
            .collect()),
        Some(_) => Err(view.fault("`published` and `target` must be ranges of the same length")),
    }
}

/// Exposes the ports that all nodes publish, because Traefik looks for them in the container.
pub(super) fn expose_targets(ports: &[PortSpec], exposed: &mut Vec<String>) {
    for port in ports {
        let protocol = match port.protocol() {
            PortProtocol::Tcp => "tcp",
            PortProtocol::Udp => "udp",
            PortProtocol::Sctp => "sctp",
        };
        let target = format!("{}/{protocol}", port.target);
        if port.mode() == PublishMode::Ingress && !exposed.contains(&target) {
            exposed.push(target);
        }
    }
}
