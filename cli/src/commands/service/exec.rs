//! `minictl service exec`: a further process in a task's container, on whatever node that is.

use std::io::{self, Read, Write, stdin};
use std::os::fd::AsFd;
use std::thread;

use api::v1::{ExecInput, ExecOutput, ExecSpec, RunOptions, TerminalSize};
use client::Client;
use console::raw::{RawMode, stdin_is_terminal};
use console::signals::{SignalStream, Signals};
use console::size;
use nix::sys::signal::Signal;
use remote::Caller;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::terminal::require_terminal;

/// Messages waiting for a slow connection.
const QUEUE: usize = 8;
/// So many SIGINT or SIGTERM mean that the person wants to leave whatever the command does.
const MAX_INTERRUPTS: u32 = 3;

/// Run a command in a running task of a service, on any node
#[derive(Debug, clap::Args)]
#[command(
    override_usage = "minictl service exec [OPTIONS] SERVICE|TASK COMMAND [ARG...]",
    after_help = "\
Examples:
  minictl service exec -it web sh
  minictl service exec web.2 cat /etc/hostname"
)]
pub(crate) struct Args {
    /// Keep standard input open
    #[arg(short, long)]
    interactive: bool,
    /// Allocate a terminal
    #[arg(short, long)]
    tty: bool,
    /// Set an environment variable: NAME=VALUE, or NAME to pass on its current value
    #[arg(short, long = "env", value_name = "ENV")]
    env: Vec<String>,
    /// Read environment variables from a file
    #[arg(long = "env-file", value_name = "FILE")]
    env_files: Vec<std::path::PathBuf>,
    /// Set the working directory
    #[arg(
        short,
        long,
        value_name = "DIR",
        default_value = "",
        hide_default_value = true
    )]
    workdir: String,
    /// Run as this user: name or UID, optionally with :group or :GID
    #[arg(
        short,
        long,
        value_name = "USER[:GROUP]",
        default_value = "",
        hide_default_value = true
    )]
    user: String,
    /// Give the command all capabilities
    #[arg(long)]
    privileged: bool,
    /// Service or task, then the command and its arguments
    #[arg(required = true, num_args = 2.., trailing_var_arg = true, value_names = ["SERVICE|TASK", "COMMAND"], hide = true)]
    task_and_command: Vec<String>,
}

/// Runs it and stays with it; the exit code is the command's.
pub(crate) fn exec(mut args: Args, invocation: &Invocation) -> Outcome {
    if args.interactive && args.tty {
        require_terminal()?;
    }
    let command = args.task_and_command.split_off(1);
    let mut env = Vec::new();
    for path in &args.env_files {
        env.extend(invocation.caller.read_env_file(path)?);
    }
    env.extend(args.env);
    let spec = ExecSpec {
        task: args.task_and_command.remove(0),
        command,
        tty: args.tty,
        stdin: args.interactive,
        env: env.into_iter().filter_map(with_value).collect(),
        user: args.user,
        workdir: args.workdir,
        privileged: args.privileged,
        size: window().filter(|_| args.tty),
        debug_image: String::new(),
        detach: false,
    };
    run_session(&invocation.client()?, spec, None, &invocation.caller)
}

/// Adds our own value if none is given; `None` if the variable isn't set.
fn with_value(entry: String) -> Option<String> {
    if entry.contains('=') {
        return Some(entry);
    }
    let value = std::env::var(&entry).ok()?;
    Some(format!("{entry}={value}"))
}

/// Returns the size of this terminal, if there is one.
pub(crate) fn window() -> Option<TerminalSize> {
    let size = size::of(stdin().as_fd()).or_else(|| size::of(io::stdout().as_fd()))?;
    Some(TerminalSize {
        rows: size.rows.into(),
        columns: size.columns.into(),
    })
}

