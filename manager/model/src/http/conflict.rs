//! Whether services can share the ports of the ingress.

use std::collections::BTreeSet;

use super::{HttpRules, PLAIN_PORT, RulesError, TLS_PORT, rules};
use crate::site::Authority;
use crate::{PublishMode, ServiceSpec};

/// What a service asks of the ingress for some host names. A service can have several sites.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// The rules that the site's labels state.
    pub rules: HttpRules,
    /// Its published ports of mode `http`; 0 for one that is chosen later.
    pub ports: BTreeSet<u16>,
}

/// What stands in the way of a site. Its message follows the name of the other service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// Both services want the same requests on this port.
    #[error("has the same host and path on port {0}")]
    Route(u16),
    /// Only the other service has TLS on this port.
    #[error("serves HTTPS on port {0}, so that can't be plain HTTP")]
    HasTls(u16),
    /// Only the other service serves plain HTTP on this port.
    #[error("serves plain HTTP on port {0}, so that can't have TLS")]
    IsPlain(u16),
    /// The services get the certificate for this name in different ways.
    #[error("has another certificate for {0}")]
    Certificate(String),
}

impl Site {
    /// Returns the sites of a service, of which there is at least one.
    ///
    /// # Errors
    /// Its labels are invalid.
    pub fn of(spec: &ServiceSpec) -> Result<Vec<Site>, RulesError> {
        let ports = spec.endpoint.ports.iter();
        let ports = ports.filter(|port| port.mode() == PublishMode::Http);
        let ports = ports.filter_map(|port| port.published.try_into().ok());
        Ok(Site::on_ports(rules(&spec.labels)?, &ports.collect()))
    }

    /// Returns the sites of a service that has valid labels and a port of mode `http`, and
    /// otherwise none.
    pub fn served(spec: &ServiceSpec) -> Vec<Site> {
        let mut ports = spec.endpoint.ports.iter();
        if !ports.any(|port| port.mode() == PublishMode::Http) {
            return Vec::new();
        }
        Site::of(spec).unwrap_or_default()
    }

    /// Returns whether the ingress serves a service.
    pub fn is_served(spec: &ServiceSpec) -> bool {
        !Site::served(spec).is_empty()
    }

    /// Returns the sites with these rules. All sites of a service have all of its ports.
    pub fn on_ports(rules: Vec<HttpRules>, ports: &BTreeSet<u16>) -> Vec<Site> {
        let site = |rules| Site {
            rules,
            ports: ports.clone(),
        };
        rules.into_iter().map(site).collect()
    }

    /// Returns why the sites of one service can't be served as they ask.
    pub fn obstacle(sites: &[Site]) -> Option<String> {
        sites.iter().enumerate().find_map(|(index, site)| {
            let conflict = Site::conflict(&sites[index..=index], &sites[..index]);
            let conflict = conflict.map(|conflict| format!("another of its sites {conflict}"));
            site.missing_port().map(str::to_owned).or(conflict)
        })
    }

    /// Returns why the sites of two services can't both be served as they ask.
    pub fn conflict(own: &[Site], others: &[Site]) -> Option<Conflict> {
        own.iter()
            .find_map(|site| others.iter().find_map(|other| site.conflict_with(other)))
    }

    /// Returns whether a service asks for requests that another one gets.
    pub fn takes_over(service: &ServiceSpec, other: &ServiceSpec) -> bool {
        let conflict = Site::conflict(&Site::served(service), &Site::served(other));
        matches!(conflict, Some(Conflict::Route(_)))
    }

    /// Returns the name under which the site's requests are counted: its URL without the scheme,
    /// such as `example.org` or `example.org:8080/api`. `*` stands for every host name.
    pub fn name(&self) -> String {
        let host = self.rules.hosts.first().map_or("*", String::as_str);
        let path = self.rules.path_prefix.trim_end_matches('/');
        let unusual_port = match self.tls_port() {
            Some(TLS_PORT) => None,
            Some(port) => Some(port),
            None if self.ports.contains(&PLAIN_PORT) => None,
            None => self.ports.first().copied(),
        };
        match unusual_port {
            Some(port) => format!("{host}:{port}{path}"),
            None => format!("{host}{path}"),
        }
    }

