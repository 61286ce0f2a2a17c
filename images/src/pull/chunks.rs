//! A bounded channel, without copies, for a layer's bytes from the thread that downloads them to
//! the one that unpacks them.

use std::io::{self, Read};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use tokio::sync::{Semaphore, mpsc};

/// Bytes that may be in flight. A single larger chunk is let through.
const CAPACITY: usize = 4 << 20;

/// The sending end. If it is dropped without [`ChunkSender::finish`], the reader gets an error.
pub(super) struct ChunkSender {
    sender: mpsc::UnboundedSender<Option<Bytes>>,
    capacity: Arc<Semaphore>,
}

/// The reading end, for the thread that unpacks.
pub(super) struct ChunkReader {
    receiver: mpsc::UnboundedReceiver<Option<Bytes>>,
    capacity: Arc<Semaphore>,
    current: Bytes,
    /// Permits that `current` holds.
    permits: usize,
    finished: bool,
}

pub(super) fn chunk_channel() -> (ChunkSender, ChunkReader) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let capacity = Arc::new(Semaphore::new(CAPACITY));
    let reader = ChunkReader {
        receiver,
        capacity: Arc::clone(&capacity),
        current: Bytes::new(),
        permits: 0,
        finished: false,
    };
    (ChunkSender { sender, capacity }, reader)
}

impl ChunkSender {
    /// Sends a chunk, and waits while the channel is full. Returns false if the reader is gone.
    pub(super) async fn send(&self, bytes: Bytes) -> bool {
        let Ok(permits) = self.capacity.acquire_many(permits_for(&bytes)).await else {
            return false;
        };
        permits.forget();
        self.sender.send(Some(bytes)).is_ok()
    }

    /// Marks the end of the stream.
    pub(super) fn finish(self) {
        // The reader may be gone already.
        let _ = self.sender.send(None);
    }
}

impl Drop for ChunkReader {
    /// Wakes a sender that waits for capacity.
    fn drop(&mut self) {
        self.capacity.close();
    }
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            self.capacity.add_permits(std::mem::take(&mut self.permits));
            if self.finished {
                return Ok(0);
            }
            match self.receiver.blocking_recv() {
                Some(Some(bytes)) => {
                    self.permits = permits_for(&bytes) as usize;
                    self.current = bytes;
                }
                Some(None) => self.finished = true,
                None => {
                    return Err(io::Error::new(
                        io::ErrorKind::ConnectionAborted,
                        "the download was cancelled",
                    ));
                }
            }
        }
        let length = buffer.len().min(self.current.len());
        self.current.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

fn permits_for(bytes: &Bytes) -> u32 {
    u32::try_from(bytes.len().min(CAPACITY)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_sender_is_not_the_end_of_the_stream() {
        for finished in [true, false] {
            let (sender, mut chunks) = chunk_channel();
            let reader = std::thread::spawn(move || {
                let mut all = Vec::new();
                chunks.read_to_end(&mut all).map(|_| all)
            });
            let runtime = tokio::runtime::Builder::new_current_thread()
                .build()
                .unwrap();
            runtime.block_on(async {
                for _ in 0..100 {
                    assert!(sender.send(Bytes::from(vec![7; 1 << 20])).await);
                }
                if finished {
                    sender.finish();
                } else {
                    drop(sender);
                }
            });
            let read = reader.join().unwrap();
            assert_eq!(
                read.ok().map(|all| all.len()),
                finished.then_some(100 << 20)
            );
        }
    }
}
