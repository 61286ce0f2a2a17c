//! The first rows of both views: one for each site, the worst first. Pure.

use api::overview::Subject;
use api::v1::{ServiceSummary, SiteState};
use diagnosis::{Kind, Problem};
use serde::Serialize;
use telemetry::{SiteInfo, SiteLoad, Step, text};

use super::scope::service_named;
use crate::board::Objects;
use crate::text::printable;

/// A site of whose requests this share fails is not shown as well, even before that is a problem.
const NOTABLE_ERRORS: f64 = 0.01;
/// A site with a problem counts as down if this share of its requests fails.
const MOSTLY_ERRORS: f64 = 0.5;

/// A site with its status and the numbers of its last minute.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SiteRow {
    /// The name of the site.
    pub name: String,
    /// Its URL, which has a `*` if it serves many host names.
    pub url: String,
    /// The name of its service.
    pub service_name: String,
    /// That service, if the board has it.
    pub service: Option<Subject>,
    /// The state of the site, as its visitors see it.
    pub status: SiteStatus,
    /// When its front page has last answered a probe, in milliseconds since 1970.
    pub answered_ms: Option<i64>,
    /// The requests per second, such as `12.0/s`. This and the next two are `–` if not known.
    pub rate: String,
    /// The share of failed requests, such as `0%`.
    pub errors: String,
    /// The 99th percentile of the latency, such as `40ms`.
    pub p99: String,
    /// The requests in each step of the period; `None` where they are not known.
    pub history: Vec<Option<Load>>,
}

/// What the visitors of a site see, the worst first. Only the first two come from a problem, and
/// only those are red.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteStatus {
    /// Nothing answers, or most requests fail.
    Down,
    /// It has another problem that visitors may notice.
    Failing,
    /// Some requests have failed in the last minute.
    Errors,
    /// No replica runs, and that is no problem.
    Stopped,
    /// It shows its maintenance page.
    Maintenance,
    /// Neither a probe nor a visitor has shown that it works.
    Unknown,
    /// It answers.
    Up,
}

/// The requests per second in one step.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Load {
    /// All requests.
    pub rate: f32,
    /// Those that have failed.
    pub failed: f32,
}

impl SiteRow {
    pub(super) fn of(
        site: &SiteInfo,
        objects: &Objects,
        problems: &[&Problem],
        steps: &[Step<'_>],
        last_minute: &Step<'_>,
    ) -> SiteRow {
        let load_in = |step: &Step<'_>| step.load(|key| key.site == site.key.site);
        let recent = load_in(last_minute);
        let failed_share = recent.as_ref().and_then(|load| load.traffic.failed_share());
        let p99 = recent.as_ref().and_then(|load| load.traffic.p99());
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "–".to_owned());

        let service = service_named(objects, &site.key.service);
        let id = service.map_or(&site.key.service, |service| &service.id);
        let own = problems.iter().filter(|problem| {
            let task = problem.subject.id().and_then(|id| objects.tasks.get(id));
            problem.concerns(id) || task.is_some_and(|task| task.service == *id)
        });
        let kinds: Vec<Kind> = own.map(|problem| problem.kind).collect();

        SiteRow {
            name: printable(&site.key.site),
            url: printable(&site.url()),
            service_name: printable(&site.key.service),
            service: service.map(|service| Subject::Service(service.id.clone())),
            status: SiteStatus::of(site, service, &kinds, failed_share),
            answered_ms: probed(site, service).and_then(|state| state.answered_ms),
            rate: or_dash(recent.map(|load| format!("{}/s", text::rate(load.per_second)))),
            errors: or_dash(failed_share.map(text::percent)),
            p99: or_dash(p99.map(text::latency)),
            history: steps
                .iter()
                .map(|step| load_in(step).map(Load::of))
                .collect(),
        }
    }
}

