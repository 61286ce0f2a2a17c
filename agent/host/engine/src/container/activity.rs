//! Signs that the program of a container is at work.

use std::fs;
use std::time::Duration;

use diagnosis::ports::Transport;

use super::Containers;
use crate::error::Result;
use crate::record::running;

/// Younger processes don't count, because they may be health checks.
const MIN_AGE: Duration = Duration::from_secs(2);

/// The unit of the times in /proc/PID/stat, which is the same on all our architectures (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);

/// The state of a container's processes at one instant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    /// The processor time that they have used, without those that have ended or only just begun.
    pub processor_time: Duration,
    /// Whether one has a TCP connection to the outside.
    pub has_connection: bool,
    /// The ports on which they accept TCP connections, even if only from localhost.
    pub tcp_ports: Vec<u16>,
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
        }))
    }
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
