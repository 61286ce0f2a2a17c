//! Starts the program of a created container.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;

use oci_spec::runtime::Hooks;

use super::barrier;
use super::sync::{Channel, Report};
use crate::cgroup::Cgroups;
use crate::error::{Error, ErrorKind, Result};
use crate::external::External;
use crate::hooks::{self, HookPoint, HookState};
use crate::id::ContainerId;
use crate::seccomp::Agent;
use crate::spec;
use crate::state::{StateDir, Status};
use crate::sys::pidfd;

/// A created container, whose init waits for the start.
#[derive(Debug)]
pub struct Created {
    /// The process ID of init, a child of the caller.
    pub pid: i32,
    /// Its pidfd, which is readable once it has ended.
    pub pidfd: OwnedFd,
    /// The master of its terminal, if it has one that goes to the caller.
    pub terminal: Option<OwnedFd>,
    /// `None` after the start, or if any process can start it.
    pub(super) starter: Option<Starter>,
}

/// How the program of a created container is started.
#[derive(Debug)]
pub(super) enum Starter {
    Init(Box<WaitingInit>),
    /// Another runtime has created the container, and runs its hooks too.
    External(External),
}

/// Our init, and what has to be done when it starts its program.
#[derive(Debug)]
pub(super) struct WaitingInit {
    pub(super) channel: Channel,
    pub(super) hooks: Hooks,
    pub(super) agent: Option<Agent>,
    pub(super) state: HookState,
}

impl Created {
    /// Starts the program and runs the poststart hooks. Returns after both have succeeded.
    ///
    /// # Errors
    /// If the program can't be executed or a hook fails, the container has ended. Also fails if it
    /// was started before.
    pub fn start(&mut self) -> Result<()> {
        match self.starter.take() {
            Some(Starter::Init(init)) => init.start(self.pidfd.as_fd()),
            Some(Starter::External(runtime)) => runtime.start(),
            None => Err(Error::new(
                ErrorKind::WrongStatus,
                "the container has already been started",
            )),
        }
    }
}

impl WaitingInit {
    fn start(&self, pidfd: BorrowedFd<'_>) -> Result<()> {
        let hand_over = |listener: &OwnedFd| match &self.agent {
            Some(agent) => agent.hand_over(
                listener,
                self.state.pid,
                &self.state.as_json(Status::Created),
            ),
            None => Ok(()),
        };
        let started = run_program(&self.channel, pidfd, hand_over).and_then(|()| {
            hooks::run(HookPoint::Poststart, &self.hooks, &self.state)
                .map_err(|error| error.with_kind(ErrorKind::Poststart))
        });
        if started.is_err() {
            // It may have ended already.
            let _ = pidfd::signal(pidfd, libc::SIGKILL);
        }
        started
    }
}

/// Starts a container at its open barrier. `root` is the state directory of all containers.
pub(crate) fn start(root: &Path, id: &ContainerId) -> Result<()> {
    let directory = StateDir::open(root, id)?;
    let wrong = |status: &str| {
        Error::new(
            ErrorKind::WrongStatus,
            format!("can't start container {id}: it is {status}"),
        )
    };
    let record = directory.record()?.ok_or_else(|| wrong("incomplete"))?;
    // Checked after it is opened, because the process ID may have been reused.
    let pidfd = record
        .init
        .and_then(|init| pidfd::open(init.pid).ok().filter(|_| init.alive()));
    let pidfd = pidfd.ok_or_else(|| wrong("stopped"))?;
    if Cgroups::from_paths(&record.cgroups).is_frozen() {
        return Err(wrong("paused"));
    }
    let mut init = WaitingInit {
        channel: barrier::connect(directory.file())?.ok_or_else(|| wrong("running"))?,
        hooks: Hooks::default(),
        agent: None,
        state: HookState::of(&record),
    };
    if record.hooks || record.seccomp_agent {
        let config = spec::stored(directory.path())?;
        init.hooks = config.hooks().clone().unwrap_or_default();
        if let Some(profile) = spec::plan::linux(&config).seccomp() {
            init.agent = Agent::of(profile)?;
        }
    }
    init.start(pidfd.as_fd())
        .map_err(|error| error.within(format!("start container {id}")))
}

/// Lets a waiting process continue, and waits until it has executed its program. `hand_over` gets
/// the descriptor for the seccomp agent.
pub(super) fn run_program(
    channel: &Channel,
    pidfd: BorrowedFd<'_>,
    hand_over: impl Fn(&OwnedFd) -> Result<()>,
) -> Result<()> {
    channel.resume()?;
    let mut executing = false;
    loop {
        match channel.next()? {
            Some(Report::Executing) => executing = true,
            Some(Report::Listener(listener)) => {
                hand_over(&listener)?;
                channel.resume()?;
            }
            Some(Report::Failed(error)) => return Err(error),
            Some(_) => {
                return Err(Error::new(
                    ErrorKind::Io,
                    "the container's process sent an unexpected message",
                ));
            }
            None if executing => return Ok(()),
            None => return Err(init_died(pidfd)),
        }
    }
}

/// The error if init ends without a report.
pub(super) fn init_died(pidfd: BorrowedFd<'_>) -> Error {
    let status = pidfd::reap(pidfd).ok();
    let how = match status {
        Some(nix::sys::wait::WaitStatus::Signaled(_, signal, _)) => {
            format!("it was killed by {signal}")
        }
        Some(status) => format!("it exited with {}", pidfd::exit_code(status)),
        None => "it is gone".to_owned(),
    };
    Error::new(
        ErrorKind::Io,
        format!("the container's first process ended before its program was executed: {how}"),
    )
}
