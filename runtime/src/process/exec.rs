//! Executes another process in a running container: it joins the container's cgroups and namespaces
//! first.

use std::ffi::CString;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use nix::sys::stat::{Mode, umask};
use nix::unistd::{geteuid, setsid};
use oci_spec::runtime::{Process, Spec};

use super::enter;
use super::init::{join_keyring, keyring_name};
use super::program::{self, ExecContext, PreparedExec};
use super::spawn::write_pid;
use super::start::run_program;
use super::sync::{Channel, Report};
use crate::cgroup::{Cgroups, Entry};
use crate::console;
use crate::detach;
use crate::error::{Error, ErrorKind, Result};
use crate::hooks::HookState;
use crate::id::ContainerId;
use crate::mounts::open_path;
use crate::options::{ExecOptions, Stdio, Terminal};
use crate::rootfs;
use crate::runtime::{Runtime, stopped};
use crate::safefs::{Proc, Root};
use crate::seccomp::Agent;
use crate::spec::namespaces::Kind;
use crate::spec::process::ProcessPlan;
use crate::spec::{placement, plan};
use crate::state::{Init, Status};
use crate::sys::clone::{self, Cloned};
use crate::sys::{pidfd, process};
use crate::user_namespace;

/// A process in a container, after its program was executed.
#[derive(Debug)]
pub struct ExecProcess {
    /// Its process ID; it is a child of the caller.
    pub pid: i32,
    /// Its pidfd, which is readable once it has ended.
    pub pidfd: OwnedFd,
    /// The master of its terminal, if it has one that goes to the caller.
    pub terminal: Option<OwnedFd>,
}

const NAMESPACES: [Kind; 8] = [
    Kind::User,
    Kind::Ipc,
    Kind::Uts,
    Kind::Network,
    Kind::Pid,
    Kind::Cgroup,
    Kind::Time,
    Kind::Mount,
];

pub(crate) fn exec(
    runtime: &Runtime,
    id: &ContainerId,
    spec: &Process,
    options: ExecOptions,
) -> Result<ExecProcess> {
    let failed = |error: Error| error.within(format!("exec in container {id}"));
    run(runtime, id, spec, options).map_err(failed)
}

/// The process of the container's init, with other arguments and without a terminal.
pub(crate) fn init_process_with(container: &Spec, args: Vec<String>) -> Process {
    let mut process = container.process().clone().unwrap_or_default();
    process
        .set_terminal(Some(false))
        .set_console_size(None)
        .set_args(Some(args));
    process
}

/// A process that has not executed its program yet. It reports its progress over the channel. After
/// [`Report::Created`], it waits for [`Channel::resume`].
pub(crate) struct StartedProcess {
    /// A child of the caller.
    pub(crate) pid: i32,
    pub(crate) pidfd: OwnedFd,
    /// `None` if another runtime has created the process: it has executed its program then.
    pub(crate) channel: Option<Channel>,
    /// The master of its terminal, if it has one and no channel.
    pub(crate) terminal: Option<OwnedFd>,
}

