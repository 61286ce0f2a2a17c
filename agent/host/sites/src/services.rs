//! From containers to services.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;

use engine::docker::REPLACES_LABEL;
use engine::{
    COMPOSE_PROJECT_LABEL, Container, Engine, HealthStatus, HttpSite, Retirement, RunSpec, Status,
};
use ingress::{Config, Service, Task, TaskNames};
use model::EndpointRole;
use model::http::{self, Site};
use model::site::SiteKeys;
use sys::lock::Lock;

use crate::error::Error;
use crate::proxy;

/// The containers that have a site.
pub(crate) fn containers(engine: &Engine) -> engine::Result<Vec<Container>> {
    let mut all = engine.containers().list(true)?;
    all.retain(|container| container.record.spec.http.is_some());
    Ok(all)
}

/// Returns the site of each service, taken from its newest container that has served. A stopped one
/// keeps its routes, so that its requests wait, and don't reach another service.
pub(crate) fn sites(containers: &[Container]) -> impl Iterator<Item = &HttpSite> {
    let mut ranked = Vec::from_iter(containers);
    ranked.sort_by_key(|container| {
        (
            container.record.spec.replaces.is_none(),
            container.state.started_at.is_some(),
            container.record.created,
        )
    });
    let sites = ranked
        .into_iter()
        .flat_map(|container| &container.record.spec.http);
    sites
        .map(|site| (&site.service, site))
        .collect::<BTreeMap<_, _>>()
        .into_values()
}

/// The containers of a service that may get requests. One that is `leaving` is withdrawn.
pub(crate) fn tasks(
    containers: &[Container],
    site: &HttpSite,
    leaving: &BTreeSet<String>,
) -> Vec<Task> {
    let serving = containers.iter().filter(|container| {
        container.is_alive()
            && container.record.spec.replaces.is_none()
            && container
                .record
                .spec
                .http
                .as_ref()
                .is_some_and(|own| own.service == site.service)
    });
    let replaced: BTreeSet<_> = serving
        .clone()
        .filter_map(|container| container.record.spec.container.labels.get(REPLACES_LABEL))
        .collect();
    let task = |container: &Container| {
        let release = container.record.spec.release.as_ref();
        let role = match container.record.spec.retirement {
            _ if leaving.contains(container.id()) => EndpointRole::Withdrawn,
            Some(Retirement::Finishing) => EndpointRole::Withdrawn,
            Some(Retirement::Reserve { .. }) => EndpointRole::Reserve,
            None => EndpointRole::Active,
        };
        Some(Task {
            role,
            names: TaskNames {
                name: Some(container.final_name().to_owned()),
                version: release.map(|release| release.version.clone()),
            },
            tier: 0,
            id: container.short_id().to_owned(),
            address: container
                .endpoints
                .iter()
                .min_by_key(|on| (on.is_direct(), on.internal))?
                .ip
                .into(),
            ready: container.state.status == Status::Running
                && !replaced.contains(&container.record.id)
                && role == EndpointRole::Active
                && container
                    .state
                    .health
                    .as_ref()
                    .is_none_or(|health| health.status == HealthStatus::Healthy),
        })
    };
    serving.filter_map(task).collect()
}

/// Refuses the sites of a service that can't be served beside those of other projects and of the
/// cluster, or whose secrets, which `read` returns, are unusable.
///
/// # Errors
/// Why, without the name of the service.
pub fn check<'a>(
    engine: &Engine,
    project: &str,
    wanted: &[Site],
    read: impl Fn(&str) -> Option<&'a [u8]>,
) -> Result<(), Error> {
    if sys::user_namespace::ordinary_user().is_some() {
        return Err(Error::Refused(
            "the HTTP ingress needs root; use sudo, or plain `ports`".to_owned(),
        ));
    }
    for site in wanted {
        acme::check_secrets(&site.rules, &read, crate::now())?;
    }
    check_conflicts(engine, project, wanted)?;
    check_cluster(engine, project, wanted)
}

/// Refuses sites that the ingress of this host serves for its cluster.
fn check_cluster(engine: &Engine, project: &str, wanted: &[Site]) -> Result<(), Error> {
    let ports = wanted.iter().flat_map(|site| &site.ports);
    let service = Service {
        name: project,
        sites: wanted.iter().map(|site| site.rules.clone()).collect(),
        ports: ports.map(|port| (*port, *port)).collect(),
        tasks: Vec::new(),
        keys: SiteKeys::default(),
        expected_page: None,
        is_only_probed: false,
    };
    let mut config = Config::default();
    // Its routes are there even without its secrets.
    config.add(service, |_| None);
    let conflicts = proxy::ask(engine, async |client| client.conflicts(&config).await)?;
    match conflicts.unwrap_or_default().first() {
        Some(conflict) => Err(Error::Refused(format!(
            "{}; change one of the two",
            conflict.text
        ))),
        None => Ok(()),
    }
}

/// Creates a container of a project. If it has a site, no other project can take that between the
/// check and the creation.
///
/// # Errors
/// Another project has taken the site since [`check`], or the engine fails.
pub fn create(engine: &Engine, project: &str, spec: &RunSpec) -> Result<Container, Error> {
    let mut _lock = None;
    if let Some(http) = &spec.http {
        let directory = engine.sites().socket().with_file_name("");
        engine::private_directory(&directory)?;
        _lock = Some(Lock::wait(File::open(directory)?)?);
        check_conflicts(engine, project, &parsed(http))?;
    }
    Ok(engine.containers().create(spec)?)
}

/// Returns the sites of a service; none if its labels are invalid, because it is not served then.
pub(crate) fn parsed(service: &HttpSite) -> Vec<Site> {
    let ports = service.ports.iter().map(|(published, _)| *published);
    let rules = http::rules(&service.labels).unwrap_or_default();
    Site::on_ports(rules, &ports.collect())
}

fn check_conflicts(engine: &Engine, project: &str, wanted: &[Site]) -> Result<(), Error> {
    let mut others = containers(engine)?;
    others.retain(|other| {
        other
            .record
            .labels
            .get(COMPOSE_PROJECT_LABEL)
            .is_none_or(|owner| owner != project)
    });
    for other in sites(&others) {
        if let Some(why) = Site::conflict(wanted, &parsed(other)) {
            return Err(Error::Refused(format!(
                "service `{}` {why}; change one of the two",
                other.service
            )));
        }
    }
    Ok(())
}
