//! The end of a forwarded command where it was typed.

use std::io::{self, BufReader, IsTerminal, Read, Write};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;

use super::frame::{Control, ERRORS, Frame, INPUT, OUTPUT, REQUESTS, Sender, Start, is_greeted};
use crate::caller::{Caller, Outbox};
use crate::page::PageOffer;
use crate::{Error, FileArgument};
use client::{ssh, variable};
use console::print_error;
use console::raw::RawMode;
use console::signals::Signals;
use console::size;

/// How many frames of input may be under way. The relay keeps them in memory, so that it goes on
/// reading signals while the command reads nothing.
const INPUT_WINDOW: usize = 32;

/// What a verb needs in order to run on another host.
#[derive(Debug, Default)]
pub struct Forwarding {
    /// The paths of this machine that its command line names.
    pub files: Vec<FileArgument>,
    /// Whether the other host may ask for the registry credentials of this machine.
    pub shares_logins: bool,
    /// What happens to it if this machine disappears.
    pub hangup: Hangup,
    /// The address of this machine at which it may show a web page.
    pub page: Option<SocketAddr>,
    /// Whether it needs [`Caller::application`].
    pub names_services: bool,
    /// Whether the other host stands in for the one that was named.
    pub is_for_stand_in: bool,
}

/// What happens to a forwarded command whose client has disappeared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Hangup {
    /// It runs to its end, so that a `restart`, for example, doesn't leave its container stopped.
    #[default]
    Finish,
    /// It gets SIGHUP, and undoes what it has not finished.
    Undo,
    /// It is killed. It may never end, and would pass any other signal on to its container.
    Kill,
}

/// Runs the command line of this process on `host`, and returns its exit code.
///
/// # Errors
/// A file that it names can't be sent, or the connection fails.
pub fn forward(host: &str, forwarding: Forwarding) -> Result<i32, Error> {
    let mut outbox = Caller::record(|caller| {
        forwarding
            .files
            .into_iter()
            .try_for_each(|named| named.offer(caller))
    })?;
    if forwarding.names_services {
        let names = Caller::default().application();
        outbox.recording.application = names.map_err(|error| error.to_string()).transpose();
    }
    outbox.recording.is_for_stand_in = forwarding.is_for_stand_in;
    outbox.offers.share_logins = forwarding.shares_logins;
    outbox.offers.page = forwarding.page.map(|address| PageOffer {
        host: host.to_owned(),
        address,
    });

    let mut signals = Signals::watch()?;
    let from_ssh = io::pipe()?;
    let to_ssh = io::pipe()?;
    let mut child = ssh::command(host, &["minictl", "internal", "relay"])
        .stdin(to_ssh.0)
        .stdout(from_ssh.1)
        .spawn()
        .map_err(ssh::not_installed)?;
    let sender = Sender::new(to_ssh.1);
    let mut frames = BufReader::new(from_ssh.0);
    sender.control(&Control::Start(start(forwarding.hangup)));
    send_size(&sender);

    let (requests, answerer) = UnixStream::pair()?;
    let (window, taken) = mpsc::sync_channel(INPUT_WINDOW);
    let answers = requests.try_clone()?;
    let of_answers = sender.clone();
    let of_input = sender.clone();
    thread::spawn(move || of_answers.stream(REQUESTS, answers, || {}));
    let answering = thread::spawn(move || answer(answerer, outbox, &of_input, window));

    while let Some(signal) = next_signal(&mut signals, frames.get_ref()) {
        if !matches!(signal, Signal::SIGWINCH | Signal::SIGCONT) {
            child.kill()?;
            return Ok(128 + signal as i32);
        }
    }
    let greeted = is_greeted(&mut frames);
    if !matches!(greeted, Ok(true)) {
        if greeted.is_ok() {
            child.kill()?;
        }
        return Err(not_started(host, child.wait()?.code()));
    }

    let (finished, working) = io::pipe()?;
    let receiving = thread::spawn(move || {
        let _working = working;
        let ended = receive(frames, &requests, &taken);
        match requests.shutdown(std::net::Shutdown::Both) {
            // macOS reports this if the other end is closed already.
            Err(error) if error.kind() == io::ErrorKind::NotConnected => ended,
            closed => closed.and(ended),
        }
    });
    while let Some(signal) = next_signal(&mut signals, &finished) {
        match signal {
            Signal::SIGWINCH => send_size(&sender),
            _ => sender.control(&Control::Signal(signal.to_string())),
        }
    }
    child.kill()?;
    child.wait()?;
    join(answering);
    join(receiving)?.ok_or_else(|| {
        Error::Connection(format!(
            "the connection to {host} was lost; the command may or may not have finished there"
        ))
    })
}