fn run(
    runtime: &Runtime,
    id: &ContainerId,
    spec: &Process,
    mut options: ExecOptions,
) -> Result<ExecProcess> {
    let pid_file = options.pid_file.take();
    let pidfd_socket = options.pidfd_socket.take();
    // A missing container is reported before other errors.
    let (record, _) = runtime.running_init(id)?;
    let redirected = matches!(options.terminal, Terminal::Redirected);
    let container = runtime.stored_spec(id)?;
    let StartedProcess {
        pid,
        pidfd,
        channel,
        terminal,
    } = spawn(runtime, id, &container, spec, options)?;
    let hand_over = |listener: &OwnedFd| {
        let agent = plan::linux(&container).seccomp().as_ref().map(Agent::of);
        let state = HookState::of(&record).as_json(Status::Running);
        let agent = agent.transpose()?.flatten();
        agent.map_or(Ok(()), |agent| agent.hand_over(listener, pid, &state))
    };
    let executed = channel.map_or(Ok(terminal), |channel| {
        let terminal = wait_until_created(&channel)?;
        if let Some(master) = terminal.as_ref().filter(|_| redirected) {
            console::keep_newlines(master)?;
        }
        run_program(&channel, pidfd.as_fd(), hand_over).map(|()| terminal)
    });
    let terminal = match executed {
        Ok(terminal) => terminal,
        Err(error) => {
            let _ = pidfd::signal(pidfd.as_fd(), libc::SIGKILL);
            let _ = pidfd::reap(pidfd.as_fd());
            return Err(error);
        }
    };
    if let Some(path) = &pidfd_socket {
        console::send(&console::connect_to(path)?, &pidfd)?;
    }
    if let Some(path) = &pid_file {
        write_pid(path, pid)?;
    }
    Ok(ExecProcess {
        pid,
        pidfd,
        terminal,
    })
}

/// Forks the process, which enters the container with the specification `container`. Does not wait
/// for it.
pub(crate) fn spawn(
    runtime: &Runtime,
    id: &ContainerId,
    container: &Spec,
    spec: &Process,
    options: ExecOptions,
) -> Result<StartedProcess> {
    let (record, init) = runtime.running_init(id)?;
    let cgroups = Cgroups::from_paths(&record.cgroups);
    if !options.ignore_paused && cgroups.is_frozen() {
        return Err(Error::new(
            ErrorKind::WrongStatus,
            format!("container {id} is paused; resume it first"),
        ));
    }
    if let Some(external) = record.external_runtime(&runtime.directory(id)) {
        let process = external.exec(spec, options.stdio, options.reset_inherited)?;
        return Ok(StartedProcess {
            pid: process.pid,
            pidfd: process.pidfd,
            channel: None,
            terminal: process.terminal,
        });
    }
    let spec = with_defaults_of(container, spec);
    let plan = ProcessPlan::new(&spec, &plan::linux(container))?;
    let affinity = spec.exec_cpu_affinity().clone().unwrap_or_default();
    let affinity = [affinity.initial(), affinity.cpu_affinity_final()];
    let [initial_cpus, final_cpus] =
        affinity.map(|list| placement::mask("process.execCPUAffinity", list.as_deref()));
    let initial_cpus = initial_cpus?;
    let final_cpus = final_cpus?;
    let target =
        pidfd::open(init.pid).map_err(Error::sys("open", format!("process {}", init.pid)))?;
    // The process ID may have been reused before it was opened.
    if !init.alive() {
        return Err(stopped(id));
    }
    let mut namespaces = namespaces_to_join(init)?;
    let root = (!namespaces.contains(&Kind::Mount))
        .then(|| open_path(Path::new(&format!("/proc/{}/root", init.pid))))
        .transpose()?;
    if let (true, Stdio::Given(streams)) = (namespaces.contains(&Kind::User), &options.stdio) {
        user_namespace::chown_pipes(init.pid, streams)?;
    }
    let entry = match &options.cgroup {
        Some(path) => cgroups.below(path)?.entry()?,
        None => cgroups.entry()?,
    };
    let console = match &options.terminal {
        Terminal::Socket(path) => Some(console::connect_to(path)?),
        Terminal::Caller | Terminal::Redirected => None,
    };
    let proc = Proc::open()?;
    let (channel, theirs) = Channel::pair()?;
    // The processes of the container can see the child from now on.
    process::undumpable().map_err(Error::sys("protect", "the process"))?;
    let (cloned, join_unified) = fork(&entry, &target, &mut namespaces)?;
    match cloned {
        Cloned::Child => {
            drop(channel);
            run_child(Setup {
                plan,
                channel: theirs,
                entry,
                join_unified,
                target,
                namespaces,
                root,
                initial_cpus,
                final_cpus,
                proc,
                streams: match options.stdio {
                    Stdio::Inherit => None,
                    Stdio::Given(streams) => Some(streams),
                },
                console,
                preserve_fds: options.preserve_fds,
                reset_inherited: options.reset_inherited,
                keyring: (!record.no_new_keyring).then(|| keyring_name(id)),
            })
        }
        Cloned::Parent(pid, pidfd) => Ok(StartedProcess {
            pid: pid.as_raw(),
            pidfd,
            channel: Some(channel),
            terminal: None,
        }),
    }
}

