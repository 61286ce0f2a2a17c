//! Dependencies, autoscaling and canaries as options and labels spell them: `db:service_healthy`,
//! `min=1,max=9,cpu=60%`, `replicas=1,for=30s`. Also the default name of a service.

use std::fmt;

use spec::ParseError;
use spec::duration::milliseconds;
use spec::fields::{FieldError, fields, needed};
use spec::share::share;

use crate::{Autoscale, Canary, Dependency, DependencyCondition};

/// What is wrong with a dependency, or with a setting of autoscaling or canaries.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotationError {
    /// The condition of a dependency is unknown.
    #[error(
        "the condition {0:?} is not valid: use service_started, service_healthy or \
             service_completed_successfully, optional and restart"
    )]
    UnknownCondition(String),
    /// A key is unknown.
    #[error("unknown key {0:?}")]
    UnknownKey(String),
    /// Autoscaling has nothing to aim at.
    #[error("a target is missing: add cpu, memory or requests-per-second")]
    NoTarget,
    /// The most and the fewest replicas.
    #[error("max={0} is below min={1}")]
    Range(u64, u64),
    /// A key, its value, and what that should be.
    #[error("{0}={1:?} is not {2}")]
    Number(String, String, &'static str),
    /// A field is malformed.
    #[error(transparent)]
    Field(#[from] FieldError),
    /// A value can't be read.
    #[error(transparent)]
    Value(#[from] ParseError),
}

/// A setting of autoscaling or canaries that can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{why}; use {example}, or none")]
pub struct SettingError {
    /// What is wrong with it.
    pub why: NotationError,
    /// An example of a correct setting.
    pub example: &'static str,
}

/// Reads `NAME[:CONDITION][:optional][:restart]`.
pub fn dependency(text: &str) -> Result<Dependency, NotationError> {
    let mut parts = text.split(':');
    let mut dependency = Dependency {
        service: needed("the service", parts.next().map(str::to_owned))?,
        ..Dependency::default()
    };
    for part in parts {
        match part {
            "optional" => dependency.optional = true,
            "restart" => dependency.restart = true,
            word => dependency.condition = condition(word)?.into(),
        }
    }
    Ok(dependency)
}

fn condition(word: &str) -> Result<DependencyCondition, NotationError> {
    match word {
        "service_started" | "started" => Ok(DependencyCondition::Started),
        "service_healthy" | "healthy" => Ok(DependencyCondition::Healthy),
        "service_completed_successfully" | "completed" => {
            Ok(DependencyCondition::CompletedSuccessfully)
        }
        _ => Err(NotationError::UnknownCondition(word.to_owned())),
    }
}

/// The condition as compose files spell it.
pub fn word(condition: DependencyCondition) -> &'static str {
    match condition {
        DependencyCondition::Started => "service_started",
        DependencyCondition::Healthy => "service_healthy",
        DependencyCondition::CompletedSuccessfully => "service_completed_successfully",
    }
}

/// Automatic scaling, or `none`.
#[derive(Debug, Clone, PartialEq)]
pub enum Scaling {
    /// Automatic scaling is off, written as `none`.
    Off,
    /// Automatic scaling is on, with these limits and targets.
    On(Autoscale),
}

/// Reads `min=1,max=9,cpu=60%,memory=70%,requests-per-second=100,cooldown=1m`, or `none`.
pub fn scaling(text: &str) -> Result<Scaling, SettingError> {
    if text == "none" {
        return Ok(Scaling::Off);
    }
    read(text).map(Scaling::On).map_err(|why| SettingError {
        why,
        example: "min=2,max=10,cpu=60%",
    })
}

fn read(text: &str) -> Result<Autoscale, NotationError> {
    let mut autoscale = Autoscale {
        min: 1,
        ..Autoscale::default()
    };
    for (key, value) in fields(text)? {
        let value = needed(&key, value)?;
        let number = || {
            value
                .parse::<u64>()
                .map_err(|_| NotationError::Number(key.clone(), value.clone(), "a number"))
        };
        match key.as_str() {
            "min" => autoscale.min = number()?,
            "max" => autoscale.max = number()?,
            "cpu" => autoscale.cpu = share(&value)?,
            "memory" => autoscale.memory = share(&value)?,
            "requests-per-second" => {
                autoscale.requests_per_second = value
                    .parse()
                    .ok()
                    .filter(|rate: &f64| rate.is_finite() && *rate > 0.0)
                    .ok_or_else(|| NotationError::Number(key.clone(), value.clone(), "a rate"))?;
            }
            "cooldown" => autoscale.cooldown_ms = milliseconds(&value)?,
            _ => return Err(NotationError::UnknownKey(key.clone())),
        }
    }
    let aims = autoscale.cpu + autoscale.memory + autoscale.requests_per_second;
    if aims == 0.0 {
        return Err(NotationError::NoTarget);
    }
    if autoscale.max < autoscale.min || autoscale.max == 0 {
        return Err(NotationError::Range(autoscale.max, autoscale.min));
    }
    Ok(autoscale)
}

/// The setting for canaries, which may be `none`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Canaries {
    /// Updates have no canaries, written as `none`.
    Off,
    /// How many, and for how long.
    On(Canary),
}

