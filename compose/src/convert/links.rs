//! `links` and `container_name`: additional names of services. On a network of the cluster, every
//! service sees the same names, so that a name can only belong to one service.

use std::collections::{BTreeMap, BTreeSet};

use spec::suggest::did_you_mean;

use super::depends::ServiceDependency;
use super::service::Service;
use crate::error::Result;
use crate::location::Notes;
use crate::view::{Fields, ValueLocation};

/// Names that a service brings along.
#[derive(Default)]
pub(super) struct ServiceNames {
    /// `SERVICE:ALIAS`: names for other services.
    links: Vec<(String, String, ValueLocation)>,
    /// What others may call it.
    container: Option<String>,
}

impl ServiceNames {
    /// Adds that linked services start first. On one host, a link without a `depends_on` also
    /// passes on restarts, as in Docker Compose.
    pub(super) fn imply_dependencies(
        &self,
        dependencies: &mut Vec<ServiceDependency>,
        on_host: bool,
    ) {
        for (service, _, location) in &self.links {
            let restart = on_host && dependencies.iter().all(|known| known.name != *service);
            ServiceDependency::imply(dependencies, service, restart, location.clone());
        }
    }
}

/// Reads the names in a service's `links` and `container_name`. `links` without an alias change
/// nothing, because services find each other by name anyway.
pub(super) fn names(fields: &Fields<'_>) -> Result<ServiceNames> {
    let mut names = ServiceNames::default();
    if let Some(links) = fields.get("links") {
        for item in links.items()? {
            let text = item.text()?;
            let (service, alias) = text.split_once(':').unwrap_or((text, text));
            names
                .links
                .push((service.to_owned(), alias.to_owned(), item.location()));
        }
    }
    if let Some(name) = fields.get("container_name") {
        names.container = Some(name.string()?);
    }
    Ok(names)
}

/// Adds the aliases to the services, on the networks that they share with the service that uses
/// them.
pub(super) fn connect(services: &mut [Service], notes: &Notes) -> Result<()> {
    let indexes: BTreeMap<String, usize> = services
        .iter()
        .enumerate()
        .map(|(index, service)| (service.short.clone(), index))
        .collect();
    let mut taken = indexes.clone();
    for caller in 0..services.len() {
        let names = std::mem::take(&mut services[caller].names);
        for (service, alias, location) in names.links {
            let Some(&called) = indexes.get(&service) else {
                let hint = did_you_mean(&service, indexes.keys().map(String::as_str));
                return Err(location.fault(format!("service `{service}` does not exist{hint}")));
            };
            let is_on_default = |index: usize| {
                let mut attachments = services[index].spec.task.networks.iter();
                attachments.any(|on| on.network == "bridge")
            };
            if is_on_default(caller) && is_on_default(called) {
                services[caller].host.links.push((service, alias));
                continue;
            }
            let shared = networks(&services[caller]);
            if shared.is_disjoint(&networks(&services[called])) {
                let why = format!(
                    "`{service}` starts first, but the link gives it no name: the services share no network"
                );
                notes.warn(location.at, &location.path, why);
                continue;
            }
            if *taken.entry(alias.clone()).or_insert(called) != called {
                return Err(location.fault(format!(
                    "`{alias}` is already the name of another service on the network; use another alias"
                )));
            }
            add(&mut services[called], &alias, &shared);
        }
        // If two services share a name, the first keeps it.
        if let Some(name) = names.container
            && *taken.entry(name.clone()).or_insert(caller) == caller
        {
            let all = networks(&services[caller]);
            add(&mut services[caller], &name, &all);
        }
    }
    Ok(())
}

/// The networks on which a service has a name: none where it has its node's, or no network.
fn networks(service: &Service) -> BTreeSet<String> {
    let task = &service.spec.task;
    let of_node = task.node_networks.iter().map(|on| &on.attachment);
    let attachments = task.networks.iter().chain(of_node);
    let names = attachments.map(|on| on.network.clone());
    names
        .filter(|name| !matches!(name.as_str(), "host" | "none" | "bridge"))
        .collect()
}

fn add(service: &mut Service, alias: &str, on: &BTreeSet<String>) {
    let task = &mut service.spec.task;
    let of_node = task.node_networks.iter_mut().map(|on| &mut on.attachment);
    for attachment in task.networks.iter_mut().chain(of_node) {
        let is_known = attachment.aliases.iter().any(|known| known == alias);
        if on.contains(&attachment.network) && !is_known {
            attachment.aliases.push(alias.to_owned());
        }
    }
}
