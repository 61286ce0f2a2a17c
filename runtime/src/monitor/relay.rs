//! Relays the streams between a container, its log and the attached clients.
//!
//! Output is read only after all clients have received the previous chunk, so a slow client slows
//! down the container, like a slow terminal does. Input is read only after the container has read
//! the previous input.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant, SystemTime};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::unistd::{read, write};

use super::attach::{EXIT, MAX_PAYLOAD, RESIZE, STDERR, STDIN, STDOUT};
use super::clients::{Clients, Received};
use super::files::Listener;
use crate::log::{LogWriter, Stream};
use crate::sys::terminal;

/// How long to wait before reading a terminal again that no program has open.
const TERMINAL_PAUSE: Duration = Duration::from_millis(250);
/// How long the last output of a terminal may take, since a kernel thread delivers it.
const TERMINAL_LAG: Duration = Duration::from_millis(100);
/// How many bytes are read after the container's end, because descendants outside its PID namespace
/// may write forever.
const MAX_FINAL_OUTPUT: usize = 8 << 20;
/// Size of the buffers for packets. Longer packets of clients are cut.
const PACKET_BUFFER: usize = 256 << 10;

/// An output stream of the container.
#[derive(Debug)]
pub(super) struct Output {
    pub(super) fd: OwnedFd,
    pub(super) stream: Stream,
    pub(super) terminal: bool,
    /// It is not read until then.
    paused_until: Option<Instant>,
    ended: bool,
}

impl Output {
    pub(super) fn new(fd: OwnedFd, stream: Stream, terminal: bool) -> Output {
        Output {
            fd,
            stream,
            terminal,
            paused_until: None,
            ended: false,
        }
    }
}

/// The input stream of the container.
#[derive(Debug)]
pub(super) struct Input {
    pub(super) fd: OwnedFd,
    pub(super) terminal: bool,
    pending: Vec<u8>,
    /// How much of it was written to the container.
    written: usize,
    /// Close it when everything is written.
    close_when_written: bool,
}

impl Input {
    pub(super) fn new(fd: OwnedFd, terminal: bool) -> Input {
        Input {
            fd,
            terminal,
            pending: Vec::new(),
            written: 0,
            close_when_written: false,
        }
    }

    fn is_waiting(&self) -> bool {
        self.written < self.pending.len()
    }
}

/// All streams of one container.
#[derive(Debug)]
pub(super) struct Relay {
    pub(super) outputs: Vec<Output>,
    pub(super) input: Option<Input>,
    pub(super) clients: Clients,
    pub(super) listener: Option<Listener>,
    pub(super) log: LogWriter,
    /// The last chunk as a packet.
    chunk: Vec<u8>,
    length: usize,
    /// A packet from a client.
    packet: Vec<u8>,
}

/// The source of a polled descriptor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Output(usize),
    Listener,
    Input,
    Client(usize),
    /// The result of a health check. The relay ignores it.
    Probe,
    /// A change of the host's nftables, or the end of the resolver. The relay ignores it.
    HostWatcher,
    /// A client of a forwarded port. The relay ignores it.
    Proxy,
}

impl Relay {
    pub(super) fn new(
        outputs: Vec<Output>,
        input: Option<Input>,
        clients: Clients,
        listener: Option<Listener>,
        log: LogWriter,
    ) -> Relay {
        Relay {
            outputs,
            input,
            clients,
            listener,
            log,
            chunk: Vec::new(),
            length: 0,
            packet: Vec::new(),
        }
    }