fn start(hangup: Hangup) -> Start {
    let mut display: Vec<_> = ["TERM", "NO_COLOR", "MINI_DEBUG"]
        .into_iter()
        .filter_map(|name| Some((name.to_owned(), variable(name)?)))
        .collect();
    let zone =
        variable("TZ").or_else(|| Some(jiff::tz::TimeZone::system().iana_name()?.to_owned()));
    display.extend(zone.map(|zone| ("TZ".to_owned(), zone)));
    Start {
        terminals: [
            io::stdin().is_terminal(),
            io::stdout().is_terminal(),
            io::stderr().is_terminal(),
        ],
        display,
        hangup: match hangup {
            Hangup::Finish => None,
            Hangup::Undo => Some(Signal::SIGHUP.to_string()),
            Hangup::Kill => Some(Signal::SIGKILL.to_string()),
        },
    }
}

fn not_started(host: &str, code: Option<i32>) -> Error {
    Error::Connection(match code {
        Some(ssh::CONNECTION_FAILED) => ssh::login_hint(host),
        Some(127) => format!(
            "{host} has no minictl in its PATH; install it with `minictl system install ssh://{host} --package FILE`"
        ),
        _ => format!(
            "minictl on {host} does not answer as expected; install the same version there, and check that the login prints nothing"
        ),
    })
}

/// Answers the command's requests. Standard input is only read if it asks for that, because it may
/// belong to the script around this command.
fn answer(stream: UnixStream, outbox: Outbox, sender: &Sender, window: SyncSender<()>) {
    let mut window = Some(window);
    let mut raw_mode = None;
    crate::answer::serve(stream, outbox.recording, outbox.offers, |raw| {
        if raw && raw_mode.is_none() {
            raw_mode = Some(RawMode::enter()?);
        }
        if let (Some(window), sender) = (window.take(), sender.clone()) {
            thread::spawn(move || {
                // The window is closed only when the command has ended.
                if let Err(error) =
                    sender.stream(INPUT, io::stdin(), || window.send(()).unwrap_or(()))
                {
                    print_error(&format!("read standard input: {error}"));
                    sender.control(&Control::Signal(Signal::SIGKILL.to_string()));
                }
            });
        }
        Ok(())
    });
}

/// Prints the command's output. Returns its exit code, or `None` if the connection ends before.
fn receive(
    mut frames: impl Read,
    mut requests: &UnixStream,
    taken: &Receiver<()>,
) -> io::Result<Option<i32>> {
    loop {
        match Frame::read(&mut frames) {
            Ok(Frame::Data(OUTPUT, bytes)) => io::stdout()
                .write_all(&bytes)
                .and_then(|()| io::stdout().flush())?,
            Ok(Frame::Data(ERRORS, bytes)) => io::stderr().write_all(&bytes)?,
            Ok(Frame::Data(REQUESTS, bytes)) => requests.write_all(&bytes)?,
            Ok(Frame::Control(Control::InputTaken)) if taken.try_recv().is_ok() => {}
            Ok(Frame::Control(Control::Exit(code))) => return Ok(Some(code)),
            _ => return Ok(None),
        }
    }
}

fn send_size(sender: &Sender) {
    let streams = (io::stdin(), io::stdout(), io::stderr());
    if let Some(size) = [streams.0.as_fd(), streams.1.as_fd(), streams.2.as_fd()]
        .into_iter()
        .find_map(size::of)
    {
        sender.control(&Control::Resize(size.rows, size.columns));
    }
}

/// Waits for a signal; `None` as soon as `until` is readable or closed.
fn next_signal(signals: &mut Signals, until: &impl AsFd) -> Option<Signal> {
    loop {
        let mut events =
            [until.as_fd(), signals.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        if poll(&mut events, PollTimeout::NONE).is_ok() && events[0].any() == Some(true) {
            return None;
        }
        if let Some(signal) = signals.take() {
            return Some(signal);
        }
    }
}

fn join<T>(thread: thread::JoinHandle<T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
