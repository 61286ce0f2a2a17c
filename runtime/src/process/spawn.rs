//! Creates a container and its init. If something fails, everything is removed again.

use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use oci_spec::runtime::Hooks;

use super::barrier;
use super::enter;
use super::init::{self, Setup};
use super::program;
use super::start::{Created, Starter, WaitingInit, init_died};
use super::sync::{Channel, Report};
use crate::cgroup::{Cgroups, Entry, Scope};
use crate::checkpoint::{self, Restoring};
use crate::console;
use crate::error::{Error, ErrorKind, Result};
use crate::external::{self, External};
use crate::hooks::{self, HookPoint, HookState};
use crate::id::ContainerId;
use crate::mounts::idmap::MappedMounts;
use crate::mounts::{self, Context};
use crate::options::{
    CgroupDriver, CheckpointOptions, CreateOptions, StartBarrier, Stdio, Terminal,
};
use crate::runtime::Runtime;
use crate::safefs::{Proc, Root};
use crate::spec::namespaces::Kind;
use crate::spec::plan::Plan;
use crate::spec::{self, Bundle};
use crate::state::{Init, Record, StateDir, timestamp};
use crate::sys::clone::Cloned;
use crate::sys::pidfd;
use crate::{network, notify, user_namespace};

pub(crate) fn create(
    runtime: &Runtime,
    id: &ContainerId,
    bundle: &Path,
    options: CreateOptions,
) -> Result<Created> {
    let failed = |error: Error| error.within(format!("create container {id}"));
    let bundle = spec::load(bundle).map_err(failed)?;
    let mut plan = Plan::new(&bundle).map_err(failed)?;
    for variable in &options.env {
        plan.process.set_variable(variable).map_err(failed)?;
    }
    let terminal_wanted = plan.process.terminal.is_some();
    if !terminal_wanted && matches!(options.terminal, Terminal::Socket(_)) {
        return Err(failed(Error::invalid(
            "--console-socket needs process.terminal in config.json",
        )));
    }
    let unattended = options.start_barrier == StartBarrier::Open;
    if terminal_wanted && unattended && !matches!(options.terminal, Terminal::Socket(_)) {
        return Err(failed(Error::invalid(
            "process.terminal in config.json needs --console-socket, because nobody else could use the terminal",
        )));
    }
    let directory = StateDir::create(runtime.root(), id)?;
    let mut partial = PartialContainer {
        directory: Some(directory),
        cgroups: None,
        init: None,
        external: None,
        poststop: None,
    };
    let created = make(runtime, id, &bundle, plan, options, &mut partial).map_err(failed);
    if created.is_err() {
        partial.remove();
    }
    created
}

/// The parts of a container that exist so far, to be removed after a failure.
struct PartialContainer {
    directory: Option<StateDir>,
    cgroups: Option<Cgroups>,
    init: Option<OwnedFd>,
    external: Option<External>,
    /// Set once hooks may have run, whose work the poststop hooks undo.
    poststop: Option<(Hooks, HookState)>,
}

impl PartialContainer {
    /// Removes everything. Errors are ignored, because the original error is reported, and
    /// `delete --force` can remove the rest.
    fn remove(self) {
        if let Some(init) = &self.init {
            let _ = pidfd::signal(init.as_fd(), libc::SIGKILL);
            let _ = pidfd::reap(init.as_fd());
        }
        if let Some(runtime) = &self.external {
            runtime.delete();
        }
        let removed = self.cgroups.is_none_or(|cgroups| cgroups.destroy().is_ok());
        if let Some((hooks, state)) = self.poststop.filter(|_| removed) {
            let _ = hooks::run(HookPoint::Poststop, &hooks, &state);
        }
        if let Some(directory) = self.directory.filter(|_| removed) {
            let _ = directory.remove();
        }
    }

    fn directory(&self) -> Result<&StateDir> {
        self.directory
            .as_ref()
            .ok_or_else(|| Error::new(ErrorKind::Io, "the state directory is gone"))
    }
}

