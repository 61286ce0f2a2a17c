//! The restart policy of a container on one host.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ParseError;

/// When a container is started again: `no`, `on-failure[:RETRIES]`, `always` or `unless-stopped`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartPolicy {
    /// The container is never restarted.
    #[default]
    No,
    /// After an exit code other than 0.
    OnFailure {
        /// The maximum number of restarts; 0 for no limit.
        max_retries: u32,
    },
    /// The container is restarted after every exit. If a person has stopped it, it starts at the
    /// next boot.
    Always,
    /// After every exit and at boot, unless a person has stopped it.
    UnlessStopped,
}

impl RestartPolicy {
    /// The name without the number of retries, such as `on-failure`.
    pub fn name(self) -> &'static str {
        match self {
            RestartPolicy::No => "no",
            RestartPolicy::OnFailure { .. } => "on-failure",
            RestartPolicy::Always => "always",
            RestartPolicy::UnlessStopped => "unless-stopped",
        }
    }

    /// The maximum number of restarts; 0 for no limit.
    pub fn max_retries(self) -> u32 {
        match self {
            RestartPolicy::OnFailure { max_retries } => max_retries,
            _ => 0,
        }
    }

    /// Whether a container that has exited by itself is restarted, after it was restarted
    /// `restarts` times.
    pub fn restarts_after_exit(self, exit_code: i32, restarts: u32) -> bool {
        match self {
            RestartPolicy::No => false,
            RestartPolicy::OnFailure { max_retries } => {
                exit_code != 0 && (max_retries == 0 || restarts < max_retries)
            }
            RestartPolicy::Always | RestartPolicy::UnlessStopped => true,
        }
    }

    /// Whether a container that has run before is started at boot. `stopped` says whether a person
    /// has stopped it.
    pub fn starts_at_boot(self, exit_code: i32, restarts: u32, stopped: bool) -> bool {
        self == RestartPolicy::Always || (!stopped && self.restarts_after_exit(exit_code, restarts))
    }
}

impl FromStr for RestartPolicy {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let invalid = |why: &str| {
            let examples = "no, on-failure, on-failure:3, always or unless-stopped";
            ParseError::new("restart policy", text, why, examples)
        };
        match text.split_once(':') {
            None => match text {
                "" | "no" => Ok(RestartPolicy::No),
                "on-failure" => Ok(RestartPolicy::OnFailure { max_retries: 0 }),
                "always" => Ok(RestartPolicy::Always),
                "unless-stopped" => Ok(RestartPolicy::UnlessStopped),
                _ => Err(invalid("it is unknown")),
            },
            Some(("on-failure", retries)) => match retries.parse() {
                Ok(max_retries) => Ok(RestartPolicy::OnFailure { max_retries }),
                Err(_) => Err(invalid("the number of retries must be 0 or more")),
            },
            Some(_) => Err(invalid("only on-failure takes a number of retries")),
        }
    }
}

impl fmt::Display for RestartPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.max_retries() {
            0 => f.write_str(self.name()),
            retries => write!(f, "{}:{retries}", self.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policies_are_read_and_written() {
        fn check(text: &str, expected: Result<&str, &str>) {
            match (text.parse::<RestartPolicy>(), expected) {
                (Ok(policy), Ok(written)) => assert_eq!(policy.to_string(), written),
                (Err(error), Err(part)) => assert!(error.why.contains(part), "{error}"),
                (found, expected) => panic!("{text}: {found:?}, expected {expected:?}"),
            }
        }
        check("", Ok("no"));
        check("always", Ok("always"));
        check("unless-stopped", Ok("unless-stopped"));
        check("on-failure:0", Ok("on-failure"));
        check("on-failure:3", Ok("on-failure:3"));
        check("on-failure:-1", Err("0 or more"));
        check("always:3", Err("only on-failure"));
        check("sometimes", Err("unknown"));
    }

    #[test]
    fn policies_decide_after_an_exit_and_at_boot() {
        // After an exit, at boot, and at boot if a person has stopped it.
        fn check(policy: &str, exit_code: i32, restarts: u32, expected: [bool; 3]) {
            let policy: RestartPolicy = policy.parse().unwrap();
            let decided = [
                policy.restarts_after_exit(exit_code, restarts),
                policy.starts_at_boot(exit_code, restarts, false),
                policy.starts_at_boot(exit_code, restarts, true),
            ];
            assert_eq!(decided, expected, "{policy} {exit_code} {restarts}");
        }
        check("no", 1, 0, [false, false, false]);
        check("always", 0, 99, [true, true, true]);
        check("unless-stopped", 0, 99, [true, true, false]);
        check("on-failure", 0, 0, [false, false, false]);
        check("on-failure", 255, 99, [true, true, false]);
        check("on-failure:2", 1, 1, [true, true, false]);
        check("on-failure:2", 1, 2, [false, false, false]);
    }
}
