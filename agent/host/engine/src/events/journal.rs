//! The journal of events: two files with one JSON object on each line. When the current file is
//! full, it replaces the previous one.
//!
//! An event is one write(2) to a file that is open for appending, so writers need no lock and never
//! wait. Nothing is synced to the disk.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use sys::files::if_there;
use sys::lock::Lock;
use sys::watch::{WatchFlags, Watcher};

use crate::state::private::private_directory;

/// The size in bytes at which a file is full: about 4,000 events.
pub(super) const MAX_FILE_SIZE: u64 = 1 << 20;

const CURRENT: &str = "current";
const PREVIOUS: &str = "previous";

pub(super) fn append(directory: &Path, event: &impl Serialize, max_size: u64) -> io::Result<()> {
    // The first newline ends a line that a full disk or a power failure has cut off.
    let line = format!("\n{}\n", serde_json::to_string(event)?);
    let path = directory.join(CURRENT);
    let mut options = File::options();
    options.append(true).create(true).mode(0o600);
    let mut file = match if_there(options.open(&path))? {
        Some(file) => file,
        None => private_directory(directory).and_then(|()| options.open(&path))?,
    };
    file.write_all(line.as_bytes())?;
    let written = file.metadata()?;
    // Of several writers that find the file full, only one may rename it.
    if written.len() >= max_size
        && let Some(_lock) = Lock::attempt(file)?
        && fs::metadata(&path)?.ino() == written.ino()
    {
        fs::rename(&path, directory.join(PREVIOUS))?;
    }
    Ok(())
}

/// Reads the events of this host. Its descriptor polls readable when there may be new ones.
#[derive(Debug)]
pub struct EventReader {
    directory: PathBuf,
    changes: Watcher,
    /// The open files of the journal, the oldest first. The previous file stays open, because a
    /// slow writer may still append to it.
    files: VecDeque<JournalFile>,
}

impl EventReader {
    pub(crate) fn open(directory: &Path, history: bool) -> io::Result<EventReader> {
        private_directory(directory)?;
        let changes = Watcher::new()?;
        changes.add(directory, WatchFlags::MODIFY)?;
        let mut reader = EventReader {
            directory: directory.to_owned(),
            changes,
            files: VecDeque::new(),
        };
        reader.open_new_files()?;
        if !history {
            for journal in &mut reader.files {
                journal.file.seek(SeekFrom::End(0))?;
            }
        }
        Ok(reader)
    }

    /// The events since the last call, the oldest first. Never waits. Damaged lines are skipped.
    pub fn read<Event: DeserializeOwned>(&mut self) -> io::Result<Vec<Event>> {
        self.changes.take_events()?;
        self.open_new_files()?;
        let mut events = Vec::new();
        for journal in &mut self.files {
            let text = journal.whole_lines()?;
            let lines = text.split(|byte| *byte == b'\n');
            events.extend(lines.filter_map(|line| serde_json::from_slice(line).ok()));
        }
        self.files.drain(..self.files.len().saturating_sub(2));
        Ok(events)
    }

    fn open_new_files(&mut self) -> io::Result<()> {
        // The current file first: if it is renamed in between, it is opened twice instead of not at
        // all.
        let current = if_there(File::open(self.directory.join(CURRENT)))?;
        let previous = if_there(File::open(self.directory.join(PREVIOUS)))?;
        for file in [previous, current].into_iter().flatten() {
            let inode = file.metadata()?.ino();
            if self.files.iter().all(|known| known.inode != inode) {
                let unread = Vec::new();
                self.files.push_back(JournalFile {
                    file,
                    inode,
                    unread,
                });
            }
        }
        Ok(())
    }
}

impl AsFd for EventReader {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.changes.as_fd()
    }
}

#[derive(Debug)]
struct JournalFile {
    file: File,
    inode: u64,
    /// The beginning of a line that is still being written.
    unread: Vec<u8>,
}

impl JournalFile {
    fn whole_lines(&mut self) -> io::Result<Vec<u8>> {
        self.file.read_to_end(&mut self.unread)?;
        let last = self.unread.iter().rposition(|byte| *byte == b'\n');
        Ok(self.unread.drain(..last.map_or(0, |at| at + 1)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Appends each number as an event. Each file has room for five events of two digits.
    fn append_all(directory: &Path, numbers: std::ops::Range<u32>) {
        numbers.for_each(|number| append(directory, &number, 20).unwrap());
    }

    #[test]
    fn a_reader_follows_rotations_and_old_events_are_dropped() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("events");
        append_all(&directory, 10..12);
        let mut follower = EventReader::open(&directory, false).unwrap();
        for numbers in [12..14, 14..23, 23..25, 25..25, 25..32] {
            append_all(&directory, numbers.clone());
            assert_eq!(follower.read::<u32>().unwrap(), numbers.collect::<Vec<_>>());
        }
        let mut late = EventReader::open(&directory, true).unwrap();
        assert_eq!(late.read::<u32>().unwrap(), (25..32).collect::<Vec<_>>());
    }

    #[test]
    fn a_torn_line_costs_no_other_event() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join(CURRENT), "\n10\n\n{\"ti\0\0").unwrap();
        let mut reader = EventReader::open(root.path(), true).unwrap();
        assert_eq!(reader.read::<u32>().unwrap(), [10]);
        append_all(root.path(), 11..12);
        assert_eq!(reader.read::<u32>().unwrap(), [11]);
    }
}
