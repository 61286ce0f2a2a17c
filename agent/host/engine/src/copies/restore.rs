//! Fetches the files that a restore puts in place of those of some volumes.

use mirror::{Mirror, Pass};
use safeguards::backup::{Action, BackupSelector, Report};
use safeguards::provenance::Provenance;
use spec::Timestamp;
use sys::files::Durable;

use super::backup::{BackupTarget, JobGuard, NestedVolume, directory};
use super::capture::Capture;
use super::store::{CopyInfo, DATA, Draft, Place, RECORD, refusal, sync_file_system, write_info};
use crate::copies::handle::{Backups, Copies};
use crate::error::{Error, Result};
use crate::state::json;
use crate::volume::{Volume, crash};

/// The volumes that are restored, and where their files come from.
pub enum Restore {
    /// The files come from this host.
    Copies {
        /// The volumes that get the files.
        targets: Vec<Volume>,
        /// The volume that has the files for each target. It may be the target itself.
        sources: Vec<Volume>,
        /// A snapshot, the replica, or the live volumes as they are now.
        place: Place,
    },
    /// The files come from backups of the same instant.
    Backups {
        /// One download for each volume, without the nested ones.
        downloads: Vec<Download>,
        /// The backup of the first one. With [`BackupSelector::OfWriter`], each gets its own last
        /// one, because their schedules may differ.
        wanted: BackupSelector,
        /// Whether a backup may have been made with other nested volumes.
        ignores_mounts: bool,
    },
}

/// The restore of one backup.
pub struct Download {
    /// The volume whose backups are used.
    pub source: BackupTarget,
    /// The volume that gets the files. It may be the same one.
    pub target: Volume,
    /// Its nested volumes, which get those that belong there.
    pub nested: Vec<NestedVolume>,
}

/// What the files of a restore show.
pub struct RestoredData {
    /// The instant; of several, the earliest.
    pub taken_at: Timestamp,
    /// The backup of each [`Download`], with what its drills say against it as a warning.
    pub reports: Vec<Report>,
}

/// The fetched files of each volume, with their provenance.
type Drafts = Vec<(Draft, Option<Provenance>)>;

impl Download {
    /// Restores a volume from its own backups.
    pub fn in_place(source: BackupTarget) -> Download {
        Download {
            target: source.volume.clone(),
            nested: source.nested.clone(),
            source,
        }
    }
}

impl Restore {
    /// Returns all volumes that get other files.
    pub fn volumes(&self) -> Vec<Volume> {
        match self {
            Restore::Copies { targets, .. } => targets.clone(),
            Restore::Backups { downloads, .. } => {
                let mut volumes = Vec::new();
                for download in downloads {
                    volumes.push(download.target.clone());
                    volumes.extend(download.nested.iter().map(|nested| nested.volume.clone()));
                }
                volumes
            }
        }
    }
}

impl Copies<'_> {
    /// Returns a draft for each of [`Restore::volumes`].
    pub(super) fn fetch(&self, restore: &Restore) -> Result<(Vec<Draft>, RestoredData)> {
        let mut reports = Vec::new();
        let (drafts, taken_at) = match restore {
            Restore::Copies {
                targets,
                sources,
                place: Place::Live,
            } => self.copy_live(targets, sources)?,
            Restore::Copies {
                targets,
                sources,
                place,
            } => self.copy_snapshots(targets, sources, place)?,
            Restore::Backups {
                downloads,
                wanted,
                ignores_mounts,
            } => {
                let drafts;
                (drafts, reports) = self.download(downloads, wanted, *ignores_mounts)?;
                let backups = reports.iter().flat_map(|report| &report.backups);
                let instants = backups.map(|backup| backup.taken_at);
                (drafts, instants.min().unwrap_or_default())
            }
        };
        let mut described = Vec::new();
        for (draft, provenance) in drafts {
            let info = CopyInfo {
                taken_at: Some(taken_at),
                provenance,
                ..CopyInfo::default()
            };
            write_info(&draft.directory, &info)?;
            crash::mark(&draft.directory)?;
            described.push(draft);
        }
        Ok((described, RestoredData { taken_at, reports }))
    }

    fn copy_live(&self, targets: &[Volume], sources: &[Volume]) -> Result<(Drafts, Timestamp)> {
        let mut capture = Capture::new(*self, sources.to_vec())?;
        let taken = capture.take(*self, None)?;
        let drafts: Vec<Draft> = capture.copies.into_iter().map(|(draft, _)| draft).collect();
        for (target, draft) in targets.iter().zip(&drafts) {
            if target.is_stored_elsewhere() {
                let why = "it has driver options, so its files are stored elsewhere";
                return Err(refusal("restore", target, why));
            }
            json::write(&draft.directory.join(RECORD), target, Durable::No)?;
        }
        sync_file_system(&self.base.layout.volumes())?;
        let provenances = sources
            .iter()
            .map(|source| capture.provenances.remove(&source.id()));
        Ok((drafts.into_iter().zip(provenances).collect(), taken.at))
    }

    fn copy_snapshots(
        &self,
        targets: &[Volume],
        sources: &[Volume],
        place: &Place,
    ) -> Result<(Drafts, Timestamp)> {
        let mut drafts = Vec::new();
        let mut instant = None;
        for (target, source) in targets.iter().zip(sources) {
            let draft = Draft::new(self.base, target)?;
            let mut copy = self
                .open_copies(std::slice::from_ref(source), place)?
                .remove(0);
            copy.require_intact(self.base, source)?;
            if *instant.get_or_insert(copy.info.taken_at) != copy.info.taken_at {
                let why = "it has no copy from the same instant as the other volumes of its service; restore each with --only";
                return Err(refusal("restore", source, why));
            }
            let copied = Mirror::new(draft.data()).update(&copy.directory.join(DATA), Pass::Last);
            copied.map_err(Error::io("restore volume", &target.name))?;
            sync_file_system(&draft.directory)?;
            drafts.push((draft, copy.info.provenance));
        }
        Ok((drafts, instant.flatten().unwrap_or_default()))
    }

    fn download(
        &self,
        downloads: &[Download],
        wanted: &BackupSelector,
        ignores_mounts: bool,
    ) -> Result<(Drafts, Vec<Report>)> {
        let mut drafts = Vec::new();
        let mut reports: Vec<Report> = Vec::new();
        for download in downloads {
            let nested = download.nested.iter();
            let nested = nested.map(|nested| (nested.path.as_path(), &nested.volume));
            let mut targets = Vec::new();
            let mut parts = Vec::new();
            for (path, volume) in std::iter::once(("".as_ref(), &download.target)).chain(nested) {
                let draft = Draft::new(self.base, volume)?;
                targets.push(directory(path, draft.directory.clone()));
                parts.push(draft);
            }
            let request = safeguards::backup::Restore {
                wanted: match reports.first().and_then(|report| report.backups.first()) {
                    Some(first) if *wanted != BackupSelector::OfWriter => {
                        BackupSelector::Instant(first.taken_at)
                    }
                    _ => wanted.clone(),
                },
                targets,
                ignores_mounts,
            };
            let source = &download.source;
            let report = Backups::new(self.base)
                .run_job(source, Action::Restore(request), &JobGuard::default())
                .map_err(|failure| Error::Backup {
                    volume_id: source.volume.id(),
                    failure,
                })?;
            let provenance = report
                .backups
                .last()
                .and_then(|backup| backup.provenance.as_ref());
            drafts.extend(parts.into_iter().map(|draft| (draft, provenance.cloned())));
            reports.push(report);
        }
        Ok((drafts, reports))
    }
}
