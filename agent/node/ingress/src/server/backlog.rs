//! Keeps a thread from reading new HTTP/2 requests faster than it starts them.
//!
//! Each request of an HTTP/2 connection becomes a task at the end of the thread's queue. A client
//! with many connections could fill that queue with thousands of requests before the first one is
//! checked against a limit.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// No connection is read while the thread has more queued requests than this.
const MOST: usize = 64;

thread_local! {
    static QUEUED: Cell<usize> = const { Cell::new(0) };
}

/// Counts a request as queued on this thread until it is dropped.
pub(crate) struct Queued(());

impl Queued {
    pub(crate) fn new() -> Self {
        QUEUED.set(QUEUED.get() + 1);
        Self(())
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        QUEUED.set(QUEUED.get() - 1);
    }
}

/// Drives a connection, but lets queued requests go first if there are too many.
pub(crate) async fn paced<F: Future>(mut connection: Pin<&mut F>) -> F::Output {
    poll_fn(|context| {
        if QUEUED.get() > MOST {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        connection.as_mut().poll(context)
    })
    .await
}
