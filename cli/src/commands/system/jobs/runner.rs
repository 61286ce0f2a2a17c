//! Runs the jobs of a host side by side, each in a process of its own.
//!
//! A timer doesn't start its service again while that runs. So for as long as one job takes, the
//! others are started every minute from here: a backup of hours keeps no alert from being sent.

use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::arguments::system::HostJob;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

const INTERVAL: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A check that hangs must not keep the next ones from running.
const ALERTS_TIMEOUT: Duration = Duration::from_secs(180);

struct Running {
    job: HostJob,
    process: Child,
    began: Instant,
}

/// Returns when no job runs any more.
pub(super) fn run(jobs: &[HostJob], invocation: &Invocation) -> Outcome {
    invocation.require_local()?;
    let mut running: Vec<Running> = Vec::new();
    let mut next_round = Instant::now();
    let mut code = 0;
    loop {
        if Instant::now() >= next_round {
            next_round = Instant::now() + INTERVAL;
            for &job in jobs {
                if running.iter().all(|other| other.job != job) {
                    running.push(Running::start(job, invocation)?);
                }
            }
        }
        sleep(POLL_INTERVAL);
        running.retain_mut(|one| {
            let ended = one
                .poll(invocation)
                .unwrap_or_else(|failure| Some(failure.report()));
            code = code.max(ended.unwrap_or(0));
            ended.is_none()
        });
        if running.is_empty() {
            return Ok(code);
        }
    }
}

impl Running {
    fn start(job: HostJob, invocation: &Invocation) -> Result<Running, Failure> {
        sys::debug_log::child_process("minictl", ["system", "jobs", "--run", job.name()]);
        let process = Command::new(std::env::current_exe()?)
            .args(invocation.options())
            .args(["system", "jobs", "--run", job.name()])
            .spawn()
            .map_err(|error| format!("start the job {}: {error}", job.name()))?;
        Ok(Running {
            job,
            process,
            began: Instant::now(),
        })
    }

    /// Returns its exit code once it has ended.
    fn poll(&mut self, invocation: &Invocation) -> Result<Option<i32>, Failure> {
        if self.job == HostJob::Alerts && self.began.elapsed() > ALERTS_TIMEOUT {
            self.process.kill()?;
        }
        let Some(status) = self.process.try_wait()? else {
            return Ok(None);
        };
        if status.code().is_some() {
            return Ok(status.code());
        }
        let why = format!(
            "it was ended after {}s ({status})",
            self.began.elapsed().as_secs()
        );
        self.job.note(&invocation.config()?, Some(why.clone()))?;
        Err(format!("job {}: {why}", self.job.name()).into())
    }
}