/// Completes a process with the settings of the container's init that it does not have itself, as
/// runc does.
fn with_defaults_of(container: &Spec, spec: &Process) -> Process {
    let mut spec = spec.clone();
    let Some(init) = container.process() else {
        return spec;
    };
    if spec
        .apparmor_profile()
        .as_ref()
        .is_none_or(String::is_empty)
    {
        spec.set_apparmor_profile(init.apparmor_profile().clone());
    }
    if spec.capabilities().is_none() {
        spec.set_capabilities(init.capabilities().clone());
    }
    if spec.rlimits().as_ref().is_none_or(Vec::is_empty) {
        spec.set_rlimits(init.rlimits().clone());
    }
    if spec.exec_cpu_affinity().is_none() {
        spec.set_exec_cpu_affinity(init.exec_cpu_affinity().clone());
    }
    spec.set_oom_score_adj(spec.oom_score_adj().or(init.oom_score_adj()));
    spec
}

/// Forks a child in the PID namespace of `init`. An ordinary user may only enter that from the
/// container's user namespace, which is then removed from the `namespaces` that the child has to
/// join.
fn fork(entry: &Entry, init: &OwnedFd, namespaces: &mut Vec<Kind>) -> Result<(Cloned, bool)> {
    if geteuid().is_root() {
        let pid_namespace = namespaces.contains(&Kind::Pid).then(|| init.as_fd());
        return enter::clone_into(0, entry, pid_namespace);
    }
    let first = namespaces.extract_if(.., |kind| [Kind::User, Kind::Pid].contains(kind));
    let first: std::io::Result<Vec<_>> = first.map(|kind| Ok((kind, init.try_clone()?))).collect();
    enter::join_and_clone_into(
        0,
        entry,
        &first.map_err(Error::sys("copy", "a descriptor"))?,
    )
}

/// Waits until the process is ready to execute its program. Returns the terminal, if it has one.
fn wait_until_created(channel: &Channel) -> Result<Option<OwnedFd>> {
    let mut terminal = None;
    loop {
        match channel.next()? {
            Some(Report::Terminal(master)) => terminal = Some(master),
            Some(Report::Created) => return Ok(terminal),
            Some(Report::Failed(error)) => return Err(error),
            Some(_) => {
                return Err(Error::new(
                    ErrorKind::Io,
                    "the process is not where it should be",
                ));
            }
            None => {
                return Err(Error::new(
                    ErrorKind::Io,
                    "the process ended before its program was executed",
                ));
            }
        }
    }
}

/// The namespaces that differ between a process and this one.
fn namespaces_to_join(init: Init) -> Result<Vec<Kind>> {
    let mut found = Vec::new();
    for kind in NAMESPACES {
        let name = kind.name();
        let other = std::fs::read_link(format!("/proc/{}/ns/{name}", init.pid));
        let own = std::fs::read_link(format!("/proc/self/ns/{name}"));
        match (own, other) {
            (Ok(own), Ok(other)) if own != other => found.push(kind),
            (Ok(_), Err(error)) => {
                return Err(Error::sys(
                    "read the namespaces of",
                    format!("process {}", init.pid),
                )(error));
            }
            // The kernel does not have this namespace, or both processes share it.
            _ => {}
        }
    }
    Ok(found)
}

