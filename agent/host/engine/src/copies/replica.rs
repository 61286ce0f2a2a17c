//! Copies that another host fills. A complete replica is changed through a journal, so that it
//! shows the old or the new instant whenever either host fails.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};

use mirror::{Index, Mirror, Pass, Writer};
use spec::Timestamp;

use super::store::{
    CopyInfo, DATA, Draft, INFO, NEXT_INFO, Place, now, read_info, refusal, write_info,
};
use crate::base::Base;
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::Volume;

pub(super) const JOURNAL: &str = "changes";

/// A copy that is locked, and has no unfinished update.
pub(super) struct OpenCopy {
    pub(super) directory: PathBuf,
    pub(super) info: CopyInfo,
    _lock: Lock,
}

impl OpenCopy {
    /// Reads all files, and marks the copy as damaged if they don't match its checksum.
    pub(super) fn verify(&mut self, base: &Base) -> Result<Index> {
        let index = Copies::new(base).scan(&self.directory)?;
        let checksum = self.info.checksum.as_deref();
        if checksum.is_some() && checksum != index.checksum() {
            self.info = CopyInfo {
                damaged: true,
                origin: self.info.origin,
                ..CopyInfo::default()
            };
            write_info(&self.directory, &self.info)?;
        }
        self.info.verified_at = now();
        Ok(index)
    }

    /// Fails unless the copy is complete, and has its checksum.
    pub(super) fn require_intact(&mut self, base: &Base, volume: &Volume) -> Result<()> {
        if self.info.checksum.is_some() {
            self.verify(base)?;
        }
        let why = match (self.info.taken_at, self.info.damaged) {
            (Some(_), _) => return Ok(()),
            (_, true) => "it is damaged: its files don't match its checksum",
            (_, false) => "it is incomplete",
        };
        Err(refusal("use this copy of", volume, why))
    }
}

impl Copies<'_> {
    /// Opens a copy of each volume. Fails if one is missing.
    pub(super) fn open_copies(&self, volumes: &[Volume], place: &Place) -> Result<Vec<OpenCopy>> {
        let mut open = BTreeMap::new();
        // Everybody locks them in the order of their IDs.
        for (id, volume) in volumes
            .iter()
            .map(|volume| (volume.id(), volume))
            .collect::<BTreeMap<_, _>>()
        {
            let directory = self.directory_of(volume, place)?;
            let _lock = Lock::wait(&directory)?
                .ok_or_else(|| refusal("use this copy of", volume, "it does not exist"))?;
            self.finish_update(&directory)?;
            open.insert(
                id,
                OpenCopy {
                    info: read_info(&directory)?,
                    directory,
                    _lock,
                },
            );
        }
        let in_order = volumes.iter().map(|volume| {
            open.remove(&volume.id())
                .ok_or_else(|| refusal("copy", volume, "it is named twice"))
        });
        in_order.collect()
    }

    /// Applies the journal of a locked replica if it is committed, and removes it.
    pub(super) fn finish_update(&self, directory: &Path) -> Result<()> {
        if self.committed_update(directory)?.is_some() {
            let apply = || {
                sys::files::remove_durably(&directory.join(INFO))?;
                let mut writer = Writer::new(&directory.join(DATA))?.using_all_room();
                let mut journal =
                    BufReader::with_capacity(1 << 18, File::open(directory.join(JOURNAL))?);
                mirror::decode(&mut journal, &mut writer)?;
                writer.sync()?;
                fs::rename(directory.join(NEXT_INFO), directory.join(INFO))?;
                sys::files::sync_directory(directory)
            };
            match apply() {
                Ok(()) => {}
                // The journal stays for the next attempt.
                Err(error) if error.kind() == std::io::ErrorKind::StorageFull => {
                    return Err(Error::io("update", directory)(error));
                }
                Err(error) => {
                    json::remove(&directory.join(NEXT_INFO))?;
                    write_info(
                        directory,
                        &CopyInfo {
                            damaged: true,
                            ..CopyInfo::default()
                        },
                    )?;
                    return Err(Error::io("update", directory)(error));
                }
            }
        }
        json::remove(&directory.join(NEXT_INFO))?;
        json::remove(&directory.join(JOURNAL))
    }

    /// Checks that this host's replicas of some volumes are intact, and returns their instant.
    ///
    /// # Errors
    /// One is missing, incomplete or damaged, or they show different instants.
    pub fn verify_replicas(&self, volumes: &[Volume]) -> Result<Timestamp> {
        self.verify_copies(volumes, &Place::Replica)
    }

    /// Works like [`Copies::verify_replicas`], for the copies in any place.
    pub fn verify_copies(&self, volumes: &[Volume], place: &Place) -> Result<Timestamp> {
        let mut taken_at = None;
        for (volume, mut copy) in volumes.iter().zip(self.open_copies(volumes, place)?) {
            copy.require_intact(self.base, volume)?;
            if *taken_at.get_or_insert(copy.info.taken_at) != copy.info.taken_at {
                return Err(refusal(
                    "use this copy of",
                    volume,
                    "the other volumes of its service were copied at another time",
                ));
            }
        }
        Ok(taken_at.flatten().unwrap_or_default())
    }

    /// Creates a copy that another host is going to fill, unless it exists. That of a move begins
    /// with the files of a replica, which itself has to stay usable in case the move fails.
    pub fn expect_volume(&self, volume: &Volume, place: &Place) -> Result<()> {
        let target = self.directory_of(volume, place)?;
        if target.exists() {
            return Ok(());
        }
        let draft = Draft::new(self.base, volume)?;
        let replica = self.directory_of(volume, &Place::Replica)?.join(DATA);
        if replica.exists() {
            Mirror::new(draft.data())
                .update(&replica, Pass::Last)
                .map_err(Error::io("copy volume", &volume.name))?;
        }
        draft.publish(self.base, &CopyInfo::default(), &target)
    }
}
