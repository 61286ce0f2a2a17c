//! Connects blocking code that writes or reads an archive with a stream of messages. The channel
//! between them is bounded, so the slower side sets the pace.

use std::io::{self, Read, Write};

use bytes::{Buf, Bytes};
use tokio::sync::mpsc;

/// Largest chunk, in bytes.
const CHUNK_BYTES: usize = 256 << 10;
/// How many chunks wait in a channel.
const AHEAD: usize = 4;

/// Creates a writer for a thread that may block, and the receiver of what it writes.
pub fn writer() -> (ChunkWriter, mpsc::Receiver<Bytes>) {
    let (sender, receiver) = mpsc::channel(AHEAD);
    (ChunkWriter(sender), receiver)
}

/// Creates a reader for a thread that may block, and the sender of what it reads. Dropping the
/// sender ends the data.
pub fn reader() -> (mpsc::Sender<Bytes>, ChunkReader) {
    let (sender, receiver) = mpsc::channel(AHEAD);
    let current = Bytes::new();
    (sender, ChunkReader { receiver, current })
}

/// Sends chunks that are never empty. It fails with `BrokenPipe` when the receiver is gone.
#[derive(Debug)]
pub struct ChunkWriter(mpsc::Sender<Bytes>);

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(CHUNK_BYTES);
        if length > 0 {
            let chunk = Bytes::copy_from_slice(&bytes[..length]);
            self.0
                .blocking_send(chunk)
                .map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads chunks as one stream of bytes.
#[derive(Debug)]
pub struct ChunkReader {
    receiver: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            match self.receiver.blocking_recv() {
                Some(chunk) => self.current = chunk,
                None => return Ok(0),
            }
        }
        let length = buffer.len().min(self.current.len());
        self.current.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}
