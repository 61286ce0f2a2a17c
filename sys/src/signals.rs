//! Pollable signals. They are caught rather than blocked, because a child would inherit the signal
//! mask, while exec(2) resets handlers to the default.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use libc::c_int;
use rustix::io::{Errno, ioctl_fionbio, read};

/// The end of the pipe that the handler writes to; -1 while no signals are caught.
static WRITER: AtomicI32 = AtomicI32::new(-1);

/// Held while signals are caught: a process has only one handler.
static CATCHING: Mutex<()> = Mutex::new(());

/// Signals that are caught until this is dropped. Their numbers can be read from its descriptor, a
/// byte each.
pub struct Signals {
    reader: OwnedFd,
    /// Kept open for the handler.
    _writer: OwnedFd,
    before: Vec<(c_int, libc::sigaction)>,
    _alone: MutexGuard<'static, ()>,
}

impl Signals {
    /// Catches these signals. Ignored ones, like SIGHUP under nohup(1), stay ignored.
    pub fn catch(numbers: impl IntoIterator<Item = c_int>) -> io::Result<Signals> {
        let alone = CATCHING.lock().unwrap_or_else(PoisonError::into_inner);
        let (reader, writer) = io::pipe()?;
        let reader = OwnedFd::from(reader);
        let writer = OwnedFd::from(writer);
        ioctl_fionbio(&reader, true)?;
        ioctl_fionbio(&writer, true)?;
        WRITER.store(writer.as_raw_fd(), Ordering::Relaxed);
        let mut signals = Signals {
            reader,
            _writer: writer,
            before: Vec::new(),
            _alone: alone,
        };
        for number in numbers {
            let before = action(number, None)?;
            if before.sa_sigaction != libc::SIG_IGN {
                signals.before.push((number, before));
                action(number, Some(&note_action()))?;
            }
        }
        Ok(signals)
    }

    /// Takes the next signal that has arrived, if any.
    pub fn take(&mut self) -> Option<c_int> {
        let mut number = [0u8];
        loop {
            match read(&self.reader, &mut number) {
                Ok(1) => return Some(c_int::from(number[0])),
                Err(Errno::INTR) => {}
                _ => return None,
            }
        }
    }
}

impl AsFd for Signals {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reader.as_fd()
    }
}

impl Drop for Signals {
    fn drop(&mut self) {
        for (number, before) in &self.before {
            // An action that was in force before can be set again.
            let _ = action(*number, Some(before));
        }
        WRITER.store(-1, Ordering::Relaxed);
    }
}

/// Undoes the signal settings that the caller of this program may have left. Call it before any
/// thread is started.
///
/// With SIGCHLD ignored, for example, no child could be waited for (wait(2)). The signals of a
/// terminal stay ignored if they are, because nohup(1) and shells ask for that on purpose.
pub fn reset_inherited() {
    use libc::{SIGALRM, SIGCHLD, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
    for number in [SIGCHLD, SIGTERM, SIGALRM, SIGUSR1, SIGUSR2, SIGWINCH] {
        // SAFETY: SIG_DFL installs no code.
        unsafe { libc::signal(number, libc::SIG_DFL) };
    }
    // This fails only for an invalid argument.
    let _ = nix::sys::signal::SigSet::empty().thread_set_mask();
}

/// Calls [`note`], and restarts interrupted system calls.
fn note_action() -> libc::sigaction {
    let handler: extern "C" fn(c_int) = note;
    // SAFETY: all fields are integers, a set of signals, or an optional function: zeros are valid
    // for each, and block nothing.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = handler as libc::sighandler_t;
    action.sa_flags = libc::SA_RESTART;
    action
}

/// Returns the action for a signal, and sets a new one if there is one.
fn action(number: c_int, new: Option<&libc::sigaction>) -> io::Result<libc::sigaction> {
    let mut before = MaybeUninit::uninit();
    let new = new.map_or(std::ptr::null(), std::ptr::from_ref);
    // SAFETY: the kernel reads `new` unless it is null, and writes `before`. The only handler ever
    // set is `note`, which does nothing but what a handler may do, or an action that was in force
    // before in this process.
    if unsafe { libc::sigaction(number, new, before.as_mut_ptr()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the call has succeeded, so it has been written.
    Ok(unsafe { before.assume_init() })
}

/// Writes the signal's number to the pipe. An atomic load and write(2) are allowed in a handler
/// (signal-safety(7)).
extern "C" fn note(number: c_int) {
    let byte = u8::try_from(number).unwrap_or(0);
    // errno is kept for the code that was interrupted.
    let before = nix::errno::Errno::last_raw();
    // SAFETY: write(2) reads one byte from a live local; a full pipe or a closed descriptor makes
    // it fail, which loses a signal that hundreds like it precede.
    unsafe {
        libc::write(WRITER.load(Ordering::Relaxed), (&raw const byte).cast(), 1);
    }
    nix::errno::Errno::set_raw(before);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_are_read_in_turn_and_set_back() {
        // SAFETY: raise(3) touches no memory, and both signals are caught.
        let raise = |number| assert_eq!(unsafe { libc::raise(number) }, 0);
        let before = action(libc::SIGUSR1, None).unwrap().sa_sigaction;
        let mut signals = Signals::catch([libc::SIGUSR1, libc::SIGWINCH]).unwrap();
        assert_eq!(signals.take(), None);
        raise(libc::SIGUSR1);
        raise(libc::SIGWINCH);
        assert_eq!(signals.take(), Some(libc::SIGUSR1));
        assert_eq!(signals.take(), Some(libc::SIGWINCH));
        assert_eq!(signals.take(), None);
        drop(signals);
        assert_eq!(action(libc::SIGUSR1, None).unwrap().sa_sigaction, before);
    }
}
