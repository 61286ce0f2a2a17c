//! Copies volumes as they are at one instant, while their containers run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use mirror::{Mirror, Pass};
use safeguards::provenance::Provenance;
use spec::Timestamp;

use super::freeze::Writers;
use super::store::{Draft, now, refusal, sync_file_system};
use crate::base::Base;
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::volume::{self, Volume};

/// After a longer pass, so much has changed that another one before the pause is worth its time.
const SHORT_PASS: Duration = Duration::from_millis(500);

/// The pause between two syncs beside a pass.
const SYNC_INTERVAL: Duration = Duration::from_millis(50);

/// Temporary copies of some volumes. Taking them again only copies what has changed.
#[derive(Debug)]
pub struct Capture {
    pub(super) volumes: Vec<Volume>,
    pub(super) copies: Vec<(Draft, Mirror)>,
    /// The provenance of the copies, by the ID of the volume.
    pub(super) provenances: BTreeMap<String, Provenance>,
    /// Whether the copies have been taken before, so that a pass mostly reads.
    is_filled: bool,
}

/// The instant that copies show.
#[derive(Clone, Copy, Debug, Default)]
pub struct CaptureTiming {
    /// When it was taken.
    pub at: Timestamp,
    /// How long containers were frozen.
    pub paused: Duration,
}

impl Capture {
    /// Begins with empty copies.
    pub fn new(copies: Copies<'_>, volumes: Vec<Volume>) -> Result<Capture> {
        let copies = volumes.iter().map(|volume| {
            let draft = Draft::new(copies.base, volume)?;
            let mirror = Mirror::new(draft.data());
            Ok((draft, mirror))
        });
        Ok(Capture {
            copies: copies.collect::<Result<_>>()?,
            volumes,
            provenances: BTreeMap::new(),
            is_filled: false,
        })
    }

    /// Makes the copies equal to the volumes. Without `max_pause`, the labels of the containers
    /// limit their pause.
    ///
    /// # Errors
    /// A hook fails, the pause is too long, or the disk too full. The containers run on.
    pub fn take(
        &mut self,
        copies: Copies<'_>,
        max_pause: Option<Duration>,
    ) -> Result<CaptureTiming> {
        let volumes = self.volumes.clone();
        // A volume that is being deleted would look like one that has lost files.
        let reserved = volumes
            .iter()
            .map(|volume| volume::reserve(&copies.base.layout.volumes(), &volume.name));
        let _reserved = reserved.collect::<Result<Vec<_>>>()?;
        let mut began = Instant::now();
        self.pass(copies.base, Pass::Early)?;
        if std::mem::replace(&mut self.is_filled, true) {
            // Another pass would take as long as this one, so only a slow hook is a reason for it.
            began = Instant::now();
        }
        Writers::with(copies.base, &volumes, |writers| {
            if !writers.is_empty() && began.elapsed() > SHORT_PASS {
                self.pass(copies.base, Pass::Early)?;
            }
            // The time is read first, so that the copies have all that was written until then.
            let at = now();
            self.provenances = copies.provenances(&volumes)?;
            let paused = writers.frozen(max_pause, || self.pass(copies.base, Pass::Last))?;
            Ok(CaptureTiming { at, paused })
        })
    }

    /// Completes copies that were filled ahead. If their writers have stopped, one pass does that.
    pub(super) fn finish(&mut self, copies: Copies<'_>) -> Result<CaptureTiming> {
        let (locks, running) = copies.block_starts(&self.volumes)?;
        if !running.is_empty() {
            drop(locks);
            self.is_filled = true;
            return self.take(copies, None);
        }

        self.provenances = copies.provenances(&self.volumes)?;
        let at = now();
        self.pass_to_disk(copies.base, Pass::Last)?;
        Ok(CaptureTiming {
            at,
            paused: Duration::ZERO,
        })
    }

    /// Discards the copy of a volume, if it has one.
    pub(super) fn leave_out(&mut self, volume: &Volume) {
        if let Some(index) = self.volumes.iter().position(|own| own.id() == volume.id()) {
            self.volumes.remove(index);
            self.copies.remove(index);
        }
    }

    /// Whether it copies all of these volumes.
    pub(super) fn has_all(&self, volumes: &[Volume]) -> bool {
        let has = |volume: &Volume| self.volumes.iter().any(|own| own.id() == volume.id());
        volumes.iter().all(has)
    }

    /// Returns the ID of each volume, with the directory of its copy.
    pub(super) fn directories(&self) -> Vec<(String, PathBuf)> {
        let copies = self.volumes.iter().zip(&self.copies);
        copies
            .map(|(volume, (draft, _))| (volume.id(), draft.directory.clone()))
            .collect()
    }

    /// Makes a pass whose changes the caller is going to sync.
    pub(super) fn pass_to_disk(&mut self, base: &Base, pass: Pass) -> Result<()> {
        while_syncing(base, || self.pass(base, pass))
    }

    pub(super) fn pass(&mut self, base: &Base, pass: Pass) -> Result<()> {
        for (volume, (_, mirror)) in self.volumes.iter().zip(&mut self.copies) {
            let live = Copies::new(base)
                .live(volume)?
                .ok_or_else(|| refusal("copy", volume, "it is no longer on this host"))?;
            mirror
                .update(live.current_files()?, pass)
                .map_err(Error::io("copy volume", &volume.name))?;
        }
        Ok(())
    }
}

/// Lets the disk write beside a `pass`, which is busy hashing, so that the sync after it is short.
fn while_syncing(base: &Base, pass: impl FnOnce() -> Result<()>) -> Result<()> {
    let volumes = base.layout.volumes();
    let (running, ended) = mpsc::channel::<()>();

    std::thread::scope(|scope| {
        let syncs = scope.spawn(move || {
            while ended.recv_timeout(SYNC_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                sync_file_system(&volumes)?;
            }
            Ok(())
        });

        let result = pass();
        drop(running);

        // The kernel reports a failed write only once, so a later sync would not.
        result.and(syncs.join().expect("syncing doesn't panic"))
    })
}
