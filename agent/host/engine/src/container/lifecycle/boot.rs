//! Starting containers when the host boots, and stopping them when it shuts down.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use spec::mode::Sharing;
use spec::network::NetworkAttach;
use sys::files::Durable;
use sys::parallel;

use crate::base::Base;
use crate::container::Containers;
use crate::container::lifecycle::process::Process;
use crate::container::lifecycle::{start, stop};
use crate::error::Result;
use crate::record::lifecycle::{DesiredState, StoppedBy, stored};
use crate::record::{Container, MountKind, Record, records};
use crate::state::json;
use crate::{
    COMPOSE_DEPENDS_ON_LABEL, COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL, DEPENDENCIES_LABEL,
    SERVICE_NAME_LABEL,
};

/// How many containers are started at once.
const PARALLEL_STARTS: usize = 8;
/// How many are stopped at once. Most of a stop is waiting.
const PARALLEL_STOPS: usize = 256;
/// How often a shutdown looks for containers, since a command may start one meanwhile.
const SHUTDOWN_PASSES: usize = 3;
/// The longest grace period at a shutdown, in seconds. One container must not use up the time that
/// systemd gives to all, or those that stop later would never get their signal.
const MAX_GRACE_PERIOD: i64 = 300;
/// How long the last log lines and responses may take after the last container has stopped.
const HELPER_TIMEOUT: Duration = Duration::from_secs(3);

impl Containers<'_> {
    /// Starts the containers whose restart policy asks for it after a boot. Returns the name of
    /// each, and its result. A start that fails is tried again in the background.
    pub fn start_at_boot(&self) -> Result<Vec<(String, Result<()>)>> {
        let layout = &self.base.layout;
        self.end_shutdown()?;

        let mut results = Vec::new();
        let mut due = Vec::new();
        for record in records::readable(layout)?.0 {
            match stored::read(layout, &record.id) {
                Ok(state) if state.starts_at_boot(record.spec.restart) => due.push(record),
                Ok(_) => {}
                Err(error) => results.push((record.name, Err(error))),
            }
        }

        let start = |record: &Record| (record.name.clone(), start::at_boot(self.base, &record.id));
        for wave in waves(due) {
            results.extend(parallel::at_most(PARALLEL_STARTS, &wave, start));
        }
        Ok(results)
    }

    /// Stops all containers, each before those that it needs, and records that the host has done
    /// so. `before_signal` is called for each after its drain. Returns their names and results.
    pub fn stop_at_shutdown(
        &self,
        before_signal: impl Fn(&Container) + Sync,
    ) -> Result<Vec<(String, Result<()>)>> {
        let layout = &self.base.layout;
        // The containers must stop even if the run root is full.
        let marked = json::write_bytes(&layout.shutdown_mark(), b"", Durable::No);

        let stop = |record: &Record| {
            (
                record.name.clone(),
                self.stop_for_host(record, &before_signal),
            )
        };

        let mut results: Vec<(String, Result<()>)> = Vec::new();
        for _ in 0..SHUTDOWN_PASSES {
            let mut active = records::readable(layout)?.0;
            active.retain(|record| {
                let has_failed = results
                    .iter()
                    .any(|(name, result)| *name == record.name && result.is_err());
                // The stop reports a state that can't be read.
                let is_down = stored::read(layout, &record.id)
                    .is_ok_and(|state| state.run().is_none() && !state.is_restarting());
                !has_failed && !is_down
            });

            for wave in waves(active).iter().rev() {
                results.extend(parallel::at_most(PARALLEL_STOPS, wave, stop));
            }
        }

        end_helpers(self.base)?;
        marked.map(|()| results)
    }

    /// Whether [`stop_at_shutdown`](Self::stop_at_shutdown) has begun. No task can be started until
    /// the next boot, or until [`end_shutdown`](Self::end_shutdown).
    pub fn is_shutting_down(&self) -> bool {
        self.base.layout.shutdown_mark().exists()
    }

    /// Lets tasks start again, because the host stays up after all.
    pub fn end_shutdown(&self) -> Result<()> {
        json::remove(&self.base.layout.shutdown_mark())
    }

    fn stop_for_host(&self, record: &Record, before_signal: &impl Fn(&Container)) -> Result<()> {
        // The stop itself reports a container that can't be read.
        if let Ok(container) = self.get(&record.id) {
            before_signal(&container);
        }

        let mut record = record.clone();
        if record.spec.build_step {
            // If it exited with 0 on a signal, half a step would get into the build cache.
            "SIGKILL".clone_into(&mut record.process.stop_signal);
        }
        let goal = DesiredState::Stopped(StoppedBy::Host);
        let timeout = record.spec.container.stop_timeout.map(limit_grace_period);
        stop::stop(self.base, &record, timeout, goal).map(drop)
    }
}

/// A negative number of seconds means an endless grace period.
fn limit_grace_period(seconds: i64) -> i64 {
    if seconds < 0 {
        MAX_GRACE_PERIOD
    } else {
        seconds.min(MAX_GRACE_PERIOD)
    }
}