    /// Returns the address at which a browser finds it; `None` if it has no single host name.
    pub fn url(&self) -> Option<String> {
        let name = self.name();
        let scheme = if self.tls_port().is_some() {
            "https"
        } else {
            "http"
        };
        (!name.starts_with('*')).then(|| format!("{scheme}://{name}"))
    }

    /// The port to which plain requests are redirected.
    pub fn tls_port(&self) -> Option<u16> {
        let mut ports = self
            .ports
            .get(&TLS_PORT)
            .into_iter()
            .chain(&self.ports)
            .copied();
        ports.find(|port| *port != PLAIN_PORT && self.rules.has_tls())
    }

    /// Returns which further port the site needs for TLS, and why.
    fn missing_port(&self) -> Option<&'static str> {
        let is_challenged =
            |(name, by): (&String, &Authority)| *by == Authority::Acme && !name.starts_with('*');
        if self.ports.is_empty() || !self.rules.has_tls() {
            None
        } else if self.tls_port().is_none() {
            Some("port 80 never has TLS; also publish port 443 with mode http")
        } else {
            (!self.ports.contains(&PLAIN_PORT) && self.rules.automatic.iter().any(is_challenged))
                .then_some(
                    "ACME servers check its names on port 80; also publish that with mode http",
                )
        }
    }

    fn conflict_with(&self, other: &Site) -> Option<Conflict> {
        let own = &self.rules;
        let theirs = &other.rules;
        let shared = || {
            own.names()
                .filter(|name| theirs.names().any(|other| other == *name))
        };
        let differs = |name: &&String| {
            own.tls != theirs.tls || own.automatic.get(*name) != theirs.automatic.get(*name)
        };
        self.ports.intersection(&other.ports).find_map(|&port| {
            match (port, own.has_tls(), theirs.has_tls()) {
                (0, ..) => None,
                _ if own.has_route_of(theirs) => Some(Conflict::Route(port)),
                (PLAIN_PORT, ..) => None,
                (_, false, true) => Some(Conflict::HasTls(port)),
                (_, true, false) => Some(Conflict::IsPlain(port)),
                _ => shared().find(differs).cloned().map(Conflict::Certificate),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(words: &str) -> Site {
        let pairs = words.split(' ').filter_map(|word| word.split_once('='));
        let labels = pairs.map(|(key, value)| (format!("mini.http.{key}"), value.to_owned()));
        Site {
            rules: rules(&labels.collect()).unwrap().remove(0),
            ports: words.split(' ').flat_map(str::parse).collect(),
        }
    }

    #[test]
    fn sites_share_ports_unless_one_would_change_the_other() {
        let shop = site("80 443 host=a.org redirect-from=www.a.org tls=auto");
        for (words, expected) in [
            ("80 host=b.org", None),
            ("80", None),
            ("8080 host=a.org", None),
            ("80 443 host=a.org path=/api tls=auto", None),
            ("80 host=www.a.org", Some(Conflict::Route(80))),
            ("443 host=b.org", Some(Conflict::HasTls(443))),
            (
                "443 host=a.org path=/api tls=internal",
                Some(Conflict::Certificate("a.org".into())),
            ),
        ] {
            assert_eq!(site(words).conflict_with(&shop), expected, "{words}");
            assert_eq!(
                shop.conflict_with(&site(words)).is_some(),
                expected.is_some()
            );
        }
        assert_eq!(shop.missing_port(), None);
        for words in ["80 host=a tls=auto", "443 host=a.org tls=auto"] {
            assert!(site(words).missing_port().is_some(), "{words}");
        }
    }
}
