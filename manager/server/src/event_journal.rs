//! The past events of the cluster, on the disk of each manager.
//!
//! A segment is a file that is named after the version of its first record. Each record is its
//! length (4 bytes, little-endian) and an [`EventRecord`], encrypted like the Raft log. Nothing is
//! synced, because a manager applies the end of its log again after a crash. After a restart or a
//! failed write a new segment begins, so a torn record can only be the last of its file.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use api::v1::EventRecord;
use identity::DataKey;
use prost::Message;
use spec::Timestamp;
use sys::files::{self, if_there};

const DAY: Duration = Duration::from_hours(24);
/// A segment ends at this size, or after a day.
const SEGMENT_BYTES: usize = 256 << 10;
/// The limits of all segments together.
const MAX_BYTES: u64 = 64 << 20;
const MAX_AGE: Duration = Duration::from_hours(30 * 24);

/// The journal of events on a manager's disk. Its methods block.
pub(crate) struct EventJournal {
    directory: PathBuf,
    key: DataKey,
    open: Mutex<Option<OpenSegment>>,
}

struct OpenSegment {
    file: File,
    bytes: usize,
    began_at: Timestamp,
}

struct Segment {
    path: PathBuf,
    first_version: u64,
    bytes: u64,
    written_at: Timestamp,
}

impl EventJournal {
    /// Touches no file yet, so that a manager starts whatever is wrong with its journal.
    pub(crate) fn new(directory: PathBuf, key: DataKey) -> EventJournal {
        EventJournal {
            directory,
            key,
            open: Mutex::default(),
        }
    }

    /// The version of the last record that can be read, or 0.
    pub(crate) fn last_version(&self) -> io::Result<u64> {
        for segment in self.segments()?.iter().rev() {
            if let Some(last) = self.records(segment)?.last() {
                return Ok(last.version);
            }
        }
        Ok(0)
    }

