//! Writes a container's output to its log, and rotates the files. Errors never stop the container:
//! if the disk is full, entries are dropped, and their number is logged as soon as there is space
//! again.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::entry::{HEADER, Stream, header};
use super::time;

/// When to rotate the log, and how many files to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rotation {
    /// The maximum size of a file in bytes; 0 for no limit.
    pub(crate) max_size: u64,
    /// The number of files, including the current one; at least 1.
    pub(crate) max_files: u32,
}

/// The longest content of an entry. Longer lines are split.
const MAX_ENTRY: usize = 16 * 1024;
/// Entries are buffered up to this size.
const BUFFER_SIZE: usize = 64 * 1024;

/// The log of one container.
#[derive(Debug)]
pub(crate) struct LogWriter {
    path: PathBuf,
    file: File,
    inode: u64,
    size: u64,
    rotation: Rotation,
    /// Buffered entries, and their number.
    buffer: Vec<u8>,
    entries: u64,
    /// Dropped entries that were not logged yet.
    dropped: u64,
}

impl LogWriter {
    /// Opens the log at `path`, or creates it (mode 0640).
    pub(crate) fn open(path: &Path, rotation: Rotation) -> io::Result<LogWriter> {
        let (file, inode, size) = append(path)?;
        Ok(LogWriter {
            path: path.to_owned(),
            file,
            inode,
            size,
            rotation,
            buffer: Vec::new(),
            entries: 0,
            dropped: 0,
        })
    }

    /// Logs a chunk of output.
    pub(crate) fn write(&mut self, now: SystemTime, stream: Stream, bytes: &[u8]) {
        if self.buffer.capacity() == 0 {
            // Allocated with the first output, so that an idle container needs no memory for it.
            self.buffer.reserve_exact(BUFFER_SIZE);
        }
        let stamp = time::format(now);
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            let (content, ended) = match line.split_last() {
                Some((b'\n', content)) => (content, true),
                _ => (line, false),
            };
            let mut pieces = content.chunks(MAX_ENTRY).peekable();
            if pieces.peek().is_none() {
                self.add_entry(&header(&stamp, stream, !ended), b"", now);
            }
            while let Some(piece) = pieces.next() {
                let last = pieces.peek().is_none();
                self.add_entry(&header(&stamp, stream, !(ended && last)), piece, now);
            }
        }
        self.flush(now);
    }

    fn add_entry(&mut self, header: &[u8; HEADER], content: &[u8], now: SystemTime) {
        if self.buffer.len() + HEADER + content.len() + 1 > BUFFER_SIZE {
            self.flush(now);
        }
        self.buffer.extend_from_slice(header);
        self.buffer.extend_from_slice(content);
        self.buffer.push(b'\n');
        self.entries += 1;
    }

    fn flush(&mut self, now: SystemTime) {
        if self.buffer.is_empty() {
            return;
        }
        self.reopen_if_replaced();
        let length = self.buffer.len() as u64;
        let full = self.rotation.max_size > 0 && self.size + length > self.rotation.max_size;
        if full && self.size > 0 {
            // If the rotation fails, the file grows, so that no output is lost.
            let _ = self.rotate();
        }
        if self.dropped > 0 {
            let dropped_note = dropped_note(now, self.dropped);
            if self.write_fully(&dropped_note) {
                self.dropped = 0;
            }
        }
        let buffer = std::mem::take(&mut self.buffer);
        if self.dropped > 0 || !self.write_fully(&buffer) {
            self.dropped += self.entries;
        }
        self.entries = 0;
        self.buffer = buffer;
        self.buffer.clear();
    }

    /// Notices if the file was truncated, deleted or renamed since the last write, for example by
    /// logrotate.
    fn reopen_if_replaced(&mut self) {
        match fs::symlink_metadata(&self.path) {
            Ok(found) if found.ino() == self.inode => self.size = found.len(),
            // If it can't be created again, the old file is still used.
            _ => {
                if let Ok((file, inode, size)) = append(&self.path) {
                    (self.file, self.inode, self.size) = (file, inode, size);
                }
            }
        }
    }

    /// Writes all bytes, or none: a partial write is truncated.
    fn write_fully(&mut self, bytes: &[u8]) -> bool {
        match self.file.write_all(bytes) {
            Ok(()) => {
                self.size += bytes.len() as u64;
                true
            }
            Err(_) => {
                let _ = self.file.set_len(self.size);
                false
            }
        }
    }

    /// Renames the current file to `.1`, `.1` to `.2` and so on, and deletes the oldest.
    fn rotate(&mut self) -> io::Result<()> {
        let fresh = numbered(&self.path, "new");
        let _ = fs::remove_file(&fresh);
        // Creates the new file first. If that fails, the current one stays.
        let (file, inode, size) = append(&fresh)?;
        let last = self.rotation.max_files.max(1) - 1;
        for number in (1..last).rev() {
            rename(
                &numbered(&self.path, number),
                &numbered(&self.path, number + 1),
            )?;
        }
        if last > 0 {
            rename(&self.path, &numbered(&self.path, 1))?;
        }
        fs::rename(&fresh, &self.path)?;
        (self.file, self.inode, self.size) = (file, inode, size);
        Ok(())
    }
}

