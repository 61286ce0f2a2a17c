//! The operations on containers.

use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;
use oci_spec::runtime::{LinuxResources, Process, Spec};

use crate::cgroup::{Cgroups, Stats};
use crate::checkpoint;
use crate::error::{Error, ErrorKind, Result};
use crate::hooks::{self, HookPoint, HookState};
use crate::id::ContainerId;
use crate::options::{CheckpointOptions, CreateOptions, ExecOptions};
use crate::process::barrier;
use crate::process::exec::{self, ExecProcess};
use crate::process::spawn;
use crate::process::start::{self, Created};
use crate::spec::{self, plan::Plan};
use crate::state::{
    Init, OCI_VERSION, Record, State, StateDir, Status, is_locked, not_found, read_record,
};
use crate::sys::pidfd;

/// How long a killed process may take to end.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// The containers in a state directory.
#[derive(Clone, Debug)]
pub struct Runtime {
    root: PathBuf,
}

impl Runtime {
    /// Uses the state directory `root`, which is created with the first container.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Runtime { root: root.into() }
    }

    /// The state directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Creates a container from the bundle at `bundle`, without starting its program. The calling
    /// process must have one thread, because this forks.
    ///
    /// # Errors
    /// Then nothing is left of the container.
    pub fn create(
        &self,
        id: &ContainerId,
        bundle: &Path,
        options: CreateOptions,
    ) -> Result<Created> {
        spawn::create(self, id, bundle, options)
    }

    /// Starts a container that was created with an open start barrier. Returns when its program is
    /// executed.
    ///
    /// # Errors
    /// [`ErrorKind::WrongStatus`] if it was started before; [`ErrorKind::CommandNotFound`] and
    /// [`ErrorKind::CommandNotExecutable`] if its program can't be executed, and the container has
    /// ended then. After [`ErrorKind::Poststart`] it is deleted, as the specification requires.
    pub fn start(&self, id: &ContainerId) -> Result<()> {
        match start::start(&self.root, id) {
            Err(error) if error.kind() == ErrorKind::Poststart => {
                self.delete(id, true).and(Err(error))
            }
            other => other,
        }
    }

    /// Executes a process in a container. The calling process must have one thread, because this
    /// forks.
    ///
    /// # Errors
    /// The same as those of [`Runtime::start`]. Then nothing is left of the process.
    pub fn exec(
        &self,
        id: &ContainerId,
        process: &Process,
        options: ExecOptions,
    ) -> Result<ExecProcess> {
        exec::exec(self, id, process, options)
    }

    /// The state of a container.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`].
    pub fn state(&self, id: &ContainerId) -> Result<State> {
        let directory = self.directory(id);
        if !directory.is_dir() {
            return Err(not_found(id));
        }
        let record = read_record(&directory)?;
        let status = status(&directory, record.as_ref())?;
        let owner = owner(&directory);
        Ok(match record {
            Some(record) => State {
                oci_version: OCI_VERSION.to_owned(),
                id: record.id,
                status,
                pid: record
                    .init
                    .filter(|_| status != Status::Stopped)
                    .map_or(0, |init| init.pid),
                bundle: record.bundle,
                rootfs: record.rootfs,
                created: record.created,
                owner,
                annotations: record.annotations,
                cgroup_paths: record.cgroups,
            },
            None => State {
                oci_version: OCI_VERSION.to_owned(),
                id: id.as_str().to_owned(),
                status,
                pid: 0,
                bundle: PathBuf::new(),
                rootfs: PathBuf::new(),
                created: String::new(),
                owner,
                annotations: Default::default(),
                cgroup_paths: Default::default(),
            },
        })
    }

    /// Lists all containers, sorted by ID.
    ///
    /// # Errors
    /// The directory can't be read.
    pub fn list(&self) -> Result<Vec<State>> {
        let failed = || Error::sys("read", self.root.display());
        let entries = match std::fs::read_dir(&self.root) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            other => other.map_err(failed())?,
        };
        let mut states = Vec::new();
        for entry in entries {
            let name = entry.map_err(failed())?.file_name();
            let Some(id) = name
                .to_str()
                .and_then(|name| name.parse::<ContainerId>().ok())
            else {
                continue;
            };
            match self.state(&id) {
                Ok(state) => states.push(state),
                // It was deleted meanwhile.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        states.sort_by(|one, other| one.id.cmp(&other.id));
        Ok(states)
    }

    /// Sends a signal to init, or to all processes. SIGKILL ends all of them even without a PID
    /// namespace, also those that have survived init.
    ///
    /// # Errors
    /// [`ErrorKind::WrongStatus`] if the container is stopped, unless `all` is set, because other
    /// processes may still run.
    pub fn kill(&self, id: &ContainerId, signal: i32, all: bool) -> Result<()> {
        let record = self.record(id)?;
        let cgroups = Cgroups::from_paths(&record.cgroups);
        if signal == libc::SIGKILL && record.shares_pids && !cgroups.pids()?.is_empty() {
            // Init goes first. Otherwise it could see its children die, and exit with its own code.
            record.init.map_or(Ok(()), kill)?;
            return cgroups.kill_all();
        }
        if all {
            for pid in self.pids(id)? {
                // It may have ended meanwhile.
                let _ = pidfd::open(pid).and_then(|process| pidfd::signal(process.as_fd(), signal));
            }
            return Ok(());
        }
        let (_, init) = self.running_init(id)?;
        // A frozen sandbox would not answer its runtime.
        if let Some(runtime) = record.external_runtime(&self.directory(id))
            && signal != libc::SIGKILL
            && !cgroups.is_frozen()
        {
            return runtime
                .kill(signal)
                .map_err(|error| if init.alive() { error } else { stopped(id) });
        }
        let failed = || Error::sys("signal", format!("container {id}"));
        let process = pidfd::open(init.pid).map_err(failed())?;
        if !init.alive() {
            return Err(stopped(id));
        }
        match pidfd::signal(process.as_fd(), signal) {
            Err(Errno::ESRCH) => return Err(stopped(id)),
            other => other.map_err(failed())?,
        }
        // A frozen process would not even die.
        if signal == libc::SIGKILL && cgroups.is_frozen() {
            cgroups.thaw()?;
        }
        Ok(())
    }

    /// Deletes a stopped container, also one that was created only partially. With `force`, running
    /// containers are killed, and missing ones are ignored. Waits if the container is being
    /// created.
    ///
    /// # Errors
    /// [`ErrorKind::WrongStatus`] if it is not stopped.
    pub fn delete(&self, id: &ContainerId, force: bool) -> Result<()> {
        let directory = match StateDir::open(&self.root, id) {
            Err(error) if force && error.kind() == ErrorKind::NotFound => return Ok(()),
            other => other?,
        };
        let Some(record) = directory.record()? else {
            return directory.remove();
        };
        let init = record.init.filter(|init| init.alive());
        if init.is_some() && !force {
            let message =
                format!("can't delete container {id}: it is not stopped; use --force to kill it");
            return Err(Error::new(ErrorKind::WrongStatus, message));
        }
        let failed = |error: Error| error.within(format!("delete container {id}"));
        let cgroups = Cgroups::from_paths(&record.cgroups);
        if let Some(init) = init {
            kill(init).map_err(failed)?;
            // A frozen process only ends when it is thawed.
            cgroups.kill_all().map_err(failed)?;
            await_end(init).map_err(failed)?;
        }
        if let Some(runtime) = record.external_runtime(directory.path()) {
            cgroups.kill_all().map_err(failed)?;
            runtime.delete();
        }
        cgroups.destroy().map_err(failed)?;
        if record.hooks {
            // The container is deleted even if its hooks fail.
            let _ = spec::stored(directory.path()).and_then(|config| {
                let stored = config.hooks().clone().unwrap_or_default();
                hooks::run(HookPoint::Poststop, &stored, &HookState::of(&record))
            });
        }
        directory.remove().map_err(failed)
    }

    /// Freezes all processes of a container.
    ///
    /// # Errors
    /// [`ErrorKind::WrongStatus`] if it is not running.
    pub fn pause(&self, id: &ContainerId) -> Result<()> {
        let (record, _) = self.running_init(id)?;
        Cgroups::from_paths(&record.cgroups).freeze()
    }

    /// Thaws the processes of a container.
    ///
    /// # Errors
    /// [`ErrorKind::WrongStatus`] if it is not paused.
    pub fn resume(&self, id: &ContainerId) -> Result<()> {
        let (record, _) = self.running_init(id)?;
        let cgroups = Cgroups::from_paths(&record.cgroups);
        if !cgroups.is_frozen() {
            return Err(Error::new(
                ErrorKind::WrongStatus,
                format!("container {id} is not paused"),
            ));
        }
        cgroups.thaw()
    }

    /// Saves the processes of a container with CRIU, and deletes it unless it is to continue.
    /// [`CreateOptions::checkpoint`] restores them.
    ///
    /// # Errors
    /// [`ErrorKind::WrongStatus`] if it is not running or paused; [`ErrorKind::Unsupported`] if
    /// CRIU is missing. If CRIU fails, the container continues.
    pub fn checkpoint(&self, id: &ContainerId, options: &CheckpointOptions) -> Result<()> {
        let (record, init) = self.running_init(id)?;
        if self.state(id)?.status == Status::Created {
            let message = format!("can't checkpoint container {id}: it has not been started");
            return Err(Error::new(ErrorKind::WrongStatus, message));
        }
        let bundle = spec::Bundle {
            directory: record.bundle.clone(),
            ..spec::load(&self.directory(id))?
        };
        Plan::new(&bundle)
            .and_then(|plan| checkpoint::save(&plan, &record, init.pid, options))
            .map_err(|error| error.within(format!("checkpoint container {id}")))?;
        if options.leave_running || options.pre_dump {
            Ok(())
        } else {
            self.delete(id, true)
        }
    }

    /// Changes the limits in `resources`. Others do not change.
    ///
    /// # Errors
    /// [`ErrorKind::Limit`] if the kernel refuses a limit.
    pub fn update(&self, id: &ContainerId, resources: &LinuxResources) -> Result<()> {
        let (record, _) = self.running_init(id)?;
        Cgroups::from_paths(&record.cgroups).update(resources)
    }

    /// Whether a running container is on cgroup v1 and has no soft memory limit. Linux 7.3 accepts
    /// such a limit there, and discards it.
    pub fn lacks_soft_limit(&self, id: &ContainerId) -> bool {
        self.running_init(id)
            .is_ok_and(|(record, _)| Cgroups::from_paths(&record.cgroups).lacks_soft_limit())
    }

    /// Resource usage of a container.
    ///
    /// # Errors
    /// [`ErrorKind::WrongStatus`] if it is stopped.
    pub fn stats(&self, id: &ContainerId) -> Result<Stats> {
        let (record, _) = self.running_init(id)?;
        Cgroups::from_paths(&record.cgroups).stats()
    }

    /// Returns a meter for the current run of a container.
    ///
    /// # Errors
    /// There is no such container, or it doesn't run.
    pub fn meter(&self, id: &ContainerId) -> Result<crate::cgroup::Meter> {
        let (record, _) = self.running_init(id)?;
        Ok(crate::cgroup::Meter(Cgroups::from_paths(&record.cgroups)))
    }

    /// The process IDs of a container in the caller's PID namespace, in ascending order.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`].
    pub fn pids(&self, id: &ContainerId) -> Result<Vec<i32>> {
        let record = self.record(id)?;
        let cgroups = Cgroups::from_paths(&record.cgroups);
        match record.init {
            Some(init) if cgroups.is_empty() => Ok(sharing_mounts_with(init)),
            _ => cgroups.pids(),
        }
    }

    /// The state directory of one container.
    pub(crate) fn directory(&self, id: &ContainerId) -> PathBuf {
        self.root.join(id.as_str())
    }

    /// The specification that the container was created with.
    pub(crate) fn stored_spec(&self, id: &ContainerId) -> Result<Spec> {
        spec::stored(&self.directory(id))
    }

    pub(crate) fn record(&self, id: &ContainerId) -> Result<Record> {
        let directory = self.directory(id);
        read_record(&directory)?.ok_or_else(|| {
            if directory.is_dir() {
                Error::new(
                    ErrorKind::WrongStatus,
                    format!("container {id} is incomplete"),
                )
            } else {
                not_found(id)
            }
        })
    }

    pub(crate) fn running_init(&self, id: &ContainerId) -> Result<(Record, Init)> {
        let record = self.record(id)?;
        match record.init.filter(|init| init.alive()) {
            Some(init) => Ok((record, init)),
            None => Err(stopped(id)),
        }
    }
}

