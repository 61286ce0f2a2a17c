use std::sync::Arc;

use api::v1::{LogsErrand, errand};
use store::View;
use tokio::sync::mpsc;

use super::{CallerChannels, Errands, LogMessage};
use crate::dispatcher::SessionStreams;

fn logs() -> (CallerChannels, mpsc::Receiver<LogMessage>) {
    let (tx, rx) = mpsc::channel(1);
    (CallerChannels::Logs(tx), rx)
}

/// What a node hears of its errands next: `logs`, `exec`, `cancel`.
fn heard(streams: &SessionStreams) -> Vec<&'static str> {
    let message = streams.next("n", &std::sync::RwLock::default(), View::default);
    let errands = message.0.map(|message| message.errands).unwrap_or_default();
    errands
        .iter()
        .map(|errand| match errand.what {
            Some(errand::What::Logs(_)) => "logs",
            Some(errand::What::Exec(_)) => "exec",
            Some(errand::What::Docker(_)) => "docker",
            Some(errand::What::Cancel(_)) => "cancel",
            Some(errand::What::Health(_)) => "health",
            Some(errand::What::Access(_)) => "access",
            Some(errand::What::Files(_)) => "files",
            Some(errand::What::History(_)) => "history",
            None => "nothing",
        })
        .collect()
}

fn what() -> errand::What {
    errand::What::Logs(LogsErrand::default())
}

#[test]
fn only_the_node_that_was_sent_may_call_back_and_once() {
    let errands = Errands::default();
    let streams = Arc::new(SessionStreams::default());
    let (ends, _hears) = logs();
    let errand_handle = errands.give("n", streams.clone(), what(), ends);
    assert_eq!(heard(&streams), ["logs"]);
    assert!(errands.take(&errand_handle.id, "other").is_err());
    assert!(errands.take("none", "n").is_err());
    assert!(!errand_handle.is_taken());
    assert!(errands.take(&errand_handle.id, "n").is_ok() && errand_handle.is_taken());
    assert!(errands.take(&errand_handle.id, "n").is_err(), "once");
}

#[test]
fn what_nobody_waits_for_is_taken_back() {
    let errands = Errands::default();
    let streams = Arc::new(SessionStreams::default());
    drop(errands.give("n", streams.clone(), what(), logs().0));
    assert!(heard(&streams).is_empty(), "the node never heard of it");
    let errand_handle = errands.give("n", streams.clone(), what(), logs().0);
    assert_eq!(heard(&streams), ["logs"]);
    let id = errand_handle.id.clone();
    drop(errand_handle);
    assert_eq!(heard(&streams), ["cancel"]);
    assert!(errands.take(&id, "n").is_err());
    let errand_handle = errands.give("n", streams.clone(), what(), logs().0);
    heard(&streams);
    errands.done(&errand_handle.id);
    drop(errand_handle);
    assert!(heard(&streams).is_empty(), "it was done");
}
