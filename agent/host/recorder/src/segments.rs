//! A directory of append-only files, each named after the time at which it begins.
//!
//! A record is `MAGIC`, a CRC-32C of the rest, the length of the content, a time in milliseconds,
//! and the content, compressed with zstd. Numbers are little-endian. A reader skips to the next
//! intact record, so a write that was cut off loses only itself, and needs no repair.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use jiff::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sys::error::at;
use sys::files::{self, if_there};

const MAGIC: &[u8; 4] = b"hist";
const COMPRESSION_LEVEL: i32 = 1;

#[derive(Debug)]
pub(crate) struct Segments(pub(crate) PathBuf);

/// An intact record, which is not decoded yet.
pub(crate) struct Record<'a> {
    pub(crate) time: Timestamp,
    /// Whether bytes before it were skipped.
    pub(crate) follows_damage: bool,
    content: &'a [u8],
}

impl Segments {
    /// Returns the segments, the oldest first.
    pub(crate) fn list(&self) -> io::Result<Vec<Timestamp>> {
        let names = files::names(&self.0).map_err(at(&self.0))?;
        let start = |name: &String| Timestamp::from_second(name.parse().ok()?).ok();
        Ok(names.iter().filter_map(start).collect())
    }

    /// Appends a record to a segment, which is created if it is missing.
    pub(crate) fn append(
        &self,
        segment: Timestamp,
        time: Timestamp,
        value: &impl Serialize,
    ) -> io::Result<()> {
        let content = zstd::bulk::compress(&telemetry::encode(value), COMPRESSION_LEVEL)?;
        let length = u32::try_from(content.len()).map_err(io::Error::other)?;
        let checked = [
            &length.to_le_bytes()[..],
            &time.as_millisecond().to_le_bytes(),
            &content,
        ]
        .concat();
        let record = [MAGIC, &crc32c::crc32c(&checked).to_le_bytes(), &checked[..]].concat();
        if !self.0.is_dir() {
            fs::create_dir(&self.0).map_err(at(&self.0))?;
        }
        let path = self.path(segment);
        let file = File::options()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(&path);
        file.and_then(|mut file| file.write_all(&record))
            .map_err(at(&path))
    }

    /// Returns the bytes of a segment, for [`records`]. One that has just expired has none.
    pub(crate) fn read(&self, segment: Timestamp) -> io::Result<Vec<u8>> {
        let path = self.path(segment);
        Ok(if_there(fs::read(&path))
            .map_err(at(&path))?
            .unwrap_or_default())
    }

    /// Returns the size of a segment in bytes.
    pub(crate) fn size(&self, segment: Timestamp) -> io::Result<u64> {
        let path = self.path(segment);
        Ok(if_there(path.metadata())
            .map_err(at(&path))?
            .map_or(0, |file| file.len()))
    }

    pub(crate) fn remove(&self, segment: Timestamp) -> io::Result<()> {
        let path = self.path(segment);
        files::remove(&path).map_err(at(&path))
    }

    fn path(&self, segment: Timestamp) -> PathBuf {
        self.0.join(format!("{:012}", segment.as_second()))
    }
}

impl Record<'_> {
    /// Decodes the content; `None` if another version has written it.
    pub(crate) fn value<T: DeserializeOwned>(&self) -> Option<T> {
        let size = zstd::zstd_safe::get_frame_content_size(self.content).ok()??;
        let bytes = zstd::bulk::decompress(self.content, size.try_into().ok()?).ok()?;
        telemetry::decode(&bytes).ok()
    }
}

/// Returns the intact records of a segment, in the order in which they were written.
pub(crate) fn records(mut bytes: &[u8]) -> Vec<Record<'_>> {
    let mut found = Vec::new();
    let mut follows_damage = false;
    while !bytes.is_empty() {
        match split_record(bytes, follows_damage) {
            Some((record, rest)) => {
                found.push(record);
                bytes = rest;
                follows_damage = false;
            }
            None => {
                bytes = &bytes[1..];
                follows_damage = true;
            }
        }
    }
    found
}

fn split_record(bytes: &[u8], follows_damage: bool) -> Option<(Record<'_>, &[u8])> {
    let (checksum, checked) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
    let (length, rest) = checked.split_first_chunk()?;
    let (time, rest) = rest.split_first_chunk()?;
    let (content, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    let is_intact =
        crc32c::crc32c(&checked[..checked.len() - rest.len()]) == u32::from_le_bytes(*checksum);
    let time = Timestamp::from_millisecond(i64::from_le_bytes(*time)).ok()?;
    is_intact.then_some((
        Record {
            time,
            follows_damage,
            content,
        },
        rest,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_that_is_cut_off_or_damaged_loses_only_itself() {
        let directory = tempfile::tempdir().unwrap();
        let segments = Segments(directory.path().join("segments"));
        let time = Timestamp::UNIX_EPOCH;
        segments.append(time, time, &"intact").unwrap();
        let whole = segments.read(time).unwrap();
        for place in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[place] ^= 1;
            let bytes = [&whole, &whole[..place], &whole, &flipped, &whole].concat();
            let values: Vec<String> = records(&bytes)
                .iter()
                .map(|record| record.value().unwrap())
                .collect();
            assert_eq!(values, ["intact"; 3], "{place}");
            assert!(records(&bytes)[2].follows_damage);
        }
    }
}
