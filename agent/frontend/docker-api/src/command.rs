//! The command line of `mini-docker-api`.

use std::env;
use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use engine::{Config, Engine};
use rustix::fs::Mode;
use rustix::process::{Resource, getrlimit, setrlimit, umask};
use spec::duration::Span;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use crate::cluster;
use crate::http::Router;
use crate::listeners::{self, Listener};
use crate::routes;
use crate::server::Server;
use crate::state::State;
use crate::tls::{TlsListener, TlsOptions};

/// How long a server that systemd has started waits for the next client.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most threads for blocking work. Each upload and download takes a thread for as long as its
/// client needs. With tokio's 512, slow ones would hold up all other requests.
const MAX_THREADS: usize = 16_384;

/// Serve the Docker Engine API. `minictl docker-socket` and `minid --docker-socket` start this
/// program.
#[derive(Debug, Parser)]
#[command(
    name = "mini-docker-api",
    version = sys::VERSION,
    args_override_self = true,
    max_term_width = 120
)]
struct Arguments {
    /// Listen on this Unix socket [default, if no other is given: /run/docker.sock, or
    /// $XDG_RUNTIME_DIR/docker.sock without root]
    #[arg(long, value_name = "PATH")]
    socket: Option<PathBuf>,
    /// Listen on this Unix socket for tools that only look, such as Traefik and Prometheus
    #[arg(long, value_name = "PATH")]
    read_only_socket: Option<PathBuf>,
    /// Let this group use --socket, which gives it root access [default: mini, if the group exists]
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Let this group use --read-only-socket [default: that of --socket]
    #[arg(long, value_name = "GROUP", requires = "read_only_socket")]
    read_only_group: Option<String>,
    /// Choose the containers that clients see
    #[arg(long, value_name = "VIEW", default_value = "host")]
    view: View,
    /// End after this long without a client [default: never, or 1m with sockets from systemd]
    #[arg(long, value_name = "DURATION")]
    idle_timeout: Option<Span>,
    /// End when standard input is closed
    #[arg(long, hide = true)]
    end_with_input: bool,
    /// Allow HTTP and unverified certificates for this registry
    #[arg(long = "insecure-registry", value_name = "HOST[:PORT]")]
    insecure_registries: Vec<String>,
    /// Store images, containers, networks and volumes in this directory
    #[arg(long, env = "MINI_DATA_ROOT", value_name = "DIR")]
    data_root: Option<PathBuf>,
    /// Store the state of running containers in this directory
    #[arg(long, env = "MINI_RUN_ROOT", value_name = "DIR")]
    run_root: Option<PathBuf>,
    /// Create containers below this cgroup
    #[arg(long, env = "MINI_CGROUP_PARENT", value_name = "PATH")]
    cgroup_parent: Option<String>,
    /// Reach the cluster through this socket of minid [default: RUN-ROOT/minid.sock]
    #[arg(long, value_name = "PATH")]
    minid_socket: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsOptions,
}

/// The containers that clients see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum View {
    Host,
    Cluster,
}

/// The program `mini-docker-api`.
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let log = tracing_subscriber::fmt().with_writer(io::stderr);
    log.with_ansi(false).with_target(false).init();
    match run(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mini-docker-api: {}", sys::error::chain(&*error));
            ExitCode::FAILURE
        }
    }
}

fn run(mut arguments: Arguments) -> Result<(), Box<dyn Error>> {
    // The caller's umask would shut containers out of their volumes, or let others in.
    umask(Mode::WGRP | Mode::WOTH);
    let mut open_files = getrlimit(Resource::Nofile);
    open_files.current = open_files.maximum;
    setrlimit(Resource::Nofile, open_files)?;
    // Where the kernel uses huge pages unasked, as on Debian, each thread would take 2 MB.
    // Containers don't inherit this.
    nix::sys::prctl::set_thp_disable(true)?;

    let mut listeners = listeners::from_systemd()?;
    if !listeners.is_empty() {
        arguments.idle_timeout.get_or_insert(Span(IDLE_TIMEOUT));
    } else if arguments.read_only_socket.is_none() && arguments.tls.tcp.is_none() {
        arguments.socket.get_or_insert_with(listeners::usual_path);
    }
    let config = config(&arguments)?;
    // Before any thread is started: for an ordinary user, this enters a user namespace.
    engine::rootless::enter(&config)?;
    let minid_socket = arguments.minid_socket.clone();
    let minid_socket = minid_socket.unwrap_or_else(|| config.run_root.join("minid.sock"));
    let state = State::new(
        Engine::open(config)?,
        minid_socket,
        arguments.view == View::Cluster,
    );
    if let Err(error) = state.engine.containers().link_for_monitors() {
        tracing::warn!(
            "cAdvisor will see no containers: {}",
            sys::error::chain(&error)
        );
    }
    let group = arguments.group.as_deref();
    if let Some(path) = &arguments.read_only_socket {
        let group = arguments.read_only_group.as_deref().or(group);
        listeners.push(Listener::open(path, group, true)?);
    }
    if let Some(path) = &arguments.socket {
        listeners.push(Listener::open(path, group, false)?);
    }

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(MAX_THREADS)
        .build()?;
    let served = runtime.block_on(serve(&arguments, &listeners, state));
    // Threads may wait for containers. The next command repairs what they leave.
    runtime.shutdown_background();
    served
}

fn config(arguments: &Arguments) -> engine::Result<Config> {
    let defaults = Config::defaults()?;
    let cgroup_parent = arguments.cgroup_parent.as_ref();
    let cgroup_parent = cgroup_parent.unwrap_or(&defaults.cgroup_parent);
    // Monitors run `minictl internal …`.
    let minictl = env::var_os("MINI_MINICTL").map(PathBuf::from);
    let minictl = minictl.or_else(|| sys::program::find("minictl"));
    Ok(Config {
        cgroup_parent: cgroup_parent.trim_matches('/').to_owned(),
        data_root: arguments.data_root.clone().unwrap_or(defaults.data_root),
        run_root: arguments.run_root.clone().unwrap_or(defaults.run_root),
        insecure_registries: arguments.insecure_registries.clone(),
        minictl: minictl.unwrap_or_else(|| "minictl".into()),
        minirun: defaults.minirun,
    })
}

async fn serve(
    arguments: &Arguments,
    listeners: &[Listener],
    state: Arc<State>,
) -> Result<(), Box<dyn Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let router = Router::new(Arc::clone(&state), cluster::view::intercept, routes::all());
    let server = Server::new(router);
    if let Some(listener) = TlsListener::open(&arguments.tls).await? {
        tokio::spawn(listener.accept(server.clone()));
    }
    for listener in listeners {
        let socket = tokio::net::UnixListener::from_std(listener.socket.try_clone()?)?;
        tokio::spawn(server.clone().accept(socket, listener.read_only));
    }
    let idle = async {
        let Span(timeout) = arguments.idle_timeout?;
        // Work whose client has gone still refers to the state.
        let unused = Arc::strong_count(&state);
        loop {
            server.unused_for(timeout).await;
            if Arc::strong_count(&state) <= unused {
                return Some(());
            }
        }
    };
    tokio::select! {
        Some(()) = idle => {}
        () = end_of_input(), if arguments.end_with_input => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}

async fn end_of_input() {
    let (open, closed) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(open);
    });
    let _ = closed.await;
}