/// The path of the container's cgroup, and the scope that keeps it until the process has joined.
fn choose_cgroup(
    id: &ContainerId,
    asked: Option<&str>,
    driver: CgroupDriver,
) -> Result<(String, Option<Scope>)> {
    match driver {
        CgroupDriver::Cgroupfs => {
            let path = asked.map_or_else(|| format!("/mini/{}", id.as_str()), str::to_owned);
            Ok((path, None))
        }
        CgroupDriver::Systemd => {
            let unit = asked.map_or_else(|| format!(":mini:{}", id.as_str()), str::to_owned);
            let scope = Scope::start(&unit)?;
            Ok((scope.container().to_owned(), Some(scope)))
        }
    }
}

/// Fails if another container has the same cgroup, even a stopped one: deleting either would kill
/// both. `record` is saved already, so of two that are created at once, at least one sees the
/// other.
fn refuse_shared_cgroup(runtime: &Runtime, record: &Record) -> Result<()> {
    let Some(path) = record.cgroups.values().next() else {
        return Ok(());
    };
    // Engines name a new cgroup after its container. They needn't pay for reading all records.
    if path.to_string_lossy().contains(&record.id) && !path.exists() {
        return Ok(());
    }
    let mut others = runtime.list()?.into_iter();
    match others.find(|other| other.id != record.id && other.cgroup_paths == record.cgroups) {
        None => Ok(()),
        Some(other) => Err(Error::new(
            ErrorKind::WrongStatus,
            format!(
                "cgroup {} belongs to container {}; delete that first, or use another cgroup",
                path.display(),
                other.id
            ),
        )),
    }
}

