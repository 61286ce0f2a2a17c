//! Makes a copy the volume, and the volume a copy.

use std::collections::BTreeMap;
use std::path::Path;

use mirror::{Mirror, Pass};
use rustix::fs::RenameFlags;
use safeguards::lineage::Lineage;
use spec::Timestamp;
use spec::volume::BEFORE_RESTORE;
use sys::files::Durable;

use super::restore::{Restore, RestoredData};
use super::snapshot::{DIVERGED, snapshot_name};
use super::store::{
    CopyInfo, DATA, Draft, Origin, Place, now, read_info, refusal, sync_file_system, write_info,
};
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::state::json;
use crate::volume::{self, INCOMPLETE, RESTORING, Volume, Volumes, crash};

/// Says which copies become the volumes.
#[derive(Clone, Debug)]
pub struct Activation {
    /// Where the copies are.
    pub from: Place,
    /// The instant that they must show.
    pub taken_at: Option<Timestamp>,
    /// The ID of the move, failover or restore.
    pub operation: String,
    /// The generation that the volumes begin.
    pub generation: u64,
    /// The lineages that restored files continue if they replace those of another host, by the ID
    /// of the volume.
    pub lineages: BTreeMap<String, Lineage>,
    /// Whether it is a move. That leaves the folder of a project, which a restore writes to.
    pub is_move: bool,
}

