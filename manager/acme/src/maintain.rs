//! Runs the jobs that are due, and stores how they have gone.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use instant_acme::{Account, NewAccount};
use model::site::{Authority, Issuer, KeyPair};
use model::{SiteCertificate, Timestamp};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::client::{self, RetryAfter};
use crate::dns::{Action, Provider};
use crate::error::{Error, Result};
use crate::order::{Attempt, identifier};
use crate::schedule::{self, Job};
use crate::store::{State, Store, now};
use crate::{keys, settings};

const INTERVAL: Duration = Duration::from_millis(500);
const MAX_JOBS: usize = 8;
/// The pause after a failure that could not be stored, and so has no back-off.
const UNSTORED_PAUSE: Duration = Duration::from_secs(20);
const ADVICE_INTERVAL: Duration = Duration::from_hours(6);

/// Keeps all wanted certificates valid. It never returns, and may be dropped at any time.
pub async fn maintain(store: &impl Store) {
    let creation = Mutex::new(());
    let mut running = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    loop {
        // Whoever shows the certificates reports a store that can't be read.
        if let Ok(state) = store.state().map(Arc::new) {
            let mut names: Vec<_> = state
                .wanted
                .keys()
                .chain(state.certificates.keys())
                .collect();
            names.sort_by_cached_key(|name| state.certificate(name).retry_at);
            for name in names {
                if let Some(job) = state.job(name, now())
                    && busy.len() < MAX_JOBS
                    && busy.insert(name.clone())
                {
                    running.push(
                        Work {
                            store,
                            creation: &creation,
                            state: state.clone(),
                            name: name.clone(),
                            retry_after: RetryAfter::default(),
                        }
                        .run(job),
                    );
                }
            }
        }
        tokio::select! {
            Some(name) = running.next() => drop(busy.remove(&name)),
            () = sleep(INTERVAL) => {}
        }
    }
}

/// The work on one name.
struct Work<'a, S> {
    store: &'a S,
    /// Held while the account or the root is created.
    creation: &'a Mutex<()>,
    state: Arc<State>,
    name: String,
    retry_after: RetryAfter,
}

