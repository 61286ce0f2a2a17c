//! Waits until the sites answer after a restore as they did before it.

use std::thread::sleep;
use std::time::{Duration, Instant};

use api::v1::{ListServicesRequest, ServiceView};
use client::Client;
use console::warn;
use model::http::Site;
use model::{Service, VolumeOperation};
use spec::Timestamp;

use crate::failure::{Failure, print};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A wait that is shorter than this isn't mentioned.
const QUIET_TIME: Duration = Duration::from_secs(10);
/// How long it waits for a site that is neither back nor confirmed to be broken.
const TIMEOUT: Duration = Duration::from_mins(3);

/// A site that isn't known to answer as it did.
struct AwaitedSite {
    name: String,
    service: String,
    /// Without one, there is nothing to wait for.
    has_usual_page: bool,
    /// Whether several probes have confirmed that.
    is_broken: bool,
    /// How long it may be broken while its database starts.
    grace: Duration,
}

/// Waits for all sites of a restored cluster.
pub(crate) fn wait_for_all(client: &Client) -> Result<(), Failure> {
    wait(client, "cluster", Timestamp::EPOCH, |_| true)
}

/// Waits for the sites of the applications whose volumes an operation has restored.
pub(crate) fn wait_after(client: &Client, restore: &VolumeOperation) -> Result<(), Failure> {
    let services = client
        .list_services(ListServicesRequest::default())?
        .services;
    let users: Vec<Service> = services
        .into_iter()
        .filter_map(|view| view.service)
        .filter(|service| restore.restarts(service))
        .collect();

    wait(client, "volume", restore.phase_since, |service| {
        users
            .iter()
            .any(|user| user.is_of_same_application(service))
    })
}

/// Only answers after the time `since` count. `what` names the thing that was restored.
fn wait(
    client: &Client,
    what: &str,
    since: Timestamp,
    is_concerned: impl Fn(&Service) -> bool,
) -> Result<(), Failure> {
    let began = Instant::now();
    let mut has_told = false;
    loop {
        let services = client
            .list_services(ListServicesRequest::default())?
            .services;
        let (awaited, unknown): (Vec<AwaitedSite>, Vec<AwaitedSite>) = services
            .iter()
            .filter(|view| view.service.as_ref().is_some_and(&is_concerned))
            .flat_map(|view| awaited_sites(view, since))
            .partition(|site| site.has_usual_page);
        let Some(first) = awaited.first() else {
            for AwaitedSite { name, .. } in unknown {
                warn(&format!(
                    "the usual front page of {name} isn't known yet, so check that site yourself"
                ));
            }
            return Ok(());
        };

        let waited = began.elapsed();
        if awaited
            .iter()
            .all(|site| site.is_broken && waited > site.grace)
            || waited > TIMEOUT
        {
            let mut lines = vec![format!(
                "the {what} is restored, but these sites don't answer as they did:"
            )];
            for AwaitedSite { name, service, .. } in awaited {
                lines.push(format!("  {name}: see `minictl why {service}`"));
            }
            return Err(Failure::new(lines.join("\n")));
        }

        if waited > QUIET_TIME && !std::mem::replace(&mut has_told, true) {
            print(&format!("Waiting for {} to answer as it did\n", first.name))?;
        }
        sleep(POLL_INTERVAL);
    }
}

fn awaited_sites(view: &ServiceView, since: Timestamp) -> Vec<AwaitedSite> {
    let Some(service) = &view.service else {
        return Vec::new();
    };
    if view.wanted == 0 || service.suspension.is_some() || service.maintenance.is_some() {
        return Vec::new();
    }

    let mut awaited = Vec::new();
    for site in Site::served(&service.spec) {
        let name = site.name();
        let state = view.sites.iter().find(|state| state.site == name);
        let has_usual_page = service.usual_pages.contains_key(&name);
        let is_back = has_usual_page
            && state
                .is_some_and(|state| state.answers && state.answered_ms >= Some(since.as_millis()));

        if let Some(interval) = site.rules.options.probe_interval()
            && !is_back
        {
            awaited.push(AwaitedSite {
                name,
                service: service.spec.name.clone(),
                has_usual_page,
                is_broken: state.is_some_and(|state| state.is_broken),
                grace: interval.max(QUIET_TIME),
            });
        }
    }
    awaited
}
