//! One ingress serves the projects of its host and the stacks of its cluster, on the same ports.
//! Each side has a configuration of its own, and this merges them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use model::http::path;
use serde::{Deserialize, Serialize};

use crate::config::{Config, Listener, Problem, Route};
use crate::stats::Stats;

/// Names the process that sends a configuration to an ingress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// The controller of the host's own sites.
    Projects,
    /// The daemon of the node.
    Cluster,
}

/// The configuration that each source has sent last.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sources(BTreeMap<Source, Config>);

/// What is served, and the sites of projects that are in the way of the cluster's.
pub(crate) struct Merged {
    pub(crate) config: Config,
    pub(crate) conflicts: Vec<Problem>,
}

impl Sources {
    pub(crate) fn set(&mut self, source: Source, config: Config) {
        self.0.insert(source, config);
    }

    pub(crate) fn remove(&mut self, source: Source) {
        self.0.remove(&source);
    }

    pub(crate) fn has(&self, source: Source) -> bool {
        self.0.contains_key(&source)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Merges the configurations. Deployments refuse a site that the other side has, except while a
    /// project becomes a stack. Such a site stays with the project for as long as that has a ready
    /// container.
    pub(crate) fn merge(&self) -> Merged {
        let mut config = self.0.get(&Source::Cluster).cloned().unwrap_or_default();
        let mut conflicts = Vec::new();
        let of_projects = self.0.get(&Source::Projects).into_iter();
        for own in of_projects.flat_map(|projects| &projects.listeners) {
            let mut listeners = config.listeners.iter_mut();
            match listeners.find(|shared| shared.port == own.port) {
                Some(shared) => conflicts.extend(share(shared, own)),
                None => config.listeners.push(own.clone()),
            }
        }
        Merged { config, conflicts }
    }

    /// Returns the part of the statistics that concerns one source.
    pub(crate) fn select(&self, source: Source, mut stats: Stats) -> Stats {
        let own = self.0.get(&source);
        let listeners = || own.iter().flat_map(|config| &config.listeners);
        let ports: BTreeSet<u16> = listeners().map(|listener| listener.port).collect();
        let routes = listeners().flat_map(|listener| &listener.routes);
        let services: BTreeSet<&String> = routes.map(|route| &route.service).collect();

        stats.version = own.map_or(0, |config| config.version);
        stats.unbound.retain(|port| ports.contains(port));
        stats
            .services
            .retain(|counted| services.contains(&counted.service));
        stats.problems.retain(|problem| {
            let mut service = problem.service.iter();
            service.all(|name| services.contains(name))
                && problem.port.is_none_or(|port| ports.contains(&port))
        });
        stats
    }
}

/// Adds the sites of projects to a port of the cluster, and returns their conflicts.
fn share(shared: &mut Listener, of_projects: &Listener) -> Vec<Problem> {
    let port = shared.port;
    if has_tls(shared) != has_tls(of_projects) {
        let reason = if has_tls(shared) {
            "the cluster serves HTTPS on this port"
        } else {
            "the cluster serves plain HTTP on this port"
        };
        let routes = of_projects.routes.iter();
        return routes
            .map(|route| Problem::of_route(port, route, reason))
            .collect();
    }

    let mut conflicts = Vec::new();
    let mut routes = of_projects.routes.clone();
    for route in &mut routes {
        let is_ready = route.backends.iter().any(|backend| backend.ready);
        for rival in &mut shared.routes {
            if rival.is_only_probed || !wants_same_requests(route, rival) {
                continue;
            }

            rival.is_standby |= is_ready;
            route.is_standby = !is_ready;
            let reason = format!(
                "service `{}` of the cluster has the same host and path",
                rival.service
            );
            conflicts.push(Problem::of_route(port, route, &reason));
        }
    }

    shared.routes.extend(routes);
    let certificates = of_projects.certificates.iter().cloned();
    shared.certificates.extend(certificates);
    conflicts
}

fn has_tls(listener: &Listener) -> bool {
    listener.tls || !listener.certificates.is_empty()
}

fn wants_same_requests(one: &Route, other: &Route) -> bool {
    let names = |route: &Route| -> BTreeSet<String> {
        let names = route.hosts.iter().chain(&route.options.redirect_from);
        names.cloned().collect()
    };
    let has_same_host =
        (one.hosts.is_empty() && other.hosts.is_empty()) || !names(one).is_disjoint(&names(other));
    has_same_host && path::key(&one.path_prefix) == path::key(&other.path_prefix)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Backend;

    /// Takes `SERVICE HOST` for each route on port 80, and then `ready` if it has a ready task.
    fn config(routes: &[&str]) -> Config {
        let route = |text: &&str| {
            let words: Vec<&str> = text.split(' ').collect();
            let labels = [("mini.http.host".to_owned(), words[1].to_owned())].into();
            let task = Backend {
                names: Default::default(),
                role: Default::default(),
                id: words[0].to_owned(),
                address: ([10, 0, 0, 2], 80).into(),
                ready: words.ends_with(&["ready"]),
                tier: 0,
            };
            let sites = model::http::rules(&labels).unwrap();
            Route::of(&sites[0], words[0], vec![task])
        };
        let listener = Listener {
            port: 80,
            routes: routes.iter().map(route).collect(),
            ..Listener::default()
        };
        Config {
            version: routes.len() as u64,
            listeners: vec![listener],
        }
    }

    fn sources(projects: Config, cluster: Config) -> Sources {
        Sources([(Source::Projects, projects), (Source::Cluster, cluster)].into())
    }

    fn served(merged: &Merged) -> Vec<&str> {
        let routes = merged.config.listeners[0].routes.iter();
        let served = routes.filter(|route| !route.is_standby);
        served.map(|route| route.service.as_str()).collect()
    }

    #[test]
    fn a_site_stays_with_its_project_while_that_is_ready() {
        for (project, stack, expected) in [
            ("a/web a.org ready", "a_web a.org ready", "a/web"),
            ("a/web a.org ready", "a_web a.org", "a/web"),
            ("a/web a.org", "a_web a.org ready", "a_web"),
            ("a/web a.org", "a_web a.org", "a_web"),
        ] {
            let merged = sources(config(&[project, "b/web b.org"]), config(&[stack])).merge();
            assert_eq!(served(&merged), [expected, "b/web"], "{project}, {stack}");
            assert_eq!(merged.conflicts.len(), 1);
            assert_eq!(merged.conflicts[0].service.as_deref(), Some("a/web"));
        }
    }

    #[test]
    fn a_site_with_tls_is_never_served_without_it() {
        let mut secure = config(&["a/web a.org ready"]);
        secure.listeners[0].tls = true;
        let merged = sources(secure, config(&["b_web b.org ready"])).merge();
        assert_eq!(served(&merged), ["b_web"]);
        assert!(merged.conflicts[0].text.contains("plain HTTP"));
    }

    #[test]
    fn each_source_sees_its_own_sites_and_problems() {
        let both = sources(
            config(&["a/web a.org", "b/web b.org"]),
            config(&["a_web a.org"]),
        );
        let stats = Stats {
            problems: both.merge().conflicts,
            unbound: vec![80, 81],
            ..Stats::default()
        };
        let of_cluster = both.select(Source::Cluster, stats.clone());
        assert_eq!((of_cluster.version, of_cluster.problems.len()), (1, 0));
        let of_projects = both.select(Source::Projects, stats);
        assert_eq!((of_projects.version, of_projects.problems.len()), (2, 1));
        assert_eq!(of_projects.unbound, [80]);
    }
}
