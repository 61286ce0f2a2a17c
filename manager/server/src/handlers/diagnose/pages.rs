//! Turns what the routine probes have found into problems, and into the state of sites.

use api::v1::SiteState;
use diagnosis::{Advice, Kind, Problem};
use model::http::Page;
use model::{Service, TaskState};
use orchestrator::pages::{self, Fault, SiteReport};
use spec::Timestamp;
use store::View;

use crate::clock::now;
use crate::handlers::subject::service_subject;
use crate::manager::Manager;

/// Returns the state of each site of a service that has been probed.
pub(crate) fn states(manager: &Manager, view: &View, service: &Service) -> Vec<SiteState> {
    let state = |report: SiteReport| SiteState {
        site: report.site,
        answered_ms: report.answered_at.map(Timestamp::as_millis),
        answers: report.answers,
        is_broken: report
            .fault
            .is_some_and(|fault| fault.tasks >= fault.probed_tasks),
    };
    reports(manager, view, service)
        .into_iter()
        .map(state)
        .collect()
}

/// Returns one problem for all sites of a service that have a broken page. `has_closed_port` says
/// that another problem explains the lack of an answer.
pub(super) fn check(
    manager: &Manager,
    view: &View,
    service: &Service,
    has_closed_port: bool,
) -> Option<Problem> {
    let mut faults = Vec::new();
    for report in reports(manager, view, service) {
        if let Some(fault) = report.fault
            && !(has_closed_port && fault.page == Page::NO_ANSWER)
        {
            faults.push((report.site, fault));
        }
    }
    let (_, first) = faults.first()?;

    let causes = faults.iter().map(|(site, fault)| cause(site, fault));
    let cause = Vec::from_iter(causes).join("; ");
    let problem = Problem::new(service_subject(service), Kind::Requests, cause);
    Some(problem.with_advice(advice(&service.spec.name, first)))
}

/// Returns a problem if several visitors of a task have got nothing but errors. Their requests may
/// never have worked, and the front page may still do.
pub(super) fn only_errors(manager: &Manager, view: &View, service: &Service) -> Option<Problem> {
    let counts = manager.dispatcher().requests();
    let failed = view
        .tasks_of(&service.id)
        .filter(|task| task.is_wanted() && task.status.state() == TaskState::Running)
        .filter_map(|task| counts.answers.get(&task.id))
        .flat_map(|by_node| by_node.values())
        .map(|answers| answers.failed_in_a_row)
        .max()
        .filter(|failed| *failed > 0)?;

    let name = &service.spec.name;
    let cause = format!("its visitors get only errors: the last {failed} requests have failed");
    let advice = format!(
        "see their paths with `minictl requests {name}`, and read its log with `minictl service logs {name}`"
    );
    let problem = Problem::new(service_subject(service), Kind::Requests, cause);
    Some(problem.with_advice(Advice::text(advice)))
}

fn reports(manager: &Manager, view: &View, service: &Service) -> Vec<SiteReport> {
    let probes = manager.dispatcher().requests().page_probes(service, now());
    pages::reports(view, service, &probes)
}

fn cause(site: &str, fault: &Fault) -> String {
    let page = match &fault.path {
        Some(path) => format!("the path {path}"),
        None => "the front page".to_owned(),
    };
    let mut cause = format!("{page} of {site} {}", fault.description);
    if fault.tasks < fault.probed_tasks {
        cause += &format!(" at {} of its {} tasks", fault.tasks, fault.probed_tasks);
    }
    cause
}

fn advice(service: &str, fault: &Fault) -> Advice {
    let logs = format!("read its log with `minictl service logs {service}`");
    let approve = format!("`minictl service approve --page {service}`");
    Advice::text(if fault.path.is_some() {
        format!("{logs}; if the path is wrong, change the site's `probe-path`")
    } else if fault.page.is_unavailable() {
        format!("{logs}, and check that what it needs answers, such as its database")
    } else if fault.page.is_error() {
        format!("{logs}; if it never has a front page, set the site's `probe-interval` to 0s")
    } else if fault.page.is_installer {
        format!(
            "any visitor can complete that, so run `minictl maintenance on` in its folder, and check its volumes and its database; if the page is meant to be so, run {approve}"
        )
    } else {
        format!("{logs}; if the page is meant to be so, run {approve}")
    })
}
