//! Creates a container and its init. If something fails, everything is removed again.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use oci_spec::runtime::Hooks;

use super::enter;
use super::gate;
use super::init::{self, Setup};
use super::program;
use super::sync::{Channel, Report};
use crate::cgroup::{Cgroups, Entry, Scope};
use crate::console;
use crate::error::{Error, ErrorKind, Result};
use crate::external::{self, External};
use crate::hooks;
use crate::id::ContainerId;
use crate::mounts::Context;
use crate::mounts::idmap::MappedMounts;
use crate::options::{CgroupDriver, CreateOptions, StartGate, Stdio, Terminal};
use crate::runtime::Runtime;
use crate::safefs::Proc;
use crate::spec::namespaces::Kind;
use crate::spec::plan::Plan;
use crate::spec::{self, Bundle};
use crate::state::{self, Init, OCI_VERSION, Record, StateDir, timestamp};
use crate::sys::clone::Cloned;
use crate::sys::pidfd;
use crate::user_namespace;

/// A created container, whose init waits for the start.
#[derive(Debug)]
pub struct Created {
    /// The process ID of init, a child of the caller.
    pub pid: i32,
    /// Its pidfd, which is readable once it has ended.
    pub pidfd: OwnedFd,
    /// The master of its terminal, if it has one that goes to the caller.
    pub terminal: Option<OwnedFd>,
    /// What the specification asks for and this host can't provide.
    pub warnings: Vec<String>,
    /// `None` after the start, or if any process can start it.
    starter: Option<Starter>,
    hooks: Hooks,
    state: HookState,
}

/// How the program of a created container is started.
#[derive(Debug)]
enum Starter {
    /// Our init waits on this channel.
    Init(Channel),
    /// Another runtime has created the container, and runs its hooks too.
    External(External),
}

impl Created {
    /// Starts the program and runs the poststart hooks. Returns after both have succeeded.
    ///
    /// # Errors
    /// If the program can't be executed or a hook fails, the container has ended. Also fails if it was started before.
    pub fn start(&mut self) -> Result<()> {
        let Some(starter) = self.starter.take() else {
            return Err(Error::new(
                ErrorKind::WrongStatus,
                format!("container {} has already been started", self.state.id),
            ));
        };
        let channel = match starter {
            Starter::Init(channel) => channel,
            Starter::External(runtime) => return runtime.start(),
        };
        channel.resume()?;
        await_program(&channel, Some(self.pidfd.as_fd()))?;
        let started = hooks::run(
            "poststart",
            self.hooks.poststart().as_ref(),
            &self.state.as_json("running"),
        );
        if started.is_err() {
            let _ = pidfd::signal(self.pidfd.as_fd(), libc::SIGKILL);
        }
        started
    }
}

/// Waits until the program is executed.
pub(crate) fn await_program(
    channel: &Channel,
    child: Option<std::os::fd::BorrowedFd<'_>>,
) -> Result<()> {
    let mut executing = false;
    loop {
        match channel.next()? {
            Some(Report::Executing) => executing = true,
            Some(Report::Failed(error)) => return Err(error),
            Some(_) => {
                return Err(Error::new(
                    ErrorKind::Io,
                    "the container's process is not where it should be",
                ));
            }
            None if executing => return Ok(()),
            None => return Err(init_died(child)),
        }
    }
}

/// The error if init ends without a report.
fn init_died(child: Option<std::os::fd::BorrowedFd<'_>>) -> Error {
    let status = child.and_then(|child| pidfd::reap(child).ok());
    let how = match status {
        Some(nix::sys::wait::WaitStatus::Signaled(_, signal, _)) => {
            format!("it was killed by {signal}")
        }
        Some(status) => format!("it exited with {}", pidfd::exit_code(status)),
        None => "it is gone".to_owned(),
    };
    Error::new(
        ErrorKind::Io,
        format!("the container's first process ended before its program was executed: {how}"),
    )
}

/// The container's state for hooks.
#[derive(Clone, Debug)]
pub(crate) struct HookState {
    pub(crate) id: String,
    pub(crate) pid: i32,
    pub(crate) bundle: PathBuf,
    pub(crate) annotations: BTreeMap<String, String>,
}

