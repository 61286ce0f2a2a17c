//! The proxy's configuration: the published ports of HTTP services.

use std::collections::BTreeMap;

use api::v1::Problem;
use ingress::{Config, Service, Task, TaskNames};
use model::{EndpointState, PublishMode, ServiceEndpoints, http};

use super::AssignedState;

impl AssignedState {
    /// The proxy's configuration. A service with invalid labels or a missing secret is reported and
    /// gets no requests, so that it is never served without its protection.
    pub(super) fn proxy(&self, own_id: &str, problems: &mut Vec<Problem>) -> Config {
        let mut config = Config::default();
        let secret = |name: &str| {
            let found = self
                .secrets
                .values()
                .find(|secret| secret.spec.name == name)?;
            Some(Ok(found.spec.data.to_vec()))
        };
        for service in self.endpoints.values() {
            let number = |number: u32| u16::try_from(number).ok().filter(|number| *number != 0);
            let ports = service
                .ports
                .iter()
                .filter(|port| port.mode() == PublishMode::Http);
            let ports: BTreeMap<_, _> = ports
                .filter_map(|port| number(port.published).zip(number(port.target)))
                .collect();
            let (name, Some(&port)) = (&service.name, ports.keys().last()) else {
                continue;
            };
            let reason = match http::rules(&service.options) {
                Ok(sites) => config.add(
                    Service {
                        name,
                        sites,
                        ports,
                        tasks: self.tasks(service, own_id),
                        keys: service.site_keys.clone().unwrap_or_default(),
                    },
                    secret,
                ),
                Err(error) => Some(error.to_string()),
            };
            problems.extend(reason.map(|reason| Problem {
                about: vec![service.service_id.clone()],
                text: format!("service {name} is not served over HTTP on port {port}: {reason}"),
                of_ingress: true,
                ..Problem::default()
            }));
        }
        config
    }

    fn tasks(&self, service: &ServiceEndpoints, own_id: &str) -> Vec<Task> {
        let tiers = self.tiers(service, own_id);
        let has_choice = self.reaches(service);
        let reached = service.endpoints.iter().filter_map(|endpoint| {
            let address = endpoint
                .addresses
                .iter()
                .find(|on| on.network_id == service.published_by)?;
            let is_avoided = has_choice && self.hints.is_out_of_reach(&endpoint.node_id);
            Some(Task {
                id: endpoint.task_id.clone(),
                address: address.address.parse().ok()?,
                ready: endpoint.state() == EndpointState::Ready && !is_avoided,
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
