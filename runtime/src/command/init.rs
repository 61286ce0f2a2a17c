//! `minirun init`: the init process for programs that can't run as PID 1. It starts the program,
//! forwards signals, reaps orphans, and exits with the program's code. The kernel discards signals
//! that PID 1 has no handler for, unless they are blocked. So it starts with all signals blocked,
//! and misses none.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use lexopt::prelude::*;
use nix::errno::Errno;
use nix::sys::signal::{SigSet, SigmaskHow, sigprocmask};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::arguments::usage;
use super::global::Global;
use crate::error::{Error, ErrorKind, Result};

pub(super) const HELP: &str = "\
Run a program as a child of a minimal init process, which forwards signals and reaps processes

Usage: minirun init PROGRAM [ARG...]
";

pub(super) fn run(_: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut words = Vec::new();
    if let Some(Value(program)) = parser.next().map_err(usage)? {
        words.push(program);
        words.extend(parser.raw_args().map_err(usage)?);
    }
    let Some((program, arguments)) = words.split_first() else {
        return Err(Error::invalid("minirun init needs a program"));
    };
    // The signals stay blocked until they are read.
    let all = SigSet::all();
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&all), None).map_err(Error::sys("block", "signals"))?;
    let child = start(program, arguments)?;
    let child = Pid::from_raw(child.id().cast_signed());
    loop {
        let (signal, from_kernel) = next(&all).map_err(Error::sys("wait for", "signals"))?;
        if signal == libc::SIGCHLD {
            if let Some(code) = reap(child) {
                return Ok(code);
            }
        } else if !from_kernel {
            // The program has received signals of the terminal itself, because it is in the same
            // process group.
            // SAFETY: kill touches no memory. The child is not reaped yet, so the number is still
            // its own.
            unsafe { libc::kill(child.as_raw(), signal) };
        }
    }
}

/// Starts the program without blocked signals.
fn start(program: &OsString, arguments: &[OsString]) -> Result<Child> {
    let mut command = Command::new(program);
    let none = SigSet::empty();
    let unblock =
        move || sigprocmask(SigmaskHow::SIG_SETMASK, Some(&none), None).map_err(io::Error::from);
    // SAFETY: between fork and exec the closure makes one system call and allocates nothing.
    unsafe { command.pre_exec(unblock) };
    command.args(arguments).spawn().map_err(|error| {
        let kind = match error.kind() {
            io::ErrorKind::NotFound => ErrorKind::CommandNotFound,
            _ => ErrorKind::CommandNotExecutable,
        };
        Error::sys("execute", program.display())(error).with_kind(kind)
    })
}

/// The next signal, and whether the kernel has sent it.
fn next(set: &SigSet) -> Result<(i32, bool), Errno> {
    loop {
        // SAFETY: all zeros are a valid siginfo_t, and the call fills it.
        let mut info: libc::siginfo_t = unsafe { std::mem::zeroed() };
        // SAFETY: set and info outlive the call.
        let signal = unsafe { libc::sigwaitinfo(set.as_ref(), &raw mut info) };
        match Errno::result(signal) {
            Ok(signal) => return Ok((signal, info.si_code == libc::SI_KERNEL)),
            Err(Errno::EINTR) => {}
            Err(errno) => return Err(errno),
        }
    }
}

/// Reaps all processes that have ended. Returns the exit code of `child` if it is among them.
fn reap(child: Pid) -> Option<i32> {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, code)) if pid == child => return Some(code),
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == child => {
                return Some(128 + signal as i32);
            }
            Ok(WaitStatus::StillAlive) | Err(_) => return None,
            Ok(_) => {}
        }
    }
}
