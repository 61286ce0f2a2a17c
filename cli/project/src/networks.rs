//! Creates networks again whose settings have changed. Containers know their networks by name, so
//! they only have to stop meanwhile, and keep their files.

use std::net::IpAddr;

use compose::{Project, Service};
use engine::{Network, NetworkSpec};

use crate::error::{Error, Result};
use crate::labels;
use crate::lifecycle::{is_on, waves};
use crate::options::UpOptions;
use crate::runner::{Runner, is_active};
use crate::scope::{self, Member};

/// A network as it is, and as it should be.
type Change = (Network, NetworkSpec);

impl Runner<'_> {
    /// The networks that an `up` has to create again. Fails if a container would have to stop that
    /// this `up` does not start again.
    pub(crate) fn changed_networks(
        &self,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
    ) -> Result<Vec<Change>> {
        let existing = self.engine.networks().list()?;
        let mut changed = Vec::new();
        for network in project.networks_of(services).filter(|one| !one.external) {
            let name = &network.name;
            let spec = self.network_spec(network);
            let is_changed = |old: &&Network| {
                let hash = old.labels.get(labels::HASH);
                old.name == *name
                    && self.owns(&old.labels)
                    && hash.is_some()
                    && hash != spec.labels.get(labels::HASH)
            };
            let Some(old) = existing.iter().find(is_changed) else {
                continue;
            };
            // The hash of Docker Compose differs from ours even if nothing has changed.
            if !options.recreate_networks || old.labels.contains_key(labels::VERSION) {
                self.warn(&format!(
                    "network {name} keeps its former settings; run `minictl down` to create it again"
                ));
                continue;
            }
            for service in services {
                check_addresses(service, &spec)?;
            }
            let mut own = self.replicas(&[])?;
            own.retain(|one| {
                services
                    .iter()
                    .any(|service| service.name == labels::service(one))
                    || (options.remove_orphans && Member::of(one).is_orphan(Some(project)))
            });
            for other in self.engine.containers().list(true)? {
                if is_active(&other)
                    && is_on(&other, name)
                    && own.iter().all(|one| one.id() != other.id())
                {
                    return Err(Error::Invalid(format!(
                        "network {name} has changed, but {} uses it and is not part of this command; stop that container, or use --no-recreate",
                        other.name()
                    )));
                }
            }
            changed.push((old.clone(), spec));
        }
        Ok(changed)
    }

    /// Stops the containers on the networks, and replaces the networks. If that fails, the
    /// containers are started again.
    pub(crate) fn recreate_networks(
        &self,
        project: &Project,
        changed: &[Change],
        timeout: Option<i64>,
    ) -> Result<()> {
        if changed.is_empty() {
            return Ok(());
        }
        let mut users = self.replicas(&[])?;
        users.retain(|one| is_active(one) && changed.iter().any(|(old, _)| is_on(one, &old.name)));
        let stopped = self.stop(Some(project), &users, timeout);
        let result = stopped.and_then(|()| {
            changed
                .iter()
                .try_for_each(|change| self.recreate_network(change))
        });
        if result.is_err() {
            for container in waves(&scope::graph(Some(project), &[]), &users).concat() {
                match self.start_container(container.id()) {
                    Ok(()) => self.tell("Container", container.name(), "Started"),
                    Err(error) => self.warn(&sys::error::chain(&error)),
                }
            }
        }
        result
    }

    fn recreate_network(&self, (old, new): &Change) -> Result<()> {
        self.engine.networks().remove(&old.name)?;
        if let Err(error) = self.engine.networks().create(new) {
            self.engine.networks().create(&NetworkSpec {
                name: old.name.clone(),
                driver: old.driver,
                subnets: old.subnets(),
                ipv6: old.has_ipv6(),
                internal: old.internal,
                labels: old.labels.clone(),
                options: old.options.clone(),
            })?;
            return Err(error.into());
        }
        self.tell("Network", &old.name, "Recreated");
        Ok(())
    }
}

/// Fails if a fixed address would keep a service from starting on the new network.
fn check_addresses(service: &Service, network: &NetworkSpec) -> Result<()> {
    let name = &network.name;
    let ip4 = service
        .spec
        .endpoint
        .addresses
        .get(name)
        .and_then(|text| text.parse().ok());
    let mut attachments = service.spec.task.networks.iter();
    let ip6: Option<IpAddr> = attachments
        .find(|attachment| attachment.network == *name)
        .and_then(|attachment| attachment.ipv6_address.as_ref()?.parse().ok());
    for address in ip4.into_iter().chain(ip6) {
        if !network
            .subnets
            .iter()
            .any(|subnet| subnet.cidr.contains(&address))
        {
            return Err(Error::Invalid(format!(
                "the address {address} of service {} is in no subnet of network {name}; change one of the two",
                service.name
            )));
        }
    }
    Ok(())
}
