//! Pull policies, shared namespaces, and file modes.

use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ParseError;

/// When to pull an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PullPolicy {
    /// Always ask the registry.
    Always,
    /// When it is not in the store.
    #[default]
    Missing,
    /// Never pull: the image must be in the store.
    Never,
}

impl FromStr for PullPolicy {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text {
            "always" => Ok(PullPolicy::Always),
            "missing" => Ok(PullPolicy::Missing),
            "never" => Ok(PullPolicy::Never),
            _ => Err(ParseError::new(
                "pull policy",
                text,
                "it is unknown",
                "always, missing or never",
            )),
        }
    }
}

/// Returns the time between two automatic updates that a `pull_policy` of Compose asks for:
/// `daily`, `weekly`, or one such as `every_12h`. `None` for any other policy.
pub fn update_interval(policy: &str) -> Result<Option<Duration>, ParseError> {
    const DAY: Duration = Duration::from_hours(24);
    const WEEK: Duration = Duration::from_hours(7 * 24);
    let invalid = || {
        let why = "its interval can't be read, or is less than a second";
        ParseError::new("pull policy", policy, why, "every_12h")
    };

    let interval = match (policy, policy.strip_prefix("every_")) {
        ("daily", _) => return Ok(Some(DAY)),
        ("weekly", _) => return Ok(Some(WEEK)),
        (_, Some(interval)) => interval,
        (_, None) => return Ok(None),
    };

    // Only here does Compose have weeks.
    let (weeks, rest) = interval.split_once('w').unwrap_or(("0", interval));
    let weeks: u16 = weeks.parse().map_err(|_| invalid())?;
    let rest = match rest {
        "" => Duration::ZERO,
        rest => crate::duration::parse(rest).map_err(|_| invalid())?,
    };
    match rest.saturating_add(WEEK * weeks.into()) {
        total if total.as_secs() > 0 => Ok(Some(total)),
        _ => Err(invalid()),
    }
}

/// The mode of a file, in octal: `0440`.
pub fn file_mode(text: &str) -> Result<u32, ParseError> {
    let digits = text.trim_start_matches("0o");
    let digits = Some(digits).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
    digits
        .and_then(|digits| u32::from_str_radix(digits, 8).ok())
        .filter(|mode| *mode <= 0o7777)
        .ok_or_else(|| {
            let why = "it is not an octal number up to 7777";
            ParseError::new("file mode", text, why, "0440")
        })
}

/// `--userns`: whose user and group IDs a container has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UsernsMode {
    /// The container has the IDs of the host: root in the container is root.
    #[default]
    Host,
    /// A range of its own, in a new user namespace.
    Auto,
}

impl FromStr for UsernsMode {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text {
            "" | "host" => Ok(UsernsMode::Host),
            "auto" => Ok(UsernsMode::Auto),
            _ => Err(ParseError::new(
                "user namespace mode",
                text,
                "it is unknown",
                "host or auto",
            )),
        }
    }
}

/// Whether a namespace is shared.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sharing {
    /// The namespace is not shared.
    #[default]
    Private,
    /// The namespace is shared with the host.
    Host,
    /// The namespace is shared with another container, given by name or ID.
    Container(String),
}

macro_rules! sharing {
    ($(#[$doc:meta])* $name:ident, $what:literal, container: $container:literal, also: [$($word:literal),*], $example:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub Sharing);

        impl FromStr for $name {
            type Err = ParseError;

            fn from_str(text: &str) -> Result<Self, ParseError> {
                let fail = |why: &str| ParseError::new($what, text, why, $example);
                match text {
                    "" | "private" $(| $word)* => Ok($name(Sharing::Private)),
                    "host" => Ok($name(Sharing::Host)),
                    _ => match text.strip_prefix("container:") {
                        Some("") => Err(fail("the container's name is missing")),
                        Some(container) if $container => Ok($name(Sharing::Container(container.to_owned()))),
                        _ => Err(fail("it is unknown")),
                    },
                }
            }
        }
    };
}

sharing!(
    /// `--ipc`; `shareable` is what private is here.
    IpcMode, "ipc mode", container: true, also: ["shareable"], "private, host or container:NAME"
);
sharing!(
    /// `--pid`: whose PID namespace a container has.
    PidMode, "pid mode", container: true, also: [], "private, host or container:NAME"
);
sharing!(
    /// `--uts`: whose UTS namespace a container has.
    UtsMode, "uts mode", container: false, also: [], "private or host"
);
sharing!(
    /// `--cgroupns`: whose cgroup namespace a container has.
    CgroupMode, "cgroup namespace mode", container: false, also: [], "private or host"
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pull_policy_may_ask_for_updates() {
        for (policy, hours) in [
            ("always", Some(None)),
            ("daily", Some(Some(24))),
            ("weekly", Some(Some(168))),
            ("every_12h", Some(Some(12))),
            ("every_1w2d", Some(Some(216))),
            ("every_0s", None),
            ("every_", None),
            ("every_day", None),
        ] {
            let expected = hours.map(|hours| hours.map(Duration::from_hours));
            assert_eq!(update_interval(policy).ok(), expected, "{policy}");
        }
    }

    #[test]
    fn modes_of_files_are_octal() {
        fn check(text: &str, expected: Option<u32>) {
            assert_eq!(file_mode(text).ok(), expected, "{text:?}");
        }
        check("0440", Some(0o440));
        check("440", Some(0o440));
        check("0o440", Some(0o440));
        check("", None);
        check("9", None);
        check("+440", None);
        check("77777", None);
    }

    #[test]
    fn modes_are_read() {
        fn check(text: &str, expected: Option<Sharing>) {
            assert_eq!(
                text.parse::<PidMode>().ok().map(|m| m.0),
                expected,
                "{text:?}"
            );
        }
        check("", Some(Sharing::Private));
        check("private", Some(Sharing::Private));
        check("host", Some(Sharing::Host));
        check("container:db", Some(Sharing::Container("db".to_owned())));
        check("container:", None);
        check("hosts", None);
        assert_eq!("shareable".parse(), Ok(IpcMode(Sharing::Private)));
        assert!("container:db".parse::<UtsMode>().is_err());
    }
}
