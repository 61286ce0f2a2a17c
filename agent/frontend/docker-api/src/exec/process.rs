//! Runs the process of an exec. It doesn't depend on its client: as in Docker, it goes on when the
//! client leaves, without input.

use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::{Event, ExecSpec, LogStream, TrackedExec};
use spec::detach::DetachKeys;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot};

use crate::client_input::ClientInput;
use crate::error::{ApiError, Result};
use crate::exec_table::{Exec, Phase, Terminal};
use crate::http::frame::Framing;
use crate::http::hijack::Hijacked;
use crate::lock;
use crate::state::State;

/// The most bytes that are read at once.
const READ_SIZE: usize = 32 << 10;
/// How often to look whether the process runs. That takes a few milliseconds.
const START_INTERVAL: Duration = Duration::from_millis(2);
/// The exit code if the runtime could not be started.
const NOT_EXECUTABLE: i32 = 126;

type Reader = Box<dyn AsyncRead + Send + Unpin>;
type Output = mpsc::Sender<(LogStream, Vec<u8>)>;

/// The client's ends of the streams of a process.
pub(super) struct Streams {
    input: Option<Box<dyn AsyncWrite + Send + Unpin>>,
    /// It ends after the exit code was recorded.
    output: mpsc::Receiver<(LogStream, Vec<u8>)>,
    /// The keys that detach the client. Only a terminal has them.
    keys: Option<DetachKeys>,
}

/// The runtime's process, which stands for the one in the container.
struct Process {
    child: Child,
    stdout: Option<Reader>,
    stderr: Option<Reader>,
}

/// Starts the process. If its program can't be executed, that is an error with `detach`, and
/// otherwise its output.
pub(super) async fn start(state: Arc<State>, exec: Arc<Exec>, detach: bool) -> Result<Streams> {
    let (started, streams) = oneshot::channel();
    // A task of its own, because the request is dropped if the client goes away.
    tokio::spawn(async move {
        let (output, receiver) = mpsc::channel(2);
        let (code, failure) = match spawn(&state, &exec, detach, receiver).await {
            Ok((mut process, streams, false)) if detach => {
                let mut text = String::new();
                let code = process.exit_code().await;
                if let Some(stderr) = &mut process.stderr {
                    let _ = stderr.read_to_string(&mut text).await;
                }
                drop(streams);
                (code, Some((started, ApiError::invalid(text.trim()))))
            }
            Ok((process, streams, runs)) => {
                let _ = started.send(Ok(streams));
                (process.forward(&output, runs).await, None)
            }
            // The docker command doesn't show the message of a refused upgrade.
            Err(error) if !detach && error.status == http::StatusCode::BAD_REQUEST => {
                record_exit(&state, &exec, NOT_EXECUTABLE);
                let (sender, output) = mpsc::channel(1);
                let _ = sender.try_send((LogStream::Stderr, format!("{error}\n").into_bytes()));
                return drop(started.send(Ok(Streams {
                    input: None,
                    output,
                    keys: None,
                })));
            }
            Err(error) => (NOT_EXECUTABLE, Some((started, error))),
        };
        record_exit(&state, &exec, code);
        if let Some((started, error)) = failure {
            let _ = started.send(Err(error));
        }
    });
    streams.await.map_err(ApiError::internal)?
}

