//! Forwards bytes between the standard streams of this process and those of a process in a
//! container, which are pipes or a terminal. The container does not get our descriptors, because it
//! could open them again as `/dev/stdout` and truncate a file, read from a pipe that it should only
//! write to, or change the owner of a device.

use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags};
use nix::sys::socket::{MsgFlags, send};
use nix::sys::stat::{SFlag, fstat};
use nix::unistd::{pipe2, read, write};

use crate::error::{Error, Result};
use crate::options::Stdio;
use crate::safefs;

/// Bytes to read at once: the size of a pipe.
const CHUNK: usize = 64 << 10;
/// The end of input in a terminal: Ctrl-D.
const END: u8 = 4;
/// How long to wait for more output after the end of the process, because its descendants may keep
/// the streams open forever.
pub(super) const QUIET: Duration = Duration::from_millis(100);
/// How long output is forwarded after the end of the process, if its descendants continue to write.
const MAX_TRAILING_OUTPUT: Duration = Duration::from_secs(2);

/// The streams of a process.
#[derive(Debug, Default)]
pub(super) struct StdioForwarder {
    streams: Vec<StreamForwarder>,
    /// When the process has ended.
    exited_at: Option<Instant>,
    /// The error of a failed write, such as a full disk.
    failure: Option<Errno>,
}

/// A stream in one direction.
#[derive(Debug)]
struct StreamForwarder {
    from: OwnedFd,
    to: Sink,
    buffer: Vec<u8>,
    /// The part of the buffer that is still to be written.
    pending: std::ops::Range<usize>,
    kind: Kind,
    /// Unread bytes that the process itself had written before its end.
    final_bytes: usize,
    failure: Option<Errno>,
    ended: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Input,
    /// Input that goes to a terminal. Its end is a character.
    TerminalInput,
    Output,
    /// Output that comes from a terminal. It is read even if nobody reads the output, because the
    /// process would block otherwise.
    TerminalOutput,
}

/// A polled descriptor: the source or the target of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    From(usize),
    To(usize),
}

impl StdioForwarder {
    /// Creates pipes for a process, and forwards them to our own streams.
    pub(super) fn pipes() -> Result<(Stdio, StdioForwarder)> {
        let input = std::io::stdin();
        let output = std::io::stdout();
        let errors = std::io::stderr();
        let mut forwarder = StdioForwarder::default();
        let stdin = match safefs::is_character_device(&input, 1, 3) {
            Ok(true) => File::open("/dev/null")
                .map_err(Error::sys("open", "/dev/null"))?
                .into(),
            _ => {
                let (theirs, ours) = pipe()?;
                nonblocking(&ours)?;
                forwarder.add(Kind::Input, copy(&input)?, Sink::Plain(ours));
                theirs
            }
        };
        let (ours, stdout) = pipe()?;
        nonblocking(&ours)?;
        forwarder.add(Kind::Output, ours, Sink::new(&output)?);
        // If both are the same file (2>&1), one pipe keeps the output in order.
        let stderr = if is_same_file(&output, &errors) {
            copy(&stdout)?
        } else {
            let (ours, stderr) = pipe()?;
            nonblocking(&ours)?;
            forwarder.add(Kind::Output, ours, Sink::new(&errors)?);
            stderr
        };
        Ok((Stdio::Given([stdin, stdout, stderr]), forwarder))
    }

    /// Forwards the input and the output of a terminal.
    pub(super) fn terminal(master: &OwnedFd) -> Result<StdioForwarder> {
        nonblocking(master)?;
        let mut forwarder = StdioForwarder::default();
        let input = std::io::stdin();
        let output = std::io::stdout();
        forwarder.add(
            Kind::TerminalInput,
            copy(&input)?,
            Sink::Plain(copy(master)?),
        );
        forwarder.add(Kind::TerminalOutput, copy(master)?, Sink::new(&output)?);
        Ok(forwarder)
    }

