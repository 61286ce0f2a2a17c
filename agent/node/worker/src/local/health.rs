//! Health checks, as the engine has them.

use std::path::PathBuf;

use engine::{Engine, HealthLog, HealthStatus, State};
use model::Health;

use crate::step::Observed;

/// How many characters of a health check's output are reported: the last ones, which usually show
/// the error.
const MAX_REPORTED_CHARS: usize = 300;

/// The observed state of a running container.
pub(super) fn of(state: &State) -> Observed {
    let Some(known) = &state.health else {
        return Observed::Running(Health::Unprobed);
    };
    let health = match known.status {
        HealthStatus::Starting if known.is_recovering => Health::Recovering,
        HealthStatus::Starting => Health::Starting,
        HealthStatus::Healthy => return Observed::Running(Health::Healthy),
        HealthStatus::Unhealthy => Health::Unhealthy,
    };
    match known.log.last().filter(|last| last.exit_code != 0) {
        Some(last) => Observed::CheckFailed {
            health,
            output: output(last),
        },
        None => Observed::Running(health),
    }
}

/// What a failed check printed, in one line; its exit code when that is nothing.
fn output(check: &HealthLog) -> String {
    let words: Vec<&str> = check.output.split_whitespace().collect();
    let line = words.join(" ");
    let length = line.chars().count();
    match length {
        0 => format!("exit code {}", check.exit_code),
        1..=MAX_REPORTED_CHARS => line,
        _ => format!(
            "...{}",
            line.chars()
                .skip(length - MAX_REPORTED_CHARS)
                .collect::<String>()
        ),
    }
}

/// Where the engine keeps it while the container runs.
pub(super) fn path(engine: &Engine, container: &str) -> Option<PathBuf> {
    engine.containers().health_path(container).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_a_failed_check_is_one_line() {
        fn check(exit_code: i32, output: &str, expected: &str) {
            let check = HealthLog {
                start: jiff::Timestamp::UNIX_EPOCH,
                end: jiff::Timestamp::UNIX_EPOCH,
                exit_code,
                output: output.to_owned(),
            };
            assert_eq!(super::output(&check), expected);
        }
        check(1, "disk is full\n", "disk is full");
        check(7, "curl: (7)\n\tno route\n", "curl: (7) no route");
        check(3, " \n", "exit code 3");
        let long = format!("{}the end", "x".repeat(400));
        check(1, &long, &format!("...{}the end", "x".repeat(293)));
    }
}