fn make(
    runtime: &Runtime,
    id: &ContainerId,
    bundle: &Bundle,
    mut plan: Plan,
    options: CreateOptions,
    partial: &mut PartialContainer,
) -> Result<Created> {
    let (path, _scope) = choose_cgroup(id, plan.cgroups_path.as_deref(), options.cgroup_driver)?;
    let mut cgroups = Cgroups::plan(&path, plan.resources.as_ref())?;
    cgroups.refuse_populated()?;
    let since = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let mut record = Record {
        id: id.as_str().to_owned(),
        bundle: bundle.directory.clone(),
        rootfs: plan.root.path.clone(),
        created: timestamp(since),
        annotations: plan.annotations.clone(),
        cgroups: cgroups.paths(),
        init: None,
        hooks: hooks::any_later(&plan.hooks) && options.external.is_none(),
        seccomp_agent: plan.process.seccomp_agent().is_some(),
        no_new_keyring: options.no_new_keyring,
        shares_pids: !plan.namespaces.is_new(Kind::Pid),
        external: options.external.clone(),
    };
    // First, so that everything after it can be found and removed.
    let directory = partial.directory()?;
    directory.save(&record)?;
    refuse_shared_cgroup(runtime, &record)?;
    if let Some(runtime) = record.external_runtime(directory.path()) {
        directory.write(
            "config.json",
            &external::standard_config(&bundle.text, &plan.root)?,
        )?;
        partial.cgroups = Some(cgroups);
        return make_external(runtime, record, &plan, options.stdio, partial);
    }
    directory.write("config.json", &bundle.text)?;
    if options.notify_socket {
        notify::prepare(directory.path(), &mut plan)?;
    }
    let mount_point = directory.mount_point();
    if let Some(saved) = &options.checkpoint {
        partial.cgroups.insert(cgroups).create()?;
        return restore(
            record,
            &plan,
            (&path, &mount_point),
            saved,
            &options,
            partial,
        );
    }
    let barrier = match options.start_barrier {
        StartBarrier::Open => Some(barrier::open(directory)?),
        StartBarrier::Held => None,
    };
    cgroups.create()?;
    let entry = cgroups.entry();
    partial.cgroups = Some(cgroups);
    let entry = entry?;

    let console = match &options.terminal {
        Terminal::Socket(path) => Some(console::connect_to(path)?),
        Terminal::Caller | Terminal::Redirected => None,
    };
    let (channel, theirs) = Channel::pair()?;
    let proc = Proc::open()?;
    let mapped = MappedMounts::create(plan.root.overlay.as_ref(), &plan.root.mounts)?;
    let (cloned, join_unified) = fork_init(&plan, &entry)?;
    let (pid, pidfd) = match cloned {
        Cloned::Child => {
            drop(channel);
            if let Some(directory) = partial.directory.take() {
                directory.close_in_child();
            }
            if plan.namespaces.has(Kind::User) {
                // The parent sets it.
                plan.process.oom_score_adj = None;
            }
            let setup = Setup {
                state: HookState::of(&record),
                context: Context {
                    cgroups: record.cgroups,
                    own_cgroup_namespace: plan.namespaces.is_new(Kind::Cgroup),
                },
                streams: match options.stdio {
                    Stdio::Inherit => None,
                    Stdio::Given(streams) => Some(streams),
                },
                keyring: (!options.no_new_keyring).then(|| init::keyring_name(id)),
                use_pivot: !options.no_pivot,
                die_with_parent: options.die_with_parent,
                preserve_fds: options.preserve_fds,
                mount_point,
                plan,
                channel: theirs,
                barrier,
                entry,
                join_unified,
                proc,
                console,
            };
            init::run(setup, mapped)
        }
        Cloned::Parent(pid, pidfd) => (pid.as_raw(), pidfd),
    };
    drop((theirs, barrier, entry, console, mapped));
    let pidfd = &*partial.init.insert(pidfd);
    let kept = pidfd
        .try_clone()
        .map_err(Error::sys("copy", "a descriptor"))?;
    record.init = Some(Init::of(pid)?);
    partial.directory()?.save(&record)?;
    let state = HookState::of(&record);
    partial.poststop = Some((plan.hooks.clone(), state.clone()));

    let mut terminal = None;
    loop {
        match channel.next()? {
            Some(Report::Unmapped) => {
                prepare_user_namespace(pid, &plan, &options.stdio, &proc)?;
                channel.resume()?;
            }
            Some(Report::Denied(path)) => channel.resume_with(&open_for(pid, &path)?)?,
            Some(Report::Terminal(master)) => {
                if matches!(options.terminal, Terminal::Redirected) {
                    console::keep_newlines(&master)?;
                }
                terminal = Some(master);
            }
            Some(Report::Prepared) => {
                network::move_devices(&plan.net_devices, pid)?;
                hooks::run(HookPoint::Prestart, &plan.hooks, &state)?;
                hooks::run(HookPoint::CreateRuntime, &plan.hooks, &state)?;
                channel.resume()?;
            }
            Some(Report::Created) => break,
            Some(Report::Failed(error)) => return Err(add_oom_cause(error, partial)),
            Some(Report::Executing | Report::Listener(_) | Report::Forked(_)) => {
                return Err(Error::new(ErrorKind::Io, "the container started too early"));
            }
            None => return Err(add_oom_cause(init_died(kept.as_fd()), partial)),
        }
    }
    announce(pid, &kept, &options.pid_file, &options.pidfd_socket)?;
    let waiting = WaitingInit {
        channel,
        agent: plan.process.seccomp_agent(),
        hooks: plan.hooks,
        state,
    };
    Ok(Created {
        pid,
        pidfd: kept,
        terminal,
        starter: (options.start_barrier == StartBarrier::Held)
            .then(|| Starter::Init(Box::new(waiting))),
    })
}

/// Opens a path in the mount namespace of init, which has lost the permissions of the host's root
/// in its user namespace.
fn open_for(init: i32, path: &Path) -> Result<OwnedFd> {
    let root = Root::new(mounts::open_path(Path::new(&format!("/proc/{init}/root")))?);
    root.find(path).map_err(Error::sys("open", path.display()))
}

/// Forks init in its new namespaces, and in a PID namespace that it joins. Returns what
/// [`enter::clone_into`] does.
fn fork_init(plan: &Plan, entry: &Entry) -> Result<(Cloned, bool)> {
    // Init creates these two itself.
    let flags = plan.namespaces.new_flags() & !(libc::CLONE_NEWCGROUP | libc::CLONE_NEWTIME);
    if plan.joins_before_fork() {
        return enter::join_and_clone_into(flags, entry, &plan.joined);
    }
    let pid_namespace = plan.joined.iter().find(|(kind, _)| *kind == Kind::Pid);
    enter::clone_into(flags, entry, pid_namespace.map(|(_, fd)| fd.as_fd()))
}

