//! Where copies are, and what is known about them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use safeguards::lineage::Lineage;
use safeguards::provenance::Provenance;
use serde::{Deserialize, Serialize};
use spec::Timestamp;
use sys::files::Durable;

use crate::base::Base;
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::host::disk::Disk;
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::folder::Folder;
use crate::volume::{self, Volume, Volumes};

pub(super) const DATA: &str = "_data";
pub(super) const RECORD: &str = "volume.json";
pub(super) const INFO: &str = "copy.json";
/// Takes the place of [`INFO`] once the journal of a replica has been applied.
pub(super) const NEXT_INFO: &str = "next.json";

/// The role of a directory with the files of a volume.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// It is the volume that containers mount.
    Live,
    /// It follows the volume of another host.
    Replica,
    /// It is the snapshot with this name.
    Snapshot(String),
    /// The operation with this ID is about to make it the volume.
    Staged(String),
}

impl Place {
    fn of(directory: &str) -> Option<Place> {
        let mut parts = directory.splitn(3, '-');
        match (parts.next()?, parts.nth(1)) {
            ("_replica", None) => Some(Place::Replica),
            ("_snapshot", Some(name)) => Some(Place::Snapshot(name.to_owned())),
            ("_staged", Some(operation)) => Some(Place::Staged(operation.to_owned())),
            _ => spec::mount::volume_name(directory)
                .ok()
                .map(|_| Place::Live),
        }
    }
}

/// Why a copy exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// A person has asked for it, or for a move.
    #[default]
    Requested,
    /// The volume is replicated.
    Replicated,
    /// It was the volume until a restore.
    Replaced,
    /// It was the volume or a replica, and has changes that the volume lacks.
    Diverged,
}

/// What is known about a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyInfo {
    /// The instant that it shows; `None` if it is incomplete or damaged.
    #[serde(rename = "taken_ms")]
    pub taken_at: Option<Timestamp>,
    /// The reason why the copy exists.
    pub origin: Origin,
    /// The IDs of all volumes that were copied at that instant, or of a live volume, would be.
    pub group: Vec<String>,
    /// Whether its files were found not to match its checksum.
    pub damaged: bool,
    /// The generation that its volume had at that instant.
    pub generation: u64,
    /// The generation of a live volume: the number of the move, failover or restore by which a
    /// cluster has made these files the volume.
    pub live_generation: u64,
    /// The history of these files; empty if they are incomplete.
    pub lineage: Lineage,
    /// The deployment that these files belong to, if that is known.
    pub provenance: Option<Provenance>,
    pub(super) checksum: Option<String>,
    /// When its files were last compared with the checksum.
    #[serde(rename = "verified_ms")]
    pub(super) verified_at: Timestamp,
    /// The operation that has made it the volume.
    pub(super) operation: String,
}

impl CopyInfo {
    /// Describes a copy without a checksum.
    pub(super) fn of(taken_at: Timestamp, origin: Origin, group: Vec<String>) -> CopyInfo {
        CopyInfo {
            taken_at: Some(taken_at),
            origin,
            group,
            ..CopyInfo::default()
        }
    }

    /// Returns this description with the generation, lineage and provenance of a live volume.
    pub(super) fn continuing(self, live: &CopyInfo) -> CopyInfo {
        CopyInfo {
            live_generation: live.live_generation,
            lineage: live.lineage.clone(),
            provenance: live.provenance.clone(),
            ..self
        }
    }
}

/// A volume of this host, or a copy of any volume.
#[derive(Clone, Debug)]
pub struct StoredCopy {
    /// The volume, with the path of these files.
    pub volume: Volume,
    /// The role of these files: the live volume, or a kind of copy.
    pub place: Place,
    /// What is known about the copy. For a live volume, its instant and origin mean nothing.
    pub info: CopyInfo,
}

