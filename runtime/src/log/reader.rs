//! Reads a container's log from the start or from its last lines, and follows it across rotations.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::entry::{self, LogEntry, Stream};
use super::writer::numbered;

/// Longer lines are returned in parts, to limit the reader's memory.
const MAX_LINE: usize = 1 << 20;
/// How many lines of the other stream may lie between the parts of a line.
const MAX_INTERLEAVED: usize = 16;

/// Reads a log line by line. Lines that were written in parts are joined.
#[derive(Debug)]
pub struct LogReader {
    path: PathBuf,
    /// The current file and its inode; `None` if the log does not exist yet.
    file: Option<(BufReader<File>, u64)>,
    /// Inodes of the older files when it was opened.
    older: Vec<u64>,
    /// The start of an incomplete line in the file.
    raw: Vec<u8>,
    /// Incomplete lines of the container.
    parts: BTreeMap<Stream, (SystemTime, Vec<u8>)>,
    /// Entries that were read ahead.
    read_ahead: VecDeque<LogEntry>,
    /// Whether a file may have been rotated away before it was read.
    has_gap: bool,
}

/// A place in a log. It stays valid when the files are rotated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct LogPosition {
    inode: u64,
    /// Tells files with the same inode apart, if the file system records it.
    created: Option<SystemTime>,
    offset: u64,
}

impl LogReader {
    /// Starts with the oldest line. A missing log counts as empty.
    pub fn open(path: impl Into<PathBuf>) -> io::Result<LogReader> {
        let path = path.into();
        let oldest = files(&path).pop().unwrap_or_else(|| path.clone());
        let mut reader = LogReader::new(path);
        reader.open_file(&oldest, 0)?;
        Ok(reader)
    }

    /// Starts with the last `lines` lines, including an incomplete one. Reads only the end of the
    /// files.
    pub fn tail(path: impl Into<PathBuf>, lines: usize) -> io::Result<LogReader> {
        let path = path.into();
        let mut reader = LogReader::new(path.clone());
        let (file, offset) = last_lines(
            &path,
            lines.saturating_add(MAX_INTERLEAVED).saturating_add(1),
        )?;
        reader.open_file(&file, offset)?;
        let mut last = VecDeque::new();
        while let Some(entry) = reader.next_entry()? {
            last.push_back(entry);
            if last.len() > lines {
                last.pop_front();
            }
        }
        while last.len() + reader.parts.len() > lines && !last.is_empty() {
            last.pop_front();
        }
        if lines == 0 {
            reader.parts.clear();
        }
        reader.read_ahead = last;
        Ok(reader)
    }

    /// Continues at a position. If its file is gone, starts with the oldest line after a gap.
    pub fn resume(path: &Path, position: LogPosition) -> io::Result<LogReader> {
        let mut reader = LogReader::new(path.to_owned());
        for file in files(path) {
            reader.open_file(&file, position.offset)?;
            if reader.position()? == Some(position) {
                return Ok(reader);
            }
        }
        Ok(LogReader {
            has_gap: true,
            ..LogReader::open(path)?
        })
    }

    /// The position after the last line that was returned. `None` while a line is incomplete, or
    /// the log does not exist.
    pub fn position(&mut self) -> io::Result<Option<LogPosition>> {
        let is_between_lines = self.parts.is_empty() && self.read_ahead.is_empty();
        let Some((file, inode)) = self.file.as_mut().filter(|_| is_between_lines) else {
            return Ok(None);
        };
        Ok(Some(LogPosition {
            inode: *inode,
            created: file.get_ref().metadata()?.created().ok(),
            offset: file.stream_position()? - self.raw.len() as u64,
        }))
    }

    /// Whether lines may have been skipped since the last call, because the reader was too slow.
    pub fn take_gap(&mut self) -> bool {
        std::mem::take(&mut self.has_gap)
    }

    fn new(path: PathBuf) -> LogReader {
        LogReader {
            path,
            file: None,
            older: Vec::new(),
            raw: Vec::new(),
            parts: BTreeMap::new(),
            read_ahead: VecDeque::new(),
            has_gap: false,
        }
    }

    /// The next line; `None` if there are no more for now. To follow the log, try again later.
    pub fn next_entry(&mut self) -> io::Result<Option<LogEntry>> {
        if let Some(entry) = self.read_ahead.pop_front() {
            return Ok(Some(entry));
        }
        loop {
            if !self.read_line()? && !self.next_file()? {
                return Ok(None);
            }
            if self.raw.last() == Some(&b'\n') {
                let line = std::mem::take(&mut self.raw);
                if let Some(entry) = self.join(&line[..line.len() - 1]) {
                    return Ok(Some(entry));
                }
            }
        }
    }

