//! Starts the container. If something fails, everything that was created is removed.

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd, RawFd};
use std::time::{Instant, SystemTime};

use nix::fcntl::OFlag;
use nix::unistd::pipe2;
use proxy::Proxy;

use super::clients::Clients;
use super::files::{ExitFile, Listener};
use super::firewall::HostWatcher;
use super::forward;
use super::health::Prober;
use super::linger::Network;
use super::options::Options;
use super::relay::{Input, Output, Relay, nonblocking};
use super::signals;
use crate::cgroup::Cgroups;
use crate::log::{LogWriter, Rotation, Stream};
use crate::sys::descriptors;
use crate::{
    ContainerId, CreateOptions, Created, Error, ErrorKind, Result, Runtime, StartBarrier, Stdio,
    Terminal,
};

/// A running container with all that belongs to it.
pub(super) struct Started {
    pub(super) runtime: Runtime,
    pub(super) id: ContainerId,
    pub(super) pid: i32,
    pub(super) started_at: SystemTime,
    pub(super) relay: Relay,
    pub(super) prober: Option<Prober>,
    pub(super) firewall: Option<HostWatcher>,
    pub(super) proxy: Option<Proxy>,
    pub(super) exit_file: ExitFile,
    /// Locked while it is open.
    pub(super) lock: OwnedFd,
    /// The container's network, if it has to be kept after the container's end.
    pub(super) network: Option<Network>,
}

pub(super) fn start(options: &Options) -> Result<Started> {
    detach_from_caller()?;
    let lock = inherited(options.lock_fd, "--lock-fd")?;
    let exit_file = ExitFile::reserve(&options.exit_file)?;
    let rotation = Rotation {
        max_size: options.log_max_size,
        max_files: options.log_max_files,
    };
    let log = LogWriter::open(&options.log, rotation)
        .map_err(Error::sys("open the log", options.log.display()))?;
    let listener = options
        .attach_socket
        .as_deref()
        .map(Listener::bind)
        .transpose()?;
    let mut clients = Clients::default();
    if let Some(fd) = options.attach_fd {
        clients.add_first(inherited(fd, "--attach-fd")?);
    }
    let (theirs, ours) = streams(options.stdin)?;
    let runtime = options.runtime.clone();
    let prepared = Prober::prepare(options)?;
    let firewall = HostWatcher::watch(options);
    let proxy = proxy(options)?;
    let (created, network) = create(&runtime, options, theirs)?;
    let (outputs, input) = match created.terminal {
        Some(master) => terminal_streams(master, options.stdin)?,
        None => ours,
    };
    Ok(Started {
        runtime,
        id: options.id.clone(),
        pid: created.pid,
        started_at: SystemTime::now(),
        prober: prepared.map(|job| Prober::new(job, Instant::now())),
        firewall,
        proxy,
        relay: Relay::new(outputs, input, clients, listener, log),
        exit_file,
        lock,
        network,
    })
}

fn proxy(options: &Options) -> Result<Option<Proxy>> {
    let forwards = options.forwards.iter();
    let sockets = forwards.map(|(fd, target)| Ok((inherited(*fd, "--forward")?, *target)));
    forward::start(sockets.collect::<Result<_>>()?)
}

fn inherited(fd: RawFd, option: &str) -> Result<OwnedFd> {
    descriptors::inherited(fd)
        .ok_or_else(|| Error::invalid(format!("{option} {fd} is not an open descriptor")))
}

/// Whether the OOM killer has killed a process of the container. Call this before its cgroups are
/// removed.
pub(super) fn oom_killed(runtime: &Runtime, id: &ContainerId) -> bool {
    runtime
        .state(id)
        .is_ok_and(|state| Cgroups::from_paths(&state.cgroup_paths).oom_killed())
}

/// Whether the container has run out of memory at its own limit.
pub(super) fn has_reached_memory_limit(runtime: &Runtime, id: &ContainerId) -> bool {
    runtime
        .state(id)
        .is_ok_and(|state| Cgroups::from_paths(&state.cgroup_paths).has_reached_memory_limit())
}

/// Detaches this process from its caller.
fn detach_from_caller() -> Result<()> {
    // Neither the container nor the exit command may inherit other descriptors.
    descriptors::close_on_exec_from(3).map_err(Error::sys("mark", "inherited descriptors"))?;
    signals::ignore_terminal_signals();
    let null = File::options()
        .read(true)
        .write(true)
        .open("/dev/null")
        .map_err(Error::sys("open", "/dev/null"))?;
    for number in 0..3 {
        descriptors::place(null.as_fd(), number)
            .map_err(Error::sys("replace", "the standard streams"))?;
    }
    // To reap orphans of a container without its own PID namespace.
    let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
    Ok(())
}

fn create(
    runtime: &Runtime,
    options: &Options,
    streams: [OwnedFd; 3],
) -> Result<(Created, Option<Network>)> {
    let create = CreateOptions {
        stdio: Stdio::Given(streams),
        terminal: Terminal::Caller,
        start_barrier: StartBarrier::Held,
        die_with_parent: true,
        external: options.external_runtime.clone(),
        ..CreateOptions::default()
    };
    let mut created = runtime.create(&options.id, &options.bundle, create)?;
    // Before the start, because the process may end right after it.
    let linger = options.linger.as_ref();
    let network = linger.and_then(|linger| Network::of(created.pid, linger));
    if let Err(error) = created.start() {
        let starved = oom_killed(runtime, &options.id);
        // Report the first error. The next command removes what is left.
        let _ = runtime.delete(&options.id, true);
        return Err(if starved {
            error
                .within("the memory limit is too small to start the container")
                .with_kind(ErrorKind::Limit)
        } else {
            error
        });
    }
    Ok((created, network))
}

/// The container's ends of the streams, and ours.
type Streams = ([OwnedFd; 3], (Vec<Output>, Option<Input>));

/// Pipes for all three, or /dev/null to read from.
fn streams(stdin: bool) -> Result<Streams> {
    let pipe = || pipe2(OFlag::O_CLOEXEC).map_err(Error::sys("make", "a pipe"));
    let own = |fd: &OwnedFd| nonblocking(fd).map_err(Error::sys("configure", "a pipe"));
    let (input_theirs, input) = if stdin {
        let (theirs, ours) = pipe()?;
        own(&ours)?;
        (theirs, Some(Input::new(ours, false)))
    } else {
        (
            File::open("/dev/null")
                .map_err(Error::sys("open", "/dev/null"))?
                .into(),
            None,
        )
    };
    let (stdout, stdout_theirs) = pipe()?;
    let (stderr, stderr_theirs) = pipe()?;
    own(&stdout)?;
    own(&stderr)?;
    let outputs = vec![
        Output::new(stdout, Stream::Stdout, false),
        Output::new(stderr, Stream::Stderr, false),
    ];
    Ok((
        [input_theirs, stdout_theirs, stderr_theirs],
        (outputs, input),
    ))
}

fn terminal_streams(master: OwnedFd, stdin: bool) -> Result<(Vec<Output>, Option<Input>)> {
    let failed = || Error::sys::<std::io::Error>("configure", "the terminal");
    nonblocking(&master).map_err(failed())?;
    let input = if stdin {
        Some(Input::new(master.try_clone().map_err(failed())?, true))
    } else {
        None
    };
    Ok((vec![Output::new(master, Stream::Stdout, true)], input))
}