/// Lets another runtime create the cgroups and the init of a container whose record is saved.
fn make_external(
    runtime: External,
    mut record: Record,
    plan: &Plan,
    stdio: Stdio,
    partial: &mut PartialContainer,
) -> Result<Created> {
    partial.external = Some(runtime.clone());
    let init = runtime.create(&plan.root, stdio, plan.process.terminal.is_some())?;
    partial.init = init.pidfd.try_clone().ok();
    record.init = Some(Init::of(init.pid)?);
    partial.directory()?.save(&record)?;
    Ok(Created {
        pid: init.pid,
        pidfd: init.pidfd,
        terminal: init.terminal,
        starter: Some(Starter::External(runtime)),
    })
}

/// Restores the processes of a container whose record is saved and whose cgroups exist. Hooks run
/// as they do for `create` and `start`, except for those inside the container.
fn restore(
    mut record: Record,
    plan: &Plan,
    place: (&str, &Path),
    saved: &CheckpointOptions,
    options: &CreateOptions,
    partial: &mut PartialContainer,
) -> Result<Created> {
    let mut terminal = None;
    checkpoint::restore(
        plan,
        &record.clone(),
        place,
        saved,
        &mut |event| match event {
            Restoring::Created(pid) => {
                partial.init = pidfd::open(pid).ok();
                record.init = Some(Init::of(pid)?);
                partial.directory()?.save(&record)?;
                if plan.namespaces.is_new(Kind::Network) {
                    network::set_loopback_up_for(pid)?;
                }
                let state = HookState::of(&record);
                partial.poststop = Some((plan.hooks.clone(), state.clone()));
                hooks::run(HookPoint::Prestart, &plan.hooks, &state)?;
                hooks::run(HookPoint::CreateRuntime, &plan.hooks, &state)
            }
            Restoring::Terminal(master) => match &options.terminal {
                Terminal::Socket(path) => console::send(&console::connect_to(path)?, &master),
                Terminal::Caller | Terminal::Redirected => {
                    terminal = Some(master);
                    Ok(())
                }
            },
        },
    )?;
    let init = record.init.zip(partial.init.as_ref());
    let (init, pidfd) =
        init.ok_or_else(|| Error::new(ErrorKind::Io, "criu has restored no init"))?;
    let pidfd = pidfd
        .try_clone()
        .map_err(Error::sys("copy", "a descriptor"))?;
    announce(init.pid, &pidfd, &options.pid_file, &options.pidfd_socket)?;
    hooks::run(HookPoint::Poststart, &plan.hooks, &HookState::of(&record))?;
    Ok(Created {
        pid: init.pid,
        pidfd,
        terminal,
        starter: None,
    })
}

/// Adds the cause if the OOM killer has killed a process of the container.
fn add_oom_cause(error: Error, partial: &PartialContainer) -> Error {
    match &partial.cgroups {
        Some(cgroups) if cgroups.oom_killed() => error
            .within("the memory limit is too low to start the container")
            .with_kind(ErrorKind::Limit),
        _ => error,
    }
}

/// Does for an init in a user namespace what only a process outside of it may do.
fn prepare_user_namespace(pid: i32, plan: &Plan, stdio: &Stdio, proc: &Proc) -> Result<()> {
    if let Some(mappings) = &plan.mappings {
        mappings.write(pid)?;
    }
    if let Some(value) = plan.process.oom_score_adj {
        program::set_oom_score(proc, &pid.to_string(), value)?;
    }
    program::raise_hard_limits(&plan.process, pid);
    match stdio {
        Stdio::Given(streams) => user_namespace::chown_pipes(pid, streams),
        Stdio::Inherit => Ok(()),
    }
}

/// Tells the caller which process is init, in the ways that it has asked for.
fn announce(
    pid: i32,
    pidfd: &OwnedFd,
    file: &Option<PathBuf>,
    socket: &Option<PathBuf>,
) -> Result<()> {
    if let Some(path) = socket {
        console::send(&console::connect_to(path)?, pidfd)?;
    }
    file.as_ref().map_or(Ok(()), |path| write_pid(path, pid))
}

/// Writes a process ID atomically.
pub(crate) fn write_pid(path: &Path, pid: i32) -> Result<()> {
    let mut name = std::ffi::OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    let new = path.with_file_name(name);
    std::fs::write(&new, pid.to_string())
        .and_then(|()| std::fs::rename(&new, path))
        .map_err(Error::sys("write pid file", path.display()))
}