    /// The incomplete lines. Call this when the container has ended.
    pub fn unfinished(&mut self) -> Vec<LogEntry> {
        let parts = std::mem::take(&mut self.parts);
        let entry = |(stream, (time, bytes))| LogEntry {
            time,
            stream,
            partial: true,
            bytes,
        };
        let mut entries: Vec<LogEntry> = parts.into_iter().map(entry).collect();
        entries.sort_by_key(|entry| entry.time);
        entries
    }

    /// Reads a line of the file. Returns false if there is no complete one.
    fn read_line(&mut self) -> io::Result<bool> {
        match &mut self.file {
            Some((file, _)) => Ok(file.read_until(b'\n', &mut self.raw)? > 0),
            None => Ok(false),
        }
    }

    /// Goes on at the end of a file: opens the next one, or reads what was written before the
    /// rotation. Returns false at the end of the newest file.
    fn next_file(&mut self) -> io::Result<bool> {
        let Some((_, inode)) = self.file else {
            let path = self.path.clone();
            self.open_file(&path, 0)?;
            return Ok(self.file.is_some());
        };
        if self.inode(&self.path).is_none_or(|newest| newest == inode) {
            return self.rewind_if_truncated();
        }
        // It was rotated meanwhile, and may have got more lines before that.
        if self.read_line()? {
            return Ok(true);
        }
        let files = files(&self.path);
        let following = match files
            .iter()
            .position(|file| self.inode(file) == Some(inode))
        {
            Some(0) => return Ok(false),
            Some(place) => &files[place - 1],
            // It was deleted or renamed. Continue with the oldest file that was written later.
            None => {
                let last = self.modified()?;
                let later = |file: &&PathBuf| {
                    let Ok(metadata) = fs::metadata(file) else {
                        return false;
                    };
                    // A new file may have the inode of a deleted one, and two files may have the
                    // same time.
                    match metadata.modified() {
                        Ok(modified) if modified == last => !self.older.contains(&metadata.ino()),
                        Ok(modified) => modified > last,
                        Err(_) => false,
                    }
                };
                match files.iter().rev().find(later) {
                    Some(following) => following,
                    None => return Ok(false),
                }
            }
        };
        // An incomplete line at the end of a rotated file stays incomplete.
        self.raw.clear();
        self.open_file(following, 0)?;
        self.has_gap |= self.older.first() != Some(&inode);
        Ok(true)
    }

    /// Starts again if the file was truncated, for example by logrotate's `copytruncate`. Returns
    /// whether it was.
    fn rewind_if_truncated(&mut self) -> io::Result<bool> {
        let Some((file, _)) = &mut self.file else {
            return Ok(false);
        };
        if file.get_ref().metadata()?.len() >= file.stream_position()? {
            return Ok(false);
        }
        file.seek(SeekFrom::Start(0))?;
        self.raw.clear();
        Ok(true)
    }

    /// The modification time of the current file.
    fn modified(&self) -> io::Result<SystemTime> {
        match &self.file {
            Some((file, _)) => file.get_ref().metadata()?.modified(),
            None => Ok(SystemTime::UNIX_EPOCH),
        }
    }

    fn inode(&self, path: &Path) -> Option<u64> {
        fs::metadata(path).ok().map(|metadata| metadata.ino())
    }

    fn open_file(&mut self, path: &Path, offset: u64) -> io::Result<()> {
        let mut file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        let inode = file.metadata()?.ino();
        if offset > 0 {
            file.seek(SeekFrom::Start(offset))?;
        }
        let files = files(&self.path);
        let place = files
            .iter()
            .position(|file| self.inode(file) == Some(inode));
        let older = files
            .iter()
            .skip(place.map_or(files.len(), |place| place + 1));
        self.older = older.filter_map(|file| self.inode(file)).collect();
        self.file = Some((BufReader::with_capacity(64 * 1024, file), inode));
        Ok(())
    }

    /// Adds an entry. Returns the container's line if it is complete. Invalid entries are ignored.
    fn join(&mut self, line: &[u8]) -> Option<LogEntry> {
        let (time, stream, partial, content) = entry::parse(line)?;
        let (_, mut bytes) = self.parts.remove(&stream).unwrap_or((time, Vec::new()));
        bytes.extend_from_slice(content);
        if partial && bytes.len() < MAX_LINE {
            self.parts.insert(stream, (time, bytes));
            return None;
        }
        Some(LogEntry {
            time,
            stream,
            partial,
            bytes,
        })
    }
}

