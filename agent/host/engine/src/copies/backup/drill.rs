//! Proves a backup by using it: starts a copy of the service's container on the restored files.
//!
//! That container has no network, and nothing of the host that it could write to. It runs under a
//! lease, so it ends if this process dies, and [`Backups::remove_abandoned_drill`] removes the
//! rest.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Stdio as Stream;
use std::time::{Duration, Instant};

use safeguards::backup::{Action, BackupSelector, Cause, Failure, Outcome, Report, Restore};
use spec::ContainerConfig;
use spec::health::HealthCheck;
use spec::mode::PullPolicy;
use spec::mount::{MountSource, MountSpec, is_system_path};
use spec::network::{ExtraHost, NetworkAttach};
use spec::volume::VolumeSpec;
use sys::files::Durable;

use super::job::{BackupTarget, Cancellation, JobGuard, POLL_INTERVAL, directory};
use crate::base::Base;
use crate::container::{Containers, Logs};
use crate::copies::handle::{Backups, Copies};
use crate::copies::store::Place;
use crate::error::{Error, ErrorKind, Result};
use crate::record::health::HealthStatus;
use crate::record::request::{ExecSpec, LogOptions, RunSpec, Stdio};
use crate::record::{Container, Mount, MountKind, Record};
use crate::state::json;
use crate::state::private::private_directory;
use crate::volume::folder::Folder;
use crate::volume::{Volume, Volumes, crash};
use crate::{COMPOSE_SERVICE_LABEL, SERVICE_NAME_LABEL, STACK_LABEL};

/// The name of the container. A host has one drill at a time.
const NAME: &str = "mini-drill";

/// The label that tells it from a person's container with that name. Its value names the volume.
const LABEL: &str = "mini.drill";

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(300);

/// How long a container without a health check must run to pass a drill that has no check.
const SETTLE_TIME: Duration = Duration::from_secs(5);
const MIN_UNCHECKED_UPTIME: Duration = Duration::from_secs(60);

const LEASE_TIME: Duration = Duration::from_secs(30);

