//! The log behind a writer: a thread writes and syncs all waiting changes together.

use std::io;
use std::ops::RangeInclusive;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::JoinHandle;

use bytes::Bytes;

use crate::Cipher;
use crate::disk::Disk;
use crate::error::WalError;
use crate::log::{Change, Log, Shared, fetch, read, write};

/// Called when a change is durable, or has failed.
pub type SyncCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// A log that accepts changes, and makes them visible to readers at once.
pub trait Submit: Send + Sync + 'static {
    /// Submits a change. `done` is called when it is durable, in the order of submission.
    fn submit(&self, change: Change, done: SyncCallback);
    /// The entries of a range: at least one if there are any, and not many more than `max_bytes`.
    fn read(
        &self,
        range: RangeInclusive<u64>,
        max_bytes: usize,
    ) -> Result<Vec<(u64, Bytes)>, WalError>;
    /// The vote.
    fn vote(&self) -> Option<Bytes>;
    /// The last purged position, and its marker.
    fn purged(&self) -> Option<(u64, Bytes)>;
    /// Position of the first entry.
    fn first_index(&self) -> Option<u64>;
    /// Position of the last entry.
    fn last_index(&self) -> Option<u64>;
}

/// A log that is written by its own thread ([`Writer::spawn`]), or by the caller
/// ([`Writer::inline`]). Dropping it waits until all submitted changes are durable.
pub struct Writer<D: Disk> {
    memory: Shared<D::File>,
    cipher: Arc<dyn Cipher>,
    queue: Mutex<Queue<D>>,
    failure: Arc<OnceLock<String>>,
    thread: Option<JoinHandle<()>>,
}

struct Queue<D: Disk> {
    next_ticket: u32,
    output: Output<D>,
}

enum Output<D: Disk> {
    Thread(Sender<(Change, u32, SyncCallback)>),
    Inline(Box<Log<D>>),
}

fn poisoned(reason: &str) -> io::Error {
    io::Error::other(WalError::Poisoned(reason.to_owned()))
}

/// Syncs the staged changes. After one failure, all later syncs fail.
fn sync<D: Disk>(log: &mut Log<D>, failure: &OnceLock<String>) {
    if failure.get().is_none()
        && let Err(error) = log.sync()
    {
        let _ = failure.set(error.to_string());
    }
}

fn outcome(failure: &OnceLock<String>) -> io::Result<()> {
    failure.get().map_or(Ok(()), |reason| Err(poisoned(reason)))
}

impl<D: Disk> Writer<D> {
    /// Starts the thread, which writes and syncs all waiting changes together.
    pub fn spawn(log: Log<D>) -> io::Result<Self> {
        let (queue, changes) = mpsc::channel();
        let mut writer = Writer::new(log.memory(), log.cipher(), Output::Thread(queue));
        let failure = writer.failure.clone();
        let thread = std::thread::Builder::new()
            .name("wal".to_owned())
            .spawn(move || work(log, &changes, &failure))?;
        writer.thread = Some(thread);
        Ok(writer)
    }

    /// Creates a writer without a thread: a change is durable when `submit` returns. For
    /// simulations, which must be repeatable.
    pub fn inline(log: Log<D>) -> Self {
        Writer::new(log.memory(), log.cipher(), Output::Inline(Box::new(log)))
    }

    fn new(memory: Shared<D::File>, cipher: Arc<dyn Cipher>, output: Output<D>) -> Self {
        Writer {
            memory,
            cipher,
            queue: Mutex::new(Queue {
                next_ticket: 0,
                output,
            }),
            failure: Arc::default(),
            thread: None,
        }
    }

    /// Queues a change. Returns its result if it is already known.
    fn enqueue(
        &self,
        change: Change,
        done: SyncCallback,
    ) -> Option<(io::Result<()>, SyncCallback)> {
        // The lock ensures that readers see changes in the order in which they are written.
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        if let Err(error) = outcome(&self.failure) {
            return Some((Err(error), done));
        }
        let ticket = queue.next_ticket;
        queue.next_ticket = ticket.wrapping_add(1);
        if let Err(error) = self.show(&change, ticket) {
            return Some((Err(io::Error::other(error)), done));
        }
        match &mut queue.output {
            Output::Thread(changes) => {
                let mpsc::SendError((_, _, done)) = changes.send((change, ticket, done)).err()?;
                Some((Err(poisoned("its thread has ended")), done))
            }
            Output::Inline(log) => {
                log.stage(change, ticket);
                sync(log, &self.failure);
                Some((outcome(&self.failure), done))
            }
        }
    }

    /// Checks a change, and makes it visible to readers.
    fn show(&self, change: &Change, ticket: u32) -> Result<(), WalError> {
        let mut memory = write(&self.memory);
        memory.check(change)?;
        memory.show(change, ticket);
        Ok(())
    }
}

/// The maximum number of changes in a sync, and the bytes after which no more are added.
const MAX_BATCH: usize = 1024;
const MAX_BATCH_BYTES: usize = 64 << 20;

fn work<D: Disk>(
    mut log: Log<D>,
    changes: &Receiver<(Change, u32, SyncCallback)>,
    failure: &OnceLock<String>,
) {
    let mut waiting = Vec::new();
    while let Ok(first) = changes.recv() {
        let mut next = Some(first);
        while let Some((change, ticket, done)) = next {
            log.stage(change, ticket);
            waiting.push(done);
            let more = waiting.len() < MAX_BATCH && log.staged_bytes() < MAX_BATCH_BYTES;
            next = if more { changes.try_recv().ok() } else { None };
        }
        sync(&mut log, failure);
        for done in waiting.drain(..) {
            done(outcome(failure));
        }
    }
}

impl<D: Disk> Submit for Writer<D> {
    fn submit(&self, change: Change, done: SyncCallback) {
        // The callback is called without the lock, because it may submit again.
        if let Some((result, done)) = self.enqueue(change, done) {
            done(result);
        }
    }

    fn read(
        &self,
        range: RangeInclusive<u64>,
        max_bytes: usize,
    ) -> Result<Vec<(u64, Bytes)>, WalError> {
        let found = read(&self.memory).find(range, max_bytes);
        fetch(found, &*self.cipher)
    }

    fn vote(&self) -> Option<Bytes> {
        read(&self.memory).vote.clone()
    }

    fn purged(&self) -> Option<(u64, Bytes)> {
        read(&self.memory).purged.clone()
    }

    fn first_index(&self) -> Option<u64> {
        read(&self.memory).first_index()
    }

    fn last_index(&self) -> Option<u64> {
        read(&self.memory).last_index()
    }
}

impl<D: Disk> Drop for Writer<D> {
    fn drop(&mut self) {
        let queue = self.queue.get_mut();
        let queue = queue.unwrap_or_else(PoisonError::into_inner);
        if let Output::Thread(changes) = &mut queue.output {
            // Without a sender the thread ends, after it has written the rest.
            *changes = mpsc::channel().0;
        }
        // If a callback was the last owner, this runs on that thread.
        if let Some(thread) = self.thread.take()
            && thread.thread().id() != std::thread::current().id()
        {
            // It only ends early by a panic, which has been printed.
            let _ = thread.join();
        }
    }
}
