//! clone3(2) and setns(2).

use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::unistd::Pid;
use rustix::thread::{
    ThreadNameSpaceType, UnshareFlags, move_into_thread_name_spaces, unshare_unsafe,
};

use super::{errno, pidfd, process};
use crate::error::{Error, Result};

/// linux/sched.h; it needs more than 32 bits.
const CLONE_INTO_CGROUP: u64 = 0x2_0000_0000;

/// The side of a clone that a process is on.
#[derive(Debug)]
pub(crate) enum Cloned {
    /// The new process.
    Child,
    /// The old one, and a descriptor of the new.
    Parent(Pid, OwnedFd),
}

/// Makes a child with its own copy of memory and descriptors, in new namespaces `flags`
/// (CLONE_NEW*), and in the cgroup (v2) whose directory is `cgroup`.
///
/// The caller must have one thread. Otherwise, the child could wait forever for a lock.
pub(crate) fn clone(flags: u64, cgroup: Option<BorrowedFd<'_>>) -> Result<Cloned, Errno> {
    let mut pidfd: libc::c_int = -1;
    // SAFETY: a structure of integers may be all zeroes.
    let mut args: libc::clone_args = unsafe { std::mem::zeroed() };
    args.flags = flags | libc::CLONE_PIDFD as u64;
    args.pidfd = (&raw mut pidfd) as u64;
    // With CLONE_PARENT, the child gets the exit signal of the caller, and the kernel refuses
    // another.
    if flags & libc::CLONE_PARENT as u64 == 0 {
        args.exit_signal = libc::SIGCHLD as u64;
    }
    if let Some(cgroup) = cgroup {
        args.flags |= CLONE_INTO_CGROUP;
        args.cgroup = u64::try_from(cgroup.as_raw_fd()).map_err(|_| Errno::EBADF)?;
    }
    // SAFETY: without CLONE_VM the child has its own memory and goes on from here like after
    // fork(2); `args` and `pidfd` outlive the call. One thread only, as the caller warrants, so no
    // lock is held in the child's copy.
    let result = unsafe {
        libc::syscall(
            libc::SYS_clone3,
            &raw mut args,
            size_of::<libc::clone_args>(),
        )
    };
    match Errno::result(result)? {
        0 => Ok(Cloned::Child),
        pid => {
            // SAFETY: with CLONE_PIDFD a successful call has stored a new descriptor there.
            let pidfd = unsafe { OwnedFd::from_raw_fd(pidfd) };
            Ok(Cloned::Parent(Pid::from_raw(pid as i32), pidfd))
        }
    }
}

/// A child that does nothing but keep new namespaces alive until their files in `/proc` are opened.
/// It is killed when this is dropped.
#[derive(Debug)]
pub(crate) struct IdleChild(Pid, OwnedFd);

impl IdleChild {
    /// Forks it in new namespaces `flags`. The caller may have several threads, because the child
    /// only makes system calls.
    pub(crate) fn fork(flags: i32) -> Result<IdleChild, Errno> {
        let parent = nix::unistd::getpid();
        // It shares our table of descriptors, so that it keeps no file open that we close.
        match clone(u64::from((flags | libc::CLONE_FILES).cast_unsigned()), None)? {
            Cloned::Parent(pid, pidfd) => Ok(IdleChild(pid, pidfd)),
            // These calls allocate nothing and take no lock. With all signals blocked, no
            // handler of the parent runs here.
            Cloned::Child => {
                let _ = nix::sys::signal::SigSet::all().thread_block();
                let _ = process::die_with_parent(true);
                while nix::unistd::getppid() == parent {
                    nix::unistd::pause();
                }
                process::exit_now(0)
            }
        }
    }

    pub(crate) fn pid(&self) -> i32 {
        self.0.as_raw()
    }
}

impl Drop for IdleChild {
    fn drop(&mut self) {
        // These fail only if it is gone.
        let _ = pidfd::signal(self.1.as_fd(), libc::SIGKILL);
        let _ = pidfd::reap(self.1.as_fd());
    }
}

/// Enters the namespaces `flags` of what `fd` is: one namespace, or a process (since Linux 5.8).
pub(crate) fn enter(fd: BorrowedFd<'_>, flags: i32) -> Result<(), Errno> {
    let kinds = ThreadNameSpaceType::from_bits_retain(flags.cast_unsigned());
    move_into_thread_name_spaces(fd, kinds).map_err(errno)
}

/// Leaves for new namespaces `flags`.
pub(crate) fn unshare(flags: i32) -> Result<(), Errno> {
    let flags = UnshareFlags::from_bits_retain(flags.cast_unsigned());
    // SAFETY: callers pass only CLONE_NEW* and CLONE_FS, so threads keep sharing their descriptors.
    unsafe { unshare_unsafe(flags) }.map_err(errno)
}

/// Runs `work` in a thread of its own, which may change its namespaces and credentials without
/// affecting the caller.
pub(crate) fn in_thread<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, work);
        let thread = thread.map_err(Error::sys("start", "a thread"))?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
