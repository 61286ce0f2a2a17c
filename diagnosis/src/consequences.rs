//! Keeps one cause from being several problems, and so several alerts.

use crate::{Kind, Problem};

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Object, Subject};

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
