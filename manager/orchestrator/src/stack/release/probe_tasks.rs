//! Plans the tasks through which a release probes the services behind a site that doesn't change.
//!
//! The tasks of such a site, typically nginx, call the current side. Without one more task on the
//! new side, the visitors would be the first to meet a broken application behind it.

use std::time::Duration;

use model::http::Site;
use model::release::{MemberRole, ProbeTask};
use model::{Release, Service};
use spec::Timestamp;
use store::{Change, View};

use super::members::{Request, can_have_sides};
use crate::rollout::trial::margin_of;
use crate::service::slots::serves;
use crate::service::{self, Coexistence};

/// A site that takes longer to start is not waited for, because that would slow every release down.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Adds a probe task for each site that needs one, and returns the creation of their revisions.
pub(crate) fn plan(request: &Request<'_>, release: &mut Release) -> Vec<Change> {
    let view = request.after;
    let mut changes = Vec::new();

    for site in view.deployed_services_of(request.stack_id) {
        let behind = hidden_by(view, release, site).filter(|_| can_run_twice(view, site));
        let Some(behind) = behind else {
            continue;
        };

        let revision = service::copy_revision(view, site);
        release.probe_tasks.push(ProbeTask {
            site: site.spec.name.clone(),
            revision: revision.number,
            is_given_up: false,
            behind: behind.to_owned(),
        });
        changes.push(Change::create(revision));
    }
    changes
}

/// Returns the name of a service whose new side only a site that stays can reach.
fn hidden_by<'a>(view: &View, release: &Release, site: &'a Service) -> Option<&'a str> {
    if margin_of(&site.spec).is_none() || release.member(&site.spec.name).is_some() {
        return None;
    }
    let is_hidden = |name: &&str| {
        let member = release.member(name);
        let service = view.services().named(name);
        member.is_some_and(|member| member.role() == MemberRole::Beside)
            && service.is_some_and(|service| !Site::is_served(&service.spec))
    };

    let dependencies = site.spec.depends_on.iter();
    dependencies.map(|on| on.service.as_str()).find(is_hidden)
}

fn can_run_twice(view: &View, site: &Service) -> bool {
    service::coexistence(view, site, site.revision, |_| false) == Coexistence::Sides
        && can_have_sides(view, &site.spec, site)
}

/// Gives up the probe tasks that have ended, or are too slow. That is no fault of the release,
/// because their sites have not changed. These are then only judged after the switch.
pub(super) fn give_up_failed(view: &View, release: &mut Release, now: Timestamp) {
    let is_late = now >= release.phase_since + START_TIMEOUT;

    for probe in &mut release.probe_tasks {
        let site = view.services().named(&probe.site);
        let task = site.and_then(|site| {
            let mut tasks = view.tasks_of(&site.id);
            tasks.find(|task| task.revision == probe.revision)
        });

        probe.is_given_up |= task.is_some_and(|task| task.status.state().is_final())
            || (is_late && !task.is_some_and(|task| serves(view, task)));
    }
}
