//! Whether containers are in the state that something waits for. Pure.

use std::time::Duration;

use engine::{HealthStatus, State, Status};
use model::DependencyCondition;
pub(crate) use orchestrator::rollout::trial::Verdict;

/// A container that has been restarted this often is not waited for any longer. With the back-off,
/// that takes about half a minute.
const MAX_RESTARTS: u32 = 8;

/// How long a container without a health check must have run for `up --wait`. Docker Compose takes
/// its first look after the same time.
const SETTLING: Duration = Duration::from_millis(500);

/// Whether one container meets a condition of `depends_on`. As in a cluster, one without a health
/// check is healthy while it runs.
pub(crate) fn of_condition(condition: DependencyCondition, state: &State) -> Verdict {
    use DependencyCondition::{CompletedSuccessfully, Started};
    match (condition, state.status) {
        (_, Status::Created) => Verdict::Failed("was not started".to_owned()),
        (_, Status::Paused) => Verdict::Failed("is paused".to_owned()),
        (Started, _) if state.started_at.is_some() => Verdict::Ready,
        (_, Status::Exited) if state.stopped_by_host => {
            Verdict::Failed("was interrupted by a shutdown or reboot".to_owned())
        }
        (CompletedSuccessfully, Status::Exited) if state.exit_code == Some(0) => Verdict::Ready,
        (_, Status::Exited) => Verdict::Failed(exit(state)),
        (_, Status::Restarting) if state.restart_count() >= MAX_RESTARTS => {
            Verdict::Failed(format!("keeps being restarted: it {}", exit(state)))
        }
        (_, Status::Restarting) => Verdict::Waiting("is being restarted".to_owned()),
        (CompletedSuccessfully, _) => Verdict::Waiting("has not completed yet".to_owned()),
        _ => health(state).unwrap_or(Verdict::Ready),
    }
}

/// Judges a container for `up --wait`. It is ready if it is healthy, has exited with 0 by itself,
/// or has no health check and has survived its start, which was `age` ago.
pub(crate) fn of_result(state: &State, age: Duration) -> Verdict {
    match (state.status, state.exit_code) {
        // Many programs exit with 0 when they are stopped, as they are by the next `up`.
        (Status::Exited, _) if state.stopped => {
            Verdict::Failed("was stopped or replaced by a later command".to_owned())
        }
        (Status::Exited, Some(0)) if !state.stopped_by_host => Verdict::Ready,
        (Status::Running, _) if state.health.is_none() && age < SETTLING => {
            Verdict::Waiting("has only just started".to_owned())
        }
        _ => of_condition(DependencyCondition::Healthy, state),
    }
}

/// Works like [`of_result`] for a container that is in doubt. Without a health check, it has to
/// run for the time `proof`, because each start of a restart loop may take a while to fail.
pub(crate) fn of_lasting(state: &State, age: Duration, proof: Duration) -> Verdict {
    if state.status == Status::Running && state.health.is_none() && age < proof {
        return Verdict::Waiting("has yet to show that it lasts".to_owned());
    }
    of_result(state, age)
}

/// Combines the verdicts of named containers, of which `required` must be ready. The text begins
/// with the name.
pub(crate) fn of_service(verdicts: &[(&str, Verdict)], required: u64) -> Verdict {
    let mut ready = 0;
    let mut waiting = Vec::new();
    let mut failed = Vec::new();
    for (name, verdict) in verdicts {
        match verdict {
            Verdict::Ready => ready += 1,
            Verdict::Waiting(text) => waiting.push(format!("{name} {text}")),
            Verdict::Failed(text) => failed.push(format!("{name} {text}")),
        }
    }
    if ready >= required {
        Verdict::Ready
    } else if ready + waiting.len() as u64 >= required {
        Verdict::Waiting(waiting.join(", "))
    } else {
        Verdict::Failed(failed.join("; "))
    }
}