/// Reads `replicas=1,for=30s`, or `none`.
pub fn canary(text: &str) -> Result<Canaries, SettingError> {
    if text == "none" {
        return Ok(Canaries::Off);
    }
    let read = || -> Result<Canary, NotationError> {
        let mut canary = Canary {
            replicas: 1,
            for_ms: 0,
        };
        for (key, value) in fields(text)? {
            let value = needed(&key, value)?;
            match key.as_str() {
                "replicas" => {
                    let number = value.parse().ok().filter(|number| *number > 0);
                    canary.replicas = number.ok_or_else(|| {
                        NotationError::Number(key.clone(), value.clone(), "a number from 1")
                    })?;
                }
                "for" => canary.for_ms = milliseconds(&value)?,
                _ => return Err(NotationError::UnknownKey(key.clone())),
            }
        }
        Ok(canary)
    };
    read().map(Canaries::On).map_err(|why| SettingError {
        why,
        example: "replicas=1,for=30s",
    })
}

/// A name for a service that was given none: the last part of the image's name, and the start of a
/// new ID.
pub fn service_name(image: &str, id: &str) -> String {
    let name = image.split('@').next().unwrap_or_default();
    let last = name.rsplit('/').next().unwrap_or_default();
    let last = last.split(':').next().unwrap_or_default();
    let kept: String = last
        .chars()
        .filter(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.'))
        .collect();
    let tail: String = id.chars().take(6).collect();
    match kept.as_str() {
        "" => format!("service-{tail}"),
        kept => format!("{kept}-{tail}"),
    }
}

/// Writes milliseconds as `30s` or `1500ms`.
pub fn duration(ms: u64) -> String {
    match ms {
        ms if ms % 1000 == 0 => format!("{}s", ms / 1000),
        ms => format!("{ms}ms"),
    }
}

impl fmt::Display for Dependency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.service, word(self.condition()))?;
        if self.optional {
            f.write_str(":optional")?;
        }
        if self.restart {
            f.write_str(":restart")?;
        }
        Ok(())
    }
}

impl fmt::Display for Autoscale {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "min={},max={}", self.min, self.max)?;
        let targets = [
            ("cpu", self.cpu),
            ("memory", self.memory),
            ("requests-per-second", self.requests_per_second),
        ];
        for (key, target) in targets {
            if target > 0.0 {
                write!(f, ",{key}={target}")?;
            }
        }
        if self.cooldown_ms > 0 {
            write!(f, ",cooldown={}", duration(self.cooldown_ms))?;
        }
        Ok(())
    }
}

impl fmt::Display for Canary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "replicas={}", self.replicas)?;
        if self.for_ms > 0 {
            write!(f, ",for={}", duration(self.for_ms))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_are_read() {
        fn check(text: &str, expected: Option<(&str, DependencyCondition, bool, bool)>) {
            let read = dependency(text).ok();
            let read = read.as_ref().map(|read| {
                (
                    read.service.as_str(),
                    read.condition(),
                    read.optional,
                    read.restart,
                )
            });
            assert_eq!(read, expected, "{text}");
        }
        use DependencyCondition::{CompletedSuccessfully, Healthy, Started};
        check("db", Some(("db", Started, false, false)));
        check("db:service_healthy", Some(("db", Healthy, false, false)));
        check("db:healthy:restart", Some(("db", Healthy, false, true)));
        check(
            "job:completed:optional",
            Some(("job", CompletedSuccessfully, true, false)),
        );
        check(":healthy", None);
        check("db:well", None);
    }

    #[test]
    fn scaling_is_read() {
        fn check(text: &str, expected: Result<(u64, u64, f64), &str>) {
            match (scaling(text), expected) {
                (Ok(Scaling::On(read)), Ok(expected)) => {
                    assert_eq!((read.min, read.max, read.cpu), expected, "{text}");
                }
                (Err(error), Err(named)) => {
                    assert!(error.to_string().contains(named), "{text}: {error}")
                }
                (read, expected) => panic!("{text}: {read:?}, expected {expected:?}"),
            }
        }
        check("min=2,max=10,cpu=60%", Ok((2, 10, 0.6)));
        check("max=3,memory=0.7,cooldown=30s", Ok((1, 3, 0.0)));
        check("max=3,requests-per-second=100", Ok((1, 3, 0.0)));
        check("max=3", Err("target is missing"));
        check("min=3,max=2,cpu=50%", Err("below"));
        check("cpu=50%", Err("below"));
        check("max=3,cpu=lots", Err("percentage"));
        check("max=3,disk=50%", Err("unknown"));
        assert_eq!(scaling("none"), Ok(Scaling::Off));
    }

    #[test]
    fn a_name_is_made_up_from_the_images() {
        fn check(image: &str, expected: &str) {
            assert_eq!(service_name(image, "0123456789"), expected);
        }
        check("nginx", "nginx-012345");
        check("host:5000/team/api:2@sha256:aa", "api-012345");
        check("", "service-012345");
    }
}
