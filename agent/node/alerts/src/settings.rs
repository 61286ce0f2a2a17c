//! Changes the settings of alerts.

use crate::error::Error;
use crate::message::Format;
use crate::store::{Document, Store};
use crate::webhook::SecretUrl;

const DEFAULT_AFTER_MS: u64 = 120_000;
/// The name of a cluster in its messages, unless it is given one.
const CLUSTER_NAME: &str = "cluster";

/// New values for the settings in a [`Document`]. `None` leaves a setting as it is.
pub struct Settings {
    /// The name of the cluster in messages.
    pub name: Option<String>,
    /// The URL that gets the alerts.
    pub webhook: Option<SecretUrl>,
    /// The kind of message that the webhook expects.
    pub format: Option<Format>,
    /// The URL that is requested after each check; `Some(None)` removes it.
    pub heartbeat: Option<Option<SecretUrl>>,
    /// How long a problem must last.
    pub after_ms: Option<u64>,
    /// Whether deployments are announced.
    pub announces: Option<bool>,
}

/// Switches alerts on, or changes their settings.
pub fn configure(store: &Store, new: &Settings) -> Result<(), Error> {
    store.configure(|old| {
        let old = old.unwrap_or_else(|| Document {
            name: CLUSTER_NAME.to_owned(),
            after_ms: DEFAULT_AFTER_MS,
            ..Document::default()
        });
        let document = Document {
            name: new.name.clone().unwrap_or(old.name),
            webhook: new.webhook.clone().or(old.webhook),
            format: new.format.unwrap_or(old.format),
            after_ms: new.after_ms.unwrap_or(old.after_ms),
            announces: new.announces.unwrap_or(old.announces),
            heartbeat: new.heartbeat.clone().unwrap_or(old.heartbeat),
            ..old
        };

        if document.webhook.is_none() && (document.heartbeat.is_none() || document.announces) {
            return Err(Error::NoWebhook);
        }
        Ok(document)
    })
}
