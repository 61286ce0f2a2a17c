//! The loop of a foreground container: relays input, output, signals and window sizes until the
//! container exits, the detach keys are pressed, or the output is closed.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use console::signals::Signals;
use console::size;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use spec::detach::{DetachKeys, Watcher};

use super::channel::{Channel, Packet, SendResult};
use super::output::{Output, WriteResult};

/// How the person's side of a session is set up.
#[derive(Debug)]
pub(crate) struct SessionOptions {
    /// Whether standard input is passed on.
    pub(crate) stdin: bool,
    /// Whether the container has a terminal: window sizes are passed on, detach keys are looked
    /// for.
    pub(crate) tty: bool,
    pub(crate) detach_keys: DetachKeys,
    /// Whether signals are passed on to the container.
    pub(crate) proxy_signals: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Streams<'a> {
    pub(crate) input: BorrowedFd<'a>,
    pub(crate) output: BorrowedFd<'a>,
    pub(crate) errors: BorrowedFd<'a>,
}

/// How a session ended.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum SessionEnd {
    /// The container has closed its end, with its exit code if it was sent.
    Exited(Option<i32>),
    /// The person pressed the detach keys.
    Detached,
    /// The reader of standard output is gone.
    OutputClosed,
    /// A signal that isn't passed on.
    Signalled(Signal),
}

/// This many SIGINT or SIGTERM in one session mean that the user wants to leave whatever the
/// container does.
const MAX_INTERRUPTS: u32 = 3;