    fn add(&mut self, kind: Kind, from: OwnedFd, to: Sink) {
        self.streams.push(StreamForwarder {
            from,
            to,
            buffer: Vec::new(),
            pending: 0..0,
            kind,
            final_bytes: 0,
            failure: None,
            ended: false,
        });
    }

    /// The descriptors to poll.
    pub(super) fn interests(&self) -> Vec<(Side, PollFd<'_>)> {
        let mut poll_fds = Vec::with_capacity(2 * self.streams.len());
        for (index, stream) in self.streams.iter().enumerate() {
            // Poll reports a hang-up even without flags. So the source is polled only if the buffer
            // is empty. A target pipe is always polled, to notice that its reader is gone.
            let room = stream.pending.is_empty();
            if room {
                let from = PollFd::new(stream.from.as_fd(), PollFlags::POLLIN);
                poll_fds.push((Side::From(index), from));
            }
            if !room || matches!(stream.kind, Kind::Input | Kind::Output) {
                let mut events = PollFlags::empty();
                events.set(PollFlags::POLLOUT, !room);
                poll_fds.push((Side::To(index), PollFd::new(stream.to.as_fd(), events)));
            }
        }
        poll_fds
    }

    /// Forwards data for the descriptors that are ready.
    pub(super) fn serve(&mut self, ready: &[(Side, PollFlags)]) {
        for (side, flags) in ready {
            match *side {
                Side::From(index) => self.streams[index].read_more(),
                Side::To(index) => self.streams[index].forward_ready(*flags),
            }
        }
        let failure = self.streams.iter().find_map(|stream| stream.failure);
        self.failure = self.failure.or(failure);
        self.streams.retain(|stream| !stream.ended);
    }

    /// The error if output was lost. A closed pipe is not an error, because the process notices it
    /// too.
    pub(super) fn failure(&self) -> Option<Errno> {
        self.failure
    }

    /// Call this when the process has ended. Its input is closed, and the rest of its output is
    /// still forwarded.
    pub(super) fn process_ended(&mut self) {
        self.streams
            .retain(|stream| matches!(stream.kind, Kind::Output | Kind::TerminalOutput));
        for stream in &mut self.streams {
            stream.final_bytes = readable_bytes(stream.from.as_fd());
        }
        self.exited_at = Some(Instant::now());
    }

    /// Whether some data was read but not written yet.
    pub(super) fn has_pending_output(&self) -> bool {
        self.streams.iter().any(|stream| !stream.pending.is_empty())
    }

    /// Whether the process has ended and all its output was forwarded. Output of its descendants is
    /// forwarded only for a while.
    pub(super) fn is_finished(&self) -> bool {
        let Some(exited_at) = self.exited_at else {
            return false;
        };
        let owes = |stream: &StreamForwarder| stream.final_bytes > 0 || !stream.pending.is_empty();
        self.streams.is_empty()
            || (exited_at.elapsed() > MAX_TRAILING_OUTPUT && !self.streams.iter().any(owes))
    }
}

impl StreamForwarder {
    /// Reads a chunk and forwards it.
    fn read_more(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = vec![0; CHUNK];
        }
        match read(&self.from, &mut self.buffer) {
            Ok(length) if length > 0 => {
                self.final_bytes = self.final_bytes.saturating_sub(length);
                self.pending = 0..length;
            }
            Err(Errno::EINTR | Errno::EAGAIN) => return,
            // The end of the stream. For a terminal, all processes have closed it.
            _ if self.kind == Kind::TerminalInput && self.buffer.len() > 1 => {
                // After this character, the stream has ended.
                self.buffer = vec![END];
                self.pending = 0..1;
            }
            _ => self.ended = true,
        }
        self.write_pending();
    }

    fn forward_ready(&mut self, flags: PollFlags) {
        if flags.intersects(PollFlags::POLLOUT) {
            self.write_pending();
        } else {
            self.stop();
        }
    }

    fn write_pending(&mut self) {
        while !self.pending.is_empty() {
            match self.to.write(&self.buffer[self.pending.clone()]) {
                Ok(length) => self.pending.start += length,
                Err(Errno::EINTR) => {}
                Err(Errno::EAGAIN) => return,
                Err(errno) => {
                    let told = errno == Errno::EPIPE || self.kind != Kind::Output;
                    self.failure = (!told).then_some(errno);
                    return self.stop();
                }
            }
        }
        // The Ctrl-D was written.
        self.ended |= self.kind == Kind::TerminalInput && self.buffer.len() == 1;
    }

    /// Closes the stream, because nobody reads it. So the next write of the process fails, as it
    /// would with our own stream.
    fn stop(&mut self) {
        self.pending = 0..0;
        self.ended = self.kind != Kind::TerminalOutput;
    }
}

