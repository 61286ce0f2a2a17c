//! Judges the routine probes of a service's sites, and learns what their front pages usually are.
//!
//! Invariant: waiting never makes a worse page the usual one. Only the operator does that, with
//! [`approve`] or with a deployment that is not compared with the version before.

use std::collections::BTreeMap;

use model::http::{Page, PageProbes, Site, UsualPage};
use model::{RolloutState, Service};
use spec::Timestamp;
use store::{Change, View};

use crate::moves::is_judged;
use crate::service::slots::serves;

/// What the routine probes say about one site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteReport {
    /// The [name](Site::name) of the site.
    pub site: String,
    /// When its front page has last answered without an error.
    pub answered_at: Option<Timestamp>,
    /// Whether the last probe of each of its pages has found nothing wrong.
    pub answers: bool,
    /// Set if several probes in a row have found something wrong.
    pub fault: Option<Fault>,
}

/// A page that is worse than it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The path that the label `probe-path` names; `None` for the front page.
    pub path: Option<String>,
    /// The last answer.
    pub page: Page,
    /// What is wrong. It continues "the front page …".
    pub description: String,
    /// The number of the site's tasks that have a fault.
    pub tasks: usize,
    /// The number of those that were probed.
    pub probed_tasks: usize,
}

/// Returns a report for each site of a service that has been probed. `probes` are those that the
/// nodes have sent for the service.
pub fn reports(view: &View, service: &Service, probes: &[PageProbes]) -> Vec<SiteReport> {
    let usual = usual_pages(view, service, probes);
    let sites = by_site(view, probes).into_iter();
    sites
        .map(|(site, probes)| report(site, &probes, usual.get(site)))
        .collect()
}

/// Returns the change that stores what the probes have taught, if that is anything.
pub fn learn(view: &View, service: &Service, probes: &[PageProbes]) -> Option<Change> {
    let usual_pages = usual_pages(view, service, probes);
    (usual_pages != service.usual_pages).then(|| {
        Change::update(Service {
            usual_pages,
            ..service.clone()
        })
    })
}

/// Makes the front pages of a service that are reported as worse its usual ones. Returns `None` if
/// it has no such page. An error can't be approved, because that would hide every later outage.
pub fn approve(view: &View, service: &Service, probes: &[PageProbes]) -> Option<Change> {
    let mut approved = service.clone();
    let mut has_any = false;
    for report in reports(view, service, probes) {
        if let Some(Fault {
            path: None, page, ..
        }) = report.fault
            && !page.is_error()
        {
            approved
                .usual_pages
                .insert(report.site, usual(page, service));
            has_any = true;
        }
    }

    has_any.then(|| Change::update(approved))
}

/// Leaves out the tasks that get no visitors, because those may be stopping.
fn by_site<'a>(view: &View, probes: &'a [PageProbes]) -> BTreeMap<&'a str, Vec<&'a PageProbes>> {
    let mut sites = BTreeMap::<_, Vec<_>>::new();
    for probes in probes {
        let task = view.tasks().get(&probes.task_id);
        if !probes.recent.is_empty()
            && task.is_some_and(|task| task.is_wanted() && serves(view, task))
        {
            sites.entry(&*probes.site).or_default().push(probes);
        }
    }
    sites
}

fn report(site: &str, probes: &[&PageProbes], usual: Option<&UsualPage>) -> SiteReport {
    // A site that is known to be broken must not look well because its tasks were replaced.
    let is_missed = usual.is_some_and(|usual| usual.is_missed);
    let needed = if is_missed { 1 } else { PageProbes::CONFIRMED };

    let usual = usual.map(|usual| usual.page);
    let front_pages = || probes.iter().filter(|probes| probes.path.is_none());
    let is_fine = |probes: &&PageProbes| {
        let last = probes.recent.last();
        last.is_some_and(|page| !page.is_error() && describe(probes, *page, usual).is_none())
    };

    // The front page comes first, because that is the one that visitors see.
    let mut faulty: Vec<_> = probes
        .iter()
        .filter_map(|probes| Some((probes, confirmed_fault(probes, usual, needed)?)))
        .collect();
    faulty.sort_by_key(|(probes, _)| &probes.path);
    let fault = faulty.first().map(|(first, (page, description))| Fault {
        path: first.path.clone(),
        page: *page,
        description: description.clone(),
        tasks: faulty
            .iter()
            .filter(|(other, _)| other.path == first.path)
            .count(),
        probed_tasks: front_pages().count(),
    });

    SiteReport {
        site: site.to_owned(),
        answered_at: front_pages().filter_map(|probes| probes.answered_at).max(),
        answers: probes.iter().all(is_fine),
        fault,
    }
}