impl Copies<'_> {
    /// Lists all volumes and copies with a readable record.
    pub fn list(&self) -> Result<Vec<StoredCopy>> {
        let volumes = self.base.layout.volumes();
        // Renames take it too, so that none is seen half done.
        let _guard = Lock::wait(&volumes)?;
        let mut copies = Vec::new();
        for name in json::names(&volumes)? {
            let directory = volumes.join(&name);
            if let Some(place) = Place::of(&name).filter(|_| directory.is_dir())
                && let Some(mut volume) = undamaged(json::read::<Volume>(&directory.join(RECORD)))?
            {
                volume.path = directory.join(DATA);
                if place == Place::Live {
                    volume.name = name;
                    volume = volume.located(directory.join(DATA));
                }
                let info = self
                    .committed_update(&directory)?
                    .map_or_else(|| read_info(&directory), Ok)?;
                copies.push(StoredCopy {
                    volume,
                    place,
                    info,
                });
            }
        }
        Ok(copies)
    }

    /// Deletes a copy, if it exists. A live volume is only deleted if no container uses it.
    pub fn remove(&self, volume: &Volume, place: &Place) -> Result<()> {
        if *place == Place::Live {
            return self.live(volume)?.map_or(Ok(()), |live| {
                Volumes::new(self.base).remove(&live.name, true)
            });
        }
        let directory = self.directory_of(volume, place)?;
        Lock::wait(&directory)?.map_or(Ok(()), |_lock| self.discard(&directory))
    }

    /// This very volume, and not another one with its name.
    pub(super) fn live(&self, volume: &Volume) -> Result<Option<Volume>> {
        Ok(volume::get(&self.base.layout.volumes(), &volume.name)?
            .filter(|live| live.id() == volume.id()))
    }

    /// Returns the folder of a project in which this host has the files of a volume, if any.
    pub(super) fn folder_of(&self, volume: &Volume) -> Result<Option<Folder>> {
        Ok(self.live(volume)?.and_then(|live| live.folder))
    }

    /// Refuses invalid names, which may have come from another host.
    pub(super) fn directory_of(&self, volume: &Volume, place: &Place) -> Result<PathBuf> {
        let checked = |name: &str| {
            spec::mount::volume_name(name).map_err(|_| {
            Error::Invalid(format!("invalid name {name:?}: use letters, digits and _ . -, and begin with a letter or a digit"))
        })
        };
        let name = checked(&volume.name)?;
        let id = volume.id();
        Ok(self.base.layout.volumes().join(match place {
            Place::Live => name,
            Place::Replica => replica_name(&id),
            Place::Snapshot(name) => volume::snapshot_directory(&id, &checked(name)?),
            Place::Staged(operation) => format!("_staged-{id}-{}", checked(operation)?),
        }))
    }

    /// What a replica shows once its journal is applied. An update is committed when every volume
    /// of its group has its journal, so that all of them always show the same instant.
    pub(super) fn committed_update(&self, directory: &Path) -> Result<Option<CopyInfo>> {
        let Some(next) = undamaged(json::read::<CopyInfo>(&directory.join(NEXT_INFO)))? else {
            return Ok(None);
        };
        let is_being_applied = !directory.join(INFO).exists();
        for id in next.group.iter().filter(|_| !is_being_applied) {
            let other = self.base.layout.volumes().join(replica_name(id));
            let info = undamaged(json::read(&other.join(NEXT_INFO)))?
                .map_or_else(|| read_info(&other), Ok)?;
            if info.taken_at != next.taken_at {
                return Ok(None);
            }
        }
        Ok(Some(next))
    }

    /// The directory for the indexes of copies: beside the volumes, or in memory if their disk is
    /// short of room or read-only. Data must be able to leave such a disk.
    pub(super) fn scratch(&self) -> PathBuf {
        if self.has_room_for_copies() {
            self.base.layout.volumes()
        } else {
            self.base.config.run_root.clone()
        }
    }

    /// Whether the disk of the volumes can be written to, and is not short of room.
    pub(super) fn has_room_for_copies(&self) -> bool {
        Disk::of(&self.base.layout.volumes()).is_some_and(|disk| disk.has_room())
    }

    /// Reads all files of a copy.
    pub(super) fn scan(&self, directory: &Path) -> Result<mirror::Index> {
        mirror::scan(&directory.join(DATA), &self.scratch()).map_err(Error::io("read", directory))
    }

    /// Renames a directory durably.
    pub(super) fn rename_copy(&self, from: &Path, to: &Path, flags: RenameFlags) -> Result<()> {
        let guard = Lock::wait(&self.base.layout.volumes())?;
        renameat_with(CWD, from, CWD, to, flags)
            .map_err(|errno| Error::io("create", to)(errno.into()))?;
        drop(guard);
        json::sync_parent(to)
    }

    /// Deletes a directory that the caller has locked. It loses its name first.
    pub(super) fn discard(&self, directory: &Path) -> Result<()> {
        let hidden = self
            .base
            .layout
            .volumes()
            .join(format!(".{}", crate::random_id()?));
        self.rename_copy(directory, &hidden, RenameFlags::NOREPLACE)?;
        json::remove_tree(&hidden)
    }
}

fn replica_name(id: &str) -> String {
    format!("_replica-{id}")
}

fn undamaged<T>(read: Result<Option<T>>) -> Result<Option<T>> {
    match read {
        Err(Error::Damaged { .. }) => Ok(None),
        other => other,
    }
}

/// A copy without a readable description counts as incomplete.
pub(super) fn read_info(directory: &Path) -> Result<CopyInfo> {
    Ok(undamaged(json::read(&directory.join(INFO)))?.unwrap_or_default())
}

pub(super) fn write_info(directory: &Path, info: &CopyInfo) -> Result<()> {
    json::write(&directory.join(INFO), info, Durable::Yes)
}

pub(super) fn sync_file_system(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|file| Ok(rustix::fs::syncfs(file)?))
        .map_err(Error::io("sync", path))
}

pub(super) fn now() -> Timestamp {
    jiff::Timestamp::now().into()
}

pub(super) fn refusal(operation: &'static str, volume: &Volume, why: impl Into<String>) -> Error {
    Error::State {
        operation,
        object: format!("volume {}", volume.name),
        why: why.into(),
    }
}

/// A copy that is being made. It is removed unless it is published.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) directory: PathBuf,
    _lock: Option<Lock>,
}

impl Draft {
    pub(super) fn new(base: &Base, volume: &Volume) -> Result<Draft> {
        if volume.is_stored_elsewhere() {
            return Err(refusal(
                "copy",
                volume,
                "it has driver options, so its files are stored elsewhere",
            ));
        }
        Volumes::new(base).sweep();
        let (directory, _lock) = volume::begin(&base.layout.volumes())?;
        let draft = Draft { directory, _lock };
        fs::create_dir(draft.data()).map_err(Error::io("create", draft.data()))?;
        json::write(&draft.directory.join(RECORD), volume, Durable::Yes)?;
        Ok(draft)
    }

    pub(super) fn data(&self) -> PathBuf {
        self.directory.join(DATA)
    }

    /// Gives it a name. The caller has synced its files, if `info` calls them complete.
    pub(super) fn publish(self, base: &Base, info: &CopyInfo, to: &Path) -> Result<()> {
        write_info(&self.directory, info)?;
        Copies::new(base).rename_copy(&self.directory, to, RenameFlags::NOREPLACE)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // The next sweep tries again.
        let _ = json::remove_tree(&self.directory);
    }
}
