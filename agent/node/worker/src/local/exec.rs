//! Runs a process in a container, with its streams as messages.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use api::v1::{ExecInput, ExecOutput, TerminalSize};
use bytes::Bytes;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::watch::registered;
use crate::failure::Failure;

/// Bytes of one message.
const PIECE: usize = 16 << 10;
/// How long to keep reading after the process has exited.
const LEFT_BEHIND: Duration = Duration::from_secs(5);

/// Runs the command with pipes, or with a terminal of this size, until it ends.
pub(super) async fn run(
    mut command: Command,
    terminal: Option<TerminalSize>,
    takes_input: bool,
    mut input: mpsc::Receiver<ExecInput>,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    use std::os::unix::process::CommandExt;
    let failed = || Failure::io("start", "a process in the container");
    // Signals from the daemon's own terminal must not reach it.
    command.process_group(0);
    let master = match terminal {
        Some(size) => {
            let master = engine::terminal::give(&mut command).map_err(failed())?;
            resize(&master, size).map_err(failed())?;
            Some(registered(master).map_err(failed())?)
        }
        None => {
            if takes_input {
                command.stdin(Stdio::piped());
            }
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
            None
        }
    };
    let mut command = tokio::process::Command::from(command);
    let mut child = Running(command.spawn().map_err(failed())?);
    // This closes our copy of the pty slave, so that reading ends when the process closes its own.
    drop(command);
    let pid = child.pid();
    let stdin = child.0.stdin.take();
    let stdout = child.0.stdout.take();
    let stderr = child.0.stderr.take();
    let showing = async {
        match &master {
            Some(master) => show_terminal(master, &output).await,
            None => {
                tokio::join!(show(stdout, false, &output), show(stderr, true, &output));
            }
        }
    };
    let typing = async {
        forward_input(&mut input, stdin, master.as_ref(), pid).await;
        std::future::pending::<()>().await;
    };
    let ended = async {
        tokio::pin!(showing);
        let status = tokio::select! {
            status = child.0.wait() => status,
            () = &mut showing => return child.0.wait().await,
        };
        // Its children may keep the streams open.
        let _ = timeout(LEFT_BEHIND, showing).await;
        status
    };
    let status: io::Result<ExitStatus> = tokio::select! {
        status = ended => status,
        () = typing => return Ok(()),
    };
    let status = status.map_err(Failure::io("wait for", "a process in the container"))?;
    let last = ExecOutput {
        exit_code: Some(exit_code(status)),
        ..ExecOutput::default()
    };
    // The caller may have gone.
    let _ = output.send(last).await;
    Ok(())
}

/// Returns the exit code as a shell reports it.
fn exit_code(status: ExitStatus) -> i32 {
    let signalled = || status.signal().map(|signal| 128 + signal);
    status.code().or_else(signalled).unwrap_or(1)
}

/// A process that is told to stop when this is dropped.
struct Running(Child);

impl Running {
    fn pid(&self) -> Option<Pid> {
        let pid = self.0.id()?;
        i32::try_from(pid).ok().map(Pid::from_raw)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // None when it has ended and was waited for.
        if let Some(pid) = self.pid() {
            for signal in [Signal::SIGHUP, Signal::SIGTERM] {
                // Passed on to the process in the container; it may end meanwhile.
                let _ = kill(pid, signal);
            }
        }
    }
}

fn resize(master: &OwnedFd, size: TerminalSize) -> io::Result<()> {
    let number = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    engine::terminal::resize(master, number(size.rows), number(size.columns))
}

/// Sends what a stream prints, until it is closed.
async fn show(
    stream: Option<impl AsyncRead + Unpin>,
    is_stderr: bool,
    output: &mpsc::Sender<ExecOutput>,
) {
    let Some(mut stream) = stream else { return };
    let mut buffer = vec![0; PIECE];
    while let Ok(length @ 1..) = stream.read(&mut buffer).await {
        let data = Bytes::copy_from_slice(&buffer[..length]);
        let message = if is_stderr {
            ExecOutput {
                stderr: data,
                ..ExecOutput::default()
            }
        } else {
            ExecOutput {
                stdout: data,
                ..ExecOutput::default()
            }
        };
        if output.send(message).await.is_err() {
            return;
        }
    }
}

/// Sends what a terminal prints, until the last process on it is gone and it is closed.
async fn show_terminal(master: &AsyncFd<OwnedFd>, output: &mpsc::Sender<ExecOutput>) {
    let mut buffer = vec![0; PIECE];
    loop {
        let read = master
            .async_io(tokio::io::Interest::READABLE, |master| {
                Ok(rustix::io::read(master.as_fd(), &mut buffer)?)
            })
            .await;
        let Ok(length @ 1..) = read else { return };
        let message = ExecOutput {
            stdout: Bytes::copy_from_slice(&buffer[..length]),
            ..ExecOutput::default()
        };
        if output.send(message).await.is_err() {
            return;
        }
    }
}

