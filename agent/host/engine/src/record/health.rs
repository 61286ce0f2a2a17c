//! Health checks: options of the image and of the request, and the current health.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use runtime::monitor::health::Check;
use serde::{Deserialize, Serialize};
use spec::health::HealthCheck;

use crate::error::{Error, Result};
use crate::state::json;

/// Docker's defaults.
const INTERVAL: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(30);
const START_INTERVAL: Duration = Duration::from_secs(5);
const RETRIES: u32 = 3;

/// The check for the runtime's monitor; `None` if there is no command to run.
pub(crate) fn runtime_check(requested: &HealthCheck) -> Option<Check> {
    let given = |length: Option<Duration>, default| {
        length.filter(|length| !length.is_zero()).unwrap_or(default)
    };
    Some(Check {
        args: requested.command()?,
        interval: given(requested.interval, INTERVAL),
        timeout: given(requested.timeout, TIMEOUT),
        retries: requested
            .retries
            .filter(|retries| *retries > 0)
            .unwrap_or(RETRIES),
        start_period: requested.start_period.unwrap_or_default(),
        start_interval: given(requested.start_interval, START_INTERVAL),
    })
}

/// The check of a container: the request's, completed with the image's. `None` when neither has
/// one.
///
/// # Errors
/// It can't be meant.
pub(crate) fn merge(
    requested: Option<&HealthCheck>,
    image: Option<HealthCheck>,
) -> Result<Option<HealthCheck>> {
    let Some(requested) = requested else {
        return Ok(image);
    };
    requested
        .validate()
        .map_err(|why| Error::Invalid(why.to_string()))?;
    if requested.is_disabled() {
        return Ok(Some(requested.clone()));
    }
    let image = image.unwrap_or_default();
    let longer = |requested: Option<Duration>, image| {
        requested.filter(|requested| !requested.is_zero()).or(image)
    };
    Ok(Some(HealthCheck {
        test: if requested.test.is_empty() {
            image.test
        } else {
            requested.test.clone()
        },
        interval: longer(requested.interval, image.interval),
        timeout: longer(requested.timeout, image.timeout),
        start_period: longer(requested.start_period, image.start_period),
        start_interval: longer(requested.start_interval, image.start_interval),
        retries: requested
            .retries
            .filter(|retries| *retries > 0)
            .or(image.retries),
    }))
}

/// The check in an image's config, where Docker has put it beside what OCI defines.
///
/// # Errors
/// What is there can't be meant.
pub(crate) fn of_image(config: &[u8], image: &str) -> Result<Option<HealthCheck>> {
    let broken = |why: String| {
        Error::Invalid(format!(
            "the health check of image {image} is invalid ({why}); use --no-healthcheck, or --health-cmd with your own command"
        ))
    };
    let config: ImageConfig =
        serde_json::from_slice(config).map_err(|error| broken(error.to_string()))?;
    let Some(found) = config.config.and_then(|config| config.healthcheck) else {
        return Ok(None);
    };
    let length = |nanoseconds: Option<i64>| match nanoseconds.unwrap_or(0) {
        0 => Ok(None),
        negative @ ..0 => Err(broken(format!("{negative} ns is not a duration"))),
        positive => Ok(Some(Duration::from_nanos(positive.unsigned_abs()))),
    };
    let check = HealthCheck {
        test: found.test.unwrap_or_default(),
        interval: length(found.interval)?,
        timeout: length(found.timeout)?,
        start_period: length(found.start_period)?,
        start_interval: length(found.start_interval)?,
        retries: found.retries.filter(|retries| *retries > 0),
    };
    check.validate().map_err(|why| broken(why.to_string()))?;
    Ok(Some(check))
}

#[derive(Deserialize)]
struct ImageConfig {
    config: Option<RunConfig>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RunConfig {
    healthcheck: Option<ImageCheck>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ImageCheck {
    test: Option<Vec<String>>,
    interval: Option<i64>,
    timeout: Option<i64>,
    start_period: Option<i64>,
    start_interval: Option<i64>,
    retries: Option<u32>,
}

/// The health of a container: `health.json`, written by the monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// The health in one word.
    pub status: HealthStatus,
    /// Failures in a row that count.
    pub failing_streak: u32,
    /// The last five results, the oldest first.
    pub log: Vec<HealthLog>,
    /// Whether any probe of this run has succeeded.
    #[serde(default, skip_serializing)]
    pub was_healthy: bool,
    /// Whether it is starting, and has [more time](spec::health::RECOVERY_TIME) for that.
    #[serde(skip)]
    pub is_recovering: bool,
}

/// The health in one word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HealthStatus {
    /// No probe has counted yet.
    Starting,
    /// The last probe that counted succeeded, or not enough of them have failed since one did.
    Healthy,
    /// Too many probes in a row have failed.
    Unhealthy,
}

impl std::fmt::Display for HealthStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            HealthStatus::Starting => "starting",
            HealthStatus::Healthy => "healthy",
            HealthStatus::Unhealthy => "unhealthy",
        })
    }
}

