//! Reads and hashes the blocks of a file, on several processors.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

/// The unit in which files are compared, in bytes: a page of PostgreSQL.
pub const BLOCK: usize = 8 << 10;

/// The bytes that are read at once.
pub(crate) const WINDOW: usize = 32 * BLOCK;

/// How many windows are in memory.
const BATCH: usize = 32;
const MAX_THREADS: usize = 4;

/// The first 128 bits of a block's BLAKE3 hash. The last block of a file is filled with zeros.
pub(crate) type Hash = [u8; 16];

/// Stands for a block of zeros.
pub(crate) const HOLE: Hash = [0; 16];

/// The hashes of consecutive blocks.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Window {
    /// A multiple of [`WINDOW`].
    pub(crate) offset: u64,
    pub(crate) hashes: Vec<Hash>,
}

#[derive(Default)]
pub(crate) struct BlockReader {
    buffers: Vec<Vec<u8>>,
    threads: usize,
}

impl BlockReader {
    pub(crate) fn new() -> Self {
        BlockReader {
            buffers: vec![Vec::new(); BATCH],
            threads: std::thread::available_parallelism()
                .map_or(1, |count| count.get().min(MAX_THREADS)),
        }
    }

    /// Calls `each` in order for the windows that are not all zeros, with their bytes. The file
    /// counts as `length` bytes long, even if it grows or shrinks meanwhile.
    pub(crate) fn read(
        &mut self,
        file: &File,
        length: u64,
        mut each: impl FnMut(Window, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut next = 0;
        while next < length {
            let start = match seek(file, SeekFrom::Data(next)) {
                Err(Errno::NXIO) => break,
                found => found? / WINDOW as u64 * WINDOW as u64,
            };
            let jobs = (start..length).step_by(WINDOW).zip(&mut self.buffers);
            let windows = sys::parallel::at_most(self.threads, jobs, |(offset, buffer)| {
                read_window(file, offset, length, buffer)
            });
            for (window, bytes) in windows.into_iter().zip(&self.buffers) {
                let window = window?;
                if window.hashes.iter().any(|hash| *hash != HOLE) {
                    each(window, bytes)?;
                }
            }
            next = start + (BATCH * WINDOW) as u64;
        }
        Ok(())
    }
}

fn read_window(file: &File, offset: u64, end: u64, buffer: &mut Vec<u8>) -> io::Result<Window> {
    let length = (end - offset).min(WINDOW as u64) as usize;
    buffer.resize(length.next_multiple_of(BLOCK), 0);
    let mut filled = 0;
    while filled < length {
        match file.read_at(&mut buffer[filled..length], offset + filled as u64)? {
            0 => break,
            count => filled += count,
        }
    }
    buffer[filled..].fill(0);
    let hashes = buffer.chunks(BLOCK).map(hash).collect();
    buffer.truncate(length);
    Ok(Window { offset, hashes })
}

fn hash(block: &[u8]) -> Hash {
    static ZEROS: [u8; BLOCK] = [0; BLOCK];
    let mut hash = HOLE;
    if block != ZEROS {
        hash.copy_from_slice(&blake3::hash(block).as_bytes()[..16]);
    }
    hash
}