/// Returns the last page and what is wrong with it, if something is with all of the last ones and
/// there are as many as `needed`.
fn confirmed_fault(
    probes: &PageProbes,
    usual: Option<Page>,
    needed: usize,
) -> Option<(Page, String)> {
    let recent = &probes.recent;
    let is_wrong = |page: &Page| describe(probes, *page, usual).is_some();
    if recent.len() < needed || !recent.iter().all(is_wrong) {
        return None;
    }

    let last = *recent.last()?;
    Some((last, describe(probes, last, usual)?))
}

/// Says what is wrong with one `page` of these probes, given the site's `usual` front page.
fn describe(probes: &PageProbes, page: Page, usual: Option<Page>) -> Option<String> {
    // A first start may take minutes, and the deployment judges that.
    if page.is_unavailable() && usual.is_none() && probes.answered_at.is_none() {
        return None;
    }

    let is_front_page = probes.path.is_none();
    if page == Page::NO_ANSWER {
        Some("does not answer".to_owned())
    } else if page.is_loop {
        Some("redirects in a loop".to_owned())
    } else if page.is_error() || (!is_front_page && page.fails_as_probe_path()) {
        Some(format!("answers with status {}", page.status))
    } else {
        let usual = usual.filter(|_| is_front_page)?;
        page.shortfall(usual).map(|shortfall| shortfall.to_string())
    }
}

/// Returns the usual pages of a service, with what the probes have added.
fn usual_pages(
    view: &View,
    service: &Service,
    probes: &[PageProbes],
) -> BTreeMap<String, UsualPage> {
    let mut known = service.usual_pages.clone();
    let sites = by_site(view, probes);
    if known.keys().any(|name| !sites.contains_key(&**name)) {
        let served = Site::served(&service.spec);
        known.retain(|name, _| served.iter().any(|site| site.name() == *name));
    }

    for (site, mut probes) in sites {
        probes.retain(|probes| probes.path.is_none());
        for probes in &probes {
            if let Some(page) = probes.settled()
                && view
                    .tasks()
                    .get(&probes.task_id)
                    .is_some_and(|task| task.revision == service.revision)
                && becomes_usual(view, service, page, known.get(site))
            {
                known.insert(site.to_owned(), usual(page, service));
            }
        }

        if let Some(usual) = known.get_mut(site) {
            let report = report(site, &probes, Some(usual));
            // New tasks have confirmed nothing yet, and leave it as it is.
            let has_recovered =
                report.answers && probes.iter().any(|probes| probes.settled().is_some());
            usual.is_missed = report.fault.is_some() || (usual.is_missed && !has_recovered);
        }
    }
    known
}

fn becomes_usual(view: &View, service: &Service, page: Page, known: Option<&UsualPage>) -> bool {
    let Some(known) = known else {
        return !page.is_error();
    };

    // A deployment that leaves a broken site as it is has not asked for that page.
    let is_deployed_on_purpose = known.revision != service.revision
        && !known.is_missed
        && (!is_judged(service) || is_rolled_back_by_hand(view, service));
    page.is_better_than(known.page)
        || (is_deployed_on_purpose && !page.is_error() && !page.is_installer)
}

fn is_rolled_back_by_hand(view: &View, service: &Service) -> bool {
    let newest = view
        .deployments_of(&service.stack_id)
        .max_by_key(|deployment| deployment.number);
    let rollout = service.rollout.as_ref();
    newest.is_some_and(|deployment| deployment.rollback_to.is_some())
        || rollout.is_some_and(|rollout| {
            rollout.state() == RolloutState::RolledBack && rollout.reason.is_empty()
        })
}

fn usual(page: Page, service: &Service) -> UsualPage {
    UsualPage {
        page,
        revision: service.revision,
        is_missed: false,
    }
}

#[cfg(test)]
mod tests;