/// Waits for the background processes that keep files of the data root open, and kills those that
/// take too long, such as a log forwarder without a receiver. They resume after the boot.
fn end_helpers(base: &Base) -> Result<()> {
    let deadline = Instant::now() + HELPER_TIMEOUT;
    for name in json::names(Path::new("/proc"))? {
        // Most entries are other processes, and any process may end meanwhile.
        if let Ok(pid) = name.parse()
            && let Ok(process) = sys::process::pidfd(pid)
            && is_helper(base, pid)
        {
            let left = deadline.saturating_duration_since(Instant::now());
            if !Process::wait_for(&process, Some(left))? {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
                Process::wait_for(&process, Some(HELPER_TIMEOUT))?;
            }
        }
    }
    Ok(())
}

/// Whether a process is a log forwarder or the controller of sites, for this very data root.
fn is_helper(base: &Base, pid: i32) -> bool {
    let Ok(line) = fs::read(format!("/proc/{pid}/cmdline")) else {
        return false;
    };
    let words: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
    let has = |first: &str, second: &[u8]| {
        words
            .windows(2)
            .any(|pair| pair == [first.as_bytes(), second])
    };
    let data_root = &base.config.data_root;
    if !has("--data-root", data_root.as_os_str().as_bytes())
        || !(has("internal", b"sites") || has("internal", b"forward-log"))
    {
        return false;
    }

    // In a system container, the same path is another directory.
    let theirs = fs::metadata(format!("/proc/{pid}/root{}", data_root.display()));
    match (theirs, fs::metadata(data_root)) {
        (Ok(theirs), Ok(ours)) => theirs.dev() == ours.dev() && theirs.ino() == ours.ino(),
        _ => false,
    }
}

/// Groups containers so that each comes after those that it needs. Few stacks declare all their
/// dependencies, so a task without data also comes after those with data, where that is possible.
fn waves(mut left: Vec<Record>) -> Vec<Vec<Record>> {
    let mut waves = Vec::new();
    while !left.is_empty() {
        let is_ready = |record: &Record| !left.iter().any(|other| needs(record, other));
        let (mut ready, mut later): (Vec<_>, Vec<_>) = left.iter().cloned().partition(is_ready);
        // Labels of different deployments can form a circle.
        if ready.is_empty() {
            waves.push(later);
            break;
        }

        if ready
            .iter()
            .any(|record| record.spec.of_cluster && has_data(record))
        {
            later
                .extend(ready.extract_if(.., |record| record.spec.of_cluster && !has_data(record)));
        }
        waves.push(ready);
        left = later;
    }
    waves
}

/// Whether a container needs another one while it runs.
fn needs(record: &Record, other: &Record) -> bool {
    if joined(record).any(|id| *id == other.id) {
        return true;
    }

    let (dependencies_label, service_label) = if record.spec.of_cluster {
        (DEPENDENCIES_LABEL, SERVICE_NAME_LABEL)
    } else {
        (COMPOSE_DEPENDS_ON_LABEL, COMPOSE_SERVICE_LABEL)
    };
    let own = &record.spec.container.labels;
    let theirs = &other.spec.container.labels;
    let (Some(dependencies), Some(service)) =
        (own.get(dependencies_label), theirs.get(service_label))
    else {
        return false;
    };

    // The name of a cluster's service includes that of its stack.
    let is_same_scope = record.spec.of_cluster
        || own.get(COMPOSE_PROJECT_LABEL) == theirs.get(COMPOSE_PROJECT_LABEL);
    let mut names = dependencies
        .split(',')
        .filter_map(|dependency| dependency.split(':').next());
    is_same_scope && names.any(|name| name == service)
}

fn has_data(record: &Record) -> bool {
    let mut writable = record.mounts.iter().filter(|mount| !mount.read_only);
    writable.any(|mount| !matches!(mount.kind, MountKind::Tmpfs { .. }))
}

/// The IDs of the containers whose namespaces this one joins.
fn joined(record: &Record) -> impl Iterator<Item = &String> {
    let spec = &record.spec;
    let network = spec.networks.iter().filter_map(|attach| match attach {
        NetworkAttach::Container(other) => Some(other),
        _ => None,
    });
    let others = [&spec.container.pid.0, &spec.container.ipc.0];
    network.chain(others.into_iter().filter_map(|sharing| match sharing {
        Sharing::Container(other) => Some(other),
        _ => None,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_grace_period_outlasts_a_shutdown() {
        let limited = [0, 30, 86_400, -1].map(limit_grace_period);
        assert_eq!(limited, [0, 30, 300, 300]);
    }

    #[test]
    fn a_container_comes_after_those_that_it_joins() {
        // Each container with the owners of its network and PID namespaces.
        fn check(containers: &[(&str, &str, &str)], expected: &str) {
            let records = containers.iter().map(|(id, network, pid)| {
                let mut record = crate::oci::test_record();
                record.id = (*id).to_owned();
                record.spec.networks = vec![NetworkAttach::Container((*network).to_owned())];
                record.spec.container.pid.0 = Sharing::Container((*pid).to_owned());
                record
            });
            let ids = |wave: Vec<Record>| wave.into_iter().map(|wave| wave.id).collect::<String>();
            let waves: Vec<String> = waves(records.collect()).into_iter().map(ids).collect();
            assert_eq!(waves.join(" "), expected);
        }
        check(&[], "");
        check(&[("a", "", ""), ("b", "other", "")], "ab");
        check(&[("c", "a", "b"), ("b", "a", ""), ("a", "", "")], "a b c");
        check(&[("a", "b", ""), ("b", "a", ""), ("c", "", "")], "c ab");
    }
}
