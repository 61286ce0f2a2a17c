//! Writes restored files in a thread of its own. Decrypting the next chunks, writing the last ones
//! and the work of the disk then go on at the same time, also across the ends of files.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::panic::resume_unwind;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, ScopedJoinHandle};

use bytes::Bytes;
use mirror::{BLOCK, Change, Sink, Writer};

use crate::error::Result;

/// Steps are handed to the thread together, when they have this many bytes of content. The disk is
/// also asked to begin with a piece of a file that is this large.
const GROUP_BYTES: usize = 4 << 20;

/// Steps with little content are handed over when there are this many.
const GROUP_STEPS: usize = 1024;

/// Fills a directory with what `fill` adds to the queue, and waits until that is on the disk.
/// Nothing is written any more when this returns, even with an error.
pub(crate) fn write_to(
    directory: &Path,
    fill: impl FnOnce(&mut Queue) -> Result<()>,
) -> Result<()> {
    let mut writer = Writer::new(directory)?;
    thread::scope(|scope| {
        let (sender, groups) = mpsc::sync_channel(1);
        let (to_sync, files) = mpsc::sync_channel::<File>(0);
        let writing = scope.spawn(|| write_all(groups, &mut writer, to_sync));
        // The disk of a virtual machine may cache gigabytes, and only a sync makes it store them.
        let syncing = scope.spawn(|| files.into_iter().try_for_each(|file| file.sync_data()));
        let mut queue = Queue {
            sender,
            group: Vec::new(),
            bytes: 0,
        };
        let filled = fill(&mut queue).and_then(|()| queue.hand_over());
        drop(queue);
        // If the writing has failed, then `fill` only knows that its thread is gone.
        join(writing)?;
        join(syncing)?;
        filled
    })?;
    Ok(writer.sync()?)
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| resume_unwind(panic))
}

/// Takes the steps of a restore. Adding one waits while the thread is behind, and fails after the
/// thread has failed.
pub(crate) struct Queue {
    sender: SyncSender<Vec<Step>>,
    /// The steps that were not handed over yet.
    group: Vec<Step>,
    /// The size of their content.
    bytes: usize,
}

impl Queue {
    /// Adds a change that has no content.
    pub(crate) fn apply(&mut self, change: Change<'static>) -> Result<()> {
        self.push(Step::Change(change))
    }

    /// Adds consecutive chunks of the open file, and returns the offset of their end.
    pub(crate) fn write(&mut self, offset: u64, chunks: Vec<Bytes>) -> Result<u64> {
        let length = length_of(&chunks);
        self.bytes += length;
        self.push(Step::Content { offset, chunks })?;
        Ok(offset + length as u64)
    }

    fn push(&mut self, step: Step) -> Result<()> {
        self.group.push(step);
        if self.bytes >= GROUP_BYTES || self.group.len() >= GROUP_STEPS {
            self.hand_over()?;
        }
        Ok(())
    }

    fn hand_over(&mut self) -> Result<()> {
        self.bytes = 0;
        let sent = self.sender.send(std::mem::take(&mut self.group));
        Ok(sent.map_err(|_| io::Error::other("the files are no longer being written"))?)
    }
}

