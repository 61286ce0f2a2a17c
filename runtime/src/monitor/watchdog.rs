//! A fork of the monitor that runs a command if the monitor is killed. It only sleeps on the
//! monitor's lock.

use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use nix::unistd::{ForkResult, fork};

use super::exit::exec_command;
use super::memory;
use super::options::Options;
use crate::sys::{descriptors, pidfd};

/// The pidfd of the watchdog. Dropping it ends the process.
#[derive(Debug)]
pub(super) struct Watchdog(OwnedFd);

impl Watchdog {
    /// `None` without a command, or if it can't be started: the container runs without it.
    pub(super) fn start(options: &Options, lock: &OwnedFd) -> Option<Watchdog> {
        if options.watchdog_command.is_empty() {
            return None;
        }
        // Opened again, because a copy of the descriptor would share the lock.
        let lock = File::open(format!("/proc/self/fd/{}", lock.as_raw_fd())).ok()?;
        // SAFETY: the monitor has one thread, so that the child may use the heap and all else.
        match unsafe { fork() }.ok()? {
            ForkResult::Parent { child } => pidfd::open(child.as_raw()).ok().map(Watchdog),
            ForkResult::Child => watch(options, lock),
        }
    }
}

fn watch(options: &Options, lock: File) -> ! {
    // SAFETY: this process never returns to those who own the others.
    unsafe { descriptors::close_all_but(vec![lock.as_raw_fd()]) };
    memory::release();
    // After an error the command runs too early, and finds nothing to do.
    let _ = lock.lock_shared();
    drop(lock);
    exec_command(&options.watchdog_command, &options.cgroup_parent, ())
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // Somebody may have killed it, and then the event loop has reaped it.
        let _ = pidfd::signal(self.0.as_fd(), libc::SIGKILL);
        let _ = pidfd::reap(self.0.as_fd());
    }
}