impl HookState {
    /// The state of the OCI runtime specification.
    pub(crate) fn as_json(&self, status: &str) -> Vec<u8> {
        serde_json::json!({
            "ociVersion": OCI_VERSION,
            "id": self.id,
            "status": status,
            "pid": self.pid,
            "bundle": self.bundle,
            "annotations": self.annotations,
        })
        .to_string()
        .into_bytes()
    }
}

pub(crate) fn create(
    runtime: &Runtime,
    id: &ContainerId,
    bundle: &Path,
    options: CreateOptions,
) -> Result<Created> {
    let failed = |error: Error| error.within(format!("create container {id}"));
    let bundle = spec::load(bundle).map_err(failed)?;
    let plan = Plan::new(&bundle).map_err(failed)?;
    let terminal_wanted = plan.process.terminal.is_some();
    if !terminal_wanted && matches!(options.terminal, Terminal::Socket(_)) {
        return Err(failed(Error::invalid(
            "--console-socket needs process.terminal in config.json",
        )));
    }
    let directory = StateDir::create(runtime.root(), id)?;
    let mut partial = PartialContainer {
        directory: Some(directory),
        cgroups: None,
        init: None,
        external: None,
    };
    let created = make(id, &bundle, plan, options, &mut partial).map_err(failed);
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
}

impl PartialContainer {
    /// Removes everything. Errors are ignored, because the original error is reported, and `delete --force` can remove the rest.
    fn remove(self) {
        if let Some(init) = &self.init {
            let _ = pidfd::signal(init.as_fd(), libc::SIGKILL);
            let _ = pidfd::reap(init.as_fd());
        }
        if let Some(runtime) = &self.external {
            runtime.delete();
        }
        let removed = self
            .cgroups
            .is_none_or(|cgroups| cgroups.kill_all().is_ok() && cgroups.remove().is_ok());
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

fn make(
    id: &ContainerId,
    bundle: &Bundle,
    mut plan: Plan,
    options: CreateOptions,
    partial: &mut PartialContainer,
) -> Result<Created> {
    let (path, _scope) = choose_cgroup(id, plan.cgroups_path.as_deref(), options.cgroup_driver)?;
    let mut cgroups = Cgroups::plan(&path, plan.resources.as_ref())?;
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
        no_new_keyring: options.no_new_keyring,
        external: options.external.clone(),
    };
    // First, so that everything after it can be found and removed.
    let directory = partial.directory()?;
    directory.save(&record)?;
    if let Some(runtime) = record.external_runtime(directory.path()) {
        directory.write(
            "config.json",
            &external::standard_config(&bundle.text, &plan.root)?,
        )?;
        partial.cgroups = Some(cgroups);
        return make_external(runtime, record, &plan, options.stdio, partial);
    }
    directory.write("config.json", &bundle.text)?;
    let gate = match options.start_gate {
        StartGate::Open => Some(gate::open(directory)?),
        StartGate::Held => None,
    };
    cgroups.create()?;
    let entry = cgroups.entry();
    partial.cgroups = Some(cgroups);
    let entry = entry?;

    let console = match &options.terminal {
        Terminal::Socket(path) => Some(console::connect_to(path)?),
        Terminal::Caller => None,
    };
    let (channel, theirs) = Channel::pair()?;
    let mut state = HookState {
        id: id.as_str().to_owned(),
        pid: 0,
        bundle: bundle.directory.clone(),
        annotations: plan.annotations.clone(),
    };
    let hooks = plan.hooks.clone();
    let warnings = plan.process.warnings.clone();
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
                plan,
                channel: theirs,
                gate,
                entry,
                join_unified,
                proc,
                console,
                state,
            };
            init::run(setup, mapped)
        }
        Cloned::Parent(pid, pidfd) => (pid.as_raw(), pidfd),
    };
    drop((theirs, gate, entry, console, mapped));
    let pidfd = &*partial.init.insert(pidfd);
    let kept = pidfd
        .try_clone()
        .map_err(Error::sys("copy", "a descriptor"))?;
    record.init = Some(Init::of(pid)?);
    partial.directory()?.save(&record)?;
    state.pid = pid;

    let mut terminal = None;
    loop {
        match channel.next()? {
            Some(Report::Unmapped) => {
                prepare_user_namespace(pid, &plan, &options.stdio, &proc)?;
                channel.resume()?;
            }
            Some(Report::Terminal(master)) => terminal = Some(master),
            Some(Report::Prepared) => {
                hooks::run(
                    "prestart",
                    hooks::prestart(&hooks).as_ref(),
                    &state.as_json("creating"),
                )?;
                hooks::run(
                    "createRuntime",
                    hooks.create_runtime().as_ref(),
                    &state.as_json("creating"),
                )?;
                channel.resume()?;
            }
            Some(Report::Created) => break,
            Some(Report::Failed(error)) => return Err(add_oom_cause(error, partial)),
            Some(Report::Executing | Report::Forked(_)) => {
                return Err(Error::new(ErrorKind::Io, "the container started too early"));
            }
            None => {
                let error = init_died(partial.init.as_ref().map(AsFd::as_fd));
                return Err(add_oom_cause(error, partial));
            }
        }
    }
    if let Some(path) = &options.pidfd_socket {
        console::send(&console::connect_to(path)?, &kept)?;
    }
    if let Some(path) = &options.pid_file {
        write_pid(path, pid)?;
    }
    let starter = (options.start_gate == StartGate::Held).then_some(Starter::Init(channel));
    Ok(Created {
        pid,
        pidfd: kept,
        terminal,
        warnings,
        starter,
        hooks,
        state,
    })
}