enum Step {
    Change(Change<'static>),
    Content { offset: u64, chunks: Vec<Bytes> },
}

/// Applies the steps. Large files are offered to `to_sync` while they grow.
fn write_all(
    groups: Receiver<Vec<Step>>,
    writer: &mut Writer,
    to_sync: SyncSender<File>,
) -> io::Result<()> {
    for step in groups.into_iter().flatten() {
        match step {
            Step::Change(change) => writer.apply(&change)?,
            Step::Content { offset, chunks } => {
                write_content(writer, offset, &chunks)?;
                if length_of(&chunks) >= GROUP_BYTES {
                    let file = writer.file()?;
                    sys::files::start_writeback(file)?;
                    // If the last sync is still running, a later one covers this piece.
                    let _ = to_sync.try_send(file.try_clone()?);
                }
            }
        }
    }
    Ok(())
}

fn length_of(chunks: &[Bytes]) -> usize {
    chunks.iter().map(Bytes::len).sum()
}

/// Blocks of zeros are left out, so they stay holes.
fn write_content(writer: &mut Writer, mut offset: u64, chunks: &[Bytes]) -> io::Result<()> {
    for chunk in chunks {
        for range in data_ranges(chunk) {
            writer.apply(&Change::Write(offset + range.start as u64, &chunk[range]))?;
        }
        offset += chunk.len() as u64;
    }
    Ok(())
}

/// Returns the runs of blocks that are not all zeros. One write for a run takes half the time of
/// one for each block.
fn data_ranges(chunk: &[u8]) -> Vec<Range<usize>> {
    let mut ranges: Vec<Range<usize>> = Vec::new();
    for (start, block) in (0..).step_by(BLOCK).zip(chunk.chunks(BLOCK)) {
        if *block == [0; BLOCK][..block.len()] {
            continue;
        }
        let end = start + block.len();
        match ranges.last_mut() {
            Some(last) if last.end == start => last.end = end,
            _ => ranges.push(start..end),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::MetadataExt;

    use mirror::Attributes;

    use super::*;
    use crate::error::Error;

    /// Returns the ranges, in blocks, of a chunk that has data where `pattern` has an `x`.
    fn ranges_of(pattern: &str) -> Vec<(usize, usize)> {
        let block = |letter| [u8::from(letter == 'x'); BLOCK];
        let chunk: Vec<u8> = pattern.chars().flat_map(block).collect();
        let ranges = data_ranges(&chunk).into_iter();
        ranges
            .map(|range| (range.start / BLOCK, range.end / BLOCK))
            .collect()
    }

    #[test]
    fn neighbouring_blocks_with_data_are_one_range() {
        assert_eq!(ranges_of(""), []);
        assert_eq!(ranges_of(".."), []);
        assert_eq!(ranges_of("xxxx"), [(0, 4)]);
        assert_eq!(ranges_of(".xx.x."), [(1, 3), (4, 5)]);
    }

    #[test]
    fn files_are_complete_across_groups() {
        let directory = tempfile::tempdir().unwrap();
        let owner = directory.path().metadata().unwrap();
        let attributes = Attributes {
            mode: 0o600,
            uid: owner.uid(),
            gid: owner.gid(),
            ..Attributes::default()
        };
        let chunks = [vec![1; GROUP_BYTES], vec![0; 2 * BLOCK], vec![2; BLOCK + 3]];
        let content = chunks.concat();
        let names = [c"first", c"second"];

        write_to(directory.path(), |queue| {
            for name in names {
                queue.apply(Change::Open(name.into(), content.len() as u64))?;
                let [large, hole, tail] = chunks.clone().map(Bytes::from);
                let offset = queue.write(0, vec![large])?;
                assert_eq!(queue.write(offset, vec![hole, tail])?, content.len() as u64);
                queue.apply(Change::Close(attributes.clone()))?;
            }
            Ok(())
        })
        .unwrap();

        for name in names {
            let written = fs::read(directory.path().join(name.to_str().unwrap())).unwrap();
            assert!(written == content, "{name:?} differs");
        }
    }

    #[test]
    fn a_failed_write_ends_the_reading_and_is_the_error() {
        let directory = tempfile::tempdir().unwrap();
        let written = write_to(directory.path(), |queue| {
            loop {
                queue.write(0, vec![Bytes::from_static(b"content")])?;
            }
        });
        let message = sys::error::chain(&written.unwrap_err());
        assert!(message.contains("no file is open"), "{message}");
    }

    #[test]
    fn a_failed_read_is_the_error() {
        let directory = tempfile::tempdir().unwrap();
        let written = write_to(directory.path(), |_| {
            Err(Error::damage("a chunk is damaged"))
        });
        let message = sys::error::chain(&written.unwrap_err());
        assert!(message.contains("a chunk is damaged"), "{message}");
    }
}
