//! The server process: it holds the ports, applies configurations, and hands over to its successor.

mod backlog;
pub(crate) mod client_connection;
pub(crate) mod connection;
mod control;
mod listener;
mod metered;
pub(crate) mod permits;
mod port;
mod proxy_protocol;
mod state;
mod takeover;
pub(crate) mod uploads;
mod worker;

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use sys::background;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::log;
use crate::protocol::{Identity, Reply, Request};
use control::{Control, Event};
use state::State;
use worker::Workers;

/// Every thread flushes its access log lines within this time.
const LAST_LINES: Duration = Duration::from_millis(300);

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
            take_over: false,
        }
    }
}

/// Serves until it is stopped or replaced, and has finished its open requests. `detached`: as a
/// process [in the background](sys::background), whose starter waits until it serves.
pub(crate) fn run(options: &Options, detached: bool) -> io::Result<()> {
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
    let workers = Arc::new(Workers::start(options.threads, options.connections)?);
    let mut state = State::new(workers.clone());
    let mut control = if options.take_over {
        let inheritance = takeover::ask(&options.socket).await?;
        log::start(options.log.as_deref())?;
        state.inherit(inheritance.sockets);
        state.apply(inheritance.config);
        let control = Control::replace(&options.socket)?;
        inheritance.old.confirm().await?;
        control.locked().await?
    } else {
        let control = Control::open(&options.socket)?;
        log::start(options.log.as_deref())?;
        control
    };
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    if detached {
        match options.log {
            // Errors go there already.
            Some(_) => background::ready(io::stderr())?,
            None => background::ready(background::nowhere()?)?,
        }
    }
    let identity = identity()?;
    let mut tick = interval(Duration::from_secs(1));
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            event = control.next() => if answer(event, &mut state, identity).await {
                break;
            },
            _ = tick.tick() => {
                state.tick();
                log::flush();
                control.repair();
            }
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
        }
    }
    control.close();
    state.close();
    let finished = async {
        while workers.connections() > 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        _ = timeout(connection::FINISH, finished) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    // The threads flush their last lines.
    tokio::time::sleep(LAST_LINES).await;
    log::finish();
    Ok(())
}

/// Handles an event. Returns whether the process should exit.
async fn answer(event: Event, state: &mut State, identity: Identity) -> bool {
    let (request, answer) = match event {
        Event::TakeOver(stream) => return takeover::hand(stream, state).await.is_ok(),
        Event::Ask(request, answer) => (request, answer),
    };
    let reply = match request {
        Request::Hello => Reply::Hello(identity),
        Request::Configure(config) => Reply::Applied(state.apply(*config)),
        Request::Stats => Reply::Stats(Box::new(state.stats())),
        Request::Stop => Reply::Stopping,
        Request::TakeOver | Request::Serving => Reply::Refused("not now".to_owned()),
    };
    let ends = matches!(reply, Reply::Stopping);
    // The caller may be gone.
    let _ = answer.send(reply);
    ends
}

fn identity() -> io::Result<Identity> {
    let executable = std::fs::metadata("/proc/self/exe")?;
    Ok(Identity {
        pid: std::process::id(),
        feature_level: model::FEATURE_LEVEL,
        executable: (executable.dev(), executable.ino()),
    })
}

/// Each connection takes a descriptor, and one more to a task.
fn raise_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // The old limit works too.
    let _ = setrlimit(Resource::Nofile, limit);
}