/// Forks init in its new namespaces, and in a PID namespace that it joins. Returns what [`enter::clone_into`] does.
fn fork_init(plan: &Plan, entry: &Entry) -> Result<(Cloned, bool)> {
    let flags = plan.namespaces.new_flags() & !libc::CLONE_NEWCGROUP;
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
        warnings: Vec::new(),
        starter: Some(Starter::External(runtime)),
        hooks: Hooks::default(),
        state: hook_state(&record),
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

/// Writes a process ID atomically.
pub(crate) fn write_pid(path: &Path, pid: i32) -> Result<()> {
    let mut name = std::ffi::OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    let new = path.with_file_name(name);
    std::fs::write(&new, pid.to_string())
        .and_then(|()| std::fs::rename(&new, path))
        .map_err(Error::sys("write pid file", path.display()))
}

/// Starts a container at its open gate.
pub(crate) fn start(runtime: &Runtime, id: &ContainerId) -> Result<()> {
    let directory = StateDir::open(runtime.root(), id)?;
    let wrong = |status: &str| {
        Error::new(
            ErrorKind::WrongStatus,
            format!("can't start container {id}: it is {status}"),
        )
    };
    let Some(record) = directory.record()? else {
        return Err(wrong("half-made"));
    };
    let alive = record.init.is_some_and(Init::alive);
    let caller = match gate::connect(directory.file())? {
        Some(caller) if alive => caller,
        _ if alive => return Err(wrong("running")),
        _ => return Err(wrong("stopped")),
    };
    let failed = |error: Error| error.within(format!("start container {id}"));
    caller.resume().map_err(failed)?;
    await_program(&caller, None).map_err(failed)?;
    if record.hooks {
        let state = hook_state(&record);
        let hooks = stored_hooks(&directory)?;
        let done = hooks::run(
            "poststart",
            hooks.poststart().as_ref(),
            &state.as_json("running"),
        );
        if let (Err(error), Some(init)) = (done, record.init) {
            if let Ok(pidfd) = pidfd::open(init.pid)
                && init.alive()
            {
                let _ = pidfd::signal(pidfd.as_fd(), libc::SIGKILL);
            }
            return Err(failed(error));
        }
    }
    Ok(())
}

/// The hooks that the container was created with.
pub(crate) fn stored_hooks(directory: &StateDir) -> Result<Hooks> {
    let path = directory.path().join("config.json");
    let text = std::fs::read(&path).map_err(Error::sys("read", path.display()))?;
    Ok(spec::parse(&text)?.hooks().clone().unwrap_or_default())
}

pub(crate) fn hook_state(record: &state::Record) -> HookState {
    HookState {
        id: record.id.clone(),
        pid: record.init.map_or(0, |init| init.pid),
        bundle: record.bundle.clone(),
        annotations: record.annotations.clone(),
    }
}
