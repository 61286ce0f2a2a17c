//! The questions that a host answers.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::frame::{Frame, Usage};
use crate::requests::RequestQuery;
use crate::window::Window;

/// A question for one host, or for all nodes. The default asks for nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Query {
    /// The services and sites that the answer is about.
    pub selection: Selection,
    /// The windows for which frames are wanted, the oldest first. They must not overlap.
    pub windows: Vec<Window>,
    /// The services whose usage these frames contain, among the selected ones.
    pub usage: UsageDetail,
    /// The single requests that are wanted.
    pub requests: Option<RequestQuery>,
    /// Whether the sites that exist now are wanted.
    pub lists_sites: bool,
    /// The ID of the only node to ask.
    pub node: Option<String>,
}

/// Says for which services a query wants the usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UsageDetail {
    /// For none of them.
    #[default]
    None,
    /// For those that were throttled or had an OOM kill in any of the frames. Sites are then left
    /// out where they had no requests.
    UnderPressure,
    /// For all of them.
    All,
}

/// Chooses services and sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The names that the caller has asked for.
    pub names: Names,
    /// For a deploy key, its services, each with the time of its creation. The key sees nothing of
    /// the hosts, of other services, or of earlier services with the same names.
    pub permitted: Option<BTreeMap<String, Timestamp>>,
}

/// The names of services or sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Names {
    /// All services and sites.
    #[default]
    All,
    /// Names as people type them: of a site, its host, a service, a project or a stack.
    Typed(Vec<String>),
    /// These services, and their sites.
    Services(BTreeSet<String>),
    /// This site, whichever service has answered for it.
    Site(String),
    /// The services of the projects and stacks with these names, and the single services and
    /// containers with these names.
    Applications(BTreeSet<String>),
}

impl Query {
    /// The size of the largest encoded query, in bytes.
    pub const MAX_BYTES: usize = 64 << 10;

    /// Returns whether the query stays within the work that a node does for one caller.
    pub fn is_affordable(&self) -> bool {
        let steps: usize = self.windows.iter().map(|window| window.steps().len()).sum();
        let names = match &self.selection.names {
            Names::Typed(names) => names.len(),
            Names::Applications(names) => names.len(),
            Names::All | Names::Services(_) | Names::Site(_) => 0,
        };
        self.windows.len() <= 3 && steps <= 400 && names <= 100
    }

    /// Removes from a stored frame what was not asked for.
    pub fn narrow(&self, frame: &mut Frame) {
        let selection = &self.selection;
        let start = frame.start;
        frame
            .services
            .retain(|name, _| self.usage != UsageDetail::None && selection.has(name, None, start));
        frame
            .sites
            .retain(|key, _| selection.has(&key.service, Some(&key.site), start));
        frame
            .releases
            .retain(|release| selection.permits(&release.service, release.time));
        let has_usage = self.usage != UsageDetail::None;
        frame
            .kills
            .retain(|name, _| has_usage && selection.has(name, None, start));
        frame.changes.retain(|change| {
            self.usage == UsageDetail::All && selection.has(&change.service, None, change.time)
        });
        if selection.permitted.is_some() {
            frame.disk = None;
            frame.host = Usage {
                measured_ms: frame.host.measured_ms,
                ..Usage::default()
            };
        }
    }

    /// Applies [`UsageDetail::UnderPressure`] to all frames of an answer.
    pub fn keep_under_pressure(&self, frames: &mut [Frame]) {
        if self.usage != UsageDetail::UnderPressure {
            return;
        }
        let under_pressure: BTreeSet<String> = frames
            .iter()
            .flat_map(|frame| &frame.services)
            .filter(|(_, usage)| usage.oom_kills > 0 || usage.throttled_ms > 0)
            .map(|(name, _)| name.clone())
            .collect();
        for frame in frames {
            frame
                .services
                .retain(|name, _| under_pressure.contains(name));
            frame.sites.retain(|_, traffic| traffic.requests() > 0);
        }
    }
}

impl From<Names> for Selection {
    fn from(names: Names) -> Selection {
        Selection {
            names,
            permitted: None,
        }
    }
}

impl Selection {
    /// Returns whether a service, or one of its sites, is selected at a time.
    pub fn has(&self, service: &str, site: Option<&str>, time: Timestamp) -> bool {
        self.permits(service, time) && self.names.has(service, site)
    }

    pub(crate) fn permits(&self, service: &str, time: Timestamp) -> bool {
        self.permitted.as_ref().is_none_or(|services| {
            services
                .get(service)
                .is_some_and(|created| *created <= time)
        })
    }
}

impl Names {
    /// Returns whether a service, or one of its sites, is meant.
    pub fn has(&self, service: &str, site: Option<&str>) -> bool {
        match self {
            Names::All => true,
            Names::Typed(names) => names.iter().any(|name| {
                means_service(name, service) || site.is_some_and(|site| means_site(name, site))
            }),
            Names::Services(names) => names.contains(service),
            Names::Site(name) => site == Some(name),
            Names::Applications(names) => names.iter().any(|name| {
                let rest = service.trim_start_matches('/').strip_prefix(name.as_str());
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }),
        }
    }
}

/// A service is meant by its name, by either part of it, and by Swarm's spelling.
fn means_service(typed: &str, service: &str) -> bool {
    match service.split_once('/') {
        Some((application, own)) => {
            [service, application, own, &service.replacen('/', "_", 1)].contains(&typed)
        }
        None => typed == service,
    }
}

/// A host name stands for all its ports and paths.
pub(crate) fn means_site(typed: &str, site: &str) -> bool {
    let typed = typed.split_once("://").map_or(typed, |(_, rest)| rest);
    let typed = typed.trim_end_matches('/');
    site.split_at_checked(typed.len())
        .is_some_and(|(start, rest)| {
            start.eq_ignore_ascii_case(typed) && (rest.is_empty() || rest.starts_with([':', '/']))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typed_name_is_a_site_a_service_or_an_application() {
        let has = |typed: &str, service| {
            Names::Typed(vec![typed.to_owned()]).has(service, Some("shop.test:8080/api"))
        };
        let service = "shop/web";
        for typed in [
            service,
            "shop",
            "web",
            "shop_web",
            "Shop.test",
            "http://shop.test:8080/api/",
        ] {
            assert!(has(typed, service), "{typed}");
        }
        for typed in ["sho", "eb", "shop.tes", "shop.test:80", "test"] {
            assert!(!has(typed, service), "{typed}");
        }
    }

    #[test]
    fn an_application_lacks_the_services_of_others_that_have_its_name() {
        let shop = Names::Applications(["shop".to_owned()].into());
        for service in ["shop/web", "shop", "/shop"] {
            assert!(shop.has(service, None), "{service}");
        }
        for service in ["tools/shop", "shop_web", "shops/web"] {
            assert!(!shop.has(service, None), "{service}");
        }
    }

    #[test]
    fn a_deploy_key_sees_only_its_own_services_since_they_exist() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let selection = Selection {
            names: Names::All,
            permitted: Some([("shop/web".to_owned(), at(100))].into()),
        };
        assert!(selection.has("shop/web", None, at(100)));
        assert!(!selection.has("shop/web", None, at(99)));
        assert!(!selection.has("shop_web", None, at(100)));
        assert!(!selection.has("blog/web", None, at(100)));
    }
}
