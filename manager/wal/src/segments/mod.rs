//! The segments of the log.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::disk::{Disk, DiskFile};
use crate::error::WalError;
use crate::format::{self, Kind};
use crate::log::Change;
use crate::memory::Memory;
use crate::{Cipher, Options};

mod recovery;

const DRAFT: &str = "draft.seg";
/// The size of a segment on a disk that has no room for a usual one, in bytes.
const SMALL_SEGMENT_BYTES: u64 = 256 << 10;

/// A repair during opening: a write that a crash had interrupted was removed. It was never
/// acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    /// The file.
    pub segment: String,
    /// Where it was cut.
    pub offset: u64,
    /// The damage.
    pub reason: String,
}

/// All segments of the log. Only the last is written to.
pub(crate) struct Segments<D: Disk> {
    disk: D,
    cipher: Arc<dyn Cipher>,
    segment_bytes: u64,
    names: BTreeMap<u32, String>,
    /// The highest position of each segment with entries.
    highest: BTreeMap<u32, u64>,
    current: Option<Current<D::File>>,
    next_number: u32,
    /// Number of the next record.
    pub(crate) sequence: u64,
    /// Number of the last record known to be durable.
    durable: u64,
}

struct Current<F> {
    number: u32,
    file: Arc<F>,
    offset: u64,
    capacity: u64,
}

/// The result of opening the segments.
pub(crate) struct Opened<D: Disk> {
    pub(crate) segments: Segments<D>,
    pub(crate) memory: Memory<D::File>,
    pub(crate) repair: Option<Repair>,
}

impl<D: Disk> Segments<D> {
    pub(crate) fn open(
        disk: D,
        cipher: Arc<dyn Cipher>,
        options: &Options,
    ) -> Result<Opened<D>, WalError> {
        let listed = disk.list().map_err(WalError::io("list", "the log"))?;
        let names: Vec<String> = listed
            .iter()
            .filter(|name| name.starts_with("wal-") && name.ends_with(".seg"))
            .cloned()
            .collect();
        let mut segments = Segments {
            disk,
            cipher,
            segment_bytes: options.segment_bytes,
            names: BTreeMap::new(),
            highest: BTreeMap::new(),
            current: None,
            next_number: 0,
            sequence: 1,
            durable: 0,
        };
        let mut memory = Memory::new(options.cache_bytes);
        let mut repair = None;
        for (at, name) in names.iter().enumerate() {
            repair = segments.read(name, at == 0, at + 1 == names.len(), &mut memory)?;
        }
        if let Some(name) = names.first() {
            recovery::begins(name, &memory)?;
        }
        // Only after all checks, so that a damaged log is not changed.
        if listed.iter().any(|name| name == DRAFT) {
            segments
                .disk
                .remove(DRAFT)
                .map_err(WalError::io("remove", DRAFT))?;
        }
        segments.settle(repair.as_ref())?;
        Ok(Opened {
            segments,
            memory,
            repair,
        })
    }

    /// Zeroes the rest of an interrupted write, and syncs everything that was read. A process that
    /// was killed before a sync leaves records only in the page cache. They must not be used before
    /// they are durable.
    fn settle(&mut self, repair: Option<&Repair>) -> Result<(), WalError> {
        let Some(current) = &self.current else {
            return Ok(());
        };
        let name = &self.names[&current.number];
        if let Some(repair) = repair {
            let zeros = vec![
                0;
                usize::try_from(current.capacity.saturating_sub(repair.offset))
                    .unwrap_or(0)
            ];
            current
                .file
                .write_at(&zeros, repair.offset)
                .map_err(WalError::io("repair", name))?;
        }
        current
            .file
            .sync_data()
            .map_err(WalError::io("sync", name))?;
        self.disk
            .sync_directory()
            .map_err(WalError::io("sync the directory of", name))
    }