impl Backups<'_> {
    /// Tries out the last backup of the first volume. The others are those with backups that its
    /// service also writes to. The volumes themselves are not touched.
    pub fn drill(&self, volumes: &[BackupTarget], cancellation: &Cancellation) -> Outcome {
        let guard = JobGuard::wait(self.base, &volumes[..1], cancellation)?;
        let path = self.base.layout.drill_lock();
        let locked = sys::lock::open(&path).and_then(sys::lock::Lock::wait);
        let _lock = locked.map_err(Error::io("lock", &path))?;
        self.try_owners(volumes, &guard)
    }

    /// Removes the container and the files of a drill whose process was killed.
    pub fn remove_abandoned_drill(&self) -> Result<()> {
        if !json::exists(&self.base.layout.drill())? && !self.base.layout.name(NAME).is_symlink() {
            return Ok(());
        }
        let path = self.base.layout.drill_lock();
        let locked = sys::lock::open(&path).and_then(sys::lock::Lock::attempt);
        let lock = locked.map_err(Error::io("lock", &path))?;
        lock.map_or(Ok(()), |_lock| self.remove_drill())
    }

    fn remove_drill(&self) -> Result<()> {
        match Containers::new(self.base).get(NAME) {
            Ok(found) if found.record.labels.contains_key(LABEL) => {
                Containers::new(self.base).remove(found.id(), true, true)?;
            }
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        json::remove_tree(&self.base.layout.drill())
    }

    /// Every owner has to start on the backup. The `check` is written for one of them, the first.
    fn try_owners(&self, volumes: &[BackupTarget], guard: &JobGuard) -> Outcome {
        self.remove_drill()?;

        let mut check = volumes[0].plan.drill.check.as_deref();
        let mut report = None;
        for owner in self.owners(&volumes[0])? {
            let outcome = self.try_out(volumes, &owner, check.take(), guard);
            let removed = self.remove_drill();
            report = Some(outcome?);
            removed?;
        }
        let report = report.ok_or_else(|| {
            failure("no current container of its own service writes to it; start that service, or finish its update")
        })?;
        self.note_result(&volumes[0], &report, true, guard)?;
        Ok(report)
    }

    /// Stores the result of a drill beside the backup that it has `restored`.
    fn note_result(
        &self,
        of: &BackupTarget,
        restored: &Report,
        has_passed: bool,
        guard: &JobGuard,
    ) -> Result<(), Failure> {
        for backup in &restored.backups {
            let backup_id = backup.id.clone();
            self.run_job(
                of,
                Action::NoteDrill {
                    backup_id,
                    has_passed,
                },
                guard,
            )?;
        }
        Ok(())
    }

    fn try_out(
        &self,
        volumes: &[BackupTarget],
        original: &Container,
        check: Option<&str>,
        guard: &JobGuard,
    ) -> Outcome {
        let first = &volumes[0];
        let timeout = first.plan.drill.timeout.unwrap_or(DEFAULT_TIMEOUT);
        let mut spec = self.isolated_copy(&original.record, volumes)?;
        add_own_names(&mut spec.container, original);
        if original.has_completed() {
            if check.is_none() {
                return Err(failure(
                    "only a job writes to it, which would end at once; give the drill a `check`",
                ));
            }
            replace_by_idle_shell(&mut spec.container);
        }
        spec.container.labels = BTreeMap::from([(LABEL.to_owned(), first.volume.name.clone())]);
        let copy = Containers::new(self.base).create(&spec)?;

        let mut report = self.fill_copy(first, &original.record, &copy.record, guard)?;
        for other in &volumes[1..] {
            if scratch_for(&other.volume, &original.record, &copy.record).is_some() {
                self.fill_copy(other, &original.record, &copy.record, guard)?;
            }
        }
        let trial = Trial {
            base: self.base,
            id: copy.id(),
            guard,
            began: Instant::now(),
            timeout,
        };
        trial.renew_lease()?;
        Containers::new(self.base).start(copy.id(), Stdio::Detached)?;

        let caveat = self.caveat(first, &report)?;
        let Err(mut failed) = trial.pass(check) else {
            // The restore has warned of an earlier drill, which this one replaces.
            report.warnings = Vec::from_iter(caveat);
            let health = original.record.health.as_ref();
            if first.plan.drill.check.is_none() && health.and_then(HealthCheck::command).is_none() {
                report.warnings.push(format!(
                    "the drill has only shown that the container runs for {SETTLE_TIME:?}; give it a `check` that reads the data"
                ));
            }
            return Ok(report);
        };

        if failed.cause != Cause::Cancelled {
            let unnoted = self.note_result(first, &report, false, guard).err();
            let unnoted =
                unnoted.map(|why| format!("that can't be noted beside the backup: {why}"));
            for addition in caveat.into_iter().chain(unnoted) {
                failed.message += &format!("; {addition}");
            }
        }
        Err(failed)
    }

    /// Says what a drill can't show, if the volume has had a deployment since the restored backup.
    fn caveat(&self, of: &BackupTarget, restored: &Report) -> Result<Option<String>> {
        let current = Copies::new(self.base).provenance(&of.volume)?;
        let saved = restored
            .backups
            .last()
            .and_then(|backup| backup.provenance.as_ref());

        Ok(match (saved, current) {
            (Some(saved), Some(current)) if saved.deployed_at != current.deployed_at => {
                Some(format!(
                    "the backup is from deployment {saved}, and a drill runs no later migration; to try today's data, run `minictl volume backup {}` first",
                    of.volume.name
                ))
            }
            _ => None,
        })
    }

    /// Returns the request for a container that runs the same program, but can't reach anything.
    fn isolated_copy(&self, original: &Record, restored: &[BackupTarget]) -> Result<RunSpec> {
        let directory = self.base.layout.drill();
        private_directory(&directory).map_err(Error::io("make", &directory))?;
        // The configuration of a container is written beside its secret variables.
        let secret_env = original.spec.secret_env.as_ref().map(|theirs| {
            let path = directory.join("variables.json");
            let variables = json::read_text(theirs)?.ok_or_else(|| {
                Error::Refused("its task has ended, so its secrets are gone".to_owned())
            })?;
            json::write_bytes(&path, variables.as_bytes(), Durable::No).map(|()| path)
        });
        let restored_part = |mount: &Mount| {
            let mut parts = restored.iter().flat_map(BackupTarget::parts);
            parts.find_map(|(_, volume)| volume.part_in(mount))
        };
        let mut mounts = Vec::new();
        for mount in &original.mounts {
            let part = restored_part(mount);
            // An empty volume can't stand for a file, such as the settings of a stack's service.
            let mount = Mount {
                read_only: mount.read_only || (part.is_none() && self.is_file_of_volume(mount)?),
                ..mount.clone()
            };
            mounts.extend(isolated_mount(original, &mount, part));
        }

        // It has the start period of a real restore, but is asked more often.
        let health = original.health.clone().map(|check| HealthCheck {
            start_interval: Some(Duration::from_millis(500)),
            ..check
        });
        // A name that the image has without a value would get that of this process.
        let mut env = original.process.env.clone();
        env.retain(|variable| variable.contains('='));
        let theirs = original.spec.container.clone();
        Ok(RunSpec {
            container: ContainerConfig {
                image: original.image_id.clone(),
                env,
                mounts,
                health: health
                    .filter(|check| check.command().is_some())
                    .or(theirs.health.clone()),
                privileged: false,
                devices: Vec::new(),
                sysctls: Vec::new(),
                pid: Default::default(),
                ipc: Default::default(),
                log: Default::default(),
                discard_logs: false,
                ..theirs
            },
            name: Some(NAME.to_owned()),
            pull: PullPolicy::Never,
            networks: vec![NetworkAttach::None],
            secret_env: secret_env.transpose()?,
            lease_file: Some(directory.join("lease")),
            userns: original.spec.userns,
            runtime: original.spec.runtime.clone(),
            ..RunSpec::default()
        })
    }

    fn is_file_of_volume(&self, mount: &Mount) -> Result<bool> {
        let (MountKind::Volume { name, .. }, Some(subpath)) = (&mount.kind, &mount.subpath) else {
            return Ok(false);
        };
        let volume = Volumes::new(self.base).get(name)?;
        Ok(matches!(volume.folder, Some(Folder::File(_))) || volume.path.join(subpath).is_file())
    }

    /// Restores the last backup of a volume into the scratch volumes that stand for its parts.
    fn fill_copy(
        &self,
        of: &BackupTarget,
        original: &Record,
        copy: &Record,
        guard: &JobGuard,
    ) -> Outcome {
        let mut targets = Vec::new();
        for (path, volume) in of.parts() {
            if let Some(name) = scratch_for(volume, original, copy) {
                let parent = Copies::new(self.base)
                    .directory_of(&Volumes::new(self.base).get(name)?, &Place::Live)?;
                crash::mark(&parent)?;
                targets.push(directory(path, parent));
            }
        }
        let request = Restore {
            wanted: BackupSelector::Latest,
            targets,
            ignores_mounts: false,
        };
        self.run_job(of, Action::Restore(request), guard)
    }
}