/// Runs the session to its end. `pass_on` sends a signal to the container.
pub(crate) fn relay(
    channel: Channel,
    streams: Streams<'_>,
    options: &SessionOptions,
    signals: &mut Signals,
    mut pass_on: impl FnMut(Signal),
) -> io::Result<SessionEnd> {
    let mut session = Session {
        channel,
        input: streams.input,
        open: true,
        exit_code: None,
        typing: options.stdin,
        watcher: (options.tty && options.stdin).then(|| Watcher::new(options.detach_keys.clone())),
        outgoing: VecDeque::new(),
        out: Output::new(streams.output),
        err: Output::new(streams.errors),
        interrupts: 0,
    };
    if options.tty {
        session.send_size();
    }
    loop {
        if !session.open && !session.out.is_pending() && !session.err.is_pending() {
            return Ok(SessionEnd::Exited(session.exit_code));
        }
        for ready in session.wait(signals)? {
            let ended = match ready {
                EventSource::Signals => session.take_signals(signals, options, &mut pass_on),
                EventSource::Channel => session.exchange()?,
                EventSource::Stdin => session.read_stdin()?,
                EventSource::Stdout => session.write_stdout()?,
                EventSource::Stderr => session.write_stderr()?,
            };
            if let Some(ended) = ended {
                return Ok(ended);
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum EventSource {
    Signals,
    Channel,
    Stdin,
    Stdout,
    Stderr,
}

struct Session<'a> {
    channel: Channel,
    input: BorrowedFd<'a>,
    /// Whether the container's end is open.
    open: bool,
    exit_code: Option<i32>,
    /// Whether standard input is open.
    typing: bool,
    watcher: Option<Watcher>,
    outgoing: VecDeque<Packet>,
    out: Output<BorrowedFd<'a>>,
    err: Output<BorrowedFd<'a>>,
    interrupts: u32,
}

impl Session<'_> {
    /// Waits until a stream or a signal is ready. Returns which.
    fn wait(&self, signals: &Signals) -> io::Result<Vec<EventSource>> {
        let output = PollFlags::POLLOUT;
        let mut watched: Vec<(EventSource, BorrowedFd<'_>, PollFlags)> =
            vec![(EventSource::Signals, signals.as_fd(), PollFlags::POLLIN)];
        if self.out.is_pending() {
            watched.push((EventSource::Stdout, self.out.as_fd(), output));
        }
        if self.err.is_pending() {
            watched.push((EventSource::Stderr, self.err.as_fd(), output));
        }
        let mut events = PollFlags::empty();
        events.set(PollFlags::POLLIN, self.wants_output());
        events.set(PollFlags::POLLOUT, !self.outgoing.is_empty());
        if self.open && !events.is_empty() {
            watched.push((EventSource::Channel, self.channel.as_fd(), events));
        }
        if self.open && self.typing && self.outgoing.is_empty() {
            watched.push((EventSource::Stdin, self.input, PollFlags::POLLIN));
        }
        let mut polled: Vec<PollFd<'_>> = watched
            .iter()
            .map(|(_, fd, events)| PollFd::new(*fd, *events))
            .collect();
        match poll(&mut polled, PollTimeout::NONE) {
            Ok(_) => {}
            Err(Errno::EINTR) => return Ok(Vec::new()),
            Err(error) => return Err(error.into()),
        }
        let ready = |fd: &PollFd<'_>| fd.revents().is_none_or(|events| !events.is_empty());
        Ok(watched
            .iter()
            .zip(&polled)
            .filter(|(_, fd)| ready(fd))
            .map(|((source, ..), _)| *source)
            .collect())
    }

    /// The container's output is taken only when the last of it is written: it waits with us for a
    /// slow reader.
    fn wants_output(&self) -> bool {
        !self.out.is_pending() && !self.err.is_pending()
    }

    fn take_signals(
        &mut self,
        signals: &mut Signals,
        options: &SessionOptions,
        pass_on: &mut impl FnMut(Signal),
    ) -> Option<SessionEnd> {
        while let Some(signal) = signals.take() {
            match signal {
                Signal::SIGWINCH if options.tty => self.send_size(),
                Signal::SIGWINCH => {}
                Signal::SIGCONT if options.tty => self.send_size(),
                _ if !options.proxy_signals => match signal {
                    Signal::SIGCONT => {}
                    _ => return Some(SessionEnd::Signalled(signal)),
                },
                _ => {
                    self.interrupts +=
                        u32::from(matches!(signal, Signal::SIGINT | Signal::SIGTERM));
                    if self.interrupts > MAX_INTERRUPTS {
                        return Some(SessionEnd::Signalled(signal));
                    }
                    pass_on(signal);
                }
            }
        }
        None
    }

    fn send_size(&mut self) {
        if let Some(size) = size::of(self.input).or_else(|| size::of(self.out.as_fd())) {
            self.outgoing.push_back(Packet::Resize {
                rows: size.rows,
                columns: size.columns,
            });
        }
    }

    /// Sends what waits, and takes one packet if its contents can be written.
    fn exchange(&mut self) -> io::Result<Option<SessionEnd>> {
        self.send_waiting()?;
        if !self.wants_output() {
            return Ok(None);
        }
        match self.channel.receive()? {
            None => {}
            Some(Packet::Stdout(bytes)) => self.out.push(&bytes),
            Some(Packet::Stderr(bytes)) => self.err.push(&bytes),
            Some(Packet::Exit(code)) => self.exit_code = Some(code),
            Some(Packet::Closed) => self.open = false,
            Some(Packet::Stdin(_) | Packet::Resize { .. }) => {}
        }
        Ok(None)
    }

    /// Sends as many waiting packets as possible.
    fn send_waiting(&mut self) -> io::Result<()> {
        while let Some(packet) = self.outgoing.front() {
            match self.channel.send(packet)? {
                SendResult::Whole => {
                    self.outgoing.pop_front();
                }
                SendResult::Later => break,
                SendResult::Closed => {
                    self.outgoing.clear();
                    self.typing = false;
                }
            }
        }
        Ok(())
    }

    fn read_stdin(&mut self) -> io::Result<Option<SessionEnd>> {
        let mut buffer = [0; 4096];
        let typed = match nix::unistd::read(self.input, &mut buffer) {
            Ok(count) => &buffer[..count],
            Err(Errno::EINTR | Errno::EAGAIN) => return Ok(None),
            // The terminal or the descriptor was closed: there is no more input.
            Err(Errno::EIO | Errno::EBADF) => &[],
            Err(error) => return Err(error.into()),
        };
        if typed.is_empty() {
            self.typing = false;
            self.outgoing.push_back(Packet::Stdin(Vec::new()));
            return Ok(None);
        }
        let mut forward = Vec::with_capacity(typed.len());
        let detached = match &mut self.watcher {
            Some(watcher) => watcher.feed(typed, &mut forward),
            None => {
                forward.extend_from_slice(typed);
                false
            }
        };
        if !forward.is_empty() {
            self.outgoing.push_back(Packet::Stdin(forward));
        }
        if detached {
            self.send_waiting()?;
            return Ok(Some(SessionEnd::Detached));
        }
        Ok(None)
    }

    fn write_stdout(&mut self) -> io::Result<Option<SessionEnd>> {
        Ok(match self.out.write()? {
            WriteResult::Some => None,
            WriteResult::Closed => Some(SessionEnd::OutputClosed),
        })
    }

    fn write_stderr(&mut self) -> io::Result<Option<SessionEnd>> {
        Ok(match self.err.write()? {
            WriteResult::Some => None,
            WriteResult::Closed => Some(SessionEnd::OutputClosed),
        })
    }
}

#[cfg(test)]
mod tests;
