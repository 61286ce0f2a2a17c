//! The proxy's configuration: the published ports of HTTP services.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use api::v1::Problem;
use ingress::{Backend, Certificate, Config, Listener, Route};
use model::http::{self, TlsSecrets};
use model::{EndpointState, HttpRules, PortSpec, PublishMode, ServiceEndpoints};

use super::AssignedState;

impl AssignedState {
    /// The proxy's configuration. A service with invalid labels or a missing certificate is left
    /// out and reported, so that it is never served in clear text by mistake.
    pub(super) fn proxy(&self, problems: &mut Vec<Problem>) -> Config {
        let mut listeners = BTreeMap::new();
        for service in self.endpoints.values() {
            for port in service
                .ports
                .iter()
                .filter(|port| port.mode() == PublishMode::Http)
            {
                if let Err(reason) = self.add(&mut listeners, service, port) {
                    let (name, port) = (&service.name, port.published);
                    problems.push(Problem {
                        about: vec![service.service_id.clone()],
                        text: format!(
                            "service {name} is not served over HTTP on port {port}: {reason}"
                        ),
                        ..Problem::default()
                    });
                }
            }
        }
        Config {
            listeners: listeners.into_values().collect(),
            ..Config::default()
        }
    }

    fn add(
        &self,
        listeners: &mut BTreeMap<u16, Listener>,
        service: &ServiceEndpoints,
        port: &PortSpec,
    ) -> Result<(), String> {
        let is_port = |number: u32| u16::try_from(number).ok().filter(|number| *number != 0);
        let (Some(published), Some(target)) = (is_port(port.published), is_port(port.target))
        else {
            return Err("it has no port yet".to_owned());
        };
        let rules = http::rules(&service.options)?;
        let certificate = rules
            .tls
            .as_ref()
            .map(|secrets| self.certificate(&rules, secrets));
        let certificate = certificate.transpose()?;
        let listener = listeners.entry(published).or_default();
        listener.port = published;
        listener.certificates.extend(certificate);
        let has_choice = self.reaches(service);
        let is_avoided = |node: &str| has_choice && self.silent.unreachable.contains(node);
        listener.routes.push(Route::of(
            &rules,
            &service.name,
            backends(service, target, is_avoided),
        ));
        Ok(())
    }

    fn certificate(&self, rules: &HttpRules, secrets: &TlsSecrets) -> Result<Certificate, String> {
        let text = |name: &str| {
            let mut secrets = self.secrets.values();
            let secret = secrets.find(|secret| secret.spec.name == name);
            let secret =
                secret.ok_or_else(|| format!("its secret {name} has not arrived on this node"))?;
            String::from_utf8(secret.spec.data.to_vec())
                .map_err(|_| format!("its secret {name} is not PEM text"))
        };
        Ok(Certificate {
            hosts: rules.hosts.clone(),
            certificate_pem: text(&secrets.certificate)?,
            key_pem: text(&secrets.key)?,
        })
    }
}

fn backends(
    service: &ServiceEndpoints,
    target: u16,
    is_avoided: impl Fn(&str) -> bool,
) -> Vec<Backend> {
    let endpoints = service.endpoints.iter();
    let reached = endpoints.filter_map(|endpoint| {
        let mut addresses = endpoint.addresses.iter();
        let address = addresses.find(|on| on.network_id == service.published_by)?;
        let address: IpAddr = address.address.parse().ok()?;
        Some(Backend {
            id: endpoint.task_id.clone(),
            address: SocketAddr::new(address, target),
            ready: endpoint.state() == EndpointState::Ready && !is_avoided(&endpoint.node_id),
        })
    });
    reached.collect()
}