/// Lets a copy find itself by the names that the original has in its network.
fn add_own_names(copy: &mut ContainerConfig, original: &Container) {
    let hostname = copy.hostname.get_or_insert_with(|| NAME.to_owned()).clone();
    let service = original.own_label(COMPOSE_SERVICE_LABEL).or_else(|| {
        let full_name = original.own_label(SERVICE_NAME_LABEL)?;
        let stack = original.own_label(STACK_LABEL)?;
        full_name.strip_prefix(stack)?.strip_prefix('/')
    });

    for name in [Some(hostname.as_str()), service].into_iter().flatten() {
        copy.extra_hosts.push(ExtraHost {
            name: name.to_owned(),
            address: None,
        });
    }
    // Without a network, there is no gateway either.
    for host in &mut copy.extra_hosts {
        host.address.get_or_insert(Ipv4Addr::LOCALHOST.into());
    }
}

/// Makes the copy of a job wait for the check, which has nowhere to run once the job has ended.
fn replace_by_idle_shell(copy: &mut ContainerConfig) {
    copy.entrypoint = Some(vec!["/bin/sh".to_owned(), "-c".to_owned()]);
    copy.command = vec!["while sleep 1; do :; done".to_owned()];
    copy.health = Some(HealthCheck {
        test: vec!["NONE".to_owned()],
        ..HealthCheck::default()
    });
}

/// Replaces a mount by one through which nothing of the host can be changed; `None` leaves it out.
/// If it shows a volume that is restored, `restored_part` says which part.
fn isolated_mount(
    original: &Record,
    mount: &Mount,
    restored_part: Option<PathBuf>,
) -> Option<MountSpec> {
    let volume = |name, nocopy| MountSource::Volume {
        name,
        nocopy,
        made: VolumeSpec::default(),
    };
    let mut isolated = MountSpec {
        source: volume(None, false),
        target: mount.target.clone(),
        read_only: mount.read_only,
        propagation: None,
        subpath: None,
    };
    match &mount.kind {
        MountKind::Tmpfs { .. } => {
            let mut requested = original.spec.container.mounts.iter();
            return requested.find(|one| one.target == mount.target).cloned();
        }
        MountKind::Image { name, id } => {
            isolated.source = MountSource::Image {
                name: name.clone(),
                id: Some(id.clone()),
            };
            isolated.subpath.clone_from(&mount.subpath);
        }
        MountKind::Volume { name, .. } if mount.read_only => {
            isolated.source = volume(Some(name.clone()), true);
            isolated.subpath.clone_from(&mount.subpath);
        }
        _ if restored_part.is_some() && !mount.read_only => {
            isolated.source = volume(None, true);
            isolated.subpath = restored_part.filter(|part| !part.as_os_str().is_empty());
        }
        MountKind::Volume { .. } => {}
        // A read-only mount would not keep it from using a socket or a device.
        MountKind::Bind { source, .. } if !source.is_file() && !is_plain_directory(source) => {
            return None;
        }
        MountKind::Bind { source, recursive } if mount.read_only || source.is_file() => {
            isolated.read_only = true;
            isolated.source = MountSource::Bind {
                source: source.clone(),
                create: false,
                recursive: *recursive,
            };
        }
        MountKind::Bind { .. } => {}
    }
    Some(isolated)
}