/// The processes of a container without a cgroup: those in the mount namespace of its init.
fn sharing_mounts_with(init: Init) -> Vec<i32> {
    let namespace = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/mnt")).ok();
    let of_init = namespace(&init.pid.to_string());
    if of_init.is_none() || !init.alive() {
        return Vec::new();
    }
    if of_init == namespace("self") {
        return vec![init.pid];
    }
    let mut pids: Vec<i32> = ::sys::files::names(Path::new("/proc"))
        .unwrap_or_default()
        .iter()
        .filter(|name| namespace(name) == of_init)
        .filter_map(|name| name.parse().ok())
        .collect();
    pids.sort_unstable();
    pids
}

/// Containerd and CRI-O recognize an ended container by the words "container not running".
pub(crate) fn stopped(id: &ContainerId) -> Error {
    Error::new(
        ErrorKind::WrongStatus,
        format!("container not running: {id}"),
    )
}

fn status(directory: &Path, record: Option<&Record>) -> Result<Status> {
    let Some(record) = record else {
        return Ok(if is_locked(directory) {
            Status::Creating
        } else {
            Status::Stopped
        });
    };
    match record.init {
        None if is_locked(directory) => Ok(Status::Creating),
        Some(init) if init.alive() => {
            if Cgroups::from_paths(&record.cgroups).is_frozen() {
                return Ok(Status::Paused);
            }
            let file =
                std::fs::File::open(directory).map_err(Error::sys("open", directory.display()))?;
            Ok(if barrier::connect(&file)?.is_some() {
                Status::Created
            } else {
                Status::Running
            })
        }
        _ => Ok(Status::Stopped),
    }
}

fn owner(directory: &Path) -> String {
    use std::os::unix::fs::MetadataExt;
    let uid = std::fs::metadata(directory).map_or(0, |metadata| metadata.uid());
    if uid == 0 {
        "root".to_owned()
    } else {
        uid.to_string()
    }
}

fn kill(init: Init) -> Result<()> {
    let failed = || Error::sys("kill", format!("process {}", init.pid));
    let process = match pidfd::open(init.pid) {
        Err(Errno::ESRCH) => return Ok(()),
        other => other.map_err(failed())?,
    };
    if !init.alive() {
        return Ok(());
    }
    match pidfd::signal(process.as_fd(), libc::SIGKILL) {
        Ok(()) | Err(Errno::ESRCH) => Ok(()),
        Err(errno) => Err(failed()(errno)),
    }
}

/// Waits for the end of a killed process.
fn await_end(init: Init) -> Result<()> {
    let Ok(process) = pidfd::open(init.pid) else {
        return Ok(());
    };
    if init.alive() && !pidfd::wait_end(process.as_fd(), KILL_TIMEOUT).unwrap_or(true) {
        return Err(Error::new(
            ErrorKind::Io,
            format!("process {} was killed but does not exit", init.pid),
        ));
    }
    Ok(())
}