/// Starts the process of an exec. Returns it, its streams, and whether the program was executed.
async fn spawn(
    state: &Arc<State>,
    exec: &Arc<Exec>,
    detach: bool,
    output: mpsc::Receiver<(LogStream, Vec<u8>)>,
) -> Result<(Process, Streams, bool)> {
    let tty = exec.spec.tty && !detach;
    let stdin = exec.spec.stdin && !detach;
    let spec = ExecSpec {
        detach,
        ..exec.spec.clone()
    };
    let asked = Arc::clone(exec);
    let tracked = state.blocking(move |engine| {
        Ok(engine
            .containers()
            .tracked_exec(&asked.container, &spec, &asked.id)?)
    });
    let TrackedExec {
        mut command,
        pid_file,
    } = tracked.await?;
    // Signals from the terminal of this process must not reach it.
    command.process_group(0);
    command.stdin(if stdin { Stdio::piped() } else { Stdio::null() });
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let master = tty
        .then(|| engine::terminal::give(&mut command))
        .transpose()?;
    if let Some(master) = &master {
        let (rows, columns) = lock(&exec.progress).size;
        engine::terminal::resize(master, rows, columns)?;
    }
    let mut child = Command::from(command).spawn()?;
    let mut streams = Streams {
        input: child.stdin.take().map(|pipe| Box::new(pipe) as _),
        output,
        keys: tty.then(|| exec.keys.clone()),
    };
    let mut process = Process {
        stdout: child.stdout.take().map(|pipe| Box::new(pipe) as _),
        stderr: child.stderr.take().map(|pipe| Box::new(pipe) as _),
        child,
    };
    if let (Some(master), Some(pid)) = (master, process.child.id()) {
        // A terminal is read and written like a pipe.
        let reader = pipe::Receiver::from_owned_fd_unchecked(master.try_clone()?)?;
        let writer = pipe::Sender::from_owned_fd_unchecked(master.try_clone()?)?;
        process.stdout = Some(Box::new(reader));
        streams.input = stdin.then(|| Box::new(writer) as _);
        let relay = sys::process::pidfd(pid.cast_signed())?;
        lock(&exec.progress).terminal = Some(Terminal { master, relay });
    }
    let pid = process.pid_in_container(&pid_file).await?;
    lock(&exec.progress).pid = pid.unwrap_or(0);
    Ok((process, streams, pid.is_some()))
}

fn record_exit(state: &State, exec: &Exec, code: i32) {
    let event = Event::container("exec_die", &exec.container).with("execID", &exec.id);
    state.engine.record_event(event.with("exitCode", code));
    let mut progress = lock(&exec.progress);
    progress.terminal = None;
    progress.phase = Phase::Exited {
        code,
        at: Instant::now(),
    };
}

impl Process {
    /// Waits until the runtime has started the process, or has given up.
    async fn pid_in_container(&mut self, pid_file: &Path) -> io::Result<Option<i32>> {
        loop {
            let has_ended = self.child.try_wait()?.is_some();
            if let Ok(pid) = std::fs::read_to_string(pid_file) {
                // It disappears by itself when the container exits.
                let _ = std::fs::remove_file(pid_file);
                return Ok(pid.parse().ok());
            }
            if has_ended {
                return Ok(None);
            }
            tokio::time::sleep(START_INTERVAL).await;
        }
    }

    /// Forwards the output, and returns the exit code. As in Docker, the reason why a process never
    /// ran is on standard output.
    async fn forward(mut self, output: &Output, runs: bool) -> i32 {
        let errors = if runs {
            LogStream::Stderr
        } else {
            LogStream::Stdout
        };
        tokio::join!(
            forward(self.stdout.take(), LogStream::Stdout, output),
            forward(self.stderr.take(), errors, output),
        );
        self.exit_code().await
    }

    /// Waits for the process, and returns its exit code as a shell reports it.
    async fn exit_code(&mut self) -> i32 {
        let status = self.child.wait().await.ok();
        let code =
            status.and_then(|status| status.code().or(status.signal().map(|signal| 128 + signal)));
        code.unwrap_or(NOT_EXECUTABLE)
    }
}

async fn forward(reader: Option<Reader>, stream: LogStream, output: &Output) {
    let Some(mut reader) = reader else { return };
    loop {
        let mut bytes = Vec::with_capacity(READ_SIZE);
        // A terminal reports its end as an error.
        let Ok(1..) = reader.read_buf(&mut bytes).await else {
            return;
        };
        // Without a client the output is discarded, so that the process isn't held up.
        let _ = output.send((stream, bytes)).await;
    }
}

impl Streams {
    /// Relays the streams until the process exits or the client leaves.
    pub(super) async fn relay(mut self, mut client: Hijacked, framing: Framing) {
        let is_terminal = self.keys.is_some();
        let mut input = ClientInput::new(client.input, self.keys);
        let send_input = async {
            if let Some(mut writer) = self.input {
                while let Some(bytes) = input.next().await {
                    // The process may have closed its input.
                    let _ = writer.write_all(&bytes).await;
                }
                // As in Docker: the input of a terminal has no end, so the session ends instead.
                if is_terminal {
                    return;
                }
            }
            input.discard().await;
            client.hangup.wait().await;
        };
        let send_output = async {
            while let Some((stream, bytes)) = self.output.recv().await {
                let mut frame = Vec::new();
                framing.append(&mut frame, stream, &[&bytes]);
                client.output.write_all(&frame).await?;
                client.output.flush().await?;
            }
            client.output.shutdown().await
        };
        tokio::select! {
            biased;
            () = send_input => {}
            _ = send_output => {}
        }
    }
}
