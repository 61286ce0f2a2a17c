//! The line that answers "is all well?", and what needs a person. Pure.

use api::overview::{Phase, Subject};
use api::v1::{RequestCount, ServiceSummary};
use diagnosis::{Kind, Problem};
use serde::Serialize;
use spec::Timestamp;

use crate::board::Objects;
use crate::host::HOST_ID;
use crate::printable;

/// The maximum number of problems, notices and updates that are named.
const MAX_PROBLEMS: usize = 20;
const MAX_NOTICES: usize = 5;
const MAX_UPDATES: usize = 2;

/// The top of the first screen.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Headline {
    /// `3 of 3 managers · 5 nodes · 41 of 42 tasks · blog updates 2/3 · 0 failed requests in 5 min`
    pub text: String,
    /// The first 20 problems.
    pub problems: Vec<Entry>,
    /// How many there are in all.
    pub problem_count: usize,
    /// The first five notices that the rest of the board doesn't show.
    pub notices: Vec<Entry>,
}

/// A problem or a notice, as it is drawn.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Entry {
    /// Where to look; `None` if the board doesn't have the subject.
    pub subject: Option<Subject>,
    /// The name of the subject, the cause and the advice.
    pub text: String,
}

impl Headline {
    pub(crate) fn of<'a>(
        objects: &Objects,
        list: impl Iterator<Item = &'a Problem> + Clone,
        now: Timestamp,
    ) -> Headline {
        let parts = if objects.is_host() {
            host_parts(objects)
        } else {
            cluster_parts(objects, now)
        };
        let problems = list.clone().filter(|problem| problem.needs_action());
        // Outdated images may be many, and must not crowd out what has just happened.
        let of_kinds = |kinds: &'static [Kind]| {
            let all = list.clone();
            all.filter(move |problem| kinds.contains(&problem.kind))
        };
        let notices = of_kinds(&[Kind::Maintenance])
            .chain(of_kinds(&[Kind::RolledBack, Kind::Incident]))
            .chain(of_kinds(&[Kind::Outdated]));
        let entry = |problem| Entry::of(objects, problem);
        Headline {
            text: parts.join(" · "),
            problem_count: problems.clone().count(),
            problems: problems.take(MAX_PROBLEMS).map(entry).collect(),
            notices: notices.take(MAX_NOTICES).map(entry).collect(),
        }
    }
}

impl Entry {
    fn of(objects: &Objects, problem: &Problem) -> Entry {
        let id = match &problem.subject {
            diagnosis::Subject::Host => Some(HOST_ID),
            subject => subject.id(),
        };
        let subject = id.and_then(|id| match id.to_owned() {
            id if objects.nodes.contains_key(&id) => Some(Subject::Node(id)),
            id if objects.services.contains_key(&id) => Some(Subject::Service(id)),
            id if objects.tasks.contains_key(&id) => Some(Subject::Task(id)),
            _ => None,
        });
        let name = match problem.subject.object() {
            Some(object) => object.name.clone(),
            None => problem.subject.to_string(),
        };
        Entry {
            subject,
            text: printable(&format!("{name}: {problem}")),
        }
    }
}

fn host_parts(objects: &Objects) -> Vec<String> {
    let running = objects
        .tasks
        .values()
        .filter(|task| task.phase() == Phase::Running);
    let containers = plural(objects.tasks.len() as u64, "container");
    vec![
        format!("{} of {containers} running", running.count()),
        "this host only".to_owned(),
    ]
}