fn is_plain_directory(path: &Path) -> bool {
    path.is_dir() && !is_system_path(path)
}

/// Returns the name of the volume that the copy has in place of one that the original writes to.
fn scratch_for<'a>(volume: &Volume, original: &Record, copy: &'a Record) -> Option<&'a str> {
    let mut mounts = original.mounts.iter();
    let theirs = mounts.find(|mount| !mount.read_only && volume.part_in(mount).is_some())?;
    let ours = copy
        .mounts
        .iter()
        .find(|mount| mount.target == theirs.target)?;
    match &ours.kind {
        MountKind::Volume { name, anonymous } if *anonymous => Some(name),
        _ => None,
    }
}

fn failure(message: impl Into<String>) -> Failure {
    Failure::new(Cause::Other, message)
}

/// The running container of a drill.
struct Trial<'a> {
    base: &'a Base,
    id: &'a str,
    guard: &'a JobGuard,
    began: Instant,
    timeout: Duration,
}

impl Trial<'_> {
    /// Waits until it is healthy, and then runs the `check`.
    fn pass(&self, check: Option<&str>) -> Result<(), Failure> {
        let has_health_check = loop {
            let container = self.tick("become healthy")?;
            let health = container.record.health.as_ref();
            let status = container.state.health.map(|health| health.status);
            if health.and_then(HealthCheck::command).is_none() {
                if check.is_some() || self.began.elapsed() > SETTLE_TIME {
                    break false;
                }
            } else if status == Some(HealthStatus::Healthy) {
                break true;
            } else if status == Some(HealthStatus::Unhealthy) {
                let last_words = self.last_words();
                return Err(failure(format!("its container is unhealthy{last_words}")));
            }
        };
        let Some(check) = check else {
            return Ok(());
        };
        while let Some(why) = self.run_check(check)? {
            // Without a health check, nothing says when the program is ready.
            let max_wait = MIN_UNCHECKED_UPTIME.min(self.timeout / 2);
            if has_health_check || self.began.elapsed() > max_wait {
                return Err(failure(format!("its check has failed {why}")));
            }
            std::thread::sleep(5 * POLL_INTERVAL);
        }
        Ok(())
    }

    /// Returns why the check has failed; `None` if it has passed.
    fn run_check(&self, script: &str) -> Result<Option<String>, Failure> {
        self.tick("pass its check")?;
        let spec = ExecSpec {
            command: ["/bin/sh", "-c", script].map(str::to_owned).into(),
            ..ExecSpec::default()
        };
        let mut command = Containers::new(self.base).exec_command(self.id, &spec)?;
        command
            .stdin(Stream::null())
            .stdout(Stream::null())
            .stderr(Stream::piped());
        let child = command
            .spawn()
            .map_err(Error::io("run the check in", NAME))?;
        // If we give up, it ends with the container.
        let waiting = std::thread::spawn(move || sys::program::finish(child));
        while !waiting.is_finished() {
            self.tick("pass its check")?;
        }
        let output = waiting.join().expect("waiting doesn't panic");
        let output = output.map_err(Error::io("run the check in", NAME))?;
        let said = String::from_utf8_lossy(&output.stderr);
        let said = said.trim().lines().last().unwrap_or_default();
        let why = format!("({}) {said:.300}", output.status);
        Ok((!output.status.success()).then(|| why.trim_end().to_owned()))
    }

    /// Waits a moment. Fails if the container has ended, or is out of time to reach its `goal`.
    fn tick(&self, goal: &str) -> Result<Container, Failure> {
        self.guard.check()?;
        self.renew_lease()?;
        std::thread::sleep(POLL_INTERVAL);
        let container = Containers::new(self.base).get(self.id)?;
        let what = if !container.is_alive() {
            let code = container.state.exit_code.unwrap_or(-1);
            format!("has exited with code {code}")
        } else if self.began.elapsed() > self.timeout {
            format!("did not {goal} within {:?}", self.timeout)
        } else {
            return Ok(container);
        };
        let last_words = self.last_words();
        Err(failure(format!("its container {what}{last_words}")))
    }

    fn renew_lease(&self) -> Result<()> {
        let path = self.base.layout.drill().join("lease");
        sys::lease::write(&path, sys::lease::now() + LEASE_TIME).map_err(Error::io("write", &path))
    }

    fn last_words(&self) -> String {
        let options = LogOptions {
            tail: Some(1),
            ..LogOptions::default()
        };
        let mut text = String::new();
        // The failure is reported without it if the log can't be read.
        let _ = Logs::new(self.base).read(self.id, &options, &mut |entry| {
            text = format!(": {:.300}", String::from_utf8_lossy(entry.bytes).trim());
            true
        });
        text
    }
}
