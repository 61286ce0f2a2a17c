#![forbid(unsafe_code)]
//! `minid`: the daemon of a cluster node. It runs a worker, and a manager if the node has that
//! role. Decisions are made by managers (`server`) and by users, over its socket. Containers are
//! run by its `worker`, and keep running without the daemon.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | What does a manager do when its disk is full? | `repair.rs` |
//! | How does a node notice that its host has changed? | `host_state.rs` |
//! | What does a node do before a reboot? | `shutdown.rs` |

mod addresses;
mod alerts;
mod backups;
mod boot_id;
mod cluster;
mod containers;
mod daemon;
mod description;
mod docker_socket;
mod error;
mod files;
mod following;
mod gossip_task;
mod host;
mod host_state;
mod images;
mod join;
mod linux;
mod machine;
mod manager;
mod member;
mod metrics;
mod notify;
mod options;
mod paths;
mod renewal;
mod repair;
mod session;
mod shutdown;
#[cfg(feature = "simulation")]
mod simulated;
mod socket;
mod stack_names;
mod storage;
mod ui;
mod work;

use std::process::ExitCode;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use daemon::Daemon;
use error::{Error, Result};
use options::Options;
#[cfg(feature = "simulation")]
pub use simulated::SimulatedDaemon;

/// The exit code for a configuration error in systemd: a restart doesn't help.
const LATER_VERSION: u8 = 78;
/// The maximum of blocking threads, which must never be reached: a push, a backup or a transfer
/// keeps one for hours, and Raft needs them too. Each user has limits of its own. Idle ones exit
/// after a while.
const BLOCKING: usize = 1 << 16;
const IDLE: Duration = Duration::from_secs(2);
/// How long shutdown waits for blocking operations.
const FINISH: Duration = Duration::from_millis(500);

/// The program `minid`.
pub fn main() -> ExitCode {
    let options = match Options::from_command_line() {
        Ok(options) => options,
        Err(refused) => return refused.report(),
    };
    if let Err(reason) = files::Files::under(&options.data_root).refuse_later() {
        eprintln!("minid: {reason}");
        return ExitCode::from(LATER_VERSION);
    }
    log_to_stderr(&options.log);
    let runtime = match new_runtime() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("start the runtime: {error}")),
    };
    work::raise_limits();
    let ended = runtime.block_on(run(options));
    // Don't wait for running operations such as pulls: the next daemon finishes or cleans up.
    runtime.shutdown_timeout(FINISH);
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => fail(&reason),
    }
}

fn new_runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .max_blocking_threads(BLOCKING)
        .thread_keep_alive(IDLE)
        .enable_all()
        .build()
}

fn fail(reason: &dyn std::fmt::Display) -> ExitCode {
    eprintln!("minid: {reason}");
    ExitCode::FAILURE
}

fn log_to_stderr(filter_text: &str) {
    let filter = filter_text
        .parse::<Targets>()
        .unwrap_or_else(|_| Targets::new().with_default(LevelFilter::INFO));
    let to_stderr = tracing_subscriber::fmt::layer()
        .with_writer(std::io::stderr)
        .with_ansi(false);
    tracing_subscriber::registry()
        .with(to_stderr)
        .with(filter)
        .init();
}

async fn run(options: Options) -> Result<()> {
    let mut terminate =
        signal(SignalKind::terminate()).map_err(Error::io("listen for", "signals"))?;
    let mut interrupt =
        signal(SignalKind::interrupt()).map_err(Error::io("listen for", "signals"))?;
    // The socket comes last: when it exists, everything else is ready.
    let metrics = metrics::MetricsListener::on(options.metrics_address).await?;
    let socket = socket::Socket::take(&options)?;
    let ui = ui::Ui::start(&options).await?;
    let machine = linux::LinuxMachine(options.clone());
    let daemon = Daemon::start(options, Box::new(machine)).await;
    recorder::start(work::config(daemon.options())).map_err(Error::io("start", "the recorder"))?;
    tokio::spawn(metrics.serve(daemon.clone()));
    tokio::spawn(alerts::check_while_leading(daemon.clone()));
    tokio::spawn(containers::report_problems(daemon.clone()));
    tokio::spawn(following::check_while_leading(daemon.clone()));
    let serving = tokio::spawn(socket.serve(daemon.clone(), ui));
    work::keep_networks_repaired(daemon.options())
        .map_err(Error::io("start", "the repair of networks"))?;
    docker_socket::keep_serving(daemon.options());
    notify::ready();
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        served = serving => {
            served.map_err(|error| Error::Serve(error.into()))??;
            return Err(Error::Serve("it was closed".into()));
        }
    }
    notify::stopping();
    daemon.shutdown().await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    #[test]
    fn long_blocking_work_leaves_threads_for_other_work() {
        let runtime = super::new_runtime().unwrap();
        let mut unfinished = Vec::new();
        for _ in 0..100 {
            let (sender, receiver) = mpsc::channel::<()>();
            runtime.spawn_blocking(move || receiver.recv());
            unfinished.push(sender);
        }

        let (sender, receiver) = mpsc::channel();
        runtime.spawn_blocking(move || sender.send(()));
        receiver
            .recv_timeout(super::Duration::from_secs(60))
            .unwrap();
        drop(unfinished);
    }
}
