//! Linearizable reads that share the confirmation of the leadership. A reader can't use a
//! confirmation that has started before it, because a write that it must see may have come in
//! between. So all waiting readers share the next one.

use std::future::Future;

use tokio::sync::{mpsc, oneshot};

use crate::node::ReadError;

/// The queue of readers.
#[derive(Clone)]
pub(crate) struct Barrier {
    waiting: mpsc::UnboundedSender<oneshot::Sender<Result<(), ReadError>>>,
}

impl Barrier {
    /// Calls `confirm` for all waiting readers together, until the barrier is dropped.
    pub(crate) fn spawn<F, Fut>(confirm: F) -> Self
    where
        F: Fn() -> Fut + Send + 'static,
        Fut: Future<Output = Result<(), ReadError>> + Send,
    {
        let (waiting, mut arrivals) =
            mpsc::unbounded_channel::<oneshot::Sender<Result<(), ReadError>>>();
        tokio::spawn(async move {
            let mut round = Vec::new();
            while arrivals.recv_many(&mut round, 4096).await > 0 {
                let outcome = confirm().await;
                for reader in round.drain(..) {
                    // The reader may have given up.
                    let _ = reader.send(outcome.clone());
                }
            }
        });
        Barrier { waiting }
    }

    /// Returns when everything that was committed before this call is applied here.
    pub(crate) async fn wait(&self) -> Result<(), ReadError> {
        let (tx, rx) = oneshot::channel();
        let stopped = || ReadError::Stopped("this member has stopped".to_owned());
        self.waiting.send(tx).map_err(|_| stopped())?;
        rx.await.unwrap_or_else(|_| Err(stopped()))
    }
}
