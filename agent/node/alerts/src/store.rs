//! The managers keep the settings and the state of alerts.

use api::v1::GetAlertingRequest;
use client::Client;
use client::acknowledged::{Acknowledgement, Acknowledgements};
use model::Alerting;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::message::Format;
use crate::tracker::Tracker;
use crate::webhook::SecretUrl;

/// Everything that is stored while alerts are on.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Document {
    /// The name of the cluster in messages.
    pub name: String,
    /// The URL that gets the alerts; `None` if there is only a heartbeat.
    pub webhook: Option<SecretUrl>,
    /// The kind of message that the webhook expects.
    pub format: Format,
    /// The URL that is requested after each check.
    pub heartbeat: Option<SecretUrl>,
    /// How long a problem must last.
    pub after_ms: u64,
    /// Whether the webhook also gets the result of each commit of a followed branch.
    pub announces: bool,
    /// The problems and the queued notices.
    pub tracker: Tracker,
    /// Why the last request to the webhook or the heartbeat URL has failed.
    pub error: Option<String>,
}

/// Reads and changes what the managers keep of alerts.
pub struct Store {
    client: Client,
}

impl Store {
    /// Uses the managers that this client reaches.
    pub fn new(client: Client) -> Store {
        Store { client }
    }

    /// Returns the acknowledgements that have not expired.
    pub fn acknowledged(&self) -> Result<Acknowledgements, Error> {
        Ok(Acknowledgements::of_cluster(&self.client)?)
    }

    /// Changes the acknowledgements. `change` is called again if another change came between.
    pub(crate) fn change_acknowledged(
        &self,
        change: impl Fn(&mut Vec<Acknowledgement>),
    ) -> Result<(), Error> {
        let client = &self.client;
        let prepare = || {
            let mut stored = client.get_alerting(GetAlertingRequest {})?;
            let now = jiff::Timestamp::now().into();
            let mut all = Acknowledgements::parse(&stored.acknowledged, now)?;
            change(&mut all.0);
            stored.acknowledged = serde_json::to_string(&all).map_err(Error::Encode)?;
            Ok(stored)
        };
        client.update(prepare, Client::update_alerting).map(drop)
    }

    /// Returns the settings and the state; `None` if alerts are off.
    pub fn load(&self) -> Result<Option<Document>, Error> {
        parse(&self.client.get_alerting(GetAlertingRequest {})?.document)
    }

    /// Changes the settings. `change` is called again if another change came between.
    pub(crate) fn configure(
        &self,
        change: impl Fn(Option<Document>) -> Result<Document, Error>,
    ) -> Result<(), Error> {
        update(&self.client, |old| change(parse(old)?).map(Some))
    }

    /// Changes the state, and returns the result. `change` may be called several times.
    pub(crate) fn record(&self, mut change: impl FnMut(&mut Document)) -> Result<Document, Error> {
        let mut old = self.load()?.ok_or(Error::Off)?;
        let mut new = old.clone();
        change(&mut new);
        if new == old {
            return Ok(new);
        }

        update(&self.client, |stored| {
            let stored = parse(stored)?.ok_or(Error::Off)?;
            if stored != old {
                old = stored.clone();
                new = stored;
                change(&mut new);
            }
            Ok(Some(new.clone()))
        })?;
        Ok(new)
    }

    /// Removes settings and state, even if they are damaged.
    pub fn remove(&self) -> Result<(), Error> {
        update(&self.client, |_| Ok(None))
    }
}

fn parse(text: &str) -> Result<Option<Document>, Error> {
    if text.is_empty() {
        return Ok(None);
    }
    // The parser's message may quote a URL.
    serde_json::from_str(text).map_err(|_| Error::Damaged)
}

fn update(
    client: &Client,
    mut change: impl FnMut(&str) -> Result<Option<Document>, Error>,
) -> Result<(), Error> {
    let prepare = || {
        let stored = client.get_alerting(GetAlertingRequest {})?;
        let new = change(&stored.document)?;
        let interval = |document: &Document| (document.after_ms / 4).clamp(1000, 30_000);
        Ok(Alerting {
            interval_ms: new.as_ref().map_or(0, interval),
            failing: new
                .as_ref()
                .is_some_and(|document| document.error.is_some()),
            error: new
                .as_ref()
                .and_then(|new| new.error.clone())
                .unwrap_or_default(),
            document: serde_json::to_string(&new).map_err(Error::Encode)?,
            ..stored
        })
    };
    let reply = client.update(prepare, Client::update_alerting);
    reply.map(drop)
}
