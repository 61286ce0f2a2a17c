//! The threads that serve connections. Each has its own loop and its own connections to tasks, so
//! that a request never leaves its thread; a new connection goes to the one with the fewest.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::MissedTickBehavior;

use super::client_connection::ConnectionGuard;
use super::connection::{self, Accepted};
use super::permits::Permits;
use crate::log;

/// The most evicted connections that may still be open. With more, the threads are overloaded.
const ENDING: usize = 64;
/// A thread starts this many new connections before it serves its other ones again.
const BATCH: usize = 16;

/// The threads.
#[derive(Debug)]
pub(crate) struct Workers {
    threads: Vec<Thread>,
    pub(crate) permits: Arc<Permits>,
}

#[derive(Debug)]
struct Thread {
    queue: UnboundedSender<(Accepted, ConnectionGuard)>,
    connections: Arc<AtomicUsize>,
}

impl Workers {
    /// Starts `count` threads for at most `most` connections.
    pub(crate) fn start(count: usize, most: usize) -> io::Result<Self> {
        let mut threads = Vec::new();
        for number in 0..count {
            let (queue, accepted) = unbounded_channel();
            let connections = Arc::new(AtomicUsize::new(0));
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_io()
                .enable_time()
                .build()?;
            std::thread::Builder::new()
                .name(format!("worker {number}"))
                .spawn(move || runtime.block_on(work(number, accepted)))?;
            threads.push(Thread { queue, connections });
        }
        Ok(Self {
            threads,
            permits: Arc::new(Permits::new(most)),
        })
    }

    pub(crate) fn count(&self) -> usize {
        self.threads.len()
    }

    /// Connections that are open.
    pub(crate) fn connections(&self) -> usize {
        self.threads
            .iter()
            .map(|thread| thread.connections.load(Relaxed))
            .sum()
    }

    /// Whether the threads keep up with the load.
    pub(crate) fn can_keep_up(&self) -> bool {
        self.connections() < self.permits.in_use() + ENDING
    }

    /// Gives a connection to the thread with the fewest.
    pub(crate) fn serve(&self, accepted: Accepted) {
        let thread = self
            .threads
            .iter()
            .min_by_key(|thread| thread.connections.load(Relaxed));
        if let Some(thread) = thread {
            let counted = ConnectionGuard::new(&thread.connections);
            // Threads only end with the process.
            let _ = thread.queue.send((accepted, counted));
        }
    }
}

async fn work(number: usize, mut accepted: UnboundedReceiver<(Accepted, ConnectionGuard)>) {
    let mut flush = tokio::time::interval(Duration::from_millis(250));
    flush.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut batch = Vec::new();
    loop {
        tokio::select! {
            biased;
            count = accepted.recv_many(&mut batch, BATCH) => {
                for (accepted, counted) in batch.drain(..) {
                    let activity = accepted.permit.activity.clone();
                    let task = tokio::spawn(connection::serve(number, accepted, counted));
                    activity.served_by(task.abort_handle());
                }
                match count {
                    0 => break,
                    BATCH => tokio::task::yield_now().await,
                    _ => {}
                }
            }
            _ = flush.tick() => log::flush(),
        }
    }
}
