//! Cleans up after killed processes and reboots. If there is nothing to do, this only lists a few
//! directories.

use std::fs;

use sys::error::chain;
use sys::files::Durable;

use crate::base::Base;
use crate::container::lifecycle::{change, operation, remove};
use crate::container::{Logs, commit};
use crate::error::{Error, Result};
use crate::host;
use crate::record::lifecycle::{Phase, stored};
use crate::record::{id, orphan, records, restart};
use crate::state::lock::Lock;
use crate::state::{json, lock};
use crate::volume;
use crate::workspace;

/// The result of a cleanup.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HealReport {
    /// Ids of containers that something was done about.
    pub healed: Vec<String>,
    /// What could not be cleaned up, one sentence each; the next command tries again.
    pub problems: Vec<String>,
}

pub(crate) fn heal(base: &Base) -> Result<HealReport> {
    let mut report = HealReport::default();
    let boot = format!(
        "{}\n{}",
        host::boot_id().trim(),
        base.config.data_root.display()
    );
    let mark = base.layout.boot_mark();
    let fresh = fs::read_to_string(&mark).is_ok_and(|checked| checked == boot);
    if !fresh {
        torn(base, &mut report)?;
    }
    unfinished(base, &mut report)?;
    dead(base, &mut report)?;
    builds(base, &mut report)?;
    names(base, !fresh, &mut report)?;
    if let Err(error) = base.networks.tidy() {
        report.problems.push(format!("network: {}", chain(&error)));
    }
    if !report.healed.is_empty() || !fresh {
        full_check(base, !fresh, &mut report)?;
        if !fresh && report.problems.is_empty() {
            json::write_bytes(&mark, boot.as_bytes(), Durable::No)?;
        }
    }
    restarts(base, &mut report)?;
    if let Err(error) = operation::attend_abandoned(base) {
        report.problems.push(chain(&error));
    }
    report.problems.extend(
        Logs::new(base)
            .revive_forwarders()
            .err()
            .map(|error| chain(&error)),
    );
    Ok(report)
}

/// Starts a process for each pending restart that has none.
fn restarts(base: &Base, report: &mut HealReport) -> Result<()> {
    for id in json::names(&base.layout.pending_restarts())? {
        if id::is_id(&id)
            && let Err(error) = restart::attend(base, &id)
        {
            note(report, id, Err(error));
        }
    }
    Ok(())
}

/// Removes temporary containers that a power failure has damaged.
fn torn(base: &Base, report: &mut HealReport) -> Result<()> {
    for id in records::ids(&base.layout)? {
        if let Some(_lock) = Lock::attempt(&base.layout.container(&id))?
            && let Err(error) = remove::remove_if_torn(base, &id)
        {
            note(report, id, Err(error));
        }
    }
    Ok(())
}

/// Removes containers whose creation or removal was interrupted.
fn unfinished(base: &Base, report: &mut HealReport) -> Result<()> {
    let layout = &base.layout;
    for id in records::ids(layout)? {
        if layout.record(&id).exists() {
            continue;
        }
        if let Some(_lock) = Lock::attempt(&layout.container(&id))?
            && !layout.record(&id).exists()
        {
            let result = remove::remove_incomplete(base, &id);
            note(report, id, result);
        }
    }
    Ok(())
}

/// Cleans up after dead monitors, and resumes interrupted changes of running containers.
fn dead(base: &Base, report: &mut HealReport) -> Result<()> {
    let layout = &base.layout;
    for id in json::names(&layout.run_containers())? {
        if !id::is_id(&id) {
            continue;
        }
        let directory = layout.container(&id);
        match Lock::attempt(&directory)? {
            // Being started or cleaned up right now.
            None if directory.exists() => {}
            None if lock::is_held(&layout.monitor_lock(&id))? => {
                report.problems.push(format!(
                    "container {} runs, but has no files in this data root; use its --data-root, or if that was deleted, end it with `minirun --root {} kill {id} KILL`",
                    crate::record::short(&id),
                    layout.runtime().display(),
                ));
            }
            None => {
                let result = remove::tear_down(base, &id);
                note(report, id, result);
            }
            Some(_lock) if layout.run_container(&id).exists() => {
                if !lock::is_held(&layout.monitor_lock(&id))? {
                    let result = remove::settle(base, &id);
                    note(report, id, result);
                } else if layout.change(&id).exists() {
                    let result = change::resume(base, &id);
                    note(report, id, result);
                } else if layout.pause_mark(&id).exists() {
                    let result = commit::resume(base, &id);
                    note(report, id, result);
                }
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Removes the containers and files of builds that were killed.
fn builds(base: &Base, report: &mut HealReport) -> Result<()> {
    for id in json::names(&base.layout.workspaces())? {
        if id::is_id(&id)
            && let Err(error) = workspace::remove_if_abandoned(base, &id)
        {
            report.problems.push(format!("build: {}", chain(&error)));
        }
    }
    Ok(())
}

/// Frees names that no container uses. If there are more names than containers, a rename was
/// interrupted.
fn names(base: &Base, after_boot: bool, report: &mut HealReport) -> Result<()> {
    let layout = &base.layout;
    let names = json::names(&layout.names())?;
    if !after_boot && names.len() <= records::ids(layout)?.len() {
        return Ok(());
    }
    for name in names {
        if let Err(error) = remove::free_name(base, &name) {
            let problem = format!("name {name}: {}", chain(&error));
            report.problems.push(problem);
        }
    }
    Ok(())
}

/// What only a reboot or a death leaves.
fn full_check(base: &Base, after_boot: bool, report: &mut HealReport) -> Result<()> {
    let layout = &base.layout;
    if after_boot {
        for id in records::ids(layout)? {
            match recover_from_boot(base, &id) {
                Ok(false) => {}
                result => note(report, id, result.map(drop)),
            }
        }
        volume::sweep(&layout.volumes())?;
    }
    // A monitor that was killed could not see to it.
    runtime::detach::tidy(&base.config.cgroup_parent);
    // A container has endpoints only while its directory below /run exists.
    let is_live = |id: &str| layout.run_container(id).exists();
    match base.networks.heal(&is_live) {
        Ok(_) => {}
        Err(error) => report.problems.push(format!("network: {}", chain(&error))),
    }
    Ok(())
}

/// Deals with a container that was not at rest when the host went down. Returns whether it was one.
fn recover_from_boot(base: &Base, id: &str) -> Result<bool> {
    if !was_interrupted(base, id)? {
        return Ok(false);
    }
    if orphan::find(&base.layout, id)?.is_some() {
        return Err(Error::Environment(orphan::PROBLEM.to_owned()));
    }

    // Several commands heal at once during a boot, and none may go on with the old state.
    let lock = Lock::wait(&base.layout.container(id))?;
    if lock.is_none() || !was_interrupted(base, id)? {
        return Ok(false);
    }
    remove::settle_after_boot(base, id).map(|()| true)
}

/// Whether a container's state needs a process, and the run root has no trace of one.
fn was_interrupted(base: &Base, id: &str) -> Result<bool> {
    let layout = &base.layout;
    let state = stored::read(layout, id)?;
    let is_busy = state.phase != Phase::Idle || state.is_restarting() || state.is_being_removed();
    Ok(is_busy
        && !layout.run_container(id).exists()
        && !restart::is_pending(layout, id)
        && !operation::exists(layout, id)?)
}

fn note(report: &mut HealReport, id: String, result: Result<()>) {
    if let Err(error) = result {
        report.problems.push(format!(
            "container {}: {}",
            crate::record::short(&id),
            chain(&error)
        ));
    }
    report.healed.push(id);
}
