//! Whether services can share the ports of the ingress.

use std::collections::BTreeSet;

use super::{HttpRules, PLAIN_PORT, RulesError, TLS_PORT, path, rules};
use crate::site::Authority;
use crate::{PublishMode, ServiceSpec};

/// What a service asks of the ingress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// Its labels.
    pub rules: HttpRules,
    /// Its published ports of mode `http`; 0 for one that is chosen later.
    pub ports: BTreeSet<u16>,
}

/// What stands in the way of a site. Its message follows the name of the other service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// Both want the same requests on this port.
    #[error("has the same host and path on port {0}")]
    Route(u16),
    /// Only the other one has TLS on this port.
    #[error("serves HTTPS on port {0}, so that can't be plain HTTP")]
    HasTls(u16),
    /// Only the other one has none.
    #[error("serves plain HTTP on port {0}, so that can't have TLS")]
    IsPlain(u16),
    /// They get the certificate for this name in different ways.
    #[error("has another certificate for {0}")]
    Certificate(String),
}

impl Site {
    /// That of a service.
    pub fn of(spec: &ServiceSpec) -> Result<Site, RulesError> {
        let ports = spec
            .endpoint
            .ports
            .iter()
            .filter(|it| it.mode() == PublishMode::Http);
        Ok(Site {
            rules: rules(&spec.labels)?,
            ports: ports
                .filter_map(|it| it.published.try_into().ok())
                .collect(),
        })
    }

    /// The same, if the service has valid labels and a port of mode `http`.
    pub fn served(spec: &ServiceSpec) -> Option<Site> {
        spec.endpoint
            .ports
            .iter()
            .find(|it| it.mode() == PublishMode::Http)
            .and_then(|_| Site::of(spec).ok())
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

    /// Which further port it needs for TLS, and why.
    pub fn missing_port(&self) -> Option<&'static str> {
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

    /// Why both can't be served as they ask.
    pub fn conflict(&self, other: &Site) -> Option<Conflict> {
        let (own, theirs) = (&self.rules, &other.rules);
        let shared = || {
            own.names()
                .filter(|name| theirs.names().any(|it| it == *name))
        };
        let same_host =
            shared().next().is_some() || own.hosts.is_empty() && theirs.hosts.is_empty();
        let differs = |name: &&String| {
            own.tls != theirs.tls || own.automatic.get(*name) != theirs.automatic.get(*name)
        };
        self.ports.intersection(&other.ports).find_map(|&port| {
            match (port, own.has_tls(), theirs.has_tls()) {
                (0, ..) => None,
                _ if same_host && path::key(&own.path_prefix) == path::key(&theirs.path_prefix) => {
                    Some(Conflict::Route(port))
                }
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
        let pairs = words.split(' ').filter_map(|it| it.split_once('='));
        let labels = pairs.map(|(key, value)| (format!("mini.http.{key}"), value.to_owned()));
        Site {
            rules: rules(&labels.collect()).unwrap(),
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
            assert_eq!(site(words).conflict(&shop), expected, "{words}");
            assert_eq!(shop.conflict(&site(words)).is_some(), expected.is_some());
        }
        assert_eq!(shop.missing_port(), None);
        for words in ["80 host=a tls=auto", "443 host=a.org tls=auto"] {
            assert!(site(words).missing_port().is_some(), "{words}");
        }
    }
}
