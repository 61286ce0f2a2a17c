//! Makes, lists and reads back the backups of volumes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use safeguards::backup::{Action, Failure, Outcome, Report, SafetyOverride, SaveRequest};
use safeguards::provenance::Provenance;
use spec::mount::is_system_path;
use sys::error::chain;

use super::job::{BackupTarget, Cancellation, JobGuard, POLL_INTERVAL, directory};
use crate::container::Containers;
use crate::copies::capture::{Capture, CaptureTiming};
use crate::copies::handle::{Backups, Copies};
use crate::copies::store::{Place, now, refusal};
use crate::error::{Error, ErrorKind, Result};
use crate::record::{MountKind, Record};
use crate::state::lock::Lock;
use crate::volume::{Volume, Volumes};

/// The result of backing up some volumes.
pub struct BackupResults {
    /// The outcomes, one for each volume.
    pub outcomes: Vec<Outcome>,
    /// How long containers were frozen.
    pub paused: Duration,
}

/// The files of some volumes, which show one instant and don't change.
struct FrozenCopy {
    taken: CaptureTiming,
    /// The ID of each volume, and the directory that has its `_data`.
    directories: Vec<(String, PathBuf)>,
    provenances: BTreeMap<String, Provenance>,
    _capture: Option<Capture>,
    _locks: Vec<Lock>,
}

