//! Where the settings and the state of alerts are kept: with the managers, or in files of the host.

use std::path::{Path, PathBuf};
use std::{fs, io};

use api::v1::GetAlertingRequest;
use client::Client;
use console::warn;
use diagnosis::Problem;
use model::Alerting;
use serde::{Deserialize, Serialize};
use sys::files::{self, Durable, if_there};
use sys::lock::{self, Lock};

use super::tracker::Tracker;
use super::webhook::SecretUrl;
use crate::acknowledged::{Acknowledged, Acknowledgement};
use crate::arguments::alert::{Format, ScopeArgs};
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::problems;

pub(super) const OFF: &str = "alerts are off; set them up with `minictl alert set --webhook URL`";

/// Everything that is stored while alerts are on.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Document {
    pub(super) name: String,
    pub(super) webhook: SecretUrl,
    pub(super) format: Format,
    pub(super) heartbeat: Option<SecretUrl>,
    /// How long a problem must last.
    pub(super) after_ms: u64,
    pub(super) tracker: Tracker,
    /// Why the last request to the webhook or the heartbeat URL has failed.
    pub(super) error: Option<String>,
}

impl ScopeArgs {
    pub(super) fn open(&self, invocation: &Invocation) -> Result<Store, Failure> {
        if self.local || (invocation.is_local() && !invocation.is_member()) {
            Store::of_host(invocation)
        } else {
            invocation
                .client()
                .map(|client| Store::Cluster(Box::new(client)))
        }
    }
}

pub(super) enum Store {
    Cluster(Box<Client>),
    Host { files: Files, _lock: Lock },
}

impl Store {
    /// Waits until no other command has it open.
    pub(super) fn of_host(invocation: &Invocation) -> Result<Store, Failure> {
        invocation.require_local()?;
        let config = invocation.config()?;
        // The engine creates these. If they exist, it must be possible to report that it fails.
        if !config.data_root.is_dir() || !config.run_root.is_dir() {
            invocation.engine_without_heal()?;
        }
        engine::rootless::enter(&config)?;
        let path = config.run_root.join("alerts.lock");
        let _lock = lock::open(&path)
            .and_then(Lock::wait)
            .map_err(failed("lock", &path))?;
        Ok(Store::Host {
            files: Files::of(&config),
            _lock,
        })
    }

    /// Returns the problems that these alerts are for.
    pub(super) fn problems(&self, invocation: &Invocation) -> Result<Vec<Problem>, Failure> {
        let mut list = match self {
            Store::Cluster(client) => problems::of_cluster(client, false)?,
            // Nodes and services of a cluster are left to its leader.
            Store::Host { .. } => problems::of_host(invocation)?.problems,
        };
        list.retain(Problem::needs_action);
        Ok(list)
    }

    pub(super) fn acknowledged(&self) -> Result<Acknowledged, Failure> {
        match self {
            Store::Cluster(client) => Acknowledged::of_cluster(client),
            Store::Host { files, .. } => files.acknowledged(),
        }
    }

