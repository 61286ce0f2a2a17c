//! Streams that only the leader can feed.

use futures_util::{Stream, StreamExt, stream};
use tonic::Status;

use crate::manager::Manager;

/// Ends a stream with `UNAVAILABLE` when this manager stops leading. The nodes then talk to its
/// successor, so the stream would stay open and silent.
pub(super) fn while_leading<T, S: Stream<Item = Result<T, Status>>>(
    manager: &Manager,
    items: S,
) -> impl Stream<Item = Result<T, Status>> + use<T, S> {
    let mut leadership = manager.consensus().leadership();
    let term = leadership.borrow().term;
    let deposed = async move {
        let changed = leadership.wait_for(|now| !now.is_self || now.term != term);
        drop(changed.await);
    };
    let state = Some((Box::pin(items), Box::pin(deposed)));
    stream::unfold(state, |state| async move {
        let (mut items, mut deposed) = state?;
        tokio::select! {
            biased;
            () = &mut deposed => Some((Err(Status::unavailable("the leader has changed")), None)),
            item = items.next() => Some((item?, Some((items, deposed)))),
        }
    })
}