fn cluster_parts(objects: &Objects, now: Timestamp) -> Vec<String> {
    let nodes = objects.nodes.values();
    let services = objects.services.values();
    let managers = nodes.clone().filter(|node| node.role != "worker");
    let reachable = managers.clone().filter(|node| node.reachable).count();
    let all_nodes = plural(nodes.len() as u64, "node");
    let lasting = services.clone().filter(|service| !service.is_job);
    let running: u64 = lasting.clone().map(|service| service.running).sum();
    let mut parts = vec![
        format!(
            "{reachable} of {}",
            plural(managers.count() as u64, "manager")
        ),
        match nodes.filter(|node| node.reachable).count() {
            up if up == objects.nodes.len() => all_nodes,
            up => format!("{up} of {all_nodes}"),
        },
        format!(
            "{running} of {}",
            plural(lasting.map(|service| service.wanted).sum(), "task")
        ),
    ];
    // A deploy key sees only the names of the nodes that run its tasks.
    if objects.nodes.values().all(|node| node.role.is_empty()) {
        parts.drain(..2);
    }
    let updates: Vec<String> = services.filter_map(progress).collect();
    match updates.len() {
        ..=MAX_UPDATES => parts.extend(updates),
        count => parts.push(format!("{count} updates")),
    }
    parts.extend(objects.requests.map(|count| failed_requests(count, now)));
    parts
}

/// Describes an update in progress, such as `blog updating 2/3`.
fn progress(service: &ServiceSummary) -> Option<String> {
    let update = service
        .update
        .as_ref()
        .filter(|update| update.in_progress)?;
    Some(format!(
        "{} {} {}/{}",
        service.name, update.state, update.updated, service.wanted
    ))
}

/// Names the time that was really counted, which is shorter after a change of the leader.
fn failed_requests(count: RequestCount, now: Timestamp) -> String {
    let failed = plural(count.failed, "failed request");
    match (now - Timestamp::from_millis(count.since_ms)).as_secs() {
        seconds @ ..60 => format!("{failed} in {} s", seconds / 10 * 10 + 10),
        seconds => format!("{failed} in {} min", (seconds + 30) / 60),
    }
}

/// `1 task`, `2 tasks`
pub(crate) fn plural(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use api::v1::{NodeSummary, Overview, UpdateSummary};

    use super::*;

    #[test]
    fn an_update_or_a_rollback_is_no_problem_and_a_lost_manager_is_one() {
        let node = |id: &str, role: &str, problem: &str| NodeSummary {
            id: id.to_owned(),
            name: id.to_owned(),
            role: role.to_owned(),
            reachable: problem.is_empty(),
            problem: problem.to_owned(),
            ..NodeSummary::default()
        };
        let blog = ServiceSummary {
            id: "blog".to_owned(),
            name: "blog".to_owned(),
            running: 2,
            wanted: 3,
            update: Some(UpdateSummary {
                state: "updating".to_owned(),
                updated: 1,
                in_progress: true,
                ..UpdateSummary::default()
            }),
            ..ServiceSummary::default()
        };
        let job = ServiceSummary {
            is_job: true,
            wanted: 9,
            ..ServiceSummary::default()
        };
        let mut objects = Objects::default();
        objects.apply(Overview {
            nodes: vec![
                node("a", "leader", ""),
                node("b", "manager", ""),
                node("c", "worker", ""),
            ],
            services: vec![blog, job],
            requests: Some(RequestCount::default()),
            ..Overview::default()
        });
        let object = |id| diagnosis::Object::new(id, id);
        let list = [
            Problem::new(
                diagnosis::Subject::Service(object("blog")),
                Kind::RolledBack,
                "went back",
            ),
            Problem::new(
                diagnosis::Subject::Node(object("b")),
                Kind::Unreachable,
                "the node is down",
            ),
        ];
        let well = Headline::of(&objects, list[..1].iter(), Timestamp::from_secs(298));
        assert_eq!(well.notices[0].text, "blog: went back");
        assert_eq!(
            well.text,
            "2 of 2 managers · 3 nodes · 2 of 3 tasks · blog updating 1/3 · 0 failed requests in 5 min"
        );
        assert_eq!(well.problems, []);

        objects.apply(Overview {
            nodes: vec![node("b", "manager", "the node is down")],
            ..Overview::default()
        });
        let unwell = Headline::of(&objects, list.iter(), Timestamp::EPOCH);
        assert_eq!(
            unwell.text,
            "1 of 2 managers · 2 of 3 nodes · 2 of 3 tasks · blog updating 1/3"
        );
        assert_eq!(unwell.problems[0].text, "b: the node is down");
        assert_eq!(
            unwell.problems[0].subject,
            Some(Subject::Node("b".to_owned()))
        );
    }
}