impl SiteStatus {
    /// `kinds` are those of the problems that concern the site's service. `failed_share` is `None`
    /// if it had no requests in the last minute.
    fn of(
        site: &SiteInfo,
        service: Option<&ServiceSummary>,
        kinds: &[Kind],
        failed_share: Option<f64>,
    ) -> SiteStatus {
        let probed = probed(site, service);
        let is_broken = probed.is_some_and(|state| state.is_broken);
        let answers = probed.map_or(failed_share.is_some(), |state| state.answers);
        let failed_share = failed_share.unwrap_or(0.0);

        let has = |wanted: &[Kind]| kinds.iter().any(|kind| wanted.contains(kind));
        let is_unserved = has(&[Kind::Site, Kind::Port]);
        let has_no_replica = service.is_some_and(|service| service.running == 0);
        // The problem of a lost node stands for those of its services.
        let misses_node =
            has(&[Kind::Unreachable]) && (has_no_replica || failed_share >= NOTABLE_ERRORS);
        let is_impaired =
            misses_node || has(&[Kind::Failing, Kind::Requests, Kind::Slow, Kind::Certificate]);

        if site.is_in_maintenance && !has(&[Kind::Site]) {
            SiteStatus::Maintenance
        } else if is_unserved
            || is_broken
            || (is_impaired && (has_no_replica || failed_share >= MOSTLY_ERRORS))
        {
            SiteStatus::Down
        } else if is_impaired {
            SiteStatus::Failing
        } else if has_no_replica {
            SiteStatus::Stopped
        } else if failed_share >= NOTABLE_ERRORS {
            SiteStatus::Errors
        } else if answers {
            SiteStatus::Up
        } else {
            SiteStatus::Unknown
        }
    }
}

fn probed<'a>(site: &SiteInfo, service: Option<&'a ServiceSummary>) -> Option<&'a SiteState> {
    service?
        .sites
        .iter()
        .find(|state| state.site == site.key.site)
}

impl Load {
    fn of(load: SiteLoad) -> Load {
        let failed_share = load.traffic.failed_share().unwrap_or(0.0);
        Load {
            rate: load.per_second as f32,
            failed: (load.per_second * failed_share) as f32,
        }
    }
}

#[cfg(test)]
mod tests {
    use telemetry::SiteKey;

    use super::*;

    #[test]
    fn only_a_problem_that_visitors_notice_is_red() {
        for (is_in_maintenance, running, kinds, failed_share, expected) in [
            (false, 2, &[][..], 0.0, SiteStatus::Up),
            (
                false,
                2,
                &[Kind::Volume, Kind::Incident],
                0.0,
                SiteStatus::Up,
            ),
            (false, 2, &[], 0.9, SiteStatus::Errors),
            (false, 2, &[Kind::Requests], 0.9, SiteStatus::Down),
            (false, 1, &[Kind::Failing], 0.0, SiteStatus::Failing),
            (false, 0, &[Kind::Failing], 0.0, SiteStatus::Down),
            (false, 0, &[Kind::Unreachable], 0.0, SiteStatus::Down),
            (false, 2, &[Kind::Unreachable], 0.0, SiteStatus::Up),
            (false, 0, &[Kind::Stopped], 1.0, SiteStatus::Stopped),
            (true, 0, &[Kind::Failing], 0.0, SiteStatus::Maintenance),
        ] {
            let site = SiteInfo {
                key: SiteKey {
                    site: "shop.test".to_owned(),
                    service: "web".to_owned(),
                },
                has_tls: false,
                hosts: Vec::new(),
                is_in_maintenance,
            };
            let service = ServiceSummary {
                running,
                ..ServiceSummary::default()
            };
            let status = SiteStatus::of(&site, Some(&service), kinds, Some(failed_share));
            assert_eq!(status, expected, "{kinds:?}");
        }
    }

    #[test]
    fn a_site_without_visitors_is_only_up_if_it_answers_probes() {
        let site = SiteInfo {
            key: SiteKey {
                site: String::new(),
                service: "web".to_owned(),
            },
            has_tls: false,
            hosts: Vec::new(),
            is_in_maintenance: false,
        };
        let state = |answers, is_broken| SiteState {
            answers,
            is_broken,
            ..SiteState::default()
        };

        for (sites, expected) in [
            (vec![], SiteStatus::Unknown),
            (vec![state(false, false)], SiteStatus::Unknown),
            (vec![state(false, true)], SiteStatus::Down),
            (vec![state(true, false)], SiteStatus::Up),
        ] {
            let service = ServiceSummary {
                running: 1,
                sites,
                ..ServiceSummary::default()
            };
            assert_eq!(SiteStatus::of(&site, Some(&service), &[], None), expected);
        }
    }
}
