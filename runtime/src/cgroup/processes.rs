//! Lists, freezes, thaws and kills all processes of a container.

use std::collections::BTreeSet;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use super::Cgroups;
use super::error::{CgroupError, Result};
use super::files;
use super::group::Group;
use super::layout::{Controller, Version};

/// How long processes may take to stop or to end. In uninterruptible sleep, this depends on a
/// device.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long the first attempt to freeze a cgroup of v1 may take. Each further one may take twice as
/// long.
const FIRST_ATTEMPT: Duration = Duration::from_millis(50);
/// How long the processes run between two attempts.
const BETWEEN_ATTEMPTS: Duration = Duration::from_millis(10);

impl Cgroups {
    /// The processes of the container in ascending order, including those in cgroups below its own.
    pub(crate) fn pids(&self) -> crate::Result<Vec<i32>> {
        Ok(self.processes()?.into_iter().collect())
    }

    /// The cgroup in which the processes are looked up.
    pub(super) fn listing(&self) -> Option<&Group> {
        // Any hierarchy will do. v1 is first, because `exec` always joins those.
        let order = [
            Controller::Freezer,
            Controller::Devices,
            Controller::Pids,
            Controller::Memory,
        ];
        let group = order
            .into_iter()
            .find_map(|one| self.find(one))
            .or_else(|| self.unified());
        group.or_else(|| self.groups.first())
    }

    fn processes(&self) -> Result<BTreeSet<i32>> {
        self.listing().map_or(Ok(BTreeSet::new()), processes_in)
    }

