//! Waits for a process in the foreground: forwards its streams and signals, and returns its exit
//! code.

use std::io::IsTerminal;
use std::os::fd::{AsFd, OwnedFd};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

use super::stdio::{QUIET, StdioForwarder};
use crate::console::{self, RawMode};
use crate::error::{Error, Result};
use crate::options::Terminal;
use crate::sys::pidfd;

/// Collects signals for [`Foreground::wait`]. Create it before the process, so that no signal is
/// missed.
#[derive(Debug)]
pub(super) struct Foreground {
    signals: SignalFd,
}

/// Signals that are not forwarded: those for our children, our own faults, and job control.
const NOT_FORWARDED: [Signal; 11] = [
    Signal::SIGCHLD,
    Signal::SIGSEGV,
    Signal::SIGBUS,
    Signal::SIGILL,
    Signal::SIGFPE,
    Signal::SIGTRAP,
    Signal::SIGSYS,
    Signal::SIGPIPE,
    Signal::SIGTTIN,
    Signal::SIGTTOU,
    Signal::SIGTSTP,
];

impl Foreground {
    pub(super) fn new() -> Result<Foreground> {
        let mut passed = SigSet::all();
        for signal in NOT_FORWARDED {
            passed.remove(signal);
        }
        passed
            .thread_block()
            .map_err(Error::sys("block", "signals"))?;
        let flags = SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK;
        let signals =
            SignalFd::with_flags(&passed, flags).map_err(Error::sys("listen to", "signals"))?;
        Ok(Foreground { signals })
    }

    /// The receiver of the terminal, given where our standard output goes.
    pub(super) fn terminal(asked: Terminal) -> Terminal {
        match asked {
            Terminal::Caller if !std::io::stdout().is_terminal() => Terminal::Redirected,
            other => other,
        }
    }

    /// Waits for the child to end, reaps it, and returns its exit code. `forwarder` are its
    /// streams, if they are not our own; those of a terminal are made here.
    pub(super) fn wait(
        &self,
        process: &OwnedFd,
        terminal: Option<OwnedFd>,
        forwarder: StdioForwarder,
    ) -> Result<i32> {
        let mut forwarder = match &terminal {
            Some(master) => StdioForwarder::terminal(master)?,
            None => forwarder,
        };
        let raw = terminal
            .as_ref()
            .map(|_| RawMode::enter())
            .transpose()?
            .flatten();
        if let Some(master) = &terminal {
            console::copy_size(master.as_fd());
        }
        let interrupted = self.relay(process, terminal.as_ref(), &mut forwarder)?;
        drop(raw);
        let code = pidfd::reap(process.as_fd())
            .map(pidfd::exit_code)
            .map_err(Error::sys("wait for", "the process"))?;
        match (interrupted, forwarder.failure()) {
            (Some(signal), _) => Ok(128 + signal),
            // An incomplete backup must not look like a complete one.
            (None, Some(errno)) => Err(Error::sys("write", "the output of the process")(errno)),
            (None, None) => Ok(code),
        }
    }

    /// Forwards streams and signals until the process has ended and its output is complete. Returns
    /// the signal that has interrupted the output, if one did.
    fn relay(
        &self,
        process: &OwnedFd,
        terminal: Option<&OwnedFd>,
        forwarder: &mut StdioForwarder,
    ) -> Result<Option<i32>> {
        let mut ended = false;
        while !forwarder.is_finished() {
            let mut wanted = vec![PollFd::new(self.signals.as_fd(), PollFlags::POLLIN)];
            let (sides, streams): (Vec<_>, Vec<_>) = forwarder.interests().into_iter().unzip();
            wanted.extend(streams);
            if !ended {
                wanted.push(PollFd::new(process.as_fd(), PollFlags::POLLIN));
            }
            let timeout = if ended && !forwarder.has_pending_output() {
                PollTimeout::try_from(QUIET).unwrap_or(PollTimeout::ZERO)
            } else {
                PollTimeout::NONE
            };
            match poll(&mut wanted, timeout) {
                Err(Errno::EINTR) => continue,
                // Descendants still have the streams open, but do not write.
                Ok(0) => break,
                other => other.map_err(Error::sys("wait for", "the process"))?,
            };
            let flags = |fd: &PollFd<'_>| fd.revents().unwrap_or(PollFlags::empty());
            let signalled = !flags(&wanted[0]).is_empty();
            let over = !ended && wanted.last().is_some_and(|fd| !flags(fd).is_empty());
            let ready: Vec<_> = sides
                .into_iter()
                .zip(wanted[1..].iter().map(flags))
                .filter(|(_, flags)| !flags.is_empty())
                .collect();
            forwarder.serve(&ready);
            if signalled && let Some(signal) = self.forward_signals(process, terminal, ended)? {
                return Ok(Some(signal));
            }
            if over {
                ended = true;
                forwarder.process_ended();
            }
        }
        Ok(None)
    }

    /// Forwards all received signals. After the end of the process, returns the first one that
    /// would end this process.
    fn forward_signals(
        &self,
        process: &OwnedFd,
        terminal: Option<&OwnedFd>,
        ended: bool,
    ) -> Result<Option<i32>> {
        const ENDING: [i32; 4] = [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM];
        while let Some(info) = self
            .signals
            .read_signal()
            .map_err(Error::sys("read", "signals"))?
        {
            let number = i32::try_from(info.ssi_signo).unwrap_or(0);
            match terminal {
                Some(master) if number == libc::SIGWINCH => console::copy_size(master.as_fd()),
                _ if ended && ENDING.contains(&number) => return Ok(Some(number)),
                // The process may have ended.
                _ => drop(pidfd::signal(process.as_fd(), number)),
            }
        }
        Ok(None)
    }
}