struct Setup {
    plan: ProcessPlan,
    channel: Channel,
    entry: Entry,
    join_unified: bool,
    target: OwnedFd,
    namespaces: Vec<Kind>,
    /// The root of a container without a mount namespace.
    root: Option<OwnedFd>,
    /// Masks of the processors before and after joining the cgroups; empty for no change.
    initial_cpus: Vec<u64>,
    final_cpus: Vec<u64>,
    proc: Proc,
    streams: Option<[OwnedFd; 3]>,
    console: Option<OwnedFd>,
    preserve_fds: u32,
    reset_inherited: bool,
    keyring: Option<CString>,
}

fn run_child(setup: Setup) -> ! {
    let channel = setup.channel.as_fd().try_clone_to_owned().map(Channel::new);
    let error = match enter_and_exec(setup) {
        Ok(never) => match never {},
        Err(error) => error,
    };
    if let Ok(channel) = channel {
        let _ = channel.report(&Report::Failed(error));
    }
    process::exit_now(1)
}

fn enter_and_exec(setup: Setup) -> Result<std::convert::Infallible> {
    let Setup {
        plan,
        channel,
        entry,
        join_unified,
        target,
        namespaces,
        root,
        initial_cpus,
        final_cpus,
        proc,
        streams,
        console,
        preserve_fds,
        reset_inherited,
        keyring,
    } = setup;
    process::die_with_parent(true)
        .map_err(Error::sys("ask for", "a signal at the parent's end"))?;
    if reset_inherited {
        detach::reset_inherited();
    }
    process::reset_signals().map_err(Error::sys("reset", "signals"))?;
    if let Some(name) = &keyring {
        join_keyring(name)?;
    }
    if let Some(streams) = streams {
        program::place_streams(&streams)?;
    }
    set_affinity(&initial_cpus)?;
    enter::join_cgroups(&entry, join_unified)?;
    set_affinity(&final_cpus)?;
    program::write_settings(&plan, &proc)?;
    program::set_attributes(&plan)?;
    if namespaces.contains(&Kind::User) {
        program::raise_hard_limits(&plan, 0);
    }
    // No descriptors of the host may stay open inside.
    drop((proc, entry));
    let flags = namespaces
        .iter()
        .filter(|kind| **kind != Kind::Pid)
        .fold(0, |flags, kind| flags | kind.flag());
    if flags != 0 {
        clone::enter(target.as_fd(), flags)
            .map_err(Error::sys("join", "the container's namespaces"))?;
    }
    drop(target);
    if namespaces.contains(&Kind::User) {
        process::set_user(0, 0, &[]).map_err(Error::sys("become", "root of the user namespace"))?;
    }
    if let Some(root) = root {
        rootfs::change_root(&root)?;
    }
    setsid().map_err(Error::sys("begin", "a session"))?;
    umask(Mode::empty());
    if let Some((columns, rows)) = plan.terminal {
        let root = Root::new(open_path(Path::new("/"))?);
        let pair = console::open(&root, columns, rows)?;
        match console {
            Some(socket) => console::send(&socket, &pair.master)?,
            None => channel.report(&Report::Terminal(pair.master))?,
        }
        console::take(pair.terminal)?;
    }
    let directory_pending = match program::enter_directory(&plan.cwd) {
        Err(error) if error.kind() == ErrorKind::Permission => true,
        other => other.map(|()| false)?,
    };
    let path = program::find(&plan)?;
    let prepared = PreparedExec::new(&plan, &path)?;
    process::die_with_parent(false)
        .map_err(Error::sys("withdraw", "a signal at the parent's end"))?;
    channel.report(&Report::Created)?;
    if !channel.wait()? {
        process::exit_now(1);
    }
    let context = ExecContext {
        channel: &channel,
        die_with_parent: false,
        preserve_fds,
        directory_pending,
        signals_wait: false,
    };
    Err(program::exec_program(&plan, &prepared, &context, || Ok(())))
}

fn set_affinity(mask: &[u64]) -> Result<()> {
    if mask.is_empty() {
        return Ok(());
    }
    process::set_affinity(mask).map_err(Error::sys("set", "process.execCPUAffinity"))
}
