//! The proxy's configuration: the published ports of HTTP services.

use std::collections::BTreeMap;

use api::v1::Problem;
use ingress::{Config, Service, Task, TaskNames};
use model::{Endpoint, EndpointRole, EndpointState, PortSpec, PublishMode, ServiceEndpoints, http};

use super::AssignedState;

/// One side of a service, as the proxy gets it.
struct Side<'a> {
    ports: &'a [PortSpec],
    options: &'a BTreeMap<String, String>,
    tasks: Vec<Task>,
    is_standby: bool,
}

impl AssignedState {
    /// The proxy's configuration. A service with invalid labels or a missing secret is reported and
    /// gets no requests, so that it is never served without its protection.
    pub(super) fn proxy(&self, own_id: &str, problems: &mut Vec<Problem>) -> Config {
        let mut config = Config::default();
        for service in self.endpoints.values() {
            let mut tasks = self.tasks(service, &service.endpoints, own_id);
            // A page that one side has served may ask the other one for its files.
            if service
                .standby
                .as_ref()
                .is_some_and(|side| side.ports == service.ports)
            {
                tasks.extend(self.standby_tasks(service, own_id));
            }
            let current = Side {
                ports: &service.ports,
                options: &service.options,
                tasks,
                is_standby: false,
            };
            problems.extend(self.add_side(&mut config, service, current));
        }

        for service in self.endpoints.values() {
            if let Some(side) = &service.standby {
                let standby = Side {
                    ports: &side.ports,
                    options: &side.options,
                    tasks: self.standby_tasks(service, own_id),
                    is_standby: true,
                };
                problems.extend(self.add_side(&mut config, service, standby));
            }
        }
        config
    }

    /// Adds the routes of one side of a service. Returns the problem if it can't be served.
    fn add_side(
        &self,
        config: &mut Config,
        service: &ServiceEndpoints,
        side: Side<'_>,
    ) -> Option<Problem> {
        let secret = |name: &str| {
            let found = self
                .secrets
                .values()
                .find(|secret| secret.spec.name == name)?;
            Some(Ok(found.spec.data.to_vec()))
        };
        let number = |number: u32| u16::try_from(number).ok().filter(|number| *number != 0);
        let ports: BTreeMap<_, _> = side
            .ports
            .iter()
            .filter(|port| port.mode() == PublishMode::Http)
            .filter_map(|port| number(port.published).zip(number(port.target)))
            .collect();
        let port = *ports.keys().last()?;

        let name = &service.name;
        let reason = match http::rules(side.options) {
            Ok(sites) => config.add(
                Service {
                    name,
                    sites,
                    ports,
                    tasks: side.tasks,
                    keys: service.site_keys.clone().unwrap_or_default(),
                    expected_page: service.expected_page,
                    is_only_probed: side.is_standby,
                },
                secret,
            )?,
            Err(error) => error.to_string(),
        };
        Some(Problem {
            about: vec![service.service_id.clone()],
            text: format!("service {name} is not served over HTTP on port {port}: {reason}"),
            of_ingress: true,
            ..Problem::default()
        })
    }

    fn standby_tasks(&self, service: &ServiceEndpoints, own_id: &str) -> Vec<Task> {
        let endpoints = service.standby.as_ref().map(|side| &side.endpoints[..]);
        let mut tasks = self.tasks(service, endpoints.unwrap_or_default(), own_id);
        for task in &mut tasks {
            task.ready = false;
            task.role = EndpointRole::Standby;
        }
        tasks
    }

    fn tasks(&self, service: &ServiceEndpoints, endpoints: &[Endpoint], own_id: &str) -> Vec<Task> {
        let tiers = self.tiers(service, own_id);
        let has_choice = self.reaches(service);
        let reached = endpoints.iter().filter_map(|endpoint| {
            let address = endpoint
                .addresses
                .iter()
                .find(|on| on.network_id == service.published_by)?;
            let is_avoided = has_choice && self.hints.is_out_of_reach(&endpoint.node_id);
            Some(Task {
                id: endpoint.task_id.clone(),
                address: address.address.parse().ok()?,
                ready: endpoint.state() == EndpointState::Ready && !is_avoided,
                is_local: endpoint.node_id == own_id,
                role: endpoint.role(),
                tier: tiers.of(&endpoint.node_id),
                names: TaskNames {
                    name: Some(endpoint.name.clone()),
                    version: endpoint.version.clone(),
                },
            })
        });
        reached.collect()
    }
}