impl<S: Store> Work<'_, S> {
    /// Returns the name.
    async fn run(self, job: Job) -> String {
        let done = match job {
            Job::Obtain(Authority::Acme) => self.order().await,
            Job::Obtain(Authority::Internal) => self.sign().await,
            Job::AskAdvice => self.ask_advice().await,
            Job::RemoveRecord => self.remove_record().await,
            Job::Forget => self.store.remove(&self.name).await.map_err(Error::from),
        };
        if let Err(error) = done {
            tracing::warn!(name = self.name, %error, "work on a certificate has failed, and is tried again");
            let note = |known: &mut SiteCertificate| {
                schedule::failed(known, &error, self.retry_after.get(), now());
                known.generation = self.state.issuer.generation;
            };
            let is_stored = self.store.edit(&self.name, note).await.is_ok();
            sleep(if is_stored { INTERVAL } else { UNSTORED_PAUSE }).await;
        }
        self.name
    }

    async fn order(&self) -> Result<()> {
        // Nothing is ordered that can't be stored, for example on a full disk or by a deposed
        // leader.
        self.store.edit(&self.name, |_| {}).await?;
        let attempt = Attempt {
            store: self.store,
            state: &self.state,
            account: self.account().await?,
            name: &self.name,
            retry_after: &self.retry_after,
        };
        let obtained = attempt.obtain().await;
        match obtained {
            Err(Error::NoAccount) => {
                let forget = |issuer: &mut Issuer| {
                    if issuer.thumbprint == attempt.account.key_thumbprint() {
                        issuer.account.clear();
                    }
                };
                self.store.edit_issuer(forget).await?;
            }
            // If this fails too, the next attempt removes it.
            Err(Error::Rejected(_)) => drop(self.remove_record().await),
            _ => {}
        }
        self.install(&obtained?, settings::directory(&self.state.issuer.settings))
            .await
    }

    async fn sign(&self) -> Result<()> {
        let guard = self.creation.lock().await;
        let root = match self.store.state()?.issuer.root {
            Some(root) => root,
            None => {
                let root = keys::new_root()?;
                self.store
                    .edit_issuer(|issuer| issuer.root = Some(root.clone()))
                    .await?;
                root
            }
        };
        drop(guard);
        self.install(&keys::sign(&root, &self.name)?, "").await
    }

    async fn install(&self, pair: &KeyPair, directory: &str) -> Result<()> {
        let leaf = identity::site::check(
            pair.certificate_pem.as_bytes(),
            pair.key_pem.as_bytes(),
            [&self.name],
            now().into(),
        );
        let leaf = leaf
            .map_err(|error| Error::Rejected(format!("what it has issued is unusable: {error}")))?;
        self.store
            .edit(&self.name, |known| {
                schedule::issued(
                    known,
                    pair,
                    directory,
                    now()..Timestamp::from_secs(leaf.valid.end),
                );
                known.issuer.clone_from(&leaf.issuer);
            })
            .await?;
        tracing::info!(
            name = self.name,
            leaf.issuer,
            "a site has a new certificate"
        );
        Ok(())
    }

    async fn account(&self) -> Result<Account> {
        let settings = &self.state.issuer.settings;
        let builder = client::account(settings, self.retry_after.clone())?;
        let guard = self.creation.lock().await;
        let stored = self.store.state()?.issuer;
        if !settings::has_same_account(&stored.settings, settings) {
            return Err(Error::Temporary(
                "the settings have just changed".to_owned(),
            ));
        }
        if !stored.account.is_empty() {
            drop(guard);
            let credentials = serde_json::from_str(&stored.account)
                .map_err(Error::temporary("read the account"))?;
            return Ok(builder.from_credentials(credentials).await?);
        }
        let contact =
            (!settings.email().is_empty()).then(|| format!("mailto:{}", settings.email()));
        let contact = contact.as_deref();
        let request = NewAccount {
            contact: contact.as_slice(),
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let (account, credentials) = builder
            .create(
                &request,
                settings::directory(settings).to_owned(),
                settings::binding(settings)?.as_ref(),
            )
            .await?;
        let credentials =
            serde_json::to_string(&credentials).map_err(Error::temporary("write the account"))?;
        let keep = |issuer: &mut Issuer| {
            if settings::has_same_account(&issuer.settings, settings) {
                (issuer.account, issuer.thumbprint) =
                    (credentials.clone(), account.key_thumbprint().to_owned());
            }
        };
        self.store.edit_issuer(keep).await?;
        Ok(account)
    }

    /// Asks the authority when to renew the certificate. Without advice, the time of the renewal
    /// stays as it is.
    async fn ask_advice(&self) -> Result<()> {
        let advice = async {
            self.account()
                .await
                .ok()?
                .renewal_info(&identifier(&self.state.certificate(&self.name))?)
                .await
                .ok()
        }
        .await;
        let note = |known: &mut SiteCertificate| {
            known.advice_at = now() + ADVICE_INTERVAL;
            if let Some((advice, _)) = &advice {
                let window = &advice.suggested_window;
                let start = Timestamp::from_secs(window.start.unix_timestamp());
                let end = Timestamp::from_secs(window.end.unix_timestamp());
                schedule::advised(known, &(start..end));
                let asked_for = self.retry_after.get().unwrap_or_default();
                known.advice_at = asked_for.clamp(now() + Duration::from_mins(1), known.advice_at);
            }
        };
        Ok(self.store.edit(&self.name, note).await?)
    }

    async fn remove_record(&self) -> Result<()> {
        if let Some(record) = &self.store.state()?.certificate(&self.name).record {
            Provider::of(&self.state.issuer.settings)?
                .apply(Action::Cleanup, record)
                .await?;
            self.store
                .edit(&self.name, |known| known.record = None)
                .await?;
        }
        Ok(())
    }
}
