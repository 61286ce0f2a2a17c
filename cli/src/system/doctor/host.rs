//! Whether this host can run containers.

use std::path::Path;

use engine::system::minirun_version;

use super::containers::{self, BootUnit};
use super::finding::{Finding, UNCHECKED};
use crate::context::Context;
use crate::failure::Failure;

pub(crate) fn check(context: &Context) -> Vec<Finding> {
    examine(context)
        .unwrap_or_else(|failure| vec![Finding::of("this host", UNCHECKED, failure.into_message())])
}

fn examine(context: &Context) -> Result<Vec<Finding>, Failure> {
    let engine = context.engine_without_heal()?;
    let mut found = engine.heal()?.problems;
    let config = engine.config();
    if let Err(error) = minirun_version(&config.minirun) {
        found.push(format!(
            "the program that runs containers is {error}: install the package again, or set MINI_MINIRUN to its path"
        ));
    }
    found.extend(engine::rootless::problems(config));

    found.extend(memory_controller());
    let found = found.into_iter().map(|it| ("setup", it));
    let found = engine.alerts()?.into_iter().chain(found);
    let mut findings = Vec::from_iter(found.map(|(kind, it)| Finding::of("this host", kind, it)));
    let boot_unit = || BootUnit::of_this_host(&config.data_root);
    let all = engine.containers(true)?;
    findings.extend(containers::check(&all, boot_unit));
    findings.extend(containers::unfinished_updates(&engine, &all));
    findings.extend(engine.dropping_firewalls().into_iter().map(|chain| {
        Finding::note(format!(
            "{chain} drops forwarded packets; while containers run, rules are added to it that let theirs pass"
        ))
    }));
    Ok(findings)
}

/// Some kernels, such as that of the Raspberry Pi, boot without it.
fn memory_controller() -> Option<String> {
    let unified = std::fs::read_to_string("/sys/fs/cgroup/cgroup.controllers").unwrap_or_default();
    let has_it = unified.contains("memory") || Path::new("/sys/fs/cgroup/memory").exists();
    (!has_it).then(|| {
        "the memory controller of cgroups is missing, so memory can't be limited or measured: boot the kernel with cgroup_enable=memory"
            .to_owned()
    })
}