    /// Changes the acknowledgements. `change` is called again if another change came between.
    pub(super) fn change_acknowledged(
        &self,
        change: impl Fn(&mut Vec<Acknowledgement>),
    ) -> Result<(), Failure> {
        match self {
            Store::Cluster(client) => {
                let prepare = || {
                    let mut stored = client.get_alerting(GetAlertingRequest {})?;
                    let now = jiff::Timestamp::now().into();
                    let mut all = Acknowledged::parse(&stored.acknowledged, now)?;
                    change(&mut all.0);
                    stored.acknowledged =
                        serde_json::to_string(&all).map_err(|error| Failure::of(&error))?;
                    Ok(stored)
                };
                client.update(prepare, Client::update_alerting).map(drop)
            }
            Store::Host { files, .. } => {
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

    /// `None` if alerts are off.
    pub(super) fn load(&self) -> Result<Option<Document>, Failure> {
        match self {
            Store::Cluster(client) => parse(&client.get_alerting(GetAlertingRequest {})?.document),
            Store::Host { files, .. } => files.load(),
        }
    }

    /// Changes the settings durably. `change` is called again if another change came between.
    pub(super) fn configure(
        &self,
        change: impl Fn(Option<Document>) -> Result<Document, Failure>,
    ) -> Result<(), Failure> {
        match self {
            Store::Cluster(client) => update(client, |old| change(parse(old)?).map(Some)),
            Store::Host { files, .. } => {
                let new = change(files.load()?)?;
                write(&files.durable, &new)?;
                write(&files.current, &new)
            }
        }
    }

    /// Changes the state, and returns the result. `change` may be called several times.
    pub(super) fn record(
        &self,
        mut change: impl FnMut(&mut Document),
    ) -> Result<Document, Failure> {
        let off = || Failure::new(OFF);
        let mut old = self.load()?.ok_or_else(off)?;
        let mut new = old.clone();
        change(&mut new);
        match self {
            _ if new == old => {}
            Store::Cluster(client) => update(client, |stored| {
                let stored = parse(stored)?.ok_or_else(off)?;
                if stored != old {
                    (old, new) = (stored.clone(), stored);
                    change(&mut new);
                }
                Ok(Some(new.clone()))
            })?,
            Store::Host { files, .. } => files.record(&new)?,
        }
        Ok(new)
    }

    /// Removes settings and state, even if they are damaged.
    pub(super) fn remove(&self) -> Result<(), Failure> {
        match self {
            Store::Cluster(client) => update(client, |_| Ok(None)),
            Store::Host { files, .. } => files.remove(),
        }
    }
}

/// The two copies of a host's document.
pub(crate) struct Files {
    /// In the run root, which is in memory, so that a full disk can be reported.
    current: PathBuf,
    /// In the data root. It is read after a reboot.
    durable: PathBuf,
}

impl Files {
    pub(crate) fn of(config: &engine::Config) -> Files {
        let [current, durable] = checkup::alert_files(config);
        Files { current, durable }
    }

    /// Returns the acknowledged problems of the host.
    pub(crate) fn acknowledged(&self) -> Result<Acknowledged, Failure> {
        let json = self.of_acknowledgements().read()?;
        Acknowledged::parse(&json, jiff::Timestamp::now().into())
    }

    fn of_acknowledgements(&self) -> Files {
        const NAME: &str = "acknowledged.json";
        Files {
            current: self.current.with_file_name(NAME),
            durable: self.durable.with_file_name(NAME),
        }
    }

    fn load(&self) -> Result<Option<Document>, Failure> {
        parse(&self.read()?)
    }

    /// Returns the text of the newer copy; it is empty if there is none.
    fn read(&self) -> Result<String, Failure> {
        for path in [&self.current, &self.durable] {
            if let Some(text) = if_there(fs::read_to_string(path)).map_err(failed("read", path))? {
                return Ok(text);
            }
        }
        Ok(String::new())
    }

    fn remove(&self) -> Result<(), Failure> {
        [&self.current, &self.durable]
            .into_iter()
            .try_for_each(|path| files::remove_durably(path).map_err(failed("remove", path)))
    }

    /// Writes both copies, or only the one in memory if the disk fails.
    fn record(&self, state: &impl Serialize) -> Result<(), Failure> {
        write(&self.current, state)?;
        if let Err(failure) = write(&self.durable, state) {
            warn(&format!(
                "a reboot may repeat or lose alerts: {}",
                failure.into_message()
            ));
        }
        Ok(())
    }
}

fn write(path: &Path, document: &impl Serialize) -> Result<(), Failure> {
    let json = serde_json::to_vec(document).map_err(|error| Failure::of(&error))?;
    files::replace(path, &json, Durable::Yes).map_err(failed("write", path))
}

fn failed(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::new(format!("{verb} {}: {error}", path.display()))
}

fn parse(text: &str) -> Result<Option<Document>, Failure> {
    if text.is_empty() {
        return Ok(None);
    }
    // The parser's message may quote a URL.
    let damaged = "the settings of alerts are damaged; run `minictl alert off`, and set them again";
    serde_json::from_str(text).map_err(|_| Failure::new(damaged))
}

fn update(
    client: &Client,
    mut change: impl FnMut(&str) -> Result<Option<Document>, Failure>,
) -> Result<(), Failure> {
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
            document: serde_json::to_string(&new).map_err(|error| Failure::of(&error))?,
            ..stored
        })
    };
    let reply = client.update(prepare, Client::update_alerting);
    reply.map(drop)
}
