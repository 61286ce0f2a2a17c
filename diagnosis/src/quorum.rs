//! Whether enough managers answer.

use crate::{Advice, Kind, Problem, Subject};

/// Says in a list of `problems` what it means that the managers with the IDs in `missing` don't
/// answer. While the others have a quorum, that is a part of the problems of those nodes, so that
/// one lost server is one alert.
pub fn explain(problems: &mut Vec<Problem>, managers: usize, missing: &[&str]) {
    let reachable = managers.saturating_sub(missing.len());
    if let Some(lost) = lost(managers, reachable) {
        problems.push(lost);
        return;
    }

    for id in missing {
        let own = problems.iter_mut().find(|problem| {
            problem.subject.id() == Some(id)
                && matches!(problem.kind, Kind::Unreachable | Kind::Membership)
        });
        if let Some(problem) = own {
            let tolerance = fault_tolerance(managers, reachable);
            problem.cause += &format!("; the cluster has {tolerance}");
        }
    }
}

/// Returns the problem if too few managers answer to elect a leader.
pub fn lost(managers: usize, reachable: usize) -> Option<Problem> {
    let quorum = managers / 2 + 1;
    if managers == 0 || reachable >= quorum {
        return None;
    }
    let answer = if reachable == 1 { "answers" } else { "answer" };
    let cause = format!(
        "the cluster has no leader: {quorum} of its {managers} managers must answer, but only {reachable} {answer}"
    );
    let advice = "start the others, or, if they are lost for good, see `minictl cluster init --force-new-cluster`";
    Some(Problem::new(Subject::Cluster, Kind::Quorum, cause).with_advice(Advice::text(advice)))
}

/// Describes the number of managers, the quorum, and how many may fail.
pub fn fault_tolerance(managers: usize, reachable: usize) -> String {
    let quorum = managers / 2 + 1;
    let plural = if managers == 1 { "manager" } else { "managers" };
    let left = reachable.saturating_sub(quorum);
    let more = if reachable < managers { " more" } else { "" };
    let spare = if reachable < quorum {
        format!("has lost its quorum: {reachable} of {managers} answer")
    } else if left == 0 {
        let further = if more.is_empty() { "" } else { "further " };
        format!("no {further}manager may fail")
    } else {
        format!("tolerates the loss of {left}{more}")
    };
    format!("{managers} {plural}, quorum {quorum}, {spare}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_few_managers_are_reported_with_advice() {
        let table = [
            (0, 0, None),
            (1, 1, None),
            (3, 2, None),
            (
                3,
                1,
                Some("2 of its 3 managers must answer, but only 1 answers; start"),
            ),
            (
                5,
                2,
                Some("3 of its 5 managers must answer, but only 2 answer; start"),
            ),
        ];
        for (managers, reachable, expected) in table {
            let told = lost(managers, reachable).map(|problem| problem.to_string());
            assert_eq!(told.is_some(), expected.is_some(), "{told:?}");
            assert!(
                told.unwrap_or_default()
                    .contains(expected.unwrap_or_default())
            );
        }
    }

    #[test]
    fn a_lost_manager_is_one_problem() {
        let node = Subject::Node(crate::Object::new("n3", "node3"));
        let mut problems = vec![Problem::new(node, Kind::Unreachable, "is down")];
        explain(&mut problems, 3, &["n3"]);

        let causes: Vec<&str> = problems.iter().map(|one| one.cause.as_str()).collect();
        let expected = "is down; the cluster has 3 managers, quorum 2, no further manager may fail";
        assert_eq!(causes, [expected]);
    }

    #[test]
    fn the_remaining_fault_tolerance_is_reported() {
        let table = [
            (1, 1, "1 manager, quorum 1, no manager may fail"),
            (3, 3, "3 managers, quorum 2, tolerates the loss of 1"),
            (3, 2, "3 managers, quorum 2, no further manager may fail"),
            (5, 4, "5 managers, quorum 3, tolerates the loss of 1 more"),
            (
                3,
                1,
                "3 managers, quorum 2, has lost its quorum: 1 of 3 answer",
            ),
        ];
        for (managers, reachable, expected) in table {
            assert_eq!(fault_tolerance(managers, reachable), expected);
        }
    }
}
