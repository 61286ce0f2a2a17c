//! What the ingress does for a task that is about to stop. [`safeguards::stop`] has the whole rule.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use model::EndpointRole;
use safeguards::stop;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::clock;
use crate::mutex::lock;
use crate::upload::Progress;

/// Streams end within this time, so that their clients don't all reconnect at once.
const SPREAD_MS: u64 = 3_000;
/// The distance between the ends of two streams, modulo [`SPREAD_MS`]. The golden ratio spreads
/// any number of them evenly.
const STRIDE_MS: u64 = 1_853;
/// A drain has time for transfers that are shorter than this, and a busy site always has some.
const LONG_TRANSFER: Duration = Duration::from_secs(1);

/// Whether a task is withdrawn, and what it still has to do then.
#[derive(Debug, Default)]
pub(crate) struct Departure {
    withdrawal: watch::Sender<Option<Withdrawal>>,
    /// Whether there is a withdrawal. Every request reads this.
    is_withdrawn: AtomicBool,
    is_reserve: AtomicBool,
    stands_by: AtomicBool,
    /// When it last sent a page to a browser; 0 if it never did.
    last_page: AtomicU64,
    ended_streams: AtomicU64,
    transfers: Mutex<Vec<Weak<Transfer>>>,
}

/// An upload or a download. It counts until it is dropped, which timeouts do if it stalls.
#[derive(Debug)]
pub(crate) struct Transfer {
    began_at: u64,
    upload: Option<Arc<Progress>>,
}

#[derive(Clone, Copy, Debug)]
struct Withdrawal {
    at: u64,
    successor_serves: bool,
}

impl Departure {
    /// Follows a new configuration. `successor_serves` says whether another task is ready.
    pub(crate) fn set(&self, role: EndpointRole, successor_serves: bool) {
        let stands_by = role == EndpointRole::Standby;
        self.stands_by.store(stands_by, Relaxed);
        self.is_reserve
            .store(role == EndpointRole::Reserve || stands_by, Relaxed);

        // No task waits for the end of one that stands by.
        let successor_serves = successor_serves || stands_by;
        let is_withdrawn = role != EndpointRole::Active;
        if self.is_withdrawn.swap(is_withdrawn, Relaxed) != is_withdrawn {
            self.withdrawal
                .send_replace(is_withdrawn.then(|| Withdrawal {
                    at: clock::now(),
                    successor_serves,
                }));
        }
    }

    /// Whether the task gets no new requests, even if there is no other one.
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.is_withdrawn.load(Relaxed)
    }

    /// Whether it belongs to the side of a release that is not current.
    pub(crate) fn stands_by(&self) -> bool {
        self.stands_by.load(Relaxed)
    }

    /// Whether it is only asked for missing files: it stands by, or `keep-old` keeps it.
    pub(crate) fn is_reserve(&self) -> bool {
        self.is_reserve.load(Relaxed)
    }

    /// Whether it was the last task that served, so that its successor may be waiting for its end.
    pub(crate) fn delays_successor(&self) -> bool {
        self.withdrawal.borrow().is_some_and(|withdrawal| {
            !withdrawal.successor_serves && since(withdrawal.at) < stop::MAX_EXTENSION
        })
    }

    /// Notes that the task has sent a page to a browser.
    pub(crate) fn note_page(&self) {
        self.last_page.store(clock::now(), Relaxed);
    }

    /// Whether the task can be asked for the files of a page: it is not about to get its signal.
    pub(crate) fn serves_files(&self) -> bool {
        let Some(withdrawal) = *self.withdrawal.borrow() else {
            return true;
        };
        let page = self.last_page.load(Relaxed).min(withdrawal.at);
        self.is_reserve()
            || (page > 0 && since(page) < stop::page_time(withdrawal.successor_serves))
    }

    /// Notes the beginning of an `upload`, or else of a download.
    pub(crate) fn begin_transfer(&self, upload: Option<Arc<Progress>>) -> Arc<Transfer> {
        let transfer = Arc::new(Transfer {
            began_at: clock::now(),
            upload,
        });

        let mut transfers = lock(&self.transfers);
        if transfers.len() == transfers.capacity() {
            transfers.retain(|known| known.strong_count() > 0);
        }
        transfers.push(Arc::downgrade(&transfer));
        transfer
    }

    /// Whether a stop would have to [wait for transfers](stop::waits_for_transfers).
    pub(crate) fn has_transfers(&self) -> bool {
        let transfers = lock(&self.transfers);
        transfers.iter().filter_map(Weak::upgrade).any(|transfer| {
            since(transfer.began_at) >= LONG_TRANSFER
                && transfer.upload.iter().all(|upload| !upload.done())
        })
    }

    /// Waits until it is time to end one endless stream of the task.
    pub(crate) async fn end_of_stream(&self) {
        let mut changes = self.withdrawal.subscribe();
        loop {
            let withdrawal = *changes.borrow_and_update();
            if withdrawal.is_some_and(|withdrawal| withdrawal.successor_serves) {
                let turn = self.ended_streams.fetch_add(1, Relaxed);
                sleep(Duration::from_millis(turn * STRIDE_MS % SPREAD_MS)).await;
            }
            if withdrawal.is_some() && self.is_withdrawn() {
                return;
            }
            // This can't fail while `self` has the sender.
            let _ = changes.changed().await;
        }
    }
}

fn since(time: u64) -> Duration {
    Duration::from_millis(clock::now().saturating_sub(time))
}
