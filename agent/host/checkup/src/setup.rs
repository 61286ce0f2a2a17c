//! Checks that the host has what containers need, and starts them at boot.

use std::path::Path;
use std::process::{Command, Stdio};

use diagnosis::{Advice, Kind, Problem, Subject};
use engine::system::minirun_version;
use engine::{Config, Container};
use spec::restart::RestartPolicy;
use sys::debug_log::Logged;

pub(crate) fn check(config: &Config, containers: &[Container]) -> Vec<Problem> {
    let mut problems = Vec::new();
    if let Err(error) = minirun_version(&config.minirun) {
        let advice = Advice::text("install the package again, or set MINI_MINIRUN to its path");
        let cause = format!("the program that runs containers is {error}");
        problems.push(problem(cause).with_advice(advice));
    }
    problems.extend(engine::apparmor_problem().map(problem));
    problems.extend(engine::rootless::problems(config).into_iter().map(problem));
    problems.extend(memory_controller());
    problems.extend(boot(containers, || {
        BootUnit::of_this_host(&config.data_root)
    }));
    problems
}

fn problem(cause: impl AsRef<str>) -> Problem {
    Problem::new(Subject::Host, Kind::Setup, cause)
}

/// Some kernels, such as that of the Raspberry Pi, boot without it.
fn memory_controller() -> Option<Problem> {
    let unified = std::fs::read_to_string("/sys/fs/cgroup/cgroup.controllers");
    if unified.is_ok_and(|names| names.contains("memory"))
        || Path::new("/sys/fs/cgroup/memory").exists()
    {
        return None;
    }
    let cause =
        "the memory controller of cgroups is missing, so memory can't be limited or measured";
    Some(problem(cause).with_advice(Advice::text("boot the kernel with cgroup_enable=memory")))
}

/// `boot_unit` is only asked if a container has a restart policy.
fn boot(containers: &[Container], boot_unit: impl FnOnce() -> BootUnit) -> Option<Problem> {
    let restarted: Vec<String> = containers
        .iter()
        .filter(|container| container.record.spec.restart != RestartPolicy::No)
        .map(|container| container.id().to_owned())
        .collect();
    if restarted.is_empty() {
        return None;
    }
    let notice = |cause: &str| Some(Problem::new(Subject::Host, Kind::Detail, cause));
    match boot_unit() {
        BootUnit::Enabled => None,
        BootUnit::NotEnabled => Some(
            problem("containers will not be stopped at shutdown or started at boot")
                .with_advice(Advice::run(
                    "run {}",
                    "systemctl enable --now mini-containers",
                ))
                .affecting(restarted),
        ),
        BootUnit::Unknown if engine::rootless::is_rootless() => notice(
            "containers with a restart policy start at boot only after `systemctl --user enable --now mini-containers`",
        ),
        BootUnit::Unknown => notice(
            "containers with a restart policy start at boot only if something runs `minictl --context default system start-containers` for this data root",
        ),
    }
}

/// Whether anything starts containers at boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BootUnit {
    Enabled,
    /// It is disabled, or it is not running and so won't stop the containers at shutdown.
    NotEnabled,
    /// The unit doesn't apply: the host has no systemd, or the data root is not root's default.
    Unknown,
}

impl BootUnit {
    fn of_this_host(data_root: &Path) -> BootUnit {
        let is_default = Config::defaults().is_ok_and(|defaults| defaults.data_root == data_root);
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
                .logged()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_policy_needs_the_boot_unit() {
        let kind = |policy: &str, unit: BootUnit| {
            let mut container = crate::sample::container();
            container.record.spec.restart = policy.parse().unwrap();
            boot(&[container], || unit).map(|problem| problem.kind)
        };
        assert_eq!(kind("no", BootUnit::NotEnabled), None);
        assert_eq!(kind("always", BootUnit::Enabled), None);
        assert_eq!(kind("on-failure", BootUnit::NotEnabled), Some(Kind::Setup));
        assert_eq!(kind("always", BootUnit::Unknown), Some(Kind::Detail));
    }
}
