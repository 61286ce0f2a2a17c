//! Health checks.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A health check that can't work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HealthError {
    /// Its command is invalid.
    #[error("invalid health check: {0}")]
    Test(TestError),
    /// The duration with this name is too short.
    #[error("invalid health check: its {0} must be at least 1ms")]
    TooShort(&'static str),
}

/// What is wrong with the command of a health check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TestError {
    /// Words follow `NONE`.
    #[error("NONE takes no arguments; remove them")]
    Arguments,
    /// No program follows `CMD`.
    #[error("CMD needs a command after it")]
    NoCommand,
    /// Not exactly one command follows `CMD-SHELL`.
    #[error("CMD-SHELL needs one shell command after it")]
    NoShellCommand,
    /// The first word is unknown.
    #[error("it must begin with NONE, CMD or CMD-SHELL, not {0:?}")]
    UnknownForm(String),
}

/// The start period of a program whose data was not closed in good order, as after a restore, a
/// failover, a power cut or a kill. A database replays its log then, and would begin again from the
/// same place if it were stopped as unhealthy.
pub const RECOVERY_TIME: Duration = Duration::from_mins(30);

/// The shortest that makes sense.
const MIN_DURATION: Duration = Duration::from_millis(1);

/// A health check. Fields that are `None` or empty use the image's value, then the default.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HealthCheck {
    /// `CMD` with a command, `CMD-SHELL` with a command for `/bin/sh -c`, or `NONE`.
    pub test: Vec<String>,
    /// Time between two checks, and before the first one; 30 s.
    pub interval: Option<Duration>,
    /// Maximum duration of a check; 30 s.
    pub timeout: Option<Duration>,
    /// Time after the start in which failures don't count, until the first success; 0 s.
    pub start_period: Option<Duration>,
    /// Replaces `interval` during that time, until the first success; 5 s.
    pub start_interval: Option<Duration>,
    /// Number of consecutive failures after which it is unhealthy; 3.
    pub retries: Option<u32>,
}

impl HealthCheck {
    /// Whether it disables the image's health check.
    pub fn is_disabled(&self) -> bool {
        self.test.first().is_some_and(|form| form == "NONE")
    }

    /// The command to run; `None` if there is none, or if the test is invalid.
    pub fn command(&self) -> Option<Vec<String>> {
        let (form, words) = self.test.split_first()?;
        let command = match form.as_str() {
            "CMD" => words.to_vec(),
            "CMD-SHELL" if !words.is_empty() => ["/bin/sh", "-c"]
                .map(str::to_owned)
                .into_iter()
                .chain(words.iter().cloned())
                .collect(),
            _ => return None,
        };
        (!command.is_empty()).then_some(command)
    }

    /// Refuses what can't be meant.
    pub fn validate(&self) -> Result<(), HealthError> {
        check_test(&self.test).map_err(HealthError::Test)?;
        for (name, length) in [
            ("interval", self.interval),
            ("timeout", self.timeout),
            ("start period", self.start_period),
            ("start interval", self.start_interval),
        ] {
            if length.is_some_and(|length| !length.is_zero() && length < MIN_DURATION) {
                return Err(HealthError::TooShort(name));
            }
        }
        Ok(())
    }
}

/// Refuses an invalid test.
pub fn check_test(test: &[String]) -> Result<(), TestError> {
    let Some((form, words)) = test.split_first() else {
        return Ok(());
    };
    match (form.as_str(), words) {
        ("NONE", []) => Ok(()),
        ("NONE", _) => Err(TestError::Arguments),
        ("CMD", [program, ..]) if !program.is_empty() => Ok(()),
        ("CMD", _) => Err(TestError::NoCommand),
        ("CMD-SHELL", [line]) if !line.trim().is_empty() => Ok(()),
        ("CMD-SHELL", _) => Err(TestError::NoShellCommand),
        _ => Err(TestError::UnknownForm(form.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_become_commands() {
        fn check(test: &[&str], expected: Option<&str>) {
            let requested = HealthCheck {
                test: test.iter().map(|word| (*word).to_owned()).collect(),
                ..HealthCheck::default()
            };
            let command = requested.command().map(|words| words.join("|"));
            assert_eq!(command.as_deref(), expected, "{test:?}");
            let valid = expected.is_some() || matches!(test, [] | ["NONE"]);
            assert_eq!(requested.validate().is_ok(), valid, "{test:?}");
        }
        check(&["CMD", "curl", "-f", "x y"], Some("curl|-f|x y"));
        check(
            &["CMD-SHELL", "curl -f x || exit 1"],
            Some("/bin/sh|-c|curl -f x || exit 1"),
        );
        check(&["NONE"], None);
        check(&["NONE", "x"], None);
        check(&[], None);
        check(&["CMD"], None);
        check(&["CMD-SHELL"], None);
        check(&["curl", "-f"], None);
    }

    #[test]
    fn times_are_not_too_short() {
        let check = HealthCheck {
            interval: Some(Duration::from_micros(1)),
            ..HealthCheck::default()
        };
        let why = check.validate().unwrap_err().to_string();
        assert!(why.contains("interval must be at least 1ms"), "{why}");
    }
}
