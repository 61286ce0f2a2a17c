//! Whether enough managers answer.

use crate::{Advice, Kind, Problem, Subject};

/// Returns the problem if a manager is missing. Its kind is the same whether or not the others
/// still have a quorum.
pub fn check(managers: usize, reachable: usize) -> Option<Problem> {
    let degraded = || {
        let cause = fault_tolerance(managers, reachable);
        let advice =
            "bring the missing managers back, or replace them; `minictl cluster status` names them";
        Problem::new(Subject::Cluster, Kind::Quorum, cause).with_advice(Advice::text(advice))
    };
    lost(managers, reachable).or_else(|| (reachable < managers).then(degraded))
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