fn health(state: &State) -> Option<Verdict> {
    let health = state.health.as_ref()?;
    let output = health.log.last().map_or("", |last| last.output.trim());
    Some(match health.status {
        HealthStatus::Healthy => Verdict::Ready,
        HealthStatus::Starting if health.is_recovering => {
            Verdict::Waiting("is not healthy yet, and may be recovering its data".to_owned())
        }
        HealthStatus::Starting => Verdict::Waiting("is not healthy yet".to_owned()),
        HealthStatus::Unhealthy if output.is_empty() => Verdict::Failed("is unhealthy".to_owned()),
        HealthStatus::Unhealthy => Verdict::Failed(format!(
            "is unhealthy; its health check printed:\n  {}",
            output.replace('\n', "\n  ")
        )),
    })
}

fn exit(state: &State) -> String {
    match (&state.error, state.exit_code) {
        (Some(error), _) => format!("failed: {error}"),
        _ if state.host_out_of_memory => "was killed because the host ran out of memory".to_owned(),
        _ if state.oom_killed => "ran out of memory".to_owned(),
        (None, Some(code)) => format!("exited with code {code}"),
        (None, None) => "exited".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Reads `running`, `running healthy`, `exited 1`, or `restarting 1 8` with the number of
    /// restarts.
    fn state(text: &str) -> State {
        let words: Vec<&str> = text.split(' ').collect();
        let number = |index: usize| words.get(index).and_then(|word| word.parse::<u32>().ok());
        let health = words.get(1).filter(|_| words[0] == "running");
        let state = json!({
            "status": words[0],
            "oom_killed": false,
            "exit_code": number(1),
            "backoff": number(2).map(|count| json!({
                "count": count,
                "delay": Duration::ZERO,
                "due": "2026-01-01T00:00:00Z",
                "exit": {"exit_code": 1},
            })),
            "started_at": (words[0] != "created").then_some("2026-01-01T00:00:00Z"),
            "health": health.map(|status| json!({"status": status, "failing_streak": 0, "log": []})),
        });
        serde_json::from_value(state).expect("a state")
    }

    fn letter(verdict: &Verdict) -> char {
        match verdict {
            Verdict::Ready => 'R',
            Verdict::Waiting(_) => 'W',
            Verdict::Failed(_) => 'F',
        }
    }

    #[test]
    fn conditions_are_ready_waiting_or_failed() {
        use DependencyCondition::{CompletedSuccessfully, Healthy, Started};
        // For started, healthy, completed, and `up --wait`.
        for (text, expected) in [
            ("created", "FFFF"),
            ("running", "RRWR"),
            ("running starting", "RWWW"),
            ("running healthy", "RRWR"),
            ("running unhealthy", "RFWF"),
            ("paused", "FFFF"),
            ("exited 0", "RFRR"),
            ("exited 1", "RFFF"),
            ("restarting 1 2", "RWWW"),
            ("restarting 1 8", "RFFF"),
        ] {
            let state = state(text);
            let verdicts = [Started, Healthy, CompletedSuccessfully]
                .map(|condition| of_condition(condition, &state));
            let result = of_result(&state, SETTLING);
            let letters: String = verdicts.iter().chain([&result]).map(letter).collect();
            assert_eq!(letters, expected, "{text}");
        }
        assert_eq!(letter(&of_result(&state("running"), Duration::ZERO)), 'W');
        let mut stopped = state("exited 0");
        stopped.stopped = true;
        assert_eq!(letter(&of_result(&stopped, SETTLING)), 'F');
    }

    #[test]
    fn a_service_fails_when_too_few_replicas_can_get_ready() {
        let verdicts = [
            ("a", Verdict::Ready),
            ("b", Verdict::Waiting("is slow".to_owned())),
            ("c", Verdict::Failed("exited".to_owned())),
        ];
        assert_eq!(of_service(&verdicts, 1), Verdict::Ready);
        assert_eq!(
            of_service(&verdicts, 2),
            Verdict::Waiting("b is slow".to_owned())
        );
        assert_eq!(
            of_service(&verdicts, 3),
            Verdict::Failed("c exited".to_owned())
        );
    }
}
