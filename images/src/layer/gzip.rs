//! Compresses a layer on several threads, and computes its digests.
//!
//! The input is cut into blocks of a fixed size. Each is deflated on its own and ends at a byte
//! boundary, so that the results form one gzip member (RFC 1952), as with pigz. The output does not
//! depend on the number of threads.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::thread::{self, JoinHandle};

use flate2::{Compress, Compression, Crc, FlushCompress};
use sha2::{Digest as _, Sha256};

use crate::digest::Digest;

const BLOCK: usize = 1 << 20;
/// Limits the memory: each thread needs about 2.5 MiB.
const MAX_THREADS: usize = 8;
/// About twice as fast as gzip's default, for a few percent more bytes.
const LEVEL: u32 = 3;
/// Deflate; no name, no time, unknown system.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];

/// The digests and the size of a compressed layer.
pub(crate) struct Compressed {
    /// The digest of the input.
    pub(crate) diff_id: Digest,
    /// The digest of the output.
    pub(crate) digest: Digest,
    /// Bytes of the output.
    pub(crate) size: u64,
}

/// Compresses like [`ParallelGzip`], and computes the digests of its input and its output.
pub(crate) struct GzipWriter<W> {
    gzip: ParallelGzip<HashedOutput<W>>,
    input_hash: Sha256,
}

impl<W: Write> GzipWriter<W> {
    pub(crate) fn new(out: W) -> io::Result<GzipWriter<W>> {
        let output = HashedOutput {
            out,
            hash: Sha256::new(),
            size: 0,
        };
        Ok(GzipWriter {
            gzip: ParallelGzip::new(output)?,
            input_hash: Sha256::new(),
        })
    }

    pub(crate) fn finish(self) -> io::Result<Compressed> {
        let output = self.gzip.finish()?;
        Ok(Compressed {
            diff_id: Digest::from_sha256(self.input_hash.finalize().into()),
            digest: Digest::from_sha256(output.hash.finalize().into()),
            size: output.size,
        })
    }
}

impl<W: Write> Write for GzipWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.gzip.write(bytes)?;
        self.input_hash.update(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.gzip.flush()
    }
}

struct HashedOutput<W> {
    out: W,
    hash: Sha256,
    size: u64,
}

impl<W: Write> Write for HashedOutput<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.out.write(bytes)?;
        self.hash.update(&bytes[..length]);
        self.size += length as u64;
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Writes one gzip member, whose blocks are compressed on several threads.
pub(crate) struct ParallelGzip<W> {
    out: W,
    /// Input that does not fill a block yet.
    block: Vec<u8>,
    /// Blocks that are being compressed, oldest first.
    running: VecDeque<JoinHandle<io::Result<Vec<u8>>>>,
    threads: usize,
    crc: Crc,
}

impl<W: Write> ParallelGzip<W> {
    pub(crate) fn new(mut out: W) -> io::Result<ParallelGzip<W>> {
        out.write_all(&HEADER)?;

        let processors = thread::available_parallelism().map_or(1, usize::from);
        Ok(ParallelGzip {
            out,
            block: Vec::with_capacity(BLOCK),
            running: VecDeque::new(),
            threads: processors.min(MAX_THREADS),
            crc: Crc::new(),
        })
    }

    /// Ends the member, and returns the output.
    pub(crate) fn finish(mut self) -> io::Result<W> {
        let last = deflate(&self.take_block(), FlushCompress::Finish)?;
        self.wait_until_running(0)?;

        self.out.write_all(&last)?;
        self.out.write_all(&self.crc.sum().to_le_bytes())?;
        self.out.write_all(&self.crc.amount().to_le_bytes())?;
        self.out.flush()?;
        Ok(self.out)
    }

    fn take_block(&mut self) -> Vec<u8> {
        self.crc.update(&self.block);
        std::mem::replace(&mut self.block, Vec::with_capacity(BLOCK))
    }

    /// Writes finished blocks until at most `count` are left.
    fn wait_until_running(&mut self, count: usize) -> io::Result<()> {
        while self.running.len() > count
            && let Some(oldest) = self.running.pop_front()
        {
            let ended = |_| io::Error::other("the thread that compresses ended early");
            self.out.write_all(&oldest.join().map_err(ended)??)?;
        }
        Ok(())
    }
}

impl<W: Write> Write for ParallelGzip<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.block.len() == BLOCK {
            let block = self.take_block();
            self.wait_until_running(self.threads - 1)?;
            let thread = thread::Builder::new().name("compress layer".to_owned());
            self.running
                .push_back(thread.spawn(move || deflate(&block, FlushCompress::Sync))?);
        }
        let length = bytes.len().min(BLOCK - self.block.len());
        self.block.extend_from_slice(&bytes[..length]);
        Ok(length)
    }

    /// Does nothing: ending a block early would change the output.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Whether a file of several blocks begins with exactly the bytes that [`GzipWriter`] makes of its
/// content. Other compressors write the same header, so the first block is compared too.
pub(crate) fn is_our_gzip(mut file: &File) -> io::Result<bool> {
    let mut block = Vec::with_capacity(BLOCK);
    let content = super::stream::decompress(file)?;
    content.take(BLOCK as u64).read_to_end(&mut block)?;
    let expected = [&HEADER[..], &deflate(&block, FlushCompress::Sync)?].concat();

    let mut actual = Vec::new();
    file.rewind()?;
    file.take(expected.len() as u64).read_to_end(&mut actual)?;
    Ok(actual == expected)
}

fn deflate(block: &[u8], end: FlushCompress) -> io::Result<Vec<u8>> {
    // More than deflate needs for any input, so that one call is enough.
    let mut output = Vec::with_capacity(block.len() + block.len() / 4 + 1024);
    let mut compress = Compress::new(Compression::new(LEVEL), false);
    compress.compress_vec(block, &mut output, end)?;
    if compress.total_in() != block.len() as u64 || output.len() == output.capacity() {
        return Err(io::Error::other("a block grew too much when compressed"));
    }
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_is_one_member_whatever_the_number_of_threads() {
        let noise = (0..40_000u32).flat_map(|number| Sha256::digest(number.to_le_bytes()));
        let mut input: Vec<u8> = noise.collect();
        input.extend(b"text ".repeat(BLOCK / 2));
        for length in [0, 1, BLOCK, BLOCK + 1, input.len()] {
            let input = &input[..length];
            let [one, three] = [1, 3].map(|threads| {
                let mut output = Vec::new();
                let mut writer = GzipWriter::new(&mut output).unwrap();
                writer.gzip.threads = threads;
                writer.write_all(input).unwrap();
                let compressed = writer.finish().unwrap();
                assert_eq!(compressed.diff_id, Digest::of(input));
                assert_eq!(compressed.digest, Digest::of(&output));
                assert_eq!(compressed.size, output.len() as u64);
                output
            });
            assert!(one == three, "{length}");
            let mut expanded = Vec::new();
            let mut decoder = flate2::read::GzDecoder::new(&one[..]);
            decoder.read_to_end(&mut expanded).unwrap();
            assert!(expanded == input, "{length}");
        }
    }
}