impl Backups<'_> {
    /// Backs up volumes as they are at one instant. Each has an outcome of its own. A
    /// `safety_override` is about the first one.
    ///
    /// A `lent` capture that has all the volumes is used in place of a new one, which saves its
    /// room on the disk. It is dropped if the disk fails.
    pub fn back_up(
        &self,
        volumes: &[BackupTarget],
        safety_override: Option<SafetyOverride>,
        lent: &mut Option<Capture>,
        cancellation: &Cancellation,
    ) -> BackupResults {
        self.upload(volumes, safety_override, lent, cancellation)
            .unwrap_or_else(|failure| BackupResults {
                outcomes: vec![Err(failure); volumes.len()],
                paused: Duration::ZERO,
            })
    }

    /// Copies and uploads the volumes. An error concerns all of them.
    fn upload(
        &self,
        volumes: &[BackupTarget],
        safety_override: Option<SafetyOverride>,
        lent: &mut Option<Capture>,
        cancellation: &Cancellation,
    ) -> Result<BackupResults, Failure> {
        let guard = JobGuard::wait(self.base, volumes, cancellation)?;
        let override_of = |index| safety_override.filter(|_| index == 0);

        // Containers are not frozen again and again for a destination that is still unusable.
        let mut outcomes = vec![Ok(Report::default()); volumes.len()];
        for (index, target) in volumes.iter().enumerate() {
            if target.history.failure.is_some() {
                outcomes[index] = self.run_job(target, Action::Probe(override_of(index)), &guard);
            }
        }
        if outcomes.iter().all(Result::is_err) {
            return Ok(BackupResults {
                outcomes,
                paused: Duration::ZERO,
            });
        }

        let _copies = self.wait_for_others(&guard)?;
        guard.check()?;
        let frozen = self.freeze(volumes, lent)?;

        for (index, target) in volumes.iter().enumerate() {
            if outcomes[index].is_ok() {
                outcomes[index] = self.save(target, &frozen, override_of(index), &guard);
            }
        }
        Ok(BackupResults {
            outcomes,
            paused: frozen.taken.paused,
        })
    }

    /// Backups run one at a time, so that the disk holds one set of copies. But a slow store must
    /// not keep all others from getting theirs, so the wait is limited.
    fn wait_for_others(&self, guard: &JobGuard) -> Result<Option<sys::lock::Lock>> {
        const QUEUE_TIMEOUT: Duration = Duration::from_secs(15 * 60);
        let path = self.base.layout.backup_lock();
        let began = Instant::now();
        loop {
            let lock = sys::lock::open(&path).and_then(sys::lock::Lock::attempt);
            let lock = lock.map_err(Error::io("lock", &path))?;
            if lock.is_some() || began.elapsed() > QUEUE_TIMEOUT || guard.check().is_err() {
                return Ok(lock);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn freeze(&self, targets: &[BackupTarget], lent: &mut Option<Capture>) -> Result<FrozenCopy> {
        let parts = targets.iter().flat_map(BackupTarget::parts);
        let volumes: Vec<Volume> = parts.map(|(_, volume)| volume.clone()).collect();
        for volume in &volumes {
            Volumes::new(self.base).refuse_held("back up", &volume.name)?;
        }

        let captured = match lent.as_mut().filter(|capture| capture.has_all(&volumes)) {
            Some(capture) => self.take_capture(capture),
            None => {
                Capture::new(Copies::new(self.base), volumes.clone()).and_then(|mut capture| {
                    let mut frozen = self.take_capture(&mut capture)?;
                    frozen._capture = Some(capture);
                    Ok(frozen)
                })
            }
        };

        match captured {
            Err(error) if error.kind() == ErrorKind::Environment => {
                let has_room = Copies::new(self.base).has_room_for_copies();
                lent.take();

                // The files of a directory are not where a backup looks for those of a volume.
                let is_elsewhere = |volume: &Volume| {
                    volume.directory().is_some()
                        || matches!(
                            Copies::new(self.base).folder_of(volume),
                            Ok(Some(_)) | Err(_)
                        )
                };
                if has_room || volumes.iter().any(is_elsewhere) {
                    return Err(error);
                }
                self.keep_stopped(&volumes, &error)
            }
            captured => captured,
        }
    }

    fn take_capture(&self, capture: &mut Capture) -> Result<FrozenCopy> {
        Ok(FrozenCopy {
            taken: capture.take(Copies::new(self.base), None)?,
            directories: capture.directories(),
            provenances: capture.provenances.clone(),
            _capture: None,
            _locks: Vec::new(),
        })
    }

    /// Keeps the containers of volumes stopped, and fails if one runs. Without a copy, the files
    /// only show one instant if nothing writes to them.
    fn keep_stopped(&self, volumes: &[Volume], cause: &Error) -> Result<FrozenCopy> {
        let (locks, running) = Copies::new(self.base).block_starts(volumes)?;
        let names: Vec<String> = running.into_iter().map(|record| record.name).collect();
        if !names.is_empty() {
            let why = format!(
                "its disk takes no copy of it ({}); make room, or run `minictl stop {}` to back it up without one",
                chain(cause),
                names.join(" ")
            );
            return Err(refusal("back up", &volumes[0], why));
        }

        let live = |volume: &Volume| {
            Ok((
                volume.id(),
                Copies::new(self.base).directory_of(volume, &Place::Live)?,
            ))
        };
        Ok(FrozenCopy {
            taken: CaptureTiming {
                at: now(),
                ..CaptureTiming::default()
            },
            directories: volumes.iter().map(live).collect::<Result<_>>()?,
            provenances: Copies::new(self.base).provenances(volumes)?,
            _capture: None,
            _locks: locks,
        })
    }

    fn save(
        &self,
        of: &BackupTarget,
        frozen: &FrozenCopy,
        safety_override: Option<SafetyOverride>,
        guard: &JobGuard,
    ) -> Outcome {
        let source = |(path, volume): (_, &Volume)| {
            let found = frozen.directories.iter().find(|(id, _)| *id == volume.id());
            directory(path, found.expect("every part is held still").1.clone())
        };
        let request = SaveRequest {
            sources: of.parts().map(source).collect(),
            taken_at: frozen.taken.at,
            provenance: frozen.provenances.get(&of.volume.id()).cloned(),
            safety_override,
        };
        self.run_job(of, Action::Save(request), guard)
    }

    /// Names the mounts to which the containers of a `group` write, and that its backups lack.
    pub fn left_out_of(&self, group: &[BackupTarget]) -> Result<Vec<String>> {
        let volumes: Vec<&Volume> = group
            .iter()
            .flat_map(BackupTarget::parts)
            .map(|(_, volume)| volume)
            .collect();
        let is_writer = |record: &Record| volumes.iter().any(|volume| volume.is_written_by(record));

        let mut warnings = Vec::new();
        for container in Containers::new(self.base).list_where(is_writer)? {
            for mount in container
                .record
                .mounts
                .iter()
                .filter(|mount| !mount.read_only)
            {
                let has_data = match &mount.kind {
                    MountKind::Volume { .. } => true,
                    MountKind::Bind { source, .. } => source.is_dir() && !is_system_path(source),
                    MountKind::Tmpfs { .. } | MountKind::Image { .. } => false,
                };
                if has_data && volumes.iter().all(|volume| volume.part_in(mount).is_none()) {
                    warnings.push(format!(
                        "this backup lacks what container {} writes to {}; to include that, mount a named volume there",
                        container.name(),
                        mount.target.display()
                    ));
                }
            }
        }
        Ok(warnings)
    }

    /// Lists the backups of all volumes that have had the name of this one.
    pub fn list(&self, of: &BackupTarget) -> Outcome {
        self.run_job(of, Action::List, &JobGuard::default())
    }

    /// Finds out whether a backup could be made, without making one.
    pub fn probe(&self, of: &BackupTarget) -> Outcome {
        self.run_job(of, Action::Probe(None), &JobGuard::default())
    }

    /// Checks that all backups of a volume are complete, and reads some
    /// [parts](safeguards::backup::PARTS) of their data.
    pub fn read_back(
        &self,
        of: &BackupTarget,
        parts: Vec<u32>,
        cancellation: &Cancellation,
    ) -> Outcome {
        let guard = JobGuard::wait(self.base, std::slice::from_ref(of), cancellation)?;
        self.run_job(of, Action::ReadBack(parts), &guard)
    }
}