    /// Writes and syncs records and their commit, in a new segment if they don't fit. Returns the
    /// locations of the payloads, and the new segment.
    pub(crate) fn commit(
        &mut self,
        start: &Start,
        records: &[(Kind, Vec<u8>)],
    ) -> Result<Written<D::File>, WalError> {
        let bytes: usize = records
            .iter()
            .map(|(_, payload)| format::FRAME + format::FIXED + payload.len())
            .sum();
        let needed = (bytes + format::FRAME + format::FIXED + 8) as u64;
        let written = match self.current.take() {
            Some(current) if current.offset + needed <= current.capacity => {
                self.extend(current, records)?
            }
            before => self
                .rotate(start, needed, records)
                .inspect_err(|_| self.current = before)?,
        };
        let entries = records.iter().filter(|(kind, _)| *kind == Kind::Entry);
        for (_, payload) in entries {
            note(&mut self.highest, written.number, format::number64(payload));
        }
        Ok(written)
    }

    fn extend(
        &mut self,
        mut current: Current<D::File>,
        records: &[(Kind, Vec<u8>)],
    ) -> Result<Written<D::File>, WalError> {
        let mut bytes = Vec::new();
        let (payloads, last) = self.frame(&mut bytes, self.sequence, current.offset, records);
        let name = &self.names[&current.number];
        let written = current
            .file
            .write_at(&bytes, current.offset)
            .map_err(WalError::io("write", name));
        let synced =
            written.and_then(|()| current.file.sync_data().map_err(WalError::io("sync", name)));
        let number = current.number;
        current.offset += bytes.len() as u64;
        self.current = Some(current);
        synced?;
        (self.sequence, self.durable) = (last + 1, last);
        Ok(Written {
            number,
            payloads,
            new: None,
        })
    }

    fn rotate(
        &mut self,
        start: &Start,
        needed: u64,
        records: &[(Kind, Vec<u8>)],
    ) -> Result<Written<D::File>, WalError> {
        let name = file_name(self.sequence);
        let vote = start
            .vote
            .as_ref()
            .map(|vote| self.cipher.seal(vote))
            .unwrap_or_default();
        let (to, marker) = start
            .purged
            .as_ref()
            .map(|(to, marker)| (*to, self.cipher.seal(marker)))
            .unwrap_or_default();
        let mut beginning = u32::try_from(vote.len())
            .unwrap_or(u32::MAX)
            .to_le_bytes()
            .to_vec();
        beginning.extend_from_slice(&vote);
        beginning.extend_from_slice(&to.to_le_bytes());
        beginning.extend_from_slice(&marker);
        let least =
            needed + (format::HEADER + format::FRAME + format::FIXED + beginning.len()) as u64;
        let (file, capacity) = self
            .create_draft(least)
            .map_err(WalError::io("create", &name))?;

        let mut bytes = format::header(self.sequence, capacity).to_vec();
        format::push(&mut bytes, Kind::Start, self.sequence, &[&beginning]);
        let (payloads, last) = self.frame(&mut bytes, self.sequence + 1, 0, records);
        file.write_at(&bytes, 0)
            .map_err(WalError::io("write", &name))?;
        file.sync_data().map_err(WalError::io("sync", &name))?;
        self.disk
            .rename(DRAFT, &name)
            .map_err(WalError::io("rename", &name))?;
        self.disk
            .sync_directory()
            .map_err(WalError::io("sync the directory of", &name))?;
        let number = self.next_number;
        self.next_number += 1;
        let file = Arc::new(file);
        self.names.insert(number, name);
        self.current = Some(Current {
            number,
            file: file.clone(),
            offset: bytes.len() as u64,
            capacity,
        });
        (self.sequence, self.durable) = (last + 1, last);
        Ok(Written {
            number,
            payloads,
            new: Some(file),
        })
    }

    /// Creates the file of the next segment, with at least `least` bytes. Returns it with its size.
    fn create_draft(&self, least: u64) -> io::Result<(D::File, u64)> {
        let usual = least.max(self.segment_bytes);
        let small = least.max(SMALL_SEGMENT_BYTES);
        match self.disk.create(DRAFT, usual) {
            // Without its manager, a single server can't start its tasks after a reboot.
            Err(error) if error.kind() == io::ErrorKind::StorageFull && small < usual => {
                if self.disk.list()?.iter().any(|name| name == DRAFT) {
                    self.disk.remove(DRAFT)?;
                }
                Ok((self.disk.create(DRAFT, small)?, small))
            }
            created => Ok((created?, usual)),
        }
    }