    /// Adds records that come after [`Self::last_version`].
    pub(crate) fn append(&self, records: &[EventRecord], now: Timestamp) -> io::Result<()> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        for record in records {
            let has_room = |segment: &OpenSegment| {
                segment.bytes < SEGMENT_BYTES && now - segment.began_at < DAY
            };
            let mut segment = match open.take().filter(has_room) {
                Some(segment) => segment,
                None => self.begin_segment(record.version, now)?,
            };
            let sealed = self.key.seal(&record.encode_to_vec());
            let length = u32::try_from(sealed.len()).map_err(io::Error::other)?;
            let framed = [&length.to_le_bytes()[..], &sealed].concat();
            segment.file.write_all(&framed)?;
            segment.bytes += framed.len();
            *open = Some(segment);
        }
        Ok(())
    }

    /// The next records after a version, from one segment; none at the end. With version 0, they
    /// begin some time before `since`.
    pub(crate) fn read(
        &self,
        after_version: u64,
        since: Timestamp,
    ) -> io::Result<Vec<EventRecord>> {
        let segments = self.segments()?;
        let earlier = segments.iter().take_while(|segment| match after_version {
            0 => segment.written_at < since,
            _ => segment.first_version <= after_version,
        });
        for segment in segments.iter().skip(earlier.count().saturating_sub(1)) {
            let later = self
                .records(segment)?
                .filter(|record| record.version > after_version);
            let records = later.collect::<Vec<_>>();
            if !records.is_empty() {
                return Ok(records);
            }
        }
        Ok(Vec::new())
    }

    /// Removes the segments that are beyond the limits, but never the newest.
    pub(crate) fn prune(&self, now: Timestamp) -> io::Result<()> {
        let mut bytes = SEGMENT_BYTES as u64;
        for segment in self.segments()?.iter().rev().skip(1) {
            bytes += segment.bytes;
            if bytes > MAX_BYTES || now - segment.written_at > MAX_AGE {
                files::remove(&segment.path)?;
            }
        }
        Ok(())
    }

    fn begin_segment(&self, version: u64, now: Timestamp) -> io::Result<OpenSegment> {
        // Without its parents: a late write must not bring back the directory of a demoted manager.
        if !self.directory.is_dir() {
            DirBuilder::new().mode(0o700).create(&self.directory)?;
        }
        let path = self.directory.join(format!("{version:020}"));
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(path)?;
        self.prune(now)?;
        Ok(OpenSegment {
            file,
            bytes: 0,
            began_at: now,
        })
    }

    /// Lists the segments, the oldest first.
    fn segments(&self) -> io::Result<Vec<Segment>> {
        let mut segments = Vec::new();
        for name in files::names(&self.directory)? {
            let path = self.directory.join(&name);
            if let (Ok(first_version), Some(file)) = (name.parse(), if_there(path.metadata())?) {
                segments.push(Segment {
                    path,
                    first_version,
                    bytes: file.len(),
                    written_at: Timestamp::from_secs(file.mtime()),
                });
            }
        }
        Ok(segments)
    }

    /// The records up to the first that is torn or damaged. Readers notice the gap by the versions.
    fn records(&self, segment: &Segment) -> io::Result<impl Iterator<Item = EventRecord>> {
        // It may have been pruned meanwhile.
        let content = if_there(fs::read(&segment.path))?.unwrap_or_default();
        let mut at = 0;
        let next = move || {
            let (length, behind) = content[at..].split_first_chunk()?;
            let sealed = behind.get(..u32::from_le_bytes(*length) as usize)?;
            at += length.len() + sealed.len();
            EventRecord::decode(&self.key.open(sealed)?[..]).ok()
        };
        Ok(std::iter::from_fn(next))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    fn append(journal: &EventJournal, version: u64, now: Timestamp) {
        let record = EventRecord {
            version,
            ..EventRecord::default()
        };
        journal.append(&[record], now).unwrap();
    }

    fn versions(journal: &EventJournal, since: Timestamp) -> Vec<u64> {
        let next = |after: &u64| Some(journal.read(*after, since).unwrap().first()?.version);
        std::iter::successors(next(&0), next).collect()
    }

    fn resize(segment: &Segment, bytes: u64) {
        let file = File::options().write(true).open(&segment.path).unwrap();
        file.set_len(bytes).unwrap();
    }

    #[test]
    fn a_journal_that_was_cut_anywhere_is_continued() {
        for length in 0.. {
            let directory = tempfile::tempdir().unwrap();
            let key = DataKey::generate();
            let journal = EventJournal::new(directory.path().join("events"), key.clone());
            (1..=2).for_each(|version| append(&journal, version, Timestamp::EPOCH));
            let segment = journal.segments().unwrap().remove(0);
            resize(&segment, length);
            let journal = EventJournal::new(journal.directory, key);
            (journal.last_version().unwrap() + 1..=3)
                .for_each(|version| append(&journal, version, Timestamp::EPOCH));
            assert_eq!(versions(&journal, Timestamp::EPOCH), [1, 2, 3], "{length}");
            if length > segment.bytes + 8 {
                break;
            }
        }
    }

    #[test]
    fn the_oldest_segments_are_removed_by_size_and_by_age() {
        let directory = tempfile::tempdir().unwrap();
        let journal = EventJournal::new(directory.path().to_owned(), DataKey::generate());
        let day = |number: i64| {
            Timestamp::from_secs(now().as_secs() + number * (DAY.as_secs().cast_signed() + 1))
        };
        (1..=4).for_each(|version| append(&journal, version, day(version as i64)));
        assert_eq!(versions(&journal, day(-1)), [1, 2, 3, 4]);
        assert_eq!(versions(&journal, day(1)), [4]);
        resize(&journal.segments().unwrap()[1], MAX_BYTES);
        append(&journal, 5, day(29));
        assert_eq!(versions(&journal, Timestamp::EPOCH), [3, 4, 5]);
        journal.prune(day(31)).unwrap();
        assert_eq!(versions(&journal, Timestamp::EPOCH), [5]);
    }
}
