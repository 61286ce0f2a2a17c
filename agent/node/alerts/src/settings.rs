//! Changes the settings of alerts.

use crate::error::Error;
use crate::message::Format;
use crate::store::{Document, Store};
use crate::tracker::Tracker;
use crate::webhook::SecretUrl;

const DEFAULT_AFTER_MS: u64 = 120_000;
/// The name of a cluster in its messages, unless it is given one.
const CLUSTER_NAME: &str = "cluster";

/// New values for the settings in a [`Document`]. `None` leaves a setting as it is.
pub struct Settings {
    /// The name of the cluster or the host in messages.
    pub name: Option<String>,
    /// The URL that gets the alerts.
    pub webhook: Option<SecretUrl>,
    /// The kind of message that the webhook expects.
    pub format: Option<Format>,
    /// The URL that is requested after each check; `Some(None)` removes it.
    pub heartbeat: Option<Option<SecretUrl>>,
    /// How long a problem must last.
    pub after_ms: Option<u64>,
}

/// Switches alerts on, or changes their settings.
pub fn configure(store: &Store, new: &Settings, hostname: &str) -> Result<(), Error> {
    let name = match store {
        Store::Cluster(_) => CLUSTER_NAME,
        Store::Host(..) => hostname,
    };

    store.configure(|old| {
        if old.is_none() && new.webhook.is_none() {
            return Err(Error::NoWebhook);
        }

        let old = old.unwrap_or_else(|| Document {
            name: name.to_owned(),
            after_ms: DEFAULT_AFTER_MS,
            ..Document::default()
        });
        Ok(Document {
            name: new.name.clone().unwrap_or(old.name),
            webhook: new.webhook.clone().unwrap_or(old.webhook),
            format: new.format.unwrap_or(old.format),
            after_ms: new.after_ms.unwrap_or(old.after_ms),
            heartbeat: new.heartbeat.clone().unwrap_or(old.heartbeat),
            ..old
        })
    })
}

/// Gives a cluster the settings of a host, unless it has its own.
pub fn inherit(cluster: &Store, host: Document, hostname: &str) -> Result<(), Error> {
    let is_named = host.name != hostname;
    let new = Document {
        name: if is_named { &host.name } else { CLUSTER_NAME }.to_owned(),
        tracker: Tracker::default(),
        error: None,
        ..host
    };
    cluster.configure(|old| Ok(old.unwrap_or_else(|| new.clone())))
}
