//! Links on the default network. It has no resolver, so at its start a container gets lines in
//! /etc/hosts, and Docker's variables for the ports and the environment of each linked container.

use std::net::Ipv4Addr;

use spec::network::{ContainerLink, DEFAULT_NETWORK, ExtraHost};

use crate::base::Base;
use crate::error::{Error, Result};
use crate::networking::attachment::hostname_of;
use crate::networking::plan::endpoints_of;
use crate::record::{Record, records};

/// The links of a container on the default network.
pub(crate) fn of(record: &Record) -> impl Iterator<Item = ContainerLink> {
    let endpoints = endpoints_of(record).into_iter();
    endpoints
        .filter(|endpoint| endpoint.network == DEFAULT_NETWORK)
        .flat_map(|endpoint| endpoint.links)
}

/// A copy of the record with the hosts and variables of its links, for one start.
pub(crate) fn apply(base: &Base, record: &Record) -> Result<Record> {
    let mut linked = record.clone();
    for ContainerLink { container, alias } in of(record) {
        let other = target(base, &container)?;
        let endpoints = base.networks.endpoints_of(&other.id)?;
        let Some(endpoint) = endpoints
            .iter()
            .find(|endpoint| endpoint.network == DEFAULT_NETWORK)
        else {
            return Err(Error::State {
                operation: "link to",
                object: format!("container {}", other.name),
                why: "it is not running on the default network".to_owned(),
            });
        };
        linked.spec.container.extra_hosts.push(ExtraHost {
            name: format!("{alias} {} {}", hostname_of(&other), other.name),
            address: Some(endpoint.ip.into()),
        });
        let prefix = alias.to_uppercase().replace('-', "_");
        let mut all = variables(&other, endpoint.ip);
        all.push(format!("NAME=/{}/{alias}", record.name));
        // The container's own variables come later, and take precedence.
        let all = all.iter().map(|variable| format!("{prefix}_{variable}"));
        linked.process.env.splice(..0, all);
    }
    Ok(linked)
}

/// The container that a link names.
pub(crate) fn target(base: &Base, name: &str) -> Result<Record> {
    records::find(&base.layout, name).map_err(|error| match error {
        // Clients take "not found" for a missing image.
        Error::NotFound { .. } => Error::Invalid(format!("can't link: {error}")),
        other => other,
    })
}

fn variables(other: &Record, ip: Ipv4Addr) -> Vec<String> {
    let mut ports = Vec::new();
    for exposed in &other.exposed {
        ports.extend(
            (exposed.first..=exposed.last).map(|port| (exposed.protocol.to_string(), port)),
        );
    }
    let lowest = ports.iter().min();
    let mut all: Vec<_> = lowest
        .map(|(kind, port)| format!("PORT={kind}://{ip}:{port}"))
        .into_iter()
        .collect();
    for (protocol, port) in ports {
        let name = format!("PORT_{port}_{}", protocol.to_uppercase());
        all.extend([
            format!("{name}={protocol}://{ip}:{port}"),
            format!("{name}_ADDR={ip}"),
            format!("{name}_PORT={port}"),
            format!("{name}_PROTO={protocol}"),
        ]);
    }
    let env = other.process.env.iter();
    let env =
        env.filter(|variable| !variable.starts_with("HOME=") && !variable.starts_with("PATH="));
    all.extend(env.map(|variable| format!("ENV_{variable}")));
    all
}
