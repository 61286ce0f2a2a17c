//! Runs the requests of an HTTP/2 connection, and ends those whose responses are not read.
//!
//! A client can keep the window of one stream shut while its connection is alive, so the timeout of
//! TCP never applies. hyper doesn't tell a body that it waits for a window. So the body notes what
//! it did last, and the task that polls it looks at that note afterwards.

use std::cell::Cell;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

use hyper::rt::Executor;
use tokio::time::sleep;

use super::client_connection::ClientConnection;
use crate::shares::UNREAD_RESPONSES;

/// After this time, a response that is not read counts against the share of its visitor.
const GRACE: Duration = Duration::from_secs(5);

/// Whom a response waits for.
#[derive(Clone, Copy)]
pub(crate) enum WaitsFor {
    Task,
    Visitor { address: IpAddr, timeout: Duration },
}

thread_local! {
    /// What the body that was polled last on this thread has noted.
    static NOTE: Cell<Option<WaitsFor>> = const { Cell::new(None) };
}

/// Notes whom the response that is being polled waits for next.
pub(crate) fn note(waits_for: WaitsFor) {
    NOTE.set(Some(waits_for));
}

/// Starts a task for each stream of a connection.
#[derive(Clone)]
pub(crate) struct StreamExecutor(pub(crate) Arc<ClientConnection>);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        let client = self.0.clone();
        tokio::spawn(async move {
            let mut stream = pin!(stream);
            let mut giving_up = None;
            // When the stream is dropped, it is reset.
            poll_fn(|context| {
                NOTE.set(None);
                if stream.as_mut().poll(context).is_ready() {
                    return Poll::Ready(());
                }
                match NOTE.take() {
                    Some(WaitsFor::Visitor { address, timeout }) => {
                        giving_up = Some(Box::pin(give_up(&client, address, timeout)));
                    }
                    Some(WaitsFor::Task) => giving_up = None,
                    None => {}
                }
                match &mut giving_up {
                    Some(giving_up) => giving_up.as_mut().poll(context),
                    None => Poll::Pending,
                }
            })
            .await;
        });
    }
}

/// Returns when a response has waited too long for its visitor.
async fn give_up(client: &ClientConnection, visitor: IpAddr, timeout: Duration) {
    sleep(GRACE).await;
    let Some(_share) = UNREAD_RESPONSES.take(visitor) else {
        return;
    };
    sleep(timeout.saturating_sub(GRACE)).await;
    // On a slow link, it only waits for the other streams.
    while client.has_output.load(Relaxed) {
        sleep(timeout).await;
    }
}
