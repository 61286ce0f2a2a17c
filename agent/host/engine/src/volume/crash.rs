//! Gives a program the time to recover data that was not closed in good order.
//!
//! Such data has a mark: a restore, a failover and a drill set it, and so does the end of a run
//! that was killed or has lost its host. Every start passes [`allow_recovery`]. The mark goes when
//! a container that has recovered ends in good order.

use std::path::{Path, PathBuf};

use runtime::monitor::health::Check;
use spec::health::RECOVERY_TIME;
use spec::mount::is_system_path;
use sys::files::Durable;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::lifecycle::{DesiredState, StoppedBy, UNKNOWN_EXIT_CODE};
use crate::record::{ExitStatus, MountKind, Record, health};
use crate::state::json;
use crate::state::private::private_directory;
use crate::volume::Volumes;

/// The mark in the directory of a volume. It is empty, or names the only version that it is for.
const MARK: &str = "crashed";
const CONFIG_HASH_LABEL: &str = "com.docker.compose.config-hash";

/// Marks the files of the volume or copy in this directory.
pub(crate) fn mark(directory: &Path) -> Result<()> {
    json::write_bytes(&directory.join(MARK), &[], Durable::Yes)
}

/// Extends the start period of a container that is being started, if its data has a mark.
pub(crate) fn allow_recovery(base: &Base, record: &Record, check: &mut Check) -> Result<()> {
    for path in marks(base, record)? {
        let mark = json::read_text(&path)?;
        if mark.is_some_and(|only_for| only_for.is_empty() || only_for == version(record)) {
            check.start_period = check.start_period.max(RECOVERY_TIME);
            check.start_interval = check.start_interval.min(check.interval);
            return json::write_bytes(&base.layout.recovery_mark(&record.id), &[], Durable::No);
        }
    }
    Ok(())
}

/// Sets or removes the marks of a container's data, according to how its run has ended.
pub(crate) fn note_exit(
    base: &Base,
    record: &Record,
    exit: &ExitStatus,
    wanted: DesiredState,
) -> Result<()> {
    if record
        .health
        .as_ref()
        .and_then(health::runtime_check)
        .is_none()
    {
        return Ok(());
    }

    // A program that has never worked gets no more time by failing. A power cut leaves no results.
    let results = base.layout.health(&record.id);
    if json::exists(&results)? && !health::read(&results).was_healthy {
        return Ok(());
    }

    let has_recovered = json::exists(&base.layout.recovery_mark(&record.id))?;
    for path in marks(base, record)? {
        let only_for = match ending(exit, wanted) {
            Ending::Crash => String::new(),
            Ending::KilledByStop => version(record),
            Ending::Orderly => {
                if has_recovered {
                    json::remove(&path)?;
                }
                continue;
            }
        };

        // A sidecar that is stopped must not take the mark of a database that has crashed.
        if !has_recovered && json::read_text(&path)?.is_some_and(|mark| mark.is_empty()) {
            continue;
        }

        let directory = base.layout.crashed_directories();
        private_directory(&directory).map_err(Error::io("create", &directory))?;
        json::write_bytes(&path, only_for.as_bytes(), Durable::Yes)?;
    }
    Ok(())
}

#[derive(Debug, PartialEq, Eq)]
enum Ending {
    Orderly,
    Crash,
    /// Many programs ignore their stop signal, and are killed by every update. A broken release of
    /// theirs must still fail in its usual time, so only the same version gets more.
    KilledByStop,
}

fn ending(exit: &ExitStatus, wanted: DesiredState) -> Ending {
    // These are the codes of SIGABRT, SIGBUS, SIGKILL and SIGSEGV.
    let was_killed = matches!(exit.exit_code, 134 | 135 | 137 | 139);
    let was_lost = exit.exit_code == UNKNOWN_EXIT_CODE && exit.error.is_some();
    let is_planned = matches!(
        wanted,
        DesiredState::Stopped(StoppedBy::Person)
            | DesiredState::Restarted
            | DesiredState::Removed { .. }
    );

    if was_killed && is_planned {
        Ending::KilledByStop
    } else if was_killed || was_lost {
        Ending::Crash
    } else {
        Ending::Orderly
    }
}

/// Returns a text that containers share if they run the same image with the same settings.
fn version(record: &Record) -> String {
    let settings = match (
        record.spec.container.labels.get(CONFIG_HASH_LABEL),
        &record.spec.release,
    ) {
        (Some(hash), _) => hash,
        (None, Some(release)) => &release.version,
        (None, None) => &record.name,
    };
    format!("{} {settings}", record.image_id)
}

/// Returns the paths of the marks of all volumes and directories that a container writes to.
fn marks(base: &Base, record: &Record) -> Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for volume in Volumes::new(base).written_by(record)? {
        paths.push(base.layout.volumes().join(volume.name).join(MARK));
    }
    for mount in record.mounts.iter().filter(|mount| !mount.read_only) {
        if let MountKind::Bind { source, .. } = &mount.kind
            && !is_system_path(source)
        {
            let name = spec::volume::id(&source.to_string_lossy(), 0);
            paths.push(base.layout.crashed_directories().join(name));
        }
    }
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_run_that_could_not_close_its_files_leaves_a_mark() {
        let by_person = DesiredState::Stopped(StoppedBy::Person);
        let by_host = DesiredState::Stopped(StoppedBy::Host);
        for (exit_code, error, wanted, expected) in [
            (0, None, by_person, Ending::Orderly),
            (0, Some("shut down"), by_host, Ending::Orderly),
            (255, None, DesiredState::Running, Ending::Orderly),
            (255, Some("went down"), by_host, Ending::Crash),
            (137, None, DesiredState::Running, Ending::Crash),
            (137, None, by_person, Ending::KilledByStop),
        ] {
            let exit = ExitStatus {
                exit_code,
                error: error.map(str::to_owned),
                ..ExitStatus::default()
            };
            assert_eq!(ending(&exit, wanted), expected, "{exit:?}");
        }
    }
}
