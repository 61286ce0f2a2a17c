//! A container in the foreground: this terminal, or these pipes, are its own until it ends.

use std::fs::File;
use std::io::{stderr, stdin, stdout};
use std::os::fd::AsFd;

use console::raw::{RawMode, stdin_is_terminal};
use console::signals::Signals;
use console::{print_error, print_stderr, size};
use engine::{AttachClient, Engine, Stdio};
use remote::Caller;
use spec::detach::DetachKeys;

use crate::failure::{Failure, Outcome, from_start};
use crate::terminal::channel::Channel;
use crate::terminal::session::{self, SessionEnd, SessionOptions, Streams};

/// What we forward to the container.
#[derive(Debug)]
pub(crate) struct Foreground {
    pub(crate) stdin: bool,
    /// Whether its standard output is shown, and not discarded.
    pub(crate) stdout: bool,
    /// Whether its standard error is shown, and not discarded.
    pub(crate) stderr: bool,
    pub(crate) tty: bool,
    pub(crate) detach_keys: DetachKeys,
    pub(crate) proxy_signals: bool,
    /// The machine whose standard input the container gets.
    pub(crate) caller: Caller,
}

/// Starts a created container and attaches to it. Signals are caught and the terminal is raw before
/// the start, so that no input is lost and no signal ends this process but not the container.
pub(crate) fn start(engine: &Engine, id: &str, foreground: Foreground) -> Outcome {
    start_and(engine, id, foreground, || {})
}

/// Works like [`start`], and calls `on_start` when the container runs.
pub(crate) fn start_and(
    engine: &Engine,
    id: &str,
    foreground: Foreground,
    on_start: impl FnOnce(),
) -> Outcome {
    let mut signals = Signals::watch()?;
    let raw = open_input(&foreground)?;
    let size = size::of(stdin().as_fd()).filter(|_| foreground.tty);
    let (rows, columns) = size.map_or((0, 0), |size| (size.rows, size.columns));
    let started = engine
        .containers()
        .start(id, Stdio::Attached { rows, columns })
        .map_err(from_start)?;
    on_start();
    let line_end = if raw.is_some() { "\r" } else { "" };
    started
        .warnings
        .iter()
        .for_each(|warning| print_error(&format!("{warning}{line_end}")));
    let client = started.attach.ok_or_else(|| {
        Failure::new(format!("attach to {id}: the monitor did not answer")).with_code(125)
    })?;
    relay(engine, id, client, foreground, &mut signals, raw)
}

/// Stays with a container that runs already, until it ends or we leave; the exit code.
pub(crate) fn attach(engine: &Engine, id: &str, foreground: Foreground) -> Outcome {
    let client = engine.containers().attach(id)?;
    let mut signals = Signals::watch()?;
    let raw = open_input(&foreground)?;
    relay(engine, id, client, foreground, &mut signals, raw)
}

fn open_input(foreground: &Foreground) -> std::io::Result<Option<RawMode>> {
    if !foreground.stdin {
        return Ok(None);
    }
    let raw = (foreground.tty && stdin_is_terminal())
        .then(RawMode::enter)
        .transpose()?;
    foreground.caller.open_input(raw.is_some())?;
    Ok(raw)
}

fn relay(
    engine: &Engine,
    id: &str,
    client: AttachClient,
    foreground: Foreground,
    signals: &mut Signals,
    raw: Option<RawMode>,
) -> Outcome {
    let options = SessionOptions {
        stdin: foreground.stdin,
        tty: foreground.tty,
        detach_keys: foreground.detach_keys,
        // The container's terminal turns key presses into signals; signals that reach this process
        // are for us.
        proxy_signals: foreground.proxy_signals && raw.is_none(),
    };
    let input = stdin();
    let output = stdout();
    let errors = stderr();
    let null = File::options().write(true).open("/dev/null")?;
    let shown = |is_shown, stream| if is_shown { stream } else { null.as_fd() };
    let streams = Streams {
        input: input.as_fd(),
        output: shown(foreground.stdout, output.as_fd()),
        errors: shown(foreground.stderr, errors.as_fd()),
    };
    let ended = session::relay(
        Channel::new(client.into_socket()),
        streams,
        &options,
        signals,
        |signal| {
            // A container that ends at this moment can't be signalled any more, and needs not.
            let _ = engine.containers().kill(id, Some(signal.as_str()));
        },
    );
    drop(raw);
    match ended? {
        SessionEnd::Exited(Some(code)) => Ok(code),
        SessionEnd::Exited(None) => Ok(engine.containers().wait(id)?.exit_code),
        SessionEnd::Detached => {
            // The cursor may be at the end of a line of output.
            print_stderr("\nminictl: detached; the container keeps running\n");
            Ok(0)
        }
        SessionEnd::OutputClosed => Ok(128 + libc::SIGPIPE),
        SessionEnd::Signalled(signal) => Ok(128 + signal as i32),
    }
}
