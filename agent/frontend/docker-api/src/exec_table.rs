//! The processes that clients have asked for. They are known to this process only.

use std::collections::HashMap;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use engine::{ExecSpec, Record};
use rustix::process::{Signal, pidfd_send_signal};
use spec::detach::DetachKeys;

use crate::error::{ApiError, Result};
use crate::lock;

/// How long an exec is kept before its start and after its end.
const RETENTION: Duration = Duration::from_secs(300);

/// All execs, by their IDs.
#[derive(Debug, Default)]
pub(crate) struct Execs(Mutex<HashMap<String, Arc<Exec>>>);

/// A further process in a container.
#[derive(Debug)]
pub(crate) struct Exec {
    pub(crate) id: String,
    pub(crate) container: Record,
    pub(crate) spec: ExecSpec,
    pub(crate) stdout: bool,
    pub(crate) stderr: bool,
    pub(crate) keys: DetachKeys,
    pub(crate) progress: Mutex<Progress>,
}

/// The part of an [`Exec`] that changes.
#[derive(Debug)]
pub(crate) struct Progress {
    pub(crate) phase: Phase,
    /// Its ID on the host; 0 before the start.
    pub(crate) pid: i32,
    /// The size of the terminal, in rows and columns.
    pub(crate) size: (u16, u16),
    pub(crate) terminal: Option<Terminal>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Created { at: Instant },
    Running,
    Exited { code: i32, at: Instant },
}

/// The terminal of a running exec.
#[derive(Debug)]
pub(crate) struct Terminal {
    pub(crate) master: OwnedFd,
    /// A pidfd of the runtime's process, which relays this terminal to the one in the container.
    pub(crate) relay: OwnedFd,
}

impl Progress {
    /// Sets the size of the terminal, now or for the start.
    pub(crate) fn resize(&mut self, (rows, columns): (u16, u16)) -> Result<()> {
        self.size = (rows, columns);
        if let Some(terminal) = &self.terminal {
            engine::terminal::resize(&terminal.master, rows, columns)?;
            // It may have ended.
            let _ = pidfd_send_signal(&terminal.relay, Signal::WINCH);
        }
        Ok(())
    }
}

impl Execs {
    pub(crate) fn add(&self, exec: Exec) {
        self.forget_old();
        lock(&self.0).insert(exec.id.clone(), Arc::new(exec));
    }

    pub(crate) fn get(&self, id: &str) -> Result<Arc<Exec>> {
        let found = lock(&self.0).get(id).cloned();
        found.ok_or_else(|| ApiError::no_such("exec instance", id))
    }

    fn forget_old(&self) {
        lock(&self.0).retain(|_, exec| match lock(&exec.progress).phase {
            Phase::Created { at } | Phase::Exited { at, .. } => at.elapsed() < RETENTION,
            Phase::Running => true,
        });
    }
}
