//! The container's init: sets up the container from inside its new namespaces, and executes the
//! program.

use std::ffi::{CStr, CString};
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;

use nix::errno::Errno;
use nix::sys::stat::{Mode, umask};
use nix::unistd::setsid;

use super::barrier::Listener;
use super::enter;
use super::program::{self, ExecContext, PreparedExec};
use super::sync::{Channel, Report};
use crate::cgroup::Entry;
use crate::console;
use crate::error::{Error, ErrorKind, Result};
use crate::hooks::{self, HookPoint, HookState};
use crate::id::ContainerId;
use crate::mounts::idmap::MappedMounts;
use crate::mounts::{Context, devices};
use crate::network;
use crate::rootfs::{self, Sources};
use crate::safefs::{Proc, Root};
use crate::spec::namespaces::Kind;
use crate::spec::plan::Plan;
use crate::sys::{clone, process};

/// What init gets from its parent.
#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) plan: Plan,
    pub(crate) channel: Channel,
    /// Waits here for the start; otherwise on the channel.
    pub(crate) barrier: Option<Listener>,
    pub(crate) entry: Entry,
    /// It still has to join the unified cgroup.
    pub(crate) join_unified: bool,
    pub(crate) context: Context,
    pub(crate) proc: Proc,
    pub(crate) streams: Option<[OwnedFd; 3]>,
    /// A connected socket to send the terminal to; otherwise the parent gets it.
    pub(crate) console: Option<OwnedFd>,
    pub(crate) die_with_parent: bool,
    pub(crate) preserve_fds: u32,
    pub(crate) use_pivot: bool,
    /// Where the root is mounted if the container has no mount namespace.
    pub(crate) mount_point: PathBuf,
    pub(crate) keyring: Option<CString>,
    /// The container's state, for hooks that run in the container.
    pub(crate) state: HookState,
}

/// Runs in the new process. Executes the program, or reports the error and exits.
pub(crate) fn run(setup: Setup, mapped: MappedMounts) -> ! {
    let channel = setup.channel.as_fd().try_clone_to_owned().map(Channel::new);
    let error = match carry_out(setup, mapped) {
        Err(error) => error,
        Ok(never) => match never {},
    };
    // The parent may have ended.
    if let Ok(channel) = channel {
        let _ = channel.report(&Report::Failed(error));
    }
    // Skips the C library's cleanup, which would write the parent's buffered output again.
    process::exit_now(1)
}

fn carry_out(mut setup: Setup, mapped: MappedMounts) -> Result<std::convert::Infallible> {
    setup.state.pid = nix::unistd::getpid().as_raw();
    let plan = &setup.plan;
    process::die_with_parent(true)
        .map_err(Error::sys("ask for", "a signal at the parent's end"))?;
    process::reset_signals().map_err(Error::sys("reset", "signals"))?;
    if !plan.namespaces.has(Kind::User) {
        // Protects this process from others in joined namespaces. In a user namespace, it could not
        // write its own settings then.
        process::undumpable().map_err(Error::sys("protect", "the first process"))?;
    }

    if let Some(streams) = &setup.streams {
        program::place_streams(streams)?;
    }

    enter_namespaces(&setup)?;
    let shared_mounts = leave_shared_mounts(&setup)?;
    let sources = Sources::open(&plan.root, mapped, |path| setup.channel.ask_to_open(path))?;
    set_up_namespaces(&setup)?;

    umask(Mode::empty());
    let (root, terminal) = set_up_root(&setup, sources)?;
    match shared_mounts {
        Some(namespace) => rootfs::enter_shared(&root, &namespace, &setup.mount_point)?,
        None => rootfs::enter(&plan.root, &root, setup.use_pivot)?,
    }

    program::write_settings(&plan.process, &setup.proc)?;
    program::set_attributes(&plan.process)?;
    if let Some(terminal) = terminal {
        console::take(terminal)?;
    }

    // The container's user may have access where root does not.
    let directory_pending = match program::enter_directory(&plan.process.cwd) {
        Err(error) if error.kind() == ErrorKind::Permission => true,
        other => other.map(|()| false)?,
    };
    let path = program::find(&plan.process)?;
    let prepared = PreparedExec::new(&plan.process, &path)?;

    // No descriptors of the host may stay open while it waits.
    let Setup {
        mut plan,
        channel,
        barrier,
        entry,
        proc,
        streams,
        console,
        die_with_parent,
        preserve_fds,
        state,
        ..
    } = setup;
    drop((entry, proc, streams, console, root));
    plan.joined.clear();

    if !die_with_parent {
        process::die_with_parent(false)
            .map_err(Error::sys("withdraw", "a signal at the parent's end"))?;
    }
    if barrier.is_some() {
        process::exit_on_signals();
    }

    channel.report(&Report::Created)?;
    // The barrier is closed here, so the container does not count as created any more when `start`
    // returns.
    let starter = match barrier {
        None if channel.wait()? => None,
        None => exit_unstarted(),
        Some(barrier) => match barrier.wait()? {
            Some(starter) => Some(starter),
            None => exit_unstarted(),
        },
    };

    let channel = starter.as_ref().unwrap_or(&channel);
    let context = ExecContext {
        channel,
        die_with_parent,
        preserve_fds,
        directory_pending,
        signals_wait: plan.signals_wait(),
    };
    let run_hooks = || {
        hooks::run(
            HookPoint::StartContainer(&plan.process.env),
            &plan.hooks,
            &state,
        )
    };

    let error = program::exec_program(&plan.process, &prepared, &context, run_hooks);
    let _ = channel.report(&Report::Failed(error));
    process::exit_now(1)
}

/// Exits, because nobody can start the container any more.
fn exit_unstarted() -> ! {
    process::exit_now(1)
}