/// Runs a command and stays with it, from the first message to the exit code. With `run`, the
/// command gets a new task.
pub(crate) fn run_session(
    client: &Client,
    spec: ExecSpec,
    run: Option<RunOptions>,
    caller: &Caller,
) -> Outcome {
    let tty = spec.tty;
    let typing = spec.stdin;
    let raw = typing && tty && stdin_is_terminal();
    let is_new_task = run.is_some();
    let (to, messages) = mpsc::channel::<ExecInput>(QUEUE);
    let signals = Signals::watch()?;
    let first = ExecInput {
        spec: Some(spec),
        run,
        ..ExecInput::default()
    };
    client.run(async {
        let mut incoming = signals.stream()?;
        let closed = || Failure::new("the connection to the cluster was closed");
        to.send(first).await.map_err(|_| closed())?;
        let messages = ReceiverStream::new(messages);
        let call = async {
            if is_new_task {
                client.connection().run(messages).await
            } else {
                client.connection().exec(messages).await
            }
        };
        let mut stream = tokio::select! {
            reply = call => reply.map_err(|status| client.error(&status))?,
            signal = leaving(&mut incoming) => return Ok(128 + signal? as i32),
        };
        let mode = raw.then(RawMode::enter).transpose()?;
        if typing {
            caller.open_input(raw)?;
            read_stdin(to.clone());
        }
        let mut interrupts = 0;
        let mut code = None;
        loop {
            tokio::select! {
                message = stream.message() => {
                    let message = message.map_err(|status| client.error(&status))?;
                    let Some(message) = message else {
                        drop(mode);
                        return code.ok_or_else(closed);
                    };
                    code = message.exit_code.or(code);
                    write(&message)?;
                }
                signal = incoming.next() => {
                    let signal = signal?;
                    interrupts += u32::from(matches!(signal, Signal::SIGINT | Signal::SIGTERM));
                    if interrupts > MAX_INTERRUPTS {
                        return Ok(128 + signal as i32);
                    }
                    if let Some(message) = passed_on(signal, tty, raw) {
                        to.send(message).await.map_err(|_| closed())?;
                    }
                }
            }
        }
    })
}

/// Waits for a signal that ends the command before it has started.
async fn leaving(incoming: &mut SignalStream) -> io::Result<Signal> {
    loop {
        match incoming.next().await? {
            Signal::SIGWINCH | Signal::SIGCONT => {}
            signal => return Ok(signal),
        }
    }
}

/// The message for a signal. With a raw terminal, the command's own terminal turns key presses into
/// signals.
fn passed_on(signal: Signal, tty: bool, raw: bool) -> Option<ExecInput> {
    match signal {
        Signal::SIGWINCH | Signal::SIGCONT if tty => Some(ExecInput {
            size: Some(window()?),
            ..ExecInput::default()
        }),
        Signal::SIGWINCH | Signal::SIGCONT => None,
        _ if raw && signal == Signal::SIGINT => None,
        signal => Some(ExecInput {
            signal: signal.as_str().to_owned(),
            ..ExecInput::default()
        }),
    }
}

/// Sends standard input. The thread ends with the process: a read from a terminal can't be
/// interrupted.
pub(crate) fn read_stdin(to: mpsc::Sender<ExecInput>) {
    thread::spawn(move || {
        let mut buffer = vec![0; 16 << 10];
        loop {
            let message = match stdin().lock().read(&mut buffer) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Ok(0) | Err(_) => ExecInput {
                    stdin_closed: true,
                    ..ExecInput::default()
                },
                Ok(count) => ExecInput {
                    stdin: buffer[..count].to_vec().into(),
                    ..ExecInput::default()
                },
            };
            let last = message.stdin_closed;
            if to.blocking_send(message).is_err() || last {
                return;
            }
        }
    });
}

/// Prints the output in a message.
pub(crate) fn write(message: &ExecOutput) -> io::Result<()> {
    if !message.stdout.is_empty() {
        let mut out = io::stdout().lock();
        out.write_all(&message.stdout)?;
        out.flush()?;
    }
    if !message.stderr.is_empty() {
        io::stderr().lock().write_all(&message.stderr)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_are_passed_on_as_they_are_meant() {
        fn check(signal: Signal, tty: bool, raw: bool, expected: Option<&str>) {
            let message = passed_on(signal, tty, raw);
            let told = message.as_ref().map(|message| message.signal.as_str());
            assert_eq!(told, expected, "{signal}");
        }
        check(Signal::SIGTERM, false, false, Some("SIGTERM"));
        check(Signal::SIGINT, false, false, Some("SIGINT"));
        check(Signal::SIGINT, true, true, None);
        check(Signal::SIGWINCH, false, false, None);
        check(Signal::SIGCONT, false, false, None);
    }

    #[test]
    fn variables_have_values() {
        assert_eq!(with_value("A=1".to_owned()).as_deref(), Some("A=1"));
        assert_eq!(with_value("MINI_SURELY_NOT_SET".to_owned()), None);
    }
}