/// A target for writes. They never block, so that signals are forwarded even if the reader is slow.
#[derive(Debug)]
enum Sink {
    Plain(OwnedFd),
    Socket(OwnedFd),
}

impl Sink {
    /// Uses one of our own streams. A pipe or a terminal is opened again to make it non-blocking,
    /// because other processes may share ours. If that is not allowed, writes block.
    fn new(stream: &impl AsFd) -> Result<Sink> {
        let status = fstat(stream).map_err(Error::sys("stat", "a standard stream"))?;
        let kind = SFlag::from_bits_truncate(status.st_mode & SFlag::S_IFMT.bits());
        if kind == SFlag::S_IFSOCK {
            return Ok(Sink::Socket(copy(stream)?));
        }
        if kind == SFlag::S_IFREG {
            return Ok(Sink::Plain(copy(stream)?));
        }
        use std::os::unix::fs::OpenOptionsExt;
        let again = File::options()
            .write(true)
            .custom_flags((OFlag::O_NONBLOCK | OFlag::O_NOCTTY).bits())
            .open(format!("/proc/self/fd/{}", stream.as_fd().as_raw_fd()));
        match again {
            Ok(file) => Ok(Sink::Plain(file.into())),
            Err(_) => Ok(Sink::Plain(copy(stream)?)),
        }
    }

    fn write(&self, bytes: &[u8]) -> Result<usize, Errno> {
        match self {
            Sink::Plain(fd) => write(fd, bytes),
            Sink::Socket(fd) => {
                let flags = MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL;
                send(fd.as_raw_fd(), bytes, flags)
            }
        }
    }
}

impl AsFd for Sink {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Sink::Plain(fd) | Sink::Socket(fd) => fd.as_fd(),
        }
    }
}

/// Creates a pipe: the end to read from, and the end to write to.
fn pipe() -> Result<(OwnedFd, OwnedFd)> {
    pipe2(OFlag::O_CLOEXEC).map_err(Error::sys("make", "a pipe"))
}

fn copy(fd: &impl AsFd) -> Result<OwnedFd> {
    let copied = fd.as_fd().try_clone_to_owned();
    copied.map_err(Error::sys("copy", "a descriptor"))
}

fn nonblocking(fd: &OwnedFd) -> Result<()> {
    let failed = || Error::sys::<Errno>("configure", "a stream");
    let flags = OFlag::from_bits_retain(fcntl(fd, FcntlArg::F_GETFL).map_err(failed())?);
    fcntl(fd, FcntlArg::F_SETFL(flags | OFlag::O_NONBLOCK)).map_err(failed())?;
    Ok(())
}

/// Whether two descriptors refer to the same file.
fn is_same_file(one: &impl AsFd, other: &impl AsFd) -> bool {
    match (fstat(one), fstat(other)) {
        (Ok(one), Ok(other)) => (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino),
        _ => false,
    }
}

/// The number of bytes that can be read now.
fn readable_bytes(fd: BorrowedFd<'_>) -> usize {
    rustix::io::ioctl_fionread(fd).map_or(0, |count| count as usize)
}
