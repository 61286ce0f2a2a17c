//! Reads the access log of the ingress, while that writes and rotates it.
//!
//! The ingress rotates by copying, so inodes say nothing. A file is known by the checksum of its
//! first line, which has the time of a request, and each read checks that again afterwards.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use sys::error::at;
use sys::files::if_there;
use telemetry::requests::{LogPosition, RETENTION};

/// The log is read in pieces of about this many bytes.
const CHUNK: u64 = 256 << 10;
/// No line of a request is longer, because the ingress cuts what clients send.
const MAX_LINE: u64 = 16 << 10;

/// The files of the log, the newest first.
pub(crate) struct AccessLog(Vec<File>);

/// The lines that begin in a part of one file.
pub(crate) struct Chunk {
    file: u32,
    bytes: Range<u64>,
}

/// The part of the log after a position.
pub(crate) struct UnreadLog {
    /// The chunks, the oldest first.
    pub(crate) chunks: Vec<Chunk>,
    /// Whether the log was rotated twice since, so that lines are gone.
    pub(crate) follows_loss: bool,
}

impl Chunk {
    pub(crate) fn end(&self) -> LogPosition {
        LogPosition {
            file: Some(self.file),
            offset: self.bytes.end,
        }
    }
}

impl AccessLog {
    /// Opens the log of the ingress with this control socket. It may have none.
    pub(crate) fn open(socket: &Path) -> io::Result<AccessLog> {
        let mut files = Vec::new();
        for path in ingress::log_files(socket) {
            files.extend(if_there(File::open(&path)).map_err(at(&path))?);
        }
        Ok(AccessLog(files))
    }

    /// Empties the files that an ingress has left when it ended. A running one rotates them.
    pub(crate) fn expire(socket: &Path) -> io::Result<()> {
        for path in ingress::log_files(socket) {
            if let Some(file) =
                if_there(File::options().write(true).open(&path)).map_err(at(&path))?
            {
                let idle = file.metadata()?.modified()?.elapsed().unwrap_or_default();
                if idle > RETENTION.unsigned_abs() / 2 {
                    file.set_len(0).map_err(at(&path))?;
                }
            }
        }
        Ok(())
    }

    /// Returns the whole lines after a position.
    pub(crate) fn after(&self, position: LogPosition) -> io::Result<UnreadLog> {
        let mut parts: Vec<Chunk> = Vec::new();
        let mut is_found = false;
        for file in &self.0 {
            let Some(id) = identity(file)? else { continue };
            let end = end_of_lines(file)?;
            // It has just been rotated, or is being copied.
            if identity(file)? != Some(id) || parts.iter().any(|part| part.file == id) {
                continue;
            }
            is_found = position.file == Some(id);
            let start = if is_found { position.offset } else { 0 };
            parts.push(Chunk {
                file: id,
                bytes: start..end,
            });
            if is_found {
                break;
            }
        }
        let mut chunks = Vec::new();
        for Chunk { file, bytes } in parts.iter().rev() {
            for start in bytes.clone().step_by(CHUNK as usize) {
                chunks.push(Chunk {
                    file: *file,
                    bytes: start..bytes.end.min(start + CHUNK),
                });
            }
        }
        // After a reboot, the position is not found either, but there is only one file.
        Ok(UnreadLog {
            chunks,
            follows_loss: position.file.is_some() && !is_found && parts.len() > 1,
        })
    }

    /// Returns the lines of a chunk; `None` if they are gone by now.
    pub(crate) fn read(&self, chunk: &Chunk) -> io::Result<Option<String>> {
        // The byte before the chunk says whether a line begins with it.
        let from = chunk.bytes.start.saturating_sub(1);
        for file in &self.0 {
            if identity(file)? != Some(chunk.file) {
                continue;
            }
            let bytes = read_at(file, from..chunk.bytes.end + MAX_LINE)?;
            if identity(file)? != Some(chunk.file) {
                continue;
            }
            let next_line = |offset: u64| {
                let Some(before) = offset.checked_sub(from + 1) else {
                    return 0;
                };
                let newline = (before as usize..bytes.len()).find(|index| bytes[*index] == b'\n');
                newline.map_or(bytes.len(), |index| index + 1)
            };
            let lines = &bytes[next_line(chunk.bytes.start)..next_line(chunk.bytes.end)];
            let text = String::from_utf8(lines.to_vec());
            return Ok(Some(
                text.unwrap_or_else(|_| String::from_utf8_lossy(lines).into_owned()),
            ));
        }
        Ok(None)
    }
}

/// Returns the checksum of the beginning of a file's first line; `None` if that isn't written yet.
fn identity(file: &File) -> io::Result<Option<u32>> {
    const LENGTH: usize = 256;
    let bytes = read_at(file, 0..LENGTH as u64)?;
    let end = bytes
        .iter()
        .position(|byte| *byte == b'\n')
        .unwrap_or(LENGTH);
    Ok(bytes.get(..end).map(crc32c::crc32c))
}

/// Returns the size of a file without a line that is still being written.
fn end_of_lines(file: &File) -> io::Result<u64> {
    let size = file.metadata()?.len();
    let from = size.saturating_sub(MAX_LINE);
    let newline = read_at(file, from..size)?
        .iter()
        .rposition(|byte| *byte == b'\n');
    Ok(newline.map_or(from, |index| from + index as u64 + 1))
}

/// Reads as much of a range as the file has.
fn read_at(file: &File, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; (range.end - range.start) as usize];
    let length = file.read_at(&mut bytes, range.start)?;
    bytes.truncate(length);
    Ok(bytes)
}
