//! The server process: it holds the ports, applies configurations, and hands over to its successor.

mod backlog;
pub(crate) mod client_connection;
pub(crate) mod connection;
mod control;
pub(crate) mod interim;
mod listener;
mod memory;
mod metered;
pub(crate) mod permits;
mod port;
mod proxy_protocol;
mod state;
pub(crate) mod streams;
mod takeover;
pub(crate) mod uploads;
mod worker;

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use runtime::sandbox::{Role, Sandbox};
use sys::background;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::log::{self, LogFile};
use crate::protocol::{Applied, Identity, Reply, Request};
use connection::FINISH;
use control::{Control, Event};
use memory::Memory;
use state::State;
use worker::Workers;

/// Every thread flushes its access log lines within this time.
const LAST_LINES: Duration = Duration::from_millis(300);

/// The user and the group of the process. No distribution gives this ID to an account, and it is in
/// the range of a user namespace with 65,536 IDs.
const USER: u32 = 65529;

/// How a process is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Options {
    /// The control socket.
    pub(crate) socket: PathBuf,
    /// The access log; the default is standard output.
    pub(crate) log: Option<PathBuf>,
    /// Threads that serve connections.
    pub(crate) threads: usize,
    /// The connection limit. At the limit, the client with the most connections loses one.
    pub(crate) connections: usize,
    /// The memory limit in bytes, if it is not the default.
    pub(crate) memory: Option<u64>,
    /// Replace the process at the same socket, and keep its configuration.
    pub(crate) take_over: bool,
}

impl Options {
    /// The defaults.
    pub(crate) fn new(socket: PathBuf) -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            socket,
            log: None,
            threads: processors.clamp(1, 8),
            connections: 10_000,
            memory: None,
            take_over: false,
        }
    }
}

/// Serves until it is stopped or replaced, and has finished its open requests. `detached`: as a
/// process [in the background](sys::background), whose starter waits until it serves.
pub(crate) fn run(options: &Options, detached: bool) -> io::Result<()> {
    memory::restart_with_small_arenas()?;
    if detached {
        background::detach()?;
    }
    raise_limit();
    // With huge pages, the allocator needs almost twice the memory for the same connections. This
    // process starts no others that would inherit the setting.
    let _ = nix::sys::prctl::set_thp_disable(true);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(serve(options, detached))
}

async fn serve(options: &Options, detached: bool) -> io::Result<()> {
    let identity = identity()?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let nowhere = background::nowhere()?;
    let (inheritance, mut control) = if options.take_over {
        let inheritance = takeover::ask(&options.socket).await?;
        (Some(inheritance), Control::replace(&options.socket)?)
    } else {
        (None, Control::open(&options.socket)?)
    };
    let log_file = options.log.as_deref().map(LogFile::open).transpose()?;
    let memory = Memory::open(options.memory)?;
    confine(memory.left()?, log_file.is_some())
        .map_err(|error| io::Error::other(sys::error::chain(&error)))?;

    let workers = Arc::new(Workers::start(options.threads, options.connections)?);
    let mut state = State::new(workers.clone());
    if let Some(inheritance) = inheritance {
        state.apply(inheritance.config);
        for (port, socket) in inheritance.sockets {
            state.listen(port, socket);
        }
        inheritance.old.confirm().await?;
        control.lock().await?;
    }
    log::start(log_file)?;
    if detached {
        match options.log {
            // Errors go there already.
            Some(_) => background::ready(io::stderr())?,
            None => background::ready(nowhere)?,
        }
    }
    let mut tick = interval(Duration::from_secs(1));
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut watching = pin!(memory.watch(workers.permits.clone()));
    let finish = loop {
        tokio::select! {
            error = &mut watching => return Err(error),
            event = control.next() => if let Some(finish) = answer(event, &mut state, identity).await {
                break finish;
            },
            _ = tick.tick() => {
                state.tick();
                log::flush();
                if control.is_orphaned() {
                    break FINISH;
                }
            }
            _ = terminate.recv() => break FINISH,
            _ = interrupt.recv() => break FINISH,
        }
    };
    control.close();
    state.close(finish);
    let finished = async {
        while workers.connections() > 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        _ = timeout(finish, finished) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    // The threads flush their last lines.
    tokio::time::sleep(LAST_LINES).await;
    log::finish();
    Ok(())
}

/// Gives up all rights. No thread has been started yet.
fn confine(memory: u64, has_log_file: bool) -> runtime::Result<()> {
    let sandbox = Sandbox {
        role: Role::Proxy { id: USER },
        memory,
        file_size: has_log_file.then_some(2 * log::FULL),
    };
    sandbox.enter()
}

/// Handles an event. If the process should exit, returns the time that open requests still get.
async fn answer(event: Event, state: &mut State, identity: Identity) -> Option<Duration> {
    let (reply, answer) = match event {
        Event::TakeOver(stream) => {
            takeover::hand(stream, state).await.ok()?;
            return Some(state.longest_timeout().max(FINISH));
        }
        Event::Listen(port, socket, answer) => {
            state.listen(port, socket);
            (Reply::Noted, answer)
        }
        Event::Ask(request, answer) => (reply(request, state, identity), answer),
    };
    let ends = matches!(reply, Reply::Stopping);
    // The caller may be gone.
    let _ = answer.send(reply);
    ends.then_some(FINISH)
}

fn reply(request: Request, state: &mut State, identity: Identity) -> Reply {
    match request {
        Request::Hello => Reply::Hello(identity),
        Request::Configure(config) => {
            state.apply(*config);
            let stats = state.stats();
            Reply::Applied(Applied {
                version: stats.version,
                problems: stats.problems,
                unbound: stats.unbound,
            })
        }
        Request::CannotListen(port, reason) => {
            state.cannot_listen(port, reason);
            Reply::Noted
        }
        Request::Stats => Reply::Stats(Box::new(state.stats())),
        Request::Probe(services) => {
            state.probe(&services);
            Reply::Noted
        }
        Request::Traffic => Reply::Traffic(state.traffic()),
        Request::Stop => Reply::Stopping,
        Request::Listen(_) | Request::TakeOver | Request::Serving => {
            Reply::Refused("not now".to_owned())
        }
    }
}

fn identity() -> io::Result<Identity> {
    let executable = std::fs::metadata("/proc/self/exe")?;
    Ok(Identity {
        pid: std::process::id(),
        feature_level: model::FEATURE_LEVEL,
        executable: (executable.dev(), executable.ino()),
    })
}

/// Raises the limit of open files. Each connection takes a descriptor, and one more to a task.
fn raise_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // The old limit works too.
    let _ = setrlimit(Resource::Nofile, limit);
}