    /// Appends records and their commit to a buffer that will be written at `base`. Returns the
    /// offsets of the payloads, and the commit's number.
    fn frame(
        &self,
        bytes: &mut Vec<u8>,
        mut sequence: u64,
        base: u64,
        records: &[(Kind, Vec<u8>)],
    ) -> (Vec<u64>, u64) {
        let mut payloads = Vec::with_capacity(records.len());
        for (kind, payload) in records {
            payloads.push(base + format::push(bytes, *kind, sequence, &[payload]) as u64);
            sequence += 1;
        }
        format::push(
            bytes,
            Kind::Commit,
            sequence,
            &[&self.durable.to_le_bytes()],
        );
        (payloads, sequence)
    }

    /// Removes the oldest segments whose entries are all purged, but never the current one. Returns
    /// their numbers.
    pub(crate) fn remove_purged(&mut self, start: &Start) -> Result<Vec<u32>, WalError> {
        let to = start.purged_to();
        // So the log always starts right after the purged entries. Otherwise, a segment is missing.
        if start
            .ends
            .is_some_and(|(first, _)| first > to.saturating_add(1))
        {
            return Ok(Vec::new());
        }
        let current = self.current.as_ref().map_or(0, |current| current.number);
        let needed = |number: &u32| {
            self.highest
                .get(number)
                .is_some_and(|highest| *highest > to)
        };
        let gone: Vec<u32> = self
            .names
            .range(..current)
            .map(|(number, _)| *number)
            .take_while(|number| !needed(number))
            .collect();
        for number in &gone {
            self.highest.remove(number);
            if let Some(name) = self.names.remove(number) {
                self.disk
                    .remove(&name)
                    .map_err(WalError::io("remove", &name))?;
                // Syncs after each, because not every file system keeps the order, and a gap would
                // be an error.
                self.disk
                    .sync_directory()
                    .map_err(WalError::io("sync the directory of", &name))?;
            }
        }
        Ok(gone)
    }
}

fn note(highest: &mut BTreeMap<u32, u64>, segment: u32, position: u64) {
    let known = highest.entry(segment).or_insert(position);
    *known = position.max(*known);
}

/// The location of written records.
pub(crate) struct Written<F> {
    /// The segment.
    pub(crate) number: u32,
    /// Offsets of the payloads.
    pub(crate) payloads: Vec<u64>,
    /// The segment's file, when it is new.
    pub(crate) new: Option<Arc<F>>,
}

/// The vote and the purge marker, which each segment starts with.
#[derive(Clone)]
pub(crate) struct Start {
    pub(crate) vote: Option<Bytes>,
    pub(crate) purged: Option<(u64, Bytes)>,
    /// Positions of the first and the last entry.
    pub(crate) ends: Option<(u64, u64)>,
}

impl Start {
    /// Applies a change.
    pub(crate) fn follow(&mut self, change: &Change) {
        self.ends = match change {
            Change::Append(entries) => {
                let ends = entries
                    .first()
                    .zip(entries.last())
                    .map(|((first, _), (last, _))| (*first, *last));
                let before = self.ends;
                let ends = ends.or(self.ends);
                ends.map(|(first, last)| (before.map_or(first, |(first, _)| first), last))
            }
            Change::Vote(vote) => {
                self.vote = Some(vote.clone());
                self.ends
            }
            Change::Truncate { after } => self
                .ends
                .filter(|(first, _)| first <= after)
                .map(|(first, last)| (first, last.min(*after))),
            Change::Purge { to, .. } if *to < self.purged_to() => self.ends,
            Change::Purge { to, marker } => {
                self.purged = Some((*to, marker.clone()));
                self.ends
                    .filter(|(_, last)| last > to)
                    .map(|(first, last)| (first.max(to.saturating_add(1)), last))
            }
        };
    }

    /// The last purged position; 0 if there is none.
    pub(crate) fn purged_to(&self) -> u64 {
        self.purged.as_ref().map_or(0, |(to, _)| *to)
    }
}

fn file_name(sequence: u64) -> String {
    format!("wal-{sequence:020}.seg")
}