impl Copies<'_> {
    /// Replaces the files of volumes, or creates the volumes. What they had is kept as a snapshot.
    /// Returns what they show now.
    ///
    /// # Errors
    /// A container runs with one of them, or a source is missing or damaged. Nothing has changed.
    pub fn restore(&self, restore: &Restore) -> Result<RestoredData> {
        let volumes = restore.volumes();
        drop(self.require_stopped("restore", &volumes)?);
        let (drafts, fetched) = self.fetch(restore)?;
        let _locks = self.require_stopped("restore", &volumes)?;
        let replaced = replaced(&volumes);
        for (volume, draft) in volumes.iter().zip(&drafts) {
            if self.is_replacement(volume)? {
                refuse_mounts(volume, &self.directory_of(volume, &Place::Live)?)?;
            }
            // If `install` is interrupted, the draft must not pass for the old files.
            let live = self.live_info(volume)?.unwrap_or_default();
            let info = CopyInfo {
                provenance: read_info(&draft.directory)?.provenance,
                group: live.group.clone(),
                ..CopyInfo::default().continuing(&live)
            };
            write_info(&draft.directory, &info)?;
            json::write_bytes(&draft.directory.join(RESTORING), &[], Durable::Yes)?;
        }
        for (volume, draft) in volumes.iter().zip(&drafts) {
            self.install(volume, &draft.directory, &replaced)?;
        }
        for volume in &volumes {
            let mark = self.directory_of(volume, &Place::Live)?.join(RESTORING);
            json::remove(&mark)?;
            json::sync_parent(&mark)?;
        }
        Ok(fetched)
    }

    /// Keeps containers from starting with a volume that the caller is filling, even after a
    /// reboot. They fail with the reason `why`. `None` lets them start again.
    pub fn set_volume_incomplete(&self, name: &str, why: Option<&str>) -> Result<()> {
        let mark = self
            .directory_of(&Volumes::new(self.base).get(name)?, &Place::Live)?
            .join(INCOMPLETE);
        match why {
            Some(why) => json::write_bytes(&mark, why.as_bytes(), Durable::Yes),
            None => json::remove(&mark).and_then(|()| json::sync_parent(&mark)),
        }
    }

    /// The first half of a restore, for [`Copies::activate`]. Containers may run.
    pub fn stage(&self, restore: &Restore, place: &Place) -> Result<RestoredData> {
        let (drafts, fetched) = self.fetch(restore)?;
        for (volume, draft) in restore.volumes().iter().zip(drafts) {
            self.remove(volume, place)?;
            self.rename_copy(
                &draft.directory,
                &self.directory_of(volume, place)?,
                RenameFlags::NOREPLACE,
            )?;
        }
        Ok(fetched)
    }

    /// Makes copies the volumes. What these had is kept as a snapshot.
    /// Calling it again for the same operation completes it, or does nothing.
    pub fn activate(&self, volumes: &[Volume], activation: &Activation) -> Result<()> {
        let from = &activation.from;
        let taken_at = activation.taken_at;
        let operation = activation.operation.as_str();

        let stored = self.list()?;
        let mut pending = Vec::new();
        for volume in volumes {
            let copy = self.directory_of(volume, from)?;
            let mut own = stored
                .iter()
                .filter(|copy| copy.volume.id() == volume.id() && copy.info.operation == operation);
            if let Some(found) =
                own.find(|copy| matches!(copy.place, Place::Snapshot(_)) && copy.place != *from)
            {
                // `install` was interrupted between its renames.
                self.rename_copy(
                    &self.directory_of(volume, &found.place)?,
                    &copy,
                    RenameFlags::NOREPLACE,
                )?;
            }
            let is_done =
                read_info(&self.directory_of(volume, &Place::Live)?)?.operation == operation;
            pending.extend((!is_done).then(|| volume.clone()));
        }
        let _locks = self.require_stopped("replace", &pending)?;
        let copies = self.open_copies(&pending, from)?;
        for (volume, copy) in pending.iter().zip(&copies) {
            if taken_at.is_none() || copy.info.taken_at != taken_at {
                return Err(refusal(
                    "replace",
                    volume,
                    "its copy has changed since it was checked",
                ));
            }
            self.is_replacement(volume)?;
            if matches!(from, Place::Snapshot(_)) && self.is_replaced_by_rename(volume)? {
                self.stop_sharing(volume, &copy.directory)?;
            }
            // A staged copy has its mark already, unless a move has made it.
            if !matches!(from, Place::Staged(_)) {
                crash::mark(&copy.directory)?;
            }
            write_info(
                &copy.directory,
                &CopyInfo {
                    operation: operation.to_owned(),
                    live_generation: activation.generation,
                    lineage: self.next_lineage(volume, &copy.info, activation)?,
                    ..copy.info.clone()
                },
            )?;
        }
        let replaced = replaced(volumes);
        for (volume, copy) in pending.iter().zip(&copies) {
            if activation.is_move && self.folder_of(volume)?.is_some() {
                self.leave_folder(volume, &copy.directory)?;
            } else {
                self.install(volume, &copy.directory, &replaced)?;
            }
        }
        Ok(())
    }

    /// Makes a copy the volume, in place of a project's folder. The folder stays as it is.
    fn leave_folder(&self, volume: &Volume, copy: &Path) -> Result<()> {
        let live = self.directory_of(volume, &Place::Live)?;
        self.rename_copy(copy, &live, RenameFlags::EXCHANGE)?;
        self.discard(copy)
    }

    /// Returns the lineage of a copy that becomes the volume. Restored files have none of their
    /// own. They may overwrite the replicas of the files that they replace, since those are kept.
    fn next_lineage(
        &self,
        volume: &Volume,
        copy: &CopyInfo,
        activation: &Activation,
    ) -> Result<Lineage> {
        if copy.lineage.last().is_some() {
            return Ok(copy.lineage.clone());
        }

        let here = self.live_info(volume)?.map(|replaced| replaced.lineage);
        let elsewhere = || activation.lineages.get(&volume.id()).cloned();
        Ok(here.or_else(elsewhere).unwrap_or_default())
    }

    /// Lets volumes that this host was about to give up begin a new `generation`.
    ///
    /// # Errors
    /// A container runs with one of them, or the host no longer has it.
    pub fn resume(&self, volumes: &[Volume], generation: u64) -> Result<()> {
        let _locks = self.require_stopped("use", volumes)?;
        self.begin_generation(volumes, generation)
    }

    /// Lets volumes begin a new `generation` with the files that they have. Containers may run.
    ///
    /// # Errors
    /// The host no longer has one of them.
    pub fn begin_generation(&self, volumes: &[Volume], generation: u64) -> Result<()> {
        for volume in volumes {
            self.live(volume)?
                .ok_or_else(|| refusal("use", volume, "it is no longer on this host"))?;
        }
        for volume in volumes {
            self.change_info(volume, |info| info.live_generation = generation)?;
        }
        Ok(())
    }

    /// Fails if a container runs with one of the volumes that another host is about to take over.
    pub fn require_unused(&self, volumes: &[Volume]) -> Result<()> {
        self.require_stopped("give up", volumes).map(drop)
    }

    /// Whether this host has the volume. Fails if another one has its name.
    fn is_replacement(&self, volume: &Volume) -> Result<bool> {
        match volume::get(&self.base.layout.volumes(), &volume.name)? {
            Some(other) if other.id() != volume.id() => Err(refusal(
                "replace",
                volume,
                "this host has another volume with that name",
            )),
            found => Ok(found.is_some()),
        }
    }

    fn install(&self, volume: &Volume, copy: &Path, replaced: &CopyInfo) -> Result<()> {
        if let Some(directory) = volume.directory() {
            return self.install_in(directory, volume, copy, replaced);
        }
        if let Some(live) = self.live(volume)?.filter(|live| live.folder.is_some()) {
            // A file that has been deleted is a reason for a restore, and leaves nothing to keep.
            if live.folder.iter().all(|folder| folder.path().exists()) {
                live.current_files()?;
            }
            self.install_in(&live.path, volume, copy, replaced)?;
            return live.write_back();
        }
        let live = self.directory_of(volume, &Place::Live)?;
        if !self.is_replacement(volume)? {
            self.rename_copy(copy, &live, RenameFlags::NOREPLACE)?;
            events::record(self.base, Event::volume("create", &volume.name));
            return Ok(());
        }
        refuse_mounts(volume, &live)?;
        // The old files go straight from the name of the volume to that of a snapshot.
        let kept = self.directory_of(
            volume,
            &Place::Snapshot(snapshot_name(
                BEFORE_RESTORE,
                replaced.taken_at.unwrap_or_default(),
            )),
        )?;
        self.change_info(volume, |info| *info = replaced.clone().continuing(info))?;
        self.rename_copy(copy, &kept, RenameFlags::NOREPLACE)?;
        self.rename_copy(&kept, &live, RenameFlags::EXCHANGE)
    }

    /// Fills the directory that a volume stands for. That may be on another disk than the copy, so
    /// no rename can do it, and a mark keeps containers away until it is complete.
    fn install_in(
        &self,
        directory: &Path,
        volume: &Volume,
        copy: &Path,
        replaced: &CopyInfo,
    ) -> Result<()> {
        let failed = |error| Error::io("restore", directory)(error);
        std::fs::create_dir_all(directory).map_err(failed)?;
        if let Some(target) = runtime::mount_inside(directory).map_err(failed)? {
            return Err(mounted(volume, &target));
        }
        let live = self.directory_of(volume, &Place::Live)?;
        let mut _lock = None;
        if !self.is_replacement(volume)? {
            let draft = Draft::new(self.base, volume)?;
            draft.publish(self.base, &CopyInfo::default(), &live)?;
            events::record(self.base, Event::volume("create", &volume.name));
            _lock = self
                .require_stopped("restore", std::slice::from_ref(volume))?
                .pop();
        }
        if directory.read_dir().map_err(failed)?.next().is_some() {
            let kept = Place::Snapshot(snapshot_name(
                BEFORE_RESTORE,
                replaced.taken_at.unwrap_or_default(),
            ));
            let draft = Draft::new(self.base, volume)?;
            let copied = Mirror::new(draft.data()).update(directory, Pass::Last);
            copied.map_err(Error::io("keep a copy of", directory))?;
            sync_file_system(&draft.directory)?;
            let info = CopyInfo {
                provenance: self.provenance(volume)?,
                ..replaced.clone()
            };
            draft.publish(self.base, &info, &self.directory_of(volume, &kept)?)?;
        }
        let mark = live.join(RESTORING);
        json::write_bytes(&mark, &[], Durable::Yes)?;
        let filled = Mirror::new(directory.to_owned()).update(&copy.join(DATA), Pass::Last);
        filled.map_err(failed)?;
        sync_file_system(directory)?;
        crash::mark(&live)?;
        // A caller that has marked the copy removes the mark when all its volumes are restored.
        if !json::exists(&copy.join(RESTORING))? {
            json::remove(&mark)?;
        }
        write_info(&live, &read_info(copy)?)?;
        self.discard(copy)
    }

    /// Gives up a volume that another host has taken over at `since`, together with a `group`.
    /// It becomes a replica if it is known to have nothing from after `copied_at`, the instant that
    /// the other host has got, which is `None` for a restore. Otherwise it becomes a snapshot.
    ///
    /// # Errors
    /// A container runs with it, or the disk fails.
    pub fn retire(
        &self,
        volume: &Volume,
        since: Timestamp,
        group: Vec<String>,
        copied_at: Option<Timestamp>,
    ) -> Result<()> {
        let _locks = self.require_stopped("give up", std::slice::from_ref(volume))?;
        if self.live(volume)?.is_none() {
            return Ok(());
        }
        let live = self.directory_of(volume, &Place::Live)?;
        if volume.directory().is_some() || self.folder_of(volume)?.is_some() {
            // The files are not ours to put away.
            self.discard(&live)?;
            events::record(self.base, Event::volume("destroy", &volume.name));
            return Ok(());
        }
        refuse_mounts(volume, &live)?;
        let known = read_info(&live)?;
        let provenance = known.provenance.clone();
        let (place, info) = match known.checksum.is_some()
            && known.taken_at.is_some()
            && known.taken_at <= copied_at
            && known.checksum.as_deref() == self.scan(&live)?.checksum()
        {
            true => (
                Place::Replica,
                CopyInfo {
                    verified_at: now(),
                    operation: String::new(),
                    ..known
                },
            ),
            false if copied_at.is_none() => (
                Place::Snapshot(snapshot_name(BEFORE_RESTORE, since)),
                CopyInfo::of(since, Origin::Replaced, group),
            ),
            false => (
                Place::Snapshot(snapshot_name(DIVERGED, since)),
                CopyInfo::of(since, Origin::Diverged, group),
            ),
        };
        let target = self.directory_of(volume, &place)?;
        if place == Place::Replica {
            self.make_room_for_replica(volume, &info)?;
        }
        write_info(&live, &CopyInfo { provenance, ..info })?;
        self.rename_copy(&live, &target, RenameFlags::NOREPLACE)?;
        events::record(self.base, Event::volume("destroy", &volume.name));
        Ok(())
    }
}

fn replaced(volumes: &[Volume]) -> CopyInfo {
    CopyInfo::of(
        now(),
        Origin::Replaced,
        volumes.iter().map(Volume::id).collect(),
    )
}

/// A disk that is mounted in a volume would go with the old files, and return after a reboot.
fn refuse_mounts(volume: &Volume, directory: &Path) -> Result<()> {
    let found = runtime::mount_below(directory).map_err(Error::io("look for mounts in", directory));
    found?.map_or(Ok(()), |target| Err(mounted(volume, &target)))
}

fn mounted(volume: &Volume, target: &Path) -> Error {
    let target = target.display();
    let why = format!("a file system is mounted at {target}; unmount it first");
    refusal("replace", volume, why)
}