/// Forwards input: data, EOF, a resize, or a signal.
async fn forward_input(
    input: &mut mpsc::Receiver<ExecInput>,
    mut stdin: Option<ChildStdin>,
    master: Option<&AsyncFd<OwnedFd>>,
    pid: Option<Pid>,
) {
    /// EOF on a terminal: Ctrl-D.
    const END: &[u8] = &[4];
    while let Some(message) = input.recv().await {
        if !message.stdin.is_empty() {
            match (master, &mut stdin) {
                (Some(master), _) => write(master, &message.stdin).await,
                (None, Some(pipe)) => {
                    if pipe.write_all(&message.stdin).await.is_err() {
                        // It reads no more.
                        stdin = None;
                    }
                }
                (None, None) => {}
            }
        }
        if message.stdin_closed {
            stdin = None;
            if let Some(master) = master {
                write(master, END).await;
            }
        }
        if let (Some(size), Some(master)) = (message.size, master)
            && resize(master.get_ref(), size).is_ok()
        {
            signal(pid, Signal::SIGWINCH);
        }
        if !message.signal.is_empty() {
            match named(&message.signal) {
                Some(named) => signal(pid, named),
                None => tracing::debug!(signal = message.signal, "not a signal"),
            }
        }
    }
    // The input has ended. This doesn't close a terminal.
    drop(stdin);
}

async fn write(master: &AsyncFd<OwnedFd>, mut data: &[u8]) {
    while !data.is_empty() {
        let written = master
            .async_io(tokio::io::Interest::WRITABLE, |master| {
                Ok(rustix::io::write(master.as_fd(), data)?)
            })
            .await;
        match written {
            Ok(length) => data = &data[length..],
            // The reader is gone.
            Err(_) => return,
        }
    }
}

fn signal(pid: Option<Pid>, signal: Signal) {
    if let Some(pid) = pid {
        // Passed on to the process in the container; it may have ended.
        let _ = kill(pid, signal);
    }
}

/// `INT`, `SIGINT` or `2`.
fn named(text: &str) -> Option<Signal> {
    Signal::try_from(spec::signal::parse(text).ok()?).ok()
}

/// Returns the command that carries a request out.
pub(super) fn command(
    engine: &engine::Engine,
    container: &str,
    spec: &api::v1::ExecSpec,
) -> Result<Command, Failure> {
    let containers = engine.containers();
    if spec.debug_image.is_empty() {
        return Ok(containers.exec_command(container, &request(spec))?);
    }

    let debug = engine::DebugSpec {
        image: spec.debug_image.clone(),
        command: spec.command.clone(),
        tty: spec.tty,
    };
    let mut command = containers.debug_command(container, &debug)?;
    command.env_remove("NOTIFY_SOCKET");
    Ok(command)
}

/// The engine's form of a request.
fn request(spec: &api::v1::ExecSpec) -> engine::ExecSpec {
    let some = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let valued = spec.env.iter().filter(|entry| entry.contains('='));
    engine::ExecSpec {
        command: spec.command.clone(),
        tty: spec.tty,
        // A terminal is always both ways.
        stdin: spec.stdin || spec.tty,
        env: valued.cloned().collect(),
        user: some(&spec.user),
        workdir: some(&spec.workdir),
        privileged: spec.privileged,
        detach: spec.detach,
        ..engine::ExecSpec::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn outcome(
        command: Command,
        terminal: Option<TerminalSize>,
        typed: Vec<ExecInput>,
    ) -> (String, String, Option<i32>) {
        let (sends, input) = mpsc::channel(8);
        let (output, mut heard) = mpsc::channel(8);
        let running = tokio::spawn(run(command, terminal, true, input, output));
        for message in typed {
            sends.send(message).await.unwrap();
        }
        let mut out = String::new();
        let mut err = String::new();
        let mut code = None;
        while let Some(message) = heard.recv().await {
            out += &String::from_utf8_lossy(&message.stdout);
            err += &String::from_utf8_lossy(&message.stderr);
            code = code.or(message.exit_code);
        }
        running.await.unwrap().unwrap();
        (out, err, code)
    }

    fn sh(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    fn data(text: &str) -> ExecInput {
        ExecInput {
            stdin: Bytes::copy_from_slice(text.as_bytes()),
            ..ExecInput::default()
        }
    }

    fn closed() -> ExecInput {
        ExecInput {
            stdin_closed: true,
            ..ExecInput::default()
        }
    }

    #[tokio::test]
    async fn streams_and_exit_code_are_returned() {
        let (out, err, code) = outcome(
            sh("cat; echo bad >&2; exit 3"),
            None,
            vec![data("one\n"), data("two\n"), closed()],
        )
        .await;
        assert_eq!(
            (out.as_str(), err.as_str(), code),
            ("one\ntwo\n", "bad\n", Some(3))
        );
    }

    #[tokio::test]
    async fn a_signal_is_passed_on() {
        let interrupt = ExecInput {
            signal: "int".to_owned(),
            ..ExecInput::default()
        };
        let mut sleep = Command::new("sleep");
        sleep.arg("60");
        let (_, _, code) = outcome(sleep, None, vec![interrupt]).await;
        assert_eq!(code, Some(130));
        assert_eq!(named("SIGHUP"), named("1"));
        assert_eq!(named("nonsense"), None);
    }

    #[tokio::test]
    async fn a_terminal_has_a_size_and_ends_with_its_process() {
        let size = TerminalSize {
            rows: 24,
            columns: 77,
        };
        let (out, err, code) = outcome(
            sh("stty size; read line; echo got $line"),
            Some(size),
            vec![data("this\n")],
        )
        .await;
        assert!(out.contains("24 77") && out.contains("got this"), "{out}");
        assert_eq!((err.as_str(), code), ("", Some(0)));
    }
}
