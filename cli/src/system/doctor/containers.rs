//! Checks of this host's containers, and of the unit that starts them at boot.

use std::path::Path;
use std::process::{Command, Stdio};

use engine::{Container, Engine};
use project::labels;
use spec::restart::RestartPolicy;

use super::finding::Finding;

/// Whether anything starts containers at boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BootUnit {
    Enabled,
    /// It is disabled, or it is not running and so won't stop the containers at shutdown.
    NotEnabled,
    /// The unit doesn't apply: the host has no systemd, or the data root is not root's default.
    Unknown,
}

impl BootUnit {
    pub(super) fn of_this_host(data_root: &Path) -> BootUnit {
        let is_default = engine::Config::defaults().is_ok_and(|it| it.data_root == data_root);
        // The test of sd_booted(3).
        if !Path::new("/run/systemd/system").exists()
            || !is_default
            || sys::user_namespace::ordinary_user().is_some()
        {
            return BootUnit::Unknown;
        }
        let ask = |question| {
            let status = Command::new("systemctl")
                .args([question, "--quiet", "mini-containers.service"])
                .stderr(Stdio::null())
                .status();
            status.map(|status| status.success())
        };
        match (ask("is-enabled"), ask("is-active")) {
            (Ok(true), Ok(true)) => BootUnit::Enabled,
            (Ok(_), Ok(_)) => BootUnit::NotEnabled,
            _ => BootUnit::Unknown,
        }
    }
}

/// `boot_unit` is only asked if a container has a restart policy.
pub(super) fn check(
    containers: &[Container],
    boot_unit: impl FnOnce() -> BootUnit,
) -> Vec<Finding> {
    let mut findings: Vec<Finding> = containers.iter().filter_map(of_container).collect();
    if containers
        .iter()
        .any(|it| it.record.spec.restart != RestartPolicy::No)
    {
        findings.extend(match boot_unit() {
            BootUnit::Enabled => None,
            BootUnit::NotEnabled => Some(Finding::of(
                "this host",
                "setup",
                "containers will not be stopped at shutdown or started at boot: run `systemctl enable --now mini-containers`",
            )),
            BootUnit::Unknown if engine::rootless::is_rootless() => Some(Finding::note(
                "containers with a restart policy start at boot only after `systemctl --user enable --now mini-containers`",
            )),
            BootUnit::Unknown => Some(Finding::note(
                "containers with a restart policy start at boot only if something runs `minictl --context default system start-containers` for this data root",
            )),
        });
    }
    findings
}

/// The updates of compose projects that were interrupted.
pub(super) fn unfinished_updates(engine: &Engine, containers: &[Container]) -> Vec<Finding> {
    let finding = |container: &Container| {
        let directory = labels::get(container, labels::DIRECTORY);
        Finding::of(
            &format!("container {}", labels::final_name(container)),
            "deployment",
            format!("its update was interrupted: run `minictl up -d` in {directory}"),
        )
    };
    let unfinished = containers
        .iter()
        .filter(|one| project::is_unfinished_update(engine, one));
    unfinished.map(finding).collect()
}

fn of_container(container: &Container) -> Option<Finding> {
    let (name, problem) = (container.name(), container.alert(jiff::Timestamp::now())?);
    Some(Finding::of(
        &format!("container {name}"),
        "failing",
        format!("{problem}; see `minictl why {name}`"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::container::sample;

    #[test]
    fn a_restart_policy_needs_the_boot_unit() {
        fn is_problem(policy: &str, unit: BootUnit) -> Option<bool> {
            let mut container = sample::container();
            container.record.spec.restart = policy.parse().unwrap();
            check(&[container], || unit).first().map(|it| !it.is_note)
        }
        assert_eq!(is_problem("no", BootUnit::NotEnabled), None);
        assert_eq!(is_problem("always", BootUnit::Enabled), None);
        assert_eq!(is_problem("on-failure", BootUnit::NotEnabled), Some(true));
        assert_eq!(is_problem("always", BootUnit::Unknown), Some(false));
    }
}