/// The files of a log that exist, newest first.
fn files(path: &Path) -> Vec<PathBuf> {
    let older = (1..)
        .map(|number| numbered(path, number))
        .take_while(|file| file.exists());
    std::iter::once(path.to_owned())
        .filter(|file| file.exists())
        .chain(older)
        .collect()
}

/// Finds the start of the last lines: a file and an offset.
fn last_lines(path: &Path, ends: usize) -> io::Result<(PathBuf, u64)> {
    let mut remaining = ends;
    let mut oldest = (path.to_owned(), 0);
    for file in files(path) {
        match scan_back(&mut File::open(&file)?, &mut remaining)? {
            Some(offset) => return Ok((file, offset)),
            None => oldest = (file, 0),
        }
    }
    Ok(oldest)
}

/// Counts lines from the end of a file. Returns the offset where the last one starts, if there are
/// enough.
fn scan_back(file: &mut File, remaining: &mut usize) -> io::Result<Option<u64>> {
    const BLOCK: u64 = 64 * 1024;
    let mut start = file.seek(SeekFrom::End(0))?;
    let mut text: Vec<u8> = Vec::new();
    while start > 0 {
        let length = BLOCK.min(start);
        start -= length;
        let mut block = vec![0; length as usize];
        file.seek(SeekFrom::Start(start))?;
        file.read_exact(&mut block)?;
        block.append(&mut text);
        text = block;
        // The first line is complete only at the start of the file.
        while !text.is_empty() {
            let before = text[..text.len() - 1]
                .iter()
                .rposition(|byte| *byte == b'\n');
            let from = match before {
                Some(newline) => newline + 1,
                None if start == 0 => 0,
                None => break,
            };
            if entry::is_full(&text[from..]) {
                *remaining -= 1;
                if *remaining == 0 {
                    return Ok(Some(start + text.len() as u64));
                }
            }
            text.truncate(from);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::super::writer::{LogWriter, Rotation};
    use super::*;
    use std::time::UNIX_EPOCH;

    fn writer(path: &Path, max_size: u64) -> LogWriter {
        LogWriter::open(
            path,
            Rotation {
                max_size,
                max_files: 4,
            },
        )
        .unwrap()
    }

    fn drain(reader: &mut LogReader) -> Vec<String> {
        let mut seen = Vec::new();
        while let Some(entry) = reader.next_entry().unwrap() {
            seen.push(String::from_utf8(entry.bytes).unwrap());
        }
        seen
    }

    #[test]
    fn parts_are_joined_by_stream() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut reader = LogReader::open(&path).unwrap();
        assert_eq!(drain(&mut reader), [""; 0]);
        let mut log = writer(&path, 0);
        log.write(UNIX_EPOCH, Stream::Stdout, b"one\ntw");
        log.write(UNIX_EPOCH, Stream::Stderr, b"bad\n");
        assert_eq!(drain(&mut reader), ["one", "bad"]);
        log.write(UNIX_EPOCH, Stream::Stdout, b"o\nen");
        assert_eq!(drain(&mut reader), ["two"]);
        log.write(UNIX_EPOCH, Stream::Stdout, b"d");
        assert_eq!(drain(&mut reader), [""; 0]);
        let unfinished = reader.unfinished();
        assert_eq!(
            (unfinished[0].bytes.as_slice(), unfinished[0].partial),
            (&b"end"[..], true)
        );
    }

    #[test]
    fn rotations_are_followed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = writer(&path, 100);
        let mut reader = LogReader::open(&path).unwrap();
        let mut seen = Vec::new();
        for number in 0..20 {
            log.write(UNIX_EPOCH, Stream::Stdout, format!("{number}\n").as_bytes());
            if number % 3 == 0 {
                seen.extend(drain(&mut reader));
            }
        }
        seen.extend(drain(&mut reader));
        let all: Vec<_> = (0..20).map(|number| number.to_string()).collect();
        assert_eq!(seen, all);
        // A new reader begins with the oldest file that is left.
        assert_eq!(drain(&mut LogReader::open(&path).unwrap()), all[12..]);
        // Too slow: what fell off the end is missed, the rest is not.
        let mut slow = LogReader::open(&path).unwrap();
        assert_eq!(slow.next_entry().unwrap().unwrap().bytes, b"12");
        for number in 20..40 {
            log.write(UNIX_EPOCH, Stream::Stdout, format!("{number}\n").as_bytes());
        }
        assert_eq!(drain(&mut slow).last().unwrap(), "39");
    }

    /// What people and logrotate do to the files of a log that is written and followed.
    #[test]
    fn truncated_and_deleted_files_are_followed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let check = |what: &str, change: &dyn Fn()| {
            let _ = fs::remove_file(&path);
            let mut log = writer(&path, 100);
            for number in 0..4 {
                log.write(UNIX_EPOCH, Stream::Stdout, format!("{number}\n").as_bytes());
            }
            let mut reader = LogReader::open(&path).unwrap();
            assert_eq!(drain(&mut reader).last().unwrap(), "3", "{what}");
            change();
            assert_eq!(drain(&mut reader), [""; 0], "{what}");
            log.write(UNIX_EPOCH, Stream::Stdout, b"4\n");
            assert_eq!(drain(&mut reader), ["4"], "{what}");
            log.write(UNIX_EPOCH, Stream::Stdout, b"5\n");
            assert_eq!(drain(&mut reader), ["5"], "{what}");
            // Who comes later finds the log in its place, and no hole in it.
            let all = drain(&mut LogReader::open(&path).unwrap());
            assert_eq!(all[all.len() - 2..], ["4", "5"], "{what}");
            let text = fs::read(&path).unwrap();
            assert!(!text.contains(&0), "{what}");
        };
        check("nothing", &|| {});
        check("truncated", &|| {
            File::options()
                .write(true)
                .open(&path)
                .unwrap()
                .set_len(0)
                .unwrap();
        });
        check("deleted", &|| fs::remove_file(&path).unwrap());
        check("renamed", &|| {
            fs::rename(&path, dir.path().join("log-20260101")).unwrap();
        });
    }

    #[test]
    fn the_last_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = writer(&path, 200_000);
        for number in 0..10_000 {
            log.write(UNIX_EPOCH, Stream::Stdout, format!("{number}\n").as_bytes());
        }
        let check = |lines: usize, first: usize| {
            let seen = drain(&mut LogReader::tail(&path, lines).unwrap());
            let expected: Vec<_> = (first..10_000).map(|number| number.to_string()).collect();
            assert_eq!(seen, expected, "{lines}");
        };
        check(0, 10_000);
        check(1, 9_999);
        check(2_000, 8_000);
        check(9_000, 1_000);
        check(usize::MAX, 0);
        // The unfinished one counts, and lines go on to come.
        log.write(UNIX_EPOCH, Stream::Stdout, b"half");
        let mut reader = LogReader::tail(&path, 2).unwrap();
        assert_eq!(drain(&mut reader), ["9999"]);
        log.write(UNIX_EPOCH, Stream::Stdout, b" whole\n");
        assert_eq!(drain(&mut reader), ["half whole"]);
        // The beginning of a line lies before ends of the other stream.
        log.write(UNIX_EPOCH, Stream::Stdout, b"head ");
        log.write(UNIX_EPOCH, Stream::Stderr, b"x\ny\n");
        log.write(UNIX_EPOCH, Stream::Stdout, b"tail\n");
        assert_eq!(
            drain(&mut LogReader::tail(&path, 1).unwrap()),
            ["head tail"]
        );
        assert_eq!(
            drain(&mut LogReader::tail(dir.path().join("none"), 3).unwrap()),
            [""; 0]
        );
    }

    #[test]
    fn a_reader_resumes_across_rotations_and_notices_gaps() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        // Each line gets a file of its own.
        let mut log = writer(&path, 1);
        let mut write = |lines: &str| {
            for line in lines.bytes() {
                log.write(UNIX_EPOCH, Stream::Stdout, &[line, b'\n']);
            }
        };
        write("a");
        let mut follower = LogReader::open(&path).unwrap();
        drain(&mut follower);
        for (written, read, has_gap) in [("bcd", "bcd", false), ("efghi", "fghi", true)] {
            let position = follower.position().unwrap().unwrap();
            write(written);
            for reader in [
                &mut LogReader::resume(&path, position).unwrap(),
                &mut follower,
            ] {
                let seen = drain(reader).concat();
                assert!(seen == read || (has_gap && read.ends_with(&seen)), "{seen}");
                assert_eq!(reader.take_gap(), has_gap);
            }
        }
    }
}
