//! Signs that the program of a container is at work.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use diagnosis::ports::Transport;
use jiff::Timestamp;

use super::Containers;
use crate::error::Result;
use crate::record::{Container, MountKind, running};
use crate::volume::Volumes;

/// Younger processes don't count, because they may be health checks.
const MIN_AGE: Duration = Duration::from_secs(2);

/// The unit of the times in /proc/PID/stat, which is the same on all our architectures (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);

/// Only older containers have their data examined, because the wait for a port lasts a minute.
const MIN_AGE_FOR_DATA: Duration = Duration::from_secs(30);
/// Data with more files than this counts as changed, because reading all would take too long.
const MAX_EXAMINED_FILES: usize = 10_000;

/// The state of a container's processes at one instant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    /// The processor time that they have used, without those that have ended or only just begun.
    pub processor_time: Duration,
    /// Whether one has a TCP connection to the outside.
    pub has_connection: bool,
    /// The ports on which they accept TCP connections, even if only from localhost.
    pub tcp_ports: Vec<u16>,
    /// Whether it may have changed data since its start: it has had a TCP connection, or a file has
    /// changed in a mount that it can write to. This is false in its first 30 seconds.
    pub may_have_changed_data: bool,
}

impl Containers<'_> {
    /// Reads the activity of a container; `None` if it doesn't run.
    pub fn activity(&self, name: &str) -> Result<Option<Activity>> {
        let container = self.get(name)?;
        let Some((pid, sockets)) = container.state.pid.zip(container.sockets()) else {
            return Ok(None);
        };
        let pids = self
            .base
            .runtime
            .pids(&running::container_id(container.id())?)
            .map_err(running::failed("list the processes of", name))?;

        let uptime = uptime();
        Ok(Some(Activity {
            processor_time: pids
                .into_iter()
                .filter_map(|pid| processor_time(pid, uptime?))
                .sum(),
            has_connection: network::has_connection(pid),
            tcp_ports: sockets
                .iter()
                .filter(|socket| socket.port.transport == Transport::Tcp)
                .map(|socket| socket.port.number)
                .collect(),
            may_have_changed_data: self.may_have_changed_data(&container, pid)?,
        }))
    }

    fn may_have_changed_data(&self, container: &Container, pid: i32) -> Result<bool> {
        let is_old = |started_at: &Timestamp| *started_at + MIN_AGE_FOR_DATA <= Timestamp::now();
        let Some(started_at) = container.state.started_at.filter(is_old) else {
            return Ok(false);
        };
        // Whatever can't be read may have happened.
        if network::has_ever_connected(pid).unwrap_or(true) {
            return Ok(true);
        }

        let mut written = Vec::new();
        for mount in container
            .record
            .mounts
            .iter()
            .filter(|mount| !mount.read_only)
        {
            match &mount.kind {
                MountKind::Bind { source, .. } => written.push(source.clone()),
                MountKind::Volume { name, .. } => {
                    written.push(Volumes::new(self.base).get(name)?.path)
                }
                MountKind::Tmpfs { .. } | MountKind::Image { .. } => {}
            }
        }
        Ok(has_changed(written, started_at).unwrap_or(true))
    }
}

/// Whether one of these files, or anything in these directories, has changed since an instant.
fn has_changed(mut paths: Vec<PathBuf>, since: Timestamp) -> io::Result<bool> {
    let since = (since.as_second(), i64::from(since.subsec_nanosecond()));
    let mut found = paths.len();

    while let Some(path) = paths.pop() {
        let status = path.symlink_metadata()?;
        if (status.ctime(), status.ctime_nsec()) >= since {
            return Ok(true);
        }
        if !status.is_dir() {
            continue;
        }

        for entry in fs::read_dir(&path)? {
            paths.push(entry?.path());
            found += 1;
            if found > MAX_EXAMINED_FILES {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn uptime() -> Option<Duration> {
    let text = fs::read_to_string("/proc/uptime").ok()?;
    Duration::try_from_secs_f64(text.split(' ').next()?.parse().ok()?).ok()
}

/// Returns the processor time of a process; `None` if it is young or gone (proc_pid_stat(5)).
fn processor_time(pid: i32, uptime: Duration) -> Option<Duration> {
    const USER_TIME: usize = 11;
    const SYSTEM_TIME: usize = 12;
    const START_TIME: usize = 19;

    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, after_name) = stat.rsplit_once(')')?;
    let time = |index| {
        let ticks: u64 = after_name.split_whitespace().nth(index)?.parse().ok()?;
        Some(TICK.mul_f64(ticks as f64))
    };

    let age = uptime.saturating_sub(time(START_TIME)?);
    (age >= MIN_AGE).then_some(time(USER_TIME)? + time(SYSTEM_TIME)?)
}