/// The result of one probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthLog {
    /// The time when the probe began.
    pub start: Timestamp,
    /// When it ended, or was ended.
    pub end: Timestamp,
    /// The program's; 0 is well. -1 when it was not executed or did not end in time.
    pub exit_code: i32,
    /// The first 4096 bytes of its output, or why it could not be executed.
    pub output: String,
}

/// The health of a running container; `starting` if there is no result yet.
pub(crate) fn read(path: &Path) -> Health {
    json::read(path).ok().flatten().unwrap_or(Health {
        status: HealthStatus::Starting,
        failing_streak: 0,
        was_healthy: false,
        is_recovering: false,
        log: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn seconds(number: u64) -> Option<Duration> {
        Some(Duration::from_secs(number))
    }

    #[test]
    fn omitted_settings_have_dockers_defaults() {
        let requested = HealthCheck {
            test: words("CMD true"),
            interval: Some(Duration::ZERO),
            retries: Some(0),
            ..HealthCheck::default()
        };
        let default = runtime_check(&requested).unwrap();
        let lengths = [
            default.interval,
            default.timeout,
            default.start_period,
            default.start_interval,
        ];
        assert_eq!(lengths.map(|length| length.as_secs()), [30, 30, 0, 5]);
        assert_eq!(default.retries, 3);
    }

    #[test]
    fn the_request_is_completed_with_the_image() {
        let image = || {
            Some(HealthCheck {
                test: words("CMD image"),
                interval: seconds(7),
                retries: Some(9),
                ..HealthCheck::default()
            })
        };
        let requested = |test: &str| HealthCheck {
            test: words(test),
            timeout: seconds(1),
            ..HealthCheck::default()
        };
        let check = |requested: Option<&HealthCheck>, image, expected: Option<(&str, u64, u32)>| {
            let merged = merge(requested, image)
                .unwrap()
                .and_then(|merged| runtime_check(&merged));
            let found = merged.as_ref().map(|check| {
                let program = check.args[0].as_str();
                let interval = check.interval.as_secs();
                (program, interval, check.retries)
            });
            assert_eq!(found, expected, "{requested:?}");
        };
        check(None, None, None);
        check(None, image(), Some(("image", 7, 9)));
        check(Some(&requested("")), image(), Some(("image", 7, 9)));
        check(Some(&requested("CMD mine")), image(), Some(("mine", 7, 9)));
        check(Some(&requested("CMD mine")), None, Some(("mine", 30, 3)));
        check(Some(&requested("NONE")), image(), None);
        check(Some(&requested("")), None, None);
        assert_eq!(
            merge(Some(&requested("")), image())
                .unwrap()
                .unwrap()
                .timeout,
            seconds(1)
        );
        assert!(merge(Some(&requested("mine")), image()).is_err());
    }

    #[test]
    fn images_bring_theirs() {
        fn check(config: &str, expected: Result<Option<(&str, u64)>, &str>) {
            match (of_image(config.as_bytes(), "shop"), expected) {
                (Ok(found), Ok(expected)) => {
                    let found = found.map(|found| {
                        let interval = found.interval.unwrap_or_default();
                        (found.test.join(" "), interval.as_millis() as u64)
                    });
                    let found = found
                        .as_ref()
                        .map(|(test, millis)| (test.as_str(), *millis));
                    assert_eq!(found, expected, "{config}");
                }
                (Err(error), Err(expected)) => {
                    let error = error.to_string();
                    assert!(error.contains(expected), "{config}: {error}");
                    assert!(error.contains("--no-healthcheck"), "{error}");
                }
                (found, _) => panic!("{config}: {found:?}"),
            }
        }
        check("{}", Ok(None));
        check(r#"{"config": null}"#, Ok(None));
        check(r#"{"config": {"Cmd": ["sh"]}}"#, Ok(None));
        check(r#"{"config": {"Healthcheck": null}}"#, Ok(None));
        check(
            r#"{"config": {"Healthcheck": {"Test": ["CMD-SHELL", "up"], "Interval": 1500000000, "Retries": 4}}}"#,
            Ok(Some(("CMD-SHELL up", 1500))),
        );
        check(
            r#"{"config": {"Healthcheck": {"Test": ["NONE"]}}}"#,
            Ok(Some(("NONE", 0))),
        );
        check(
            r#"{"config": {"Healthcheck": {"Test": ["up"]}}}"#,
            Err("\"up\""),
        );
        check(
            r#"{"config": {"Healthcheck": {"Interval": -1}}}"#,
            Err("-1 ns"),
        );
        check(
            r#"{"config": {"Healthcheck": {"Test": "up"}}}"#,
            Err("is invalid"),
        );
    }

    #[test]
    fn results_are_read_as_the_monitor_writes_them() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("health.json");
        assert_eq!(read(&path).status, HealthStatus::Starting);
        std::fs::write(
            &path,
            r#"{"status":"unhealthy","failing_streak":3,"log":[{"start":"2026-01-02T03:04:05.000000000Z","end":"2026-01-02T03:04:06.000000000Z","exit_code":-1,"output":"no"}]}"#,
        )
        .unwrap();
        let health = read(&path);
        assert_eq!(
            (
                health.status,
                health.failing_streak,
                health.log[0].exit_code
            ),
            (HealthStatus::Unhealthy, 3, -1)
        );
    }
}
