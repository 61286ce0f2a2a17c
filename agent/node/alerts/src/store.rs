//! Where the settings and the state of alerts are kept: with the managers, or in files of the host.

use std::path::{Path, PathBuf};
use std::{fs, io};

use api::v1::GetAlertingRequest;
use client::Client;
use client::acknowledged::{Acknowledgement, Acknowledgements};
use console::warn;
use model::Alerting;
use serde::{Deserialize, Serialize};
use sys::files::{self, Durable, if_there};
use sys::lock::{self, Lock};

use crate::error::Error;
use crate::message::Format;
use crate::tracker::Tracker;
use crate::webhook::SecretUrl;

/// Everything that is stored while alerts are on.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Document {
    /// The name of the cluster or the host in messages.
    pub name: String,
    /// The URL that gets the alerts.
    pub webhook: SecretUrl,
    /// The kind of message that the webhook expects.
    pub format: Format,
    /// The URL that is requested after each check.
    pub heartbeat: Option<SecretUrl>,
    /// How long a problem must last.
    pub after_ms: u64,
    /// The problems and the queued notices.
    pub tracker: Tracker,
    /// Why the last request to the webhook or the heartbeat URL has failed.
    pub error: Option<String>,
}

/// Keeps the settings and the state of alerts.
pub enum Store {
    /// The managers keep those of their cluster.
    Cluster(Box<Client>),
    /// A host keeps its own in files, which are locked while the store is open.
    Host(Files, Lock),
}

impl Store {
    /// Opens the store of a host. It waits until no other command has it open.
    pub fn of_host(files: Files, run_root: &Path) -> Result<Store, Error> {
        let path = run_root.join("alerts.lock");
        let lock = lock::open(&path)
            .and_then(Lock::wait)
            .map_err(failed("lock", &path))?;
        Ok(Store::Host(files, lock))
    }

    /// Returns the acknowledgements that have not expired.
    pub fn acknowledged(&self) -> Result<Acknowledgements, Error> {
        match self {
            Store::Cluster(client) => Ok(Acknowledgements::of_cluster(client)?),
            Store::Host(files, _) => files.acknowledged(),
        }
    }

    /// Changes the acknowledgements. `change` is called again if another change came between.
    pub(crate) fn change_acknowledged(
        &self,
        change: impl Fn(&mut Vec<Acknowledgement>),
    ) -> Result<(), Error> {
        match self {
            Store::Cluster(client) => {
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
            Store::Host(files, _) => {
                let mut all = files.acknowledged()?;
                change(&mut all.0);
                if all.0.is_empty() {
                    files.of_acknowledgements().remove()
                } else {
                    files.of_acknowledgements().record(&all)
                }
            }
        }
    }

    /// Returns the settings and the state; `None` if alerts are off.
    pub fn load(&self) -> Result<Option<Document>, Error> {
        match self {
            Store::Cluster(client) => parse(&client.get_alerting(GetAlertingRequest {})?.document),
            Store::Host(files, _) => files.load(),
        }
    }

    /// Changes the settings durably. `change` is called again if another change came between.
    pub(crate) fn configure(
        &self,
        change: impl Fn(Option<Document>) -> Result<Document, Error>,
    ) -> Result<(), Error> {
        match self {
            Store::Cluster(client) => update(client, |old| change(parse(old)?).map(Some)),
            Store::Host(files, _) => {
                let new = change(files.load()?)?;
                write(&files.durable, &new)?;
                write(&files.current, &new)
            }
        }
    }

    /// Changes the state, and returns the result. `change` may be called several times.
    pub(crate) fn record(&self, mut change: impl FnMut(&mut Document)) -> Result<Document, Error> {
        let mut old = self.load()?.ok_or(Error::Off)?;
        let mut new = old.clone();
        change(&mut new);
        match self {
            _ if new == old => {}
            Store::Cluster(client) => update(client, |stored| {
                let stored = parse(stored)?.ok_or(Error::Off)?;
                if stored != old {
                    (old, new) = (stored.clone(), stored);
                    change(&mut new);
                }
                Ok(Some(new.clone()))
            })?,
            Store::Host(files, _) => files.record(&new)?,
        }
        Ok(new)
    }

    /// Removes settings and state, even if they are damaged.
    pub fn remove(&self) -> Result<(), Error> {
        match self {
            Store::Cluster(client) => update(client, |_| Ok(None)),
            Store::Host(files, _) => files.remove(),
        }
    }
}

/// The two copies of a host's document.
pub struct Files {
    /// In the run root, which is in memory, so that a full disk can be reported.
    current: PathBuf,
    /// In the data root. It is read after a reboot.
    durable: PathBuf,
}

impl Files {
    /// Takes the path in the run root, and the path in the data root.
    pub fn new([current, durable]: [PathBuf; 2]) -> Files {
        Files { current, durable }
    }

    /// Returns the acknowledged problems of the host.
    pub fn acknowledged(&self) -> Result<Acknowledgements, Error> {
        let json = self.of_acknowledgements().read()?;
        Ok(Acknowledgements::parse(
            &json,
            jiff::Timestamp::now().into(),
        )?)
    }

    fn of_acknowledgements(&self) -> Files {
        const NAME: &str = "acknowledged.json";
        Files {
            current: self.current.with_file_name(NAME),
            durable: self.durable.with_file_name(NAME),
        }
    }

    fn load(&self) -> Result<Option<Document>, Error> {
        parse(&self.read()?)
    }

    /// Returns the text of the newer copy; it is empty if there is none.
    fn read(&self) -> Result<String, Error> {
        for path in [&self.current, &self.durable] {
            if let Some(text) = if_there(fs::read_to_string(path)).map_err(failed("read", path))? {
                return Ok(text);
            }
        }
        Ok(String::new())
    }

    fn remove(&self) -> Result<(), Error> {
        [&self.current, &self.durable]
            .into_iter()
            .try_for_each(|path| files::remove_durably(path).map_err(failed("remove", path)))
    }

    /// Writes both copies, or only the one in memory if the disk fails.
    fn record(&self, state: &impl Serialize) -> Result<(), Error> {
        write(&self.current, state)?;
        if let Err(failure) = write(&self.durable, state) {
            warn(&format!(
                "a reboot may repeat or lose alerts: {}",
                sys::error::chain(&failure)
            ));
        }
        Ok(())
    }
}

fn write(path: &Path, document: &impl Serialize) -> Result<(), Error> {
    let json = serde_json::to_vec(document).map_err(Error::Encode)?;
    files::replace(path, &json, Durable::Yes).map_err(failed("write", path))
}

fn failed(verb: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::Io(verb, path.to_owned(), error)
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
