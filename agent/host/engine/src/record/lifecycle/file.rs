//! A file whose value is replaced atomically, and without needing free space.
//!
//! It has two slots, which are overwritten in turn. Each holds a line with a checksum, a version
//! and the value. The valid slot with the higher version counts, so a reader or a power cut in the
//! middle of a write finds the previous value.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use sys::files::{Durable, if_there, sync_parent};

const SLOT_SIZE: usize = 4096;
/// The maximum length of a value, in bytes.
pub(super) const CAPACITY: usize = SLOT_SIZE - 128;

/// Returns the newest version and its value; `None` if no write was ever completed.
pub(super) fn read(path: &Path) -> io::Result<Option<(u64, String)>> {
    let mut previous = Vec::new();
    while let Some(bytes) = if_there(fs::read(path))? {
        let slots: Vec<_> = bytes.chunks(SLOT_SIZE).filter_map(parse).collect();
        // A slow read can overlap with writes to both slots.
        if slots.len() == 2 || bytes == previous {
            let newest = slots.into_iter().max();
            return Ok(newest.map(|(version, value)| (version, value.to_owned())));
        }
        previous = bytes;
    }
    Ok(None)
}

/// Writes a value of one line. There must be only one writer at a time.
pub(super) fn write(path: &Path, version: u64, value: &str, durable: Durable) -> io::Result<()> {
    if value.len() > CAPACITY {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let content = format!("{version} {value}");
    let mut slot = format!("{} {content}\n", blake3::hash(content.as_bytes()));
    slot.push_str(&" ".repeat(SLOT_SIZE - slot.len()));

    let mut options = File::options();
    let file = options
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)?;
    let is_new = file.metadata()?.len() < 2 * SLOT_SIZE as u64;
    if is_new {
        file.write_all_at(slot.repeat(2).as_bytes(), 0)?;
    } else {
        file.write_all_at(slot.as_bytes(), version % 2 * SLOT_SIZE as u64)?;
    }

    if durable == Durable::Yes {
        file.sync_data()?;
        if is_new {
            sync_parent(path)?;
        }
    }
    Ok(())
}

fn parse(slot: &[u8]) -> Option<(u64, &str)> {
    let (line, _padding) = str::from_utf8(slot).ok()?.split_once('\n')?;
    let (checksum, content) = line.split_once(' ')?;
    let (version, value) = content.split_once(' ')?;
    let is_whole = blake3::hash(content.as_bytes()).to_hex().as_str() == checksum;
    is_whole.then_some((version.parse().ok()?, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_is_cut_at_any_byte_leaves_the_old_value_or_the_new_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        assert_eq!(read(&path).unwrap(), None);
        write(&path, 2, "oldest", Durable::No).unwrap();
        write(&path, 3, "old", Durable::No).unwrap();
        let before = fs::read(&path).unwrap();
        write(&path, 4, "the newest", Durable::No).unwrap();
        let after = fs::read(&path).unwrap();
        assert_eq!(before.len(), after.len());

        for cut in 0..128 {
            let torn = [&after[..cut], &before[cut..]].concat();
            fs::write(&path, &torn).unwrap();
            let expected = if torn == after { "the newest" } else { "old" };
            assert_eq!(read(&path).unwrap().unwrap().1, expected, "{cut}");
        }
    }
}