    /// The descriptors to poll, and the timeout.
    pub(super) fn poll_fds(
        &self,
        now: Instant,
    ) -> (Vec<(Source, BorrowedFd<'_>, PollFlags)>, Option<Duration>) {
        let mut interests = Vec::with_capacity(4 + self.clients.len());
        let mut timeout: Option<Duration> = None;
        if !self.clients.has_pending() {
            for (index, output) in self.outputs.iter().enumerate() {
                match output
                    .paused_until
                    .map(|until| until.saturating_duration_since(now))
                {
                    Some(rest) if !rest.is_zero() => {
                        timeout = Some(timeout.map_or(rest, |other| other.min(rest)))
                    }
                    _ => interests.push((
                        Source::Output(index),
                        output.fd.as_fd(),
                        PollFlags::POLLIN,
                    )),
                }
            }
        }
        if let Some(listener) = self
            .listener
            .as_ref()
            .filter(|_| self.clients.has_free_slot())
        {
            interests.push((Source::Listener, listener.socket.as_fd(), PollFlags::POLLIN));
        }
        let waiting = self.input.as_ref().is_some_and(Input::is_waiting);
        if let Some(input) = self.input.as_ref().filter(|_| waiting) {
            interests.push((Source::Input, input.fd.as_fd(), PollFlags::POLLOUT));
        }
        for (index, client) in self.clients.iter().enumerate() {
            let flags = client.poll_flags(!waiting);
            // Without flags, a hang-up would still be reported again and again.
            if !flags.is_empty() {
                interests.push((Source::Client(index), client.as_fd(), flags));
            }
        }
        (interests, timeout)
    }

    /// Handles the sources that are ready. Indexes of clients are those of the last
    /// [`Relay::poll_fds`].
    pub(super) fn serve(&mut self, ready: &[(Source, PollFlags)]) {
        for (source, flags) in ready {
            match *source {
                Source::Client(index) => self.serve_client(index, *flags),
                Source::Input => self.write_input(),
                Source::Output(index) => self.serve_output(index),
                Source::Listener | Source::Probe | Source::HostWatcher | Source::Proxy => {}
            }
        }
        self.outputs.retain(|output| !output.ended);
        if self.clients.remove_disconnected() {
            // The container was started for the first client. Without it, there is no more input,
            // unless it has a terminal to attach to again.
            if let Some(input) = self.input.as_mut().filter(|input| !input.terminal) {
                input.close_when_written = true;
            }
        }
        if ready.iter().any(|(source, _)| *source == Source::Listener)
            && let Some(listener) = &self.listener
        {
            self.clients.accept(listener.socket.as_fd());
        }
        if self
            .input
            .as_ref()
            .is_some_and(|input| input.close_when_written && !input.is_waiting())
        {
            self.input = None;
        }
    }

    fn serve_output(&mut self, index: usize) {
        if self.clients.has_pending() {
            return;
        }
        match self.read_chunk(index) {
            Ok(0) | Err(Errno::EIO) => {
                let output = &mut self.outputs[index];
                output.paused_until = Some(Instant::now() + TERMINAL_PAUSE);
                output.ended = !output.terminal;
            }
            Ok(_) => self.clients.broadcast(&self.chunk[..self.length]),
            Err(_) => {}
        }
    }

    /// Reads a chunk, makes it a packet, and logs it.
    fn read_chunk(&mut self, index: usize) -> Result<usize, Errno> {
        if self.chunk.is_empty() {
            // Large enough to be allocated by mmap(2), so unused pages cost no memory.
            self.chunk = vec![0; PACKET_BUFFER];
        }
        let output = &self.outputs[index];
        let length = read(&output.fd, &mut self.chunk[1..=MAX_PAYLOAD])?;
        if length > 0 {
            self.chunk[0] = if output.stream == Stream::Stdout {
                STDOUT
            } else {
                STDERR
            };
            self.length = length + 1;
            self.log.write(
                SystemTime::now(),
                output.stream,
                &self.chunk[1..self.length],
            );
        }
        Ok(length)
    }

    fn serve_client(&mut self, index: usize, flags: PollFlags) {
        if flags.intersects(PollFlags::POLLOUT | PollFlags::POLLHUP | PollFlags::POLLERR)
            && self.clients.has_pending()
        {
            self.clients.retry_pending(&self.chunk[..self.length]);
        }
        if !flags.intersects(PollFlags::POLLIN | PollFlags::POLLHUP)
            || self.input.as_ref().is_some_and(Input::is_waiting)
        {
            return;
        }
        if self.packet.is_empty() {
            self.packet = vec![0; PACKET_BUFFER];
        }
        let Some(client) = self.clients.get(index) else {
            return;
        };
        let Received::Packet(length) =
            client.receive(&mut self.packet, flags.contains(PollFlags::POLLHUP))
        else {
            return;
        };
        match self.packet[..length].split_first() {
            Some((&STDIN, bytes)) => {
                if let Some(input) = &mut self.input {
                    // The end of one client's input does not end a terminal, because others may
                    // still use it.
                    input.close_when_written |= bytes.is_empty() && !input.terminal;
                    input.pending.clear();
                    input.pending.extend_from_slice(bytes);
                    input.written = 0;
                }
                self.write_input();
            }
            Some((&RESIZE, &[a, b, c, d])) => {
                if let Some(output) = self.outputs.iter().find(|output| output.terminal) {
                    let rows = u16::from_le_bytes([a, b]);
                    let columns = u16::from_le_bytes([c, d]);
                    // If the kernel refuses the size, it stays as it was.
                    let _ = terminal::resize(output.fd.as_fd(), columns, rows);
                }
            }
            _ => {}
        }
    }

    /// Writes as much input to the container as it accepts.
    fn write_input(&mut self) {
        let Some(input) = &mut self.input else { return };
        while input.is_waiting() {
            match write(&input.fd, &input.pending[input.written..]) {
                Ok(length) => input.written += length,
                Err(Errno::EINTR) => {}
                Err(Errno::EAGAIN) => return,
                // It has closed its input, so the rest is discarded.
                Err(_) => {
                    self.input = None;
                    return;
                }
            }
        }
    }

    /// After the container's end: reads the remaining output for the log and the clients.
    pub(super) fn drain(&mut self) {
        self.input = None;
        self.clients.queue_pending(&self.chunk[..self.length]);
        let mut remaining = MAX_FINAL_OUTPUT;
        for index in 0..self.outputs.len() {
            while remaining > 0 {
                match self.read_chunk(index) {
                    Ok(length) if length > 0 => {
                        remaining = remaining.saturating_sub(length);
                        self.clients.send_or_queue(&self.chunk[..self.length]);
                    }
                    Err(Errno::EINTR) => {}
                    Err(Errno::EAGAIN)
                        if self.outputs[index].terminal && self.may_have_more(index) => {}
                    _ => break,
                }
            }
        }
        self.outputs.clear();
    }

    fn may_have_more(&self, index: usize) -> bool {
        let mut fds = [PollFd::new(
            self.outputs[index].fd.as_fd(),
            PollFlags::POLLIN,
        )];
        let timeout = PollTimeout::try_from(TERMINAL_LAG).unwrap_or(PollTimeout::ZERO);
        matches!(poll(&mut fds, timeout), Ok(1..))
    }

    /// Sends the exit code to all clients, and closes the log and the listener. Returns the socket
    /// of the first client.
    pub(super) fn finish(mut self, exit_code: i32) -> Option<OwnedFd> {
        let [a, b, c, d] = exit_code.to_le_bytes();
        self.clients.send_or_queue(&[EXIT, a, b, c, d]);
        drop((self.log, self.listener));
        self.clients.finish()
    }
}

/// Makes reads and writes of this descriptor non-blocking. The other end of a pipe does not change.
pub(super) fn nonblocking(fd: impl AsFd) -> io::Result<()> {
    use nix::fcntl::{FcntlArg, OFlag, fcntl};
    let flags = OFlag::from_bits_retain(fcntl(fd.as_fd(), FcntlArg::F_GETFL)?) | OFlag::O_NONBLOCK;
    fcntl(fd.as_fd(), FcntlArg::F_SETFL(flags))?;
    Ok(())
}
