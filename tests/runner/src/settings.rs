//! What tests declare with `testkit::settings` and `testkit::module_settings!`.

use std::fmt;

use clap::ValueEnum;

use crate::error::{Error, Result};

/// The macros make a test of each setting, and name it `__setting_KEY_VALUE`.
const MARKER: &str = "__setting_";

/// When and how a test runs. The default is that of a unit test.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) tier: Tier,
    pub(crate) speed: Speed,
    pub(crate) load: Load,
    pub(crate) isolation: Isolation,
}

/// Which command runs a test. Each test has exactly one tier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Tier {
    /// `make test`
    #[default]
    Quick,
    /// `.ci/run`
    Ci,
    /// `make test-all`
    Release,
    /// The virtual machine of `.ci/run`
    Vm,
    /// None: the test has `#[ignore]`, which says how it is started
    #[value(skip)]
    Ignored,
}

/// CI has only a fixed number of slow tests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Speed {
    #[default]
    Fast,
    Slow,
}

/// How much of the machine a test takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Load {
    /// It waits for half of its time, so two run for each processor.
    #[default]
    Light,
    /// It keeps a processor busy.
    Medium,
    /// No other heavy test runs beside it.
    Heavy,
    /// No other test runs beside it.
    Exclusive,
}

/// The namespaces that a test gets from `tests/kit/isolate.rs`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Isolation {
    #[default]
    None,
    /// Its own processes, cgroups and mounts.
    Processes,
    /// Those, and its own loopback.
    Network,
}

impl fmt::Display for Tier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

/// Takes the names that a test program lists, and returns its real tests with their settings.
pub(crate) fn resolve<'a>(names: &[&'a str]) -> Result<Vec<(&'a str, Settings)>> {
    // A scope is empty or ends with `::`. Inner scopes come last, and so override outer ones.
    let mut declared: Vec<(&str, &str)> = names
        .iter()
        .filter_map(|name| name.split_once(MARKER))
        .collect();
    declared.sort_by_key(|(scope, _)| scope.len());

    let mut tests = Vec::new();
    for name in names.iter().filter(|name| !name.contains(MARKER)) {
        let path = format!("{name}::");
        let mut settings = Settings::default();
        for (scope, setting) in &declared {
            if path.starts_with(scope) && settings.set(setting).is_none() {
                let written = setting.replacen('_', " = ", 1);
                return Err(Error::Setting(format!("`{written}` of {name}")));
            }
        }
        tests.push((*name, settings));
    }
    Ok(tests)
}

impl Settings {
    /// Applies `KEY_VALUE`. Returns `None` if either is unknown.
    fn set(&mut self, setting: &str) -> Option<()> {
        let (key, value) = setting.split_once('_')?;
        match key {
            "tier" => self.tier = Tier::from_str(value, false).ok()?,
            "speed" => self.speed = Speed::from_str(value, false).ok()?,
            "load" => self.load = Load::from_str(value, false).ok()?,
            "isolation" => self.isolation = Isolation::from_str(value, false).ok()?,
            _ => return None,
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_declaration_of_each_key_wins() {
        let tests = resolve(&[
            "stacks::up::__setting_tier_quick",
            "stacks::__setting_tier_release",
            "stacks::__setting_speed_slow",
            "__setting_tier_ci",
            "stacks::up",
            "stacks::update",
            "stacks_of_old::up",
        ])
        .unwrap();

        let found: Vec<_> = tests
            .iter()
            .map(|(name, settings)| (*name, settings.tier, settings.speed))
            .collect();
        assert_eq!(
            found,
            [
                ("stacks::up", Tier::Quick, Speed::Slow),
                ("stacks::update", Tier::Release, Speed::Slow),
                ("stacks_of_old::up", Tier::Ci, Speed::Fast),
            ]
        );
    }

    #[test]
    fn an_unknown_setting_is_an_error() {
        for marker in [
            "__setting_tier_nightly",
            "__setting_tier_ignored",
            "__setting_size_ci",
        ] {
            assert!(resolve(&[marker, "up"]).is_err(), "{marker}");
        }
    }
}
