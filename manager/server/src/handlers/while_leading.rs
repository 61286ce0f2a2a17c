//! Work and streams that end with the term of the leader.

use futures_util::{Stream, StreamExt, stream};
use tonic::Status;

use crate::manager::Manager;

/// Ends a stream with `UNAVAILABLE` when this manager stops leading. The nodes then talk to its
/// successor, so the stream would stay open and silent.
pub(super) fn while_leading<T, S: Stream<Item = Result<T, Status>>>(
    manager: &Manager,
    items: S,
) -> impl Stream<Item = Result<T, Status>> + use<T, S> {
    let state = Some((Box::pin(items), Box::pin(deposed(manager))));
    stream::unfold(state, |state| async move {
        let (mut items, mut deposed) = state?;
        tokio::select! {
            biased;
            status = &mut deposed => Some((Err(status), None)),
            item = items.next() => Some((item?, Some((items, deposed)))),
        }
    })
}

/// Returns the status for the caller when this manager no longer leads in the current term.
pub(super) fn deposed(manager: &Manager) -> impl Future<Output = Status> + use<> {
    let mut leadership = manager.consensus().leadership();
    let term = leadership.borrow().term;
    async move {
        let changed = leadership.wait_for(|now| !now.is_self || now.term != term);
        drop(changed.await);
        Status::unavailable("the leader has changed")
    }
}
