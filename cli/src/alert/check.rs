//! `minictl alert check`.

use jiff::Timestamp;

use super::message::Message;
use super::store::{Document, Store};
use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::remote::Client;
use crate::system::doctor;
use crate::why;

/// Check this host once, and send the alerts that are due; mini-alert.timer runs this
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl alert check")]
pub(crate) struct Args {
    /// Check the cluster instead. Only the minid of the leader should run this
    #[arg(long, hide = true)]
    cluster: bool,
}

pub(crate) fn check(args: &Args, context: &Context) -> Outcome {
    let store = match args.cluster {
        true => Store::Cluster(Box::new(Client::of(context)?)),
        false => Store::of_host(context)?,
    };
    let findings = match &store {
        Store::Cluster(client) => doctor::cluster::examine(client, false)?,
        Store::Host { .. } => {
            let of_host = doctor::host::check(context);
            // Nodes and services are left to the leader.
            let (of_daemon, _) =
                doctor::cluster::check_daemon(context, "this host", |_| Ok(Vec::new()));
            [of_host, of_daemon].concat()
        }
    };
    let explain = |subject: &str| {
        let text = match (&store, subject.split_once(' ')) {
            (Store::Cluster(client), Some(("service", name))) => why::explain_service(client, name),
            (Store::Host { .. }, Some(("container", name))) => {
                why::explain_container(context, name)
            }
            _ => Ok(String::new()),
        };
        // The alert is more important than its explanation.
        crate::failure::or_warn("an explanation", text)
    };
    let now_ms = Timestamp::now().as_millisecond();
    let document =
        store.record(|it| it.tracker.observe(&findings, it.after_ms, now_ms, explain))?;
    deliver(&store, &document)?;
    Ok(0)
}

/// Sends the queued notices and then the heartbeat, and records the result. There is no heartbeat
/// while the webhook fails, so that its receiver notices that too.
pub(super) fn deliver(store: &Store, document: &Document) -> Result<(), Failure> {
    let Document { name, tracker, .. } = document;
    let mut error = None;
    if !tracker.queue.is_empty() {
        match document
            .webhook
            .request(Some(Message::of(tracker, name, document.format)))
        {
            Ok(()) => drop(store.record(|it| it.tracker.acknowledge(tracker))?),
            Err(failure) => error = Some(("alerts are", failure)),
        }
    }
    if error.is_none()
        && let Some(url) = &document.heartbeat
    {
        error = url.request(None).err().map(|it| ("the heartbeat is", it));
    }
    let error = error.map(|(what, failure)| {
        let reason = failure.into_message();
        format!("{what} not delivered: {reason}; repair the receiver, or change its URL with `minictl alert set`")
    });
    store.record(|it| it.error.clone_from(&error))?;
    error.map_or(Ok(()), |it| Err(Failure::new(it)))
}
