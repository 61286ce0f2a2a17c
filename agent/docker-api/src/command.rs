//! The command line of `mini-docker-api`.

use std::fs;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use engine::{Config, Engine};
use rustix::fs::Mode;
use rustix::process::{Resource, getrlimit, setrlimit, umask};
use tokio::signal::unix::{SignalKind, signal};

use crate::http::Router;
use crate::state::State;
use crate::{routes, server};

/// Serve the Docker Engine API. `minictl docker-socket` and `minid --docker-socket` start this program.
#[derive(Debug, Parser)]
#[command(name = "mini-docker-api", version)]
struct Arguments {
    /// Listen on this Unix socket
    #[arg(long, value_name = "PATH")]
    socket: PathBuf,
    /// Store images, containers, networks and volumes in this directory
    #[arg(long, env = "MINI_DATA_ROOT", value_name = "DIR")]
    data_root: Option<PathBuf>,
    /// Store the state of running containers in this directory
    #[arg(long, env = "MINI_RUN_ROOT", value_name = "DIR")]
    run_root: Option<PathBuf>,
    /// Create containers below this cgroup
    #[arg(long, env = "MINI_CGROUP_PARENT", value_name = "PATH")]
    cgroup_parent: Option<String>,
    /// Allow HTTP and unverified certificates for this registry
    #[arg(long = "insecure-registry", value_name = "HOST[:PORT]")]
    insecure_registries: Vec<String>,
}

/// The program `mini-docker-api`.
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let log = tracing_subscriber::fmt().with_writer(io::stderr);
    log.with_ansi(false).with_target(false).init();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mini-docker-api: {}", sys::error::chain(&*error));
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<(), Box<dyn std::error::Error>> {
    let config = config(arguments)?;
    // Before any thread is started: for an ordinary user, this enters a user namespace.
    engine::rootless::enter(&config)?;
    let listener = bind(&arguments.socket).map_err(sys::error::at(&arguments.socket))?;
    // The caller's umask would shut containers out of their volumes, or let others in.
    umask(Mode::WGRP | Mode::WOTH);
    let mut open_files = getrlimit(Resource::Nofile);
    open_files.current = open_files.maximum;
    setrlimit(Resource::Nofile, open_files)?;

    let router = Router::new(State::new(Engine::open(config)?), routes::all());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let served = runtime.block_on(serve(listener, router));
    let _ = fs::remove_file(&arguments.socket);
    // Threads may wait for containers. The next command repairs what they leave.
    runtime.shutdown_background();
    Ok(served?)
}

fn config(arguments: &Arguments) -> engine::Result<Config> {
    let defaults = Config::defaults()?;
    let cgroup_parent = arguments.cgroup_parent.as_ref();
    let cgroup_parent = cgroup_parent.unwrap_or(&defaults.cgroup_parent);
    Ok(Config {
        cgroup_parent: cgroup_parent.trim_matches('/').to_owned(),
        data_root: arguments.data_root.clone().unwrap_or(defaults.data_root),
        run_root: arguments.run_root.clone().unwrap_or(defaults.run_root),
        insecure_registries: arguments.insecure_registries.clone(),
        // Monitors run `minictl internal …`, and the name decides what this file does.
        minictl: sys::program::find("minictl").unwrap_or_else(|| "minictl".into()),
        minirun: defaults.minirun,
    })
}

/// Listens on a socket that only this user can open. It replaces a socket on which nobody listens.
fn bind(path: &Path) -> io::Result<UnixListener> {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
    if is_socket && UnixStream::connect(path).is_err() {
        fs::remove_file(path)?;
    }
    umask(Mode::XUSR | Mode::RWXG | Mode::RWXO);
    let listener = UnixListener::bind(path)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

async fn serve(listener: UnixListener, router: Router) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let listener = tokio::net::UnixListener::from_std(listener)?;
    tokio::select! {
        () = server::accept(listener, Arc::new(router)) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}