fn enter_namespaces(setup: &Setup) -> Result<()> {
    let plan = &setup.plan;
    if let Some(name) = &setup.keyring {
        join_keyring(name)?;
    }
    enter::join_cgroups(&setup.entry, setup.join_unified)?;
    if plan.namespaces.has(Kind::User) {
        setup.channel.report(&Report::Unmapped)?;
        if !setup.channel.wait()? {
            exit_unstarted();
        }
    }
    if !plan.joins_before_fork() {
        enter::join_namespaces(&plan.joined)?;
    }
    Ok(())
}

/// Moves a container without a mount namespace to a temporary one, in which its root is built.
/// Returns the one to go back to.
fn leave_shared_mounts(setup: &Setup) -> Result<Option<OwnedFd>> {
    if setup.plan.namespaces.has(Kind::Mount) {
        return Ok(None);
    }
    let shared = setup.proc.own_namespace("mnt")?;
    clone::unshare(libc::CLONE_NEWNS).map_err(Error::sys("make the namespace", "mnt"))?;
    Ok(Some(shared))
}

/// The clocks of a time namespace can only be set before its first process enters, so it is not
/// created together with init.
fn enter_new_time_namespace(offsets: &str, proc: &Proc) -> Result<()> {
    clone::unshare(libc::CLONE_NEWTIME).map_err(Error::sys("make the namespace", "time"))?;
    if !offsets.is_empty() {
        proc.write("self/timens_offsets", offsets.as_bytes())
            .map_err(Error::sys("set", "linux.timeOffsets"))?;
    }
    clone::enter(
        proc.own_namespace("time_for_children")?.as_fd(),
        libc::CLONE_NEWTIME,
    )
    .map_err(Error::sys("join the namespace", "time"))
}

fn set_up_namespaces(setup: &Setup) -> Result<()> {
    let plan = &setup.plan;
    // First, because a process that has changed its user can't write to its own files in `/proc`.
    if plan.namespaces.is_new(Kind::Time) {
        enter_new_time_namespace(&plan.time_offsets, &setup.proc)?;
    }
    if plan.namespaces.is_new(Kind::Network) {
        network::set_loopback_up()?;
    }

    if plan.namespaces.has(Kind::User) {
        process::set_user(0, 0, &[]).map_err(Error::sys("become", "root of the user namespace"))?;
        process::die_with_parent(true)
            .map_err(Error::sys("ask for", "a signal at the parent's end"))?;
    }

    // After joining the cgroups, because the current one becomes the root of the namespace.
    if plan.namespaces.is_new(Kind::Cgroup) {
        clone::unshare(libc::CLONE_NEWCGROUP)
            .map_err(Error::sys("make the namespace", "cgroup"))?;
    }

    setsid().map_err(Error::sys("begin", "a session"))?;
    if let Some(name) = &plan.hostname {
        process::set_host_name(name.as_bytes()).map_err(Error::sys("set hostname", name))?;
    }
    if let Some(name) = &plan.domainname {
        process::set_domain_name(name.as_bytes()).map_err(Error::sys("set domainname", name))?;
    }
    Ok(())
}

/// The name of the session keyring of a container's processes.
pub(crate) fn keyring_name(id: &ContainerId) -> CString {
    CString::new(format!("_ses.{}", id.as_str())).unwrap_or_default()
}

/// Joins a new session keyring, because the container must not use the caller's keys.
pub(crate) fn join_keyring(name: &CStr) -> Result<()> {
    match process::new_session_keyring(name) {
        // Keyrings may be missing, filtered or limited by a quota. The container can run without
        // one.
        Ok(()) | Err(Errno::ENOSYS | Errno::EPERM | Errno::EDQUOT) => Ok(()),
        Err(errno) => Err(Error::sys("join", "a session keyring")(errno)),
    }
}

/// Builds the root file system and runs the hooks that may change it. Also returns the terminal, if
/// the container has one.
fn set_up_root(setup: &Setup, sources: Sources) -> Result<(Root, Option<OwnedFd>)> {
    let plan = &setup.plan;
    let built = rootfs::build(&plan.root, sources, &setup.context)?;
    let terminal = open_terminal(setup, &built.root)?;
    wait_for_parent(setup)?;
    hooks::run(HookPoint::CreateContainer, &plan.hooks, &setup.state)?;
    write_sysctl(setup)?;
    Ok((rootfs::restrict(&plan.root, built)?, terminal))
}

/// Lets the parent move network devices and run its hooks.
fn wait_for_parent(setup: &Setup) -> Result<()> {
    if !hooks::any_in_runtime(&setup.plan.hooks) && setup.plan.net_devices.is_empty() {
        return Ok(());
    }
    setup.channel.report(&Report::Prepared)?;
    if !setup.channel.wait()? {
        exit_unstarted();
    }
    Ok(())
}

fn write_sysctl(setup: &Setup) -> Result<()> {
    for setting in &setup.plan.sysctl {
        setup
            .proc
            .write(&setting.path, setting.value.as_bytes())
            .map_err(Error::sys(
                "set sysctl",
                format!("{} to {:?}", setting.name, setting.value),
            ))?;
    }
    Ok(())
}

fn open_terminal(setup: &Setup, root: &Root) -> Result<Option<OwnedFd>> {
    let Some((columns, rows)) = setup.plan.process.terminal else {
        return Ok(None);
    };
    let pair = console::open(root, columns, rows)?;
    devices::console(root, &pair.terminal)?;
    match &setup.console {
        Some(socket) => console::send(socket, &pair.master)?,
        None => setup.channel.report(&Report::Terminal(pair.master))?,
    }
    Ok(Some(pair.terminal))
}