    /// Kills all processes and waits for their end, even if they fork quickly. A frozen container
    /// is thawed.
    ///
    /// # Errors
    /// If some are left after ten seconds.
    pub(crate) fn kill_all(&self) -> crate::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        let mut pause = Duration::from_micros(200);
        if let Some(unified) = self.unified() {
            // One write kills all (Linux 5.14).
            let _ = files::write(&unified.path.join("cgroup.kill"), "1");
        }
        let mut freeze = false;
        loop {
            let left = self.processes()?;
            if left.is_empty() {
                return Ok(self.thaw_now()?);
            }
            if freeze {
                // Freezes them, in case they fork faster than they are killed.
                let _ = self.freeze_now(Duration::from_secs(1));
            }
            for pid in &left {
                send(*pid, libc::SIGKILL);
            }
            self.thaw_now()?;
            if Instant::now() > deadline {
                let path = self
                    .groups
                    .first()
                    .map(|group| group.path.clone())
                    .unwrap_or_default();
                return Err(CgroupError::Timeout {
                    what: "killed processes are still in the cgroup",
                    path,
                    seconds: TIMEOUT.as_secs(),
                }
                .into());
            }
            thread::sleep(pause);
            pause = (pause * 2).min(Duration::from_millis(20));
            freeze = pause >= Duration::from_millis(2);
        }
    }

    /// Freezes all processes, and waits until all have stopped.
    ///
    /// # Errors
    /// If some have not stopped after ten seconds. Then all are thawed.
    pub(crate) fn freeze(&self) -> crate::Result<()> {
        let frozen = self.freeze_now(TIMEOUT);
        if frozen.is_err() {
            let _ = self.thaw_now();
        }
        Ok(frozen?)
    }

    /// Thaws all processes.
    pub(crate) fn thaw(&self) -> crate::Result<()> {
        Ok(self.thaw_now()?)
    }

    /// Whether the container is frozen.
    pub(crate) fn is_frozen(&self) -> bool {
        match self.find_any(Controller::Freezer) {
            Some(group) if group.version == Version::V1 => {
                files::read(&group.path.join("freezer.state"))
                    .is_ok_and(|state| state.trim() != "THAWED")
            }
            Some(group) => files::number(&group.path.join("cgroup.freeze")) == Some(1),
            None => false,
        }
    }

    /// Fails if these cgroups have processes already: they would be killed with the container.
    pub(crate) fn refuse_populated(&self) -> crate::Result<()> {
        for group in self.listing().into_iter().chain(self.unified()) {
            if !processes_in(group)?.is_empty() {
                self.refuse_frozen()?;
                let path = group.path.display();
                return Err(crate::Error::new(
                    crate::ErrorKind::WrongStatus,
                    format!(
                        "container's cgroup is not empty: {path} has processes; use another one"
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Fails if a new process would be frozen in these cgroups, which need not exist yet.
    pub(super) fn refuse_frozen(&self) -> crate::Result<()> {
        for group in self
            .find(Controller::Freezer)
            .into_iter()
            .chain(self.unified())
        {
            // Both files also tell about the cgroups above.
            let frozen = |directory: &Path| match group.version {
                Version::V1 => files::read(&directory.join("freezer.state"))
                    .ok()
                    .map(|state| state.trim() != "THAWED"),
                Version::V2 => files::read_key(&directory.join("cgroup.events"), "frozen")
                    .map(|frozen| frozen == 1),
            };
            let nearest = group
                .ancestors()
                .find_map(|path| Some((path, frozen(path)?)));
            if let Some((path, true)) = nearest {
                return Err(crate::Error::new(
                    crate::ErrorKind::WrongStatus,
                    format!(
                        "cgroup {} is frozen; thaw it, or use another one",
                        path.display()
                    ),
                ));
            }
        }
        Ok(())
    }

    fn freeze_now(&self, timeout: Duration) -> Result<()> {
        if self.is_empty() {
            return Err(CgroupError::NotDelegated);
        }
        let Some(group) = self.find_any(Controller::Freezer) else {
            return Err(CgroupError::Unsupported {
                limit: "pausing".to_owned(),
                reason: "this host has neither cgroup v2 nor the v1 freezer".to_owned(),
            });
        };
        let deadline = Instant::now() + timeout;
        let is_frozen = match group.version {
            Version::V1 => freeze_v1(&group.path, deadline)?,
            Version::V2 => freeze_v2(&group.path, deadline)?,
        };
        if is_frozen {
            return Ok(());
        }
        Err(CgroupError::Timeout {
            what: "processes have not stopped in the cgroup",
            path: group.path.clone(),
            seconds: timeout.as_secs(),
        })
    }

    fn thaw_now(&self) -> Result<()> {
        match self.find_any(Controller::Freezer) {
            Some(group) if group.version == Version::V1 => {
                write_if_exists(&group.path.join("freezer.state"), "THAWED")
            }
            Some(group) => write_if_exists(&group.path.join("cgroup.freeze"), "0"),
            None => Ok(()),
        }
    }
}

/// Freezes a cgroup of v1. Returns whether all its processes stopped before the deadline.
fn freeze_v1(directory: &Path, deadline: Instant) -> Result<bool> {
    let file = directory.join("freezer.state");
    let freeze = || {
        // Written each time, because a concurrent fork can prevent it.
        files::write(&file, "FROZEN").map_err(CgroupError::io("write FROZEN to", &file))?;
        Ok(files::read(&file).is_ok_and(|state| state.trim() == "FROZEN"))
    };
    freeze_in_attempts(deadline, freeze, || write_if_exists(&file, "THAWED"))
}

/// Calls `freeze` until it returns `true` or the deadline has passed, and `thaw` between attempts.
///
/// The freezer of v1 sometimes stays in the state `FREEZING` until its cgroup is thawed.
fn freeze_in_attempts(
    deadline: Instant,
    freeze: impl Fn() -> Result<bool>,
    thaw: impl Fn() -> Result<()>,
) -> Result<bool> {
    let mut attempt = FIRST_ATTEMPT;
    loop {
        let is_frozen = wait_until(deadline.min(Instant::now() + attempt), &freeze)?;
        if is_frozen || Instant::now() > deadline {
            return Ok(is_frozen);
        }
        thaw()?;
        thread::sleep(BETWEEN_ATTEMPTS);
        attempt *= 2;
    }
}

/// Freezes a cgroup of v2. Returns whether all its processes stopped before the deadline.
fn freeze_v2(directory: &Path, deadline: Instant) -> Result<bool> {
    let file = directory.join("cgroup.freeze");
    wait_until(deadline, || {
        files::write(&file, "1").map_err(CgroupError::io("write 1 to", &file))?;
        Ok(files::read_key(&directory.join("cgroup.events"), "frozen") == Some(1))
    })
}

/// Calls `is_done` until it returns `true`, or the deadline has passed. Returns its last answer.
fn wait_until(deadline: Instant, is_done: impl Fn() -> Result<bool>) -> Result<bool> {
    let mut pause = Duration::from_micros(100);
    while !is_done()? {
        if Instant::now() > deadline {
            return Ok(false);
        }
        thread::sleep(pause);
        pause = (pause * 2).min(Duration::from_millis(10));
    }
    Ok(true)
}

fn processes_in(group: &Group) -> Result<BTreeSet<i32>> {
    let mut pids = BTreeSet::new();
    for directory in files::tree(&group.path) {
        pids.extend(files::pids(&directory.join("cgroup.procs"))?);
    }
    Ok(pids)
}

/// Writes a value, and ignores that the directory is gone.
fn write_if_exists(file: &Path, value: &str) -> Result<()> {
    match files::write(file, value) {
        Err(error) if !matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENODEV)) => {
            Err(CgroupError::io("thaw with", file)(error))
        }
        _ => Ok(()),
    }
}

fn send(pid: i32, signal: i32) {
    if pid > 0 {
        // SAFETY: kill touches no memory of ours. The process was read from the container's own
        // cgroup a moment ago.
        unsafe { libc::kill(pid, signal) };
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Freezes a cgroup that first has to be thawed `needed` times. Returns whether it is frozen,
    /// and how often it was thawed.
    fn freeze_after(needed: u32, timeout: Duration) -> (bool, u32) {
        let thaws = Cell::new(0);
        let freeze = || Ok(thaws.get() >= needed);
        let thaw = || {
            thaws.set(thaws.get() + 1);
            Ok(())
        };
        let is_frozen = freeze_in_attempts(Instant::now() + timeout, freeze, thaw).unwrap();
        (is_frozen, thaws.get())
    }

    #[test]
    fn a_freezer_that_does_not_finish_is_thawed_and_tried_again() {
        let long = Duration::from_mins(1);
        assert_eq!(freeze_after(0, long), (true, 0));
        assert_eq!(freeze_after(2, long), (true, 2));
        let (is_frozen, _) = freeze_after(u32::MAX, 2 * FIRST_ATTEMPT);
        assert!(!is_frozen);
    }
}
