//! Keeps one cause from being several problems, and so several alerts.

use crate::{Advice, Kind, Problem, Subject};

/// Turns the failing or slow requests of a service into details while the service itself or one of
/// its containers is failing. `why` still shows them.
pub fn demote_consequences(problems: &mut [Problem]) {
    let failing: Vec<String> = problems
        .iter()
        .filter(|problem| problem.kind == Kind::Failing)
        .filter_map(|problem| Some(problem.subject.id()?.to_owned()))
        .collect();

    for problem in problems {
        if matches!(problem.kind, Kind::Requests | Kind::Slow)
            && failing.iter().any(|id| problem.concerns(id))
        {
            problem.kind = Kind::Detail;
        }
    }
}

/// Makes the failures of a service a part of the problem of one that it needs, such as its
/// database. They stay in the list as details. `lost_dependencies` returns, for the ID of a
/// service, those of the services that it needs and that don't work.
pub fn attribute_to_dependencies(
    problems: &mut [Problem],
    lost_dependencies: impl Fn(&str) -> Vec<String>,
) {
    for index in 0..problems.len() {
        let consequence = &problems[index];
        let (Kind::Failing | Kind::Requests | Kind::Slow, Subject::Service(service)) =
            (consequence.kind, &consequence.subject)
        else {
            continue;
        };
        let lost = lost_dependencies(&service.id);
        let find = |kind: Kind| {
            problems.iter().position(|other| {
                other.kind == kind && lost.iter().any(|id| other.subject.id() == Some(id))
            })
        };

        // A service that was stopped on purpose becomes a problem when another one misses it.
        if let Some(cause) = find(Kind::Failing).or_else(|| find(Kind::Stopped)) {
            problems[cause].kind = Kind::Failing;
            let advice = format!("it needs {}, so repair that first", problems[cause].subject);
            absorb(problems, cause, index);
            problems[index].advice = Some(Advice::text(advice));
        }
    }
}

/// Makes the failures of the services that a lost node or its full disk affects a part of that
/// node's problem. They stay in the list as details.
pub fn attribute_to_nodes(problems: &mut [Problem]) {
    for index in 0..problems.len() {
        let consequence = &problems[index];
        let (Kind::Failing | Kind::Requests | Kind::Slow, Subject::Service(service)) =
            (consequence.kind, &consequence.subject)
        else {
            continue;
        };
        let is_cause = |node: &Problem| {
            matches!(node.kind, Kind::Unreachable | Kind::Disk) && node.concerns(&service.id)
        };
        let Some(cause) = problems.iter().position(is_cause) else {
            continue;
        };

        absorb(problems, cause, index);
    }
}

/// Adds the problem with the index `consequence` to the one with the index `cause`.
fn absorb(problems: &mut [Problem], cause: usize, consequence: usize) {
    let [cause, consequence] = problems
        .get_disjoint_mut([cause, consequence])
        .expect("nothing is its own cause");
    cause.cause += &format!(". {}: {}", consequence.subject, consequence.cause);
    consequence.kind = Kind::Detail;

    let affected = consequence.affects.iter().map(String::as_str);
    for id in affected.chain(consequence.subject.id()) {
        if !cause.concerns(id) {
            cause.affects.push(id.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Object;

    #[test]
    fn a_lost_node_and_the_database_on_it_are_one_problem() {
        let failing =
            |id| Problem::new(Subject::Service(Object::new(id, id)), Kind::Failing, "0/1");
        let node = Subject::Node(Object::new("n2", "node2"));
        let mut problems = [
            Problem::new(node, Kind::Unreachable, "is down").affecting(["db".to_owned()]),
            failing("db"),
            failing("blog"),
        ];

        attribute_to_nodes(&mut problems);
        assert_eq!(problems[0].cause, "is down. service db: 0/1");
        let need_action = problems.map(|problem| problem.needs_action());
        assert_eq!(need_action, [true, false, true]);
    }

    #[test]
    fn a_database_that_is_down_is_the_only_problem_of_its_application() {
        let service =
            |id, kind, cause| Problem::new(Subject::Service(Object::new(id, id)), kind, cause);
        let mut problems = [
            service("web", Kind::Requests, "500"),
            service("api", Kind::Failing, "exits"),
            service("db", Kind::Failing, "0/1"),
            service("blog", Kind::Requests, "500"),
        ];

        attribute_to_dependencies(&mut problems, |id| match id {
            "web" => vec!["api".to_owned(), "db".to_owned()],
            "api" => vec!["db".to_owned()],
            // Two services that name each other must not both become details.
            "db" => vec!["api".to_owned()],
            _ => Vec::new(),
        });
        assert_eq!(
            problems[2].cause,
            "0/1. service api: exits. service web: 500"
        );
        assert!(problems[2].concerns("web"));
        let need_action = problems.map(|problem| problem.needs_action());
        assert_eq!(need_action, [false, false, true, true]);
    }

    #[test]
    fn the_requests_of_a_service_that_crashes_are_no_second_problem() {
        let service = |id, kind| Problem::new(Subject::Service(Object::new(id, id)), kind, "");
        let container = Subject::Container(Object::new("api-1", "api-1"));
        let mut problems = [
            service("web", Kind::Failing),
            Problem::new(container, Kind::Failing, ""),
            service("web", Kind::Requests),
            service("api", Kind::Requests).affecting(["api-1".to_owned()]),
            service("blog", Kind::Requests),
        ];

        demote_consequences(&mut problems);
        let need_action = problems.map(|problem| problem.needs_action());
        assert_eq!(need_action, [true, true, false, false, true]);
    }
}