/// The name of a rotated file.
pub(super) fn numbered(path: &Path, suffix: impl std::fmt::Display) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{suffix}"));
    PathBuf::from(name)
}

/// Opens a file for appending, and creates it if it is missing. Returns it with its inode and its
/// size.
fn append(path: &Path) -> io::Result<(File, u64, u64)> {
    let file = OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o640)
        .custom_flags(libc::O_NOFOLLOW)
        .open(path)?;
    let metadata = file.metadata()?;
    Ok((file, metadata.ino(), metadata.len()))
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn dropped_note(now: SystemTime, dropped: u64) -> Vec<u8> {
    let mut dropped_note = header(&time::format(now), Stream::Stderr, false).to_vec();
    dropped_note.extend(
        format!("[{dropped} log entries were dropped here: they could not be written]\n").bytes(),
    );
    dropped_note
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    fn texts(path: &Path) -> Vec<String> {
        let text = fs::read_to_string(path).unwrap();
        text.lines()
            .map(|line| line[super::super::time::LENGTH + 1..].to_owned())
            .collect()
    }

    #[test]
    fn lines_and_parts_of_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = LogWriter::open(
            &path,
            Rotation {
                max_size: 0,
                max_files: 1,
            },
        )
        .unwrap();
        log.write(UNIX_EPOCH, Stream::Stdout, b"one\n\ntwo");
        log.write(UNIX_EPOCH, Stream::Stderr, b"bad\n");
        log.write(UNIX_EPOCH, Stream::Stdout, b"\n");
        assert_eq!(
            texts(&path),
            [
                "stdout F one",
                "stdout F ",
                "stdout P two",
                "stderr F bad",
                "stdout F "
            ]
        );
        log.write(
            UNIX_EPOCH,
            Stream::Stdout,
            &[vec![b'x'; 40_000], b"\n".to_vec()].concat(),
        );
        let long = texts(&path).split_off(5);
        let shapes: Vec<_> = long
            .iter()
            .map(|line| (&line[..9], line.len() - 9))
            .collect();
        assert_eq!(
            shapes,
            [
                ("stdout P ", 16_384),
                ("stdout P ", 16_384),
                ("stdout F ", 7_232)
            ]
        );
        // A second life of the container goes on in the same file.
        let mut log = LogWriter::open(
            &path,
            Rotation {
                max_size: 0,
                max_files: 1,
            },
        )
        .unwrap();
        log.write(UNIX_EPOCH, Stream::Stdout, b"again\n");
        assert_eq!(texts(&path).last().unwrap(), "stdout F again");
    }

    #[test]
    fn files_are_rotated() {
        let check = |max_files: u32, expected: &[(&str, &str)]| {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("log");
            // Room for two entries.
            let mut log = LogWriter::open(
                &path,
                Rotation {
                    max_size: 90,
                    max_files,
                },
            )
            .unwrap();
            for number in 1..=7 {
                log.write(UNIX_EPOCH, Stream::Stdout, format!("{number}\n").as_bytes());
            }
            let mut names: Vec<_> = fs::read_dir(dir.path())
                .unwrap()
                .map(|entry| entry.unwrap().file_name().into_string().unwrap())
                .collect();
            names.sort();
            let seen: Vec<_> = names
                .iter()
                .map(|name| {
                    let texts = texts(&dir.path().join(name));
                    (
                        name.as_str(),
                        texts
                            .iter()
                            .map(|text| text[9..].to_owned())
                            .collect::<String>(),
                    )
                })
                .collect();
            let seen: Vec<_> = seen
                .iter()
                .map(|(name, text)| (*name, text.as_str()))
                .collect();
            assert_eq!(seen, expected, "{max_files}");
        };
        check(1, &[("log", "7")]);
        check(2, &[("log", "7"), ("log.1", "56")]);
        check(3, &[("log", "7"), ("log.1", "56"), ("log.2", "34")]);
    }

    /// Whole entries or none, and a note of what is missing.
    #[test]
    fn on_a_full_disk_only_entries_are_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = LogWriter::open(
            &path,
            Rotation {
                max_size: 0,
                max_files: 1,
            },
        )
        .unwrap();
        log.write(UNIX_EPOCH, Stream::Stdout, b"before\n");
        let good = std::mem::replace(
            &mut log.file,
            OpenOptions::new().write(true).open("/dev/full").unwrap(),
        );
        log.write(UNIX_EPOCH, Stream::Stdout, b"lost\nlost too\n");
        log.file = good;
        log.write(UNIX_EPOCH, Stream::Stdout, b"after\n");
        let dropped_note = "stderr F [2 log entries were dropped here: they could not be written]";
        assert_eq!(
            texts(&path),
            ["stdout F before", dropped_note, "stdout F after"]
        );
    }
}
