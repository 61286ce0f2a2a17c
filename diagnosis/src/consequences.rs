//! Keeps one cause from being several problems, and so several alerts.

use crate::{Kind, Problem, Subject};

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

/// Makes the failures of the services that a lost node affects a part of that node's problem. They
/// stay in the list as details.
pub fn attribute_to_nodes(problems: &mut [Problem]) {
    for index in 0..problems.len() {
        let consequence = &problems[index];
        let (Kind::Failing | Kind::Requests | Kind::Slow, Subject::Service(service)) =
            (consequence.kind, &consequence.subject)
        else {
            continue;
        };
        let is_cause =
            |node: &Problem| node.kind == Kind::Unreachable && node.concerns(&service.id);
        let Some(cause) = problems.iter().position(is_cause) else {
            continue;
        };

        let addition = format!(". {}: {}", consequence.subject, consequence.cause);
        problems[cause].cause += &addition;
        problems[index].kind = Kind::Detail;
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
