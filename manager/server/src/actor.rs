//! Who has sent the request that is being answered. Every change records it, without each handler
//! having to pass it on.

tokio::task_local! {
    static ACTOR: String;
    static ACTION: String;
}

/// Attributes the changes that `work` makes to an actor, such as `root@node1` or `key ci`.
pub(crate) async fn scope<T>(actor: String, work: impl Future<Output = T>) -> T {
    ACTOR.scope(actor, work).await
}

/// The current actor; empty in the leader's own tasks.
pub(crate) fn current() -> String {
    ACTOR.try_with(String::clone).unwrap_or_default()
}

/// Describes the changes that `work` makes, for their events: `restarted`, `scaled to 3`.
pub(crate) async fn doing<T>(action: impl Into<String>, work: impl Future<Output = T>) -> T {
    ACTION.scope(action.into(), work).await
}

/// The description of the current changes; empty if they have none.
pub(crate) fn action() -> String {
    ACTION.try_with(String::clone).unwrap_or_default()
}
