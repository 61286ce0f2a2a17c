//! Orders the certificate of one name, or continues its order (RFC 8555, section 7.4).

use std::time::Duration;

use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeStatus, ChallengeType,
    Identifier, NewOrder, Order, OrderStatus,
};
use model::SiteCertificate;
use model::site::{AcmeOrder, DnsRecord, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::time::sleep;

use crate::client::RetryAfter;
use crate::dns::{Action, Provider};
use crate::error::{Error, Result};
use crate::store::{State, Store, now};
use crate::{keys, precheck, schedule, settings};

/// How often an order is looked at in one attempt, with growing pauses.
const POLLS: u64 = 30;

pub(crate) struct Attempt<'a, S> {
    pub(crate) store: &'a S,
    pub(crate) state: &'a State,
    pub(crate) account: Account,
    pub(crate) name: &'a str,
    pub(crate) retry_after: &'a RetryAfter,
}

impl<S: Store> Attempt<'_, S> {
    pub(crate) async fn obtain(&self) -> Result<KeyPair> {
        let (mut order, key_pem) = self.open().await?;
        let mut is_answered = false;
        for poll in 1..=POLLS {
            match order.state().status {
                OrderStatus::Pending if !is_answered => {
                    self.answer(&mut order).await?;
                    is_answered = true;
                }
                // Some servers leave an order pending after its challenge has failed.
                OrderStatus::Pending => check_challenges(&mut order).await?,
                OrderStatus::Ready => {
                    order
                        .finalize_csr(&keys::request(self.name, &key_pem)?)
                        .await?
                }
                OrderStatus::Processing => {}
                OrderStatus::Valid => {
                    let certificate_pem = order.certificate().await?.unwrap_or_default();
                    return Ok(KeyPair {
                        certificate_pem,
                        key_pem,
                    });
                }
                OrderStatus::Invalid => {
                    check_challenges(&mut order).await?;
                    return Err(rejection(order.state().error.as_ref()));
                }
            }

            let asked_for = self
                .retry_after
                .get()
                .map_or(Duration::ZERO, |time| time - now());
            let shortest = Duration::from_millis(200 * poll);
            sleep(asked_for.clamp(shortest, Duration::from_secs(30))).await;
            order.refresh().await?;
        }

        Err(Error::Temporary(
            "the ACME server has not finished the order yet".to_owned(),
        ))
    }

    /// The stored order or a new one, and its key.
    async fn open(&self) -> Result<(Order, String)> {
        let known = self.state.certificate(self.name);
        if let Some(stored) = known
            .order
            .clone()
            .filter(|order| order.account == self.account.id())
        {
            let mut order = self.account.order(stored.url).await?;
            if order.state().status == OrderStatus::Pending {
                self.prepare(&known).await?;
            }
            return Ok((order, stored.key_pem));
        }

        self.prepare(&known).await?;
        if !self.state.may_order(now()) {
            return Err(Error::Temporary(
                "it waits its turn: Let's Encrypt allows 300 orders in 3 hours".to_owned(),
            ));
        }

        let order = self.place(&known).await?;
        let stored = AcmeOrder {
            url: order.url().to_owned(),
            account: self.account.id().to_owned(),
            key_pem: keys::generate()?,
        };
        let note = |known: &mut SiteCertificate| {
            known.order_times = schedule::recent_orders(known, now())
                .chain([now()])
                .collect();
            known.order = Some(stored.clone());
        };
        self.store.edit(self.name, note).await?;
        Ok((order, stored.key_pem))
    }

    /// Fails if the challenge would.
    async fn prepare(&self, known: &SiteCertificate) -> Result<()> {
        let settings = &self.state.issuer.settings;
        if self.name.starts_with('*') {
            return Provider::of(settings).map(drop);
        }
        self.store.published().await;
        if !settings::shown(settings).precheck() {
            return Ok(());
        }
        precheck::leads_to_us(
            self.name,
            self.account.key_thumbprint(),
            schedule::is_urgent(known, now()),
        )
        .await
    }

    async fn place(&self, known: &SiteCertificate) -> Result<Order> {
        let settings = &self.state.issuer.settings;
        let (profile, offered) = (
            settings.profile(),
            self.account
                .profiles()
                .map(|profile| profile.name)
                .collect::<Vec<_>>(),
        );
        // Servers without profiles would ignore it.
        if !profile.is_empty() && !offered.contains(&profile) {
            return Err(Error::Invalid(format!(
                "the ACME server has no profile {profile:?}; it offers {offered:?}"
            )));
        }

        let names = [self
            .name
            .parse()
            .map_or_else(|_| Identifier::Dns(self.name.to_owned()), Identifier::Ip)];
        let request = || match profile {
            "" => NewOrder::new(&names),
            _ => NewOrder::new(&names).profile(profile),
        };

        if let Some(old) =
            identifier(known).filter(|_| known.directory == settings::directory(settings))
        {
            match self.account.new_order(&request().replaces(old)).await {
                Ok(order) => return Ok(order),
                Err(instant_acme::Error::Unsupported(_)) => {}
                Err(error) => match error.into() {
                    // An interrupted attempt has replaced it already, or it is of another account.
                    Error::Rejected(_) => {}
                    // The server may keep failing because of this field.
                    Error::Temporary(_) if schedule::is_urgent(known, now()) => {}
                    other => return Err(other),
                },
            }
        }

        Ok(self.account.new_order(&request()).await?)
    }

    /// DNS-01 is only for wildcards: its record would hide a wildcard's address from another name.
    async fn answer(&self, order: &mut Order) -> Result<()> {
        let zone = self.name.strip_prefix("*.");
        let kind = zone.map_or(ChallengeType::Http01, |_| ChallengeType::Dns01);
        let mut authorizations = order.authorizations();
        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            if authorization.status != AuthorizationStatus::Pending {
                continue;
            }

            let mut challenge = authorization
                .challenge(kind.clone())
                .ok_or_else(|| Error::Rejected(format!("it offers no challenge {kind:?}")))?;
            if challenge.status != ChallengeStatus::Pending {
                continue;
            }

            if let Some(zone) = zone {
                self.present(DnsRecord {
                    name: format!("_acme-challenge.{zone}."),
                    value: challenge.key_authorization().dns_value(),
                })
                .await?;
            }
            challenge.set_ready().await?;
        }
        Ok(())
    }

    async fn present(&self, record: DnsRecord) -> Result<()> {
        let settings = &self.state.issuer.settings;
        let provider = Provider::of(settings)?;
        if let Some(old) = self
            .state
            .certificate(self.name)
            .record
            .as_ref()
            .filter(|old| **old != record)
            && let Err(error) = provider.apply(Action::Cleanup, old).await
        {
            tracing::warn!(old.name, %error, "an old TXT record is left behind");
        }

        self.store
            .edit(self.name, |known| known.record = Some(record.clone()))
            .await?;
        provider.apply(Action::Present, &record).await?;
        sleep(Duration::from_millis(
            settings::shown(settings).dns_delay_ms(),
        ))
        .await;
        Ok(())
    }
}

async fn check_challenges(order: &mut Order) -> Result<()> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await.transpose()? {
        if let Some(problem) = authorization
            .challenges
            .iter()
            .find_map(|challenge| challenge.error.as_ref())
        {
            return Err(rejection(Some(problem)));
        }
    }
    Ok(())
}

fn rejection(problem: Option<&instant_acme::Problem>) -> Error {
    let detail = problem
        .and_then(|problem| problem.detail.as_deref())
        .unwrap_or("the order has expired");
    Error::Rejected(format!("{detail:.500}").replace(char::is_control, " "))
}

/// The name of a certificate in RFC 9773.
pub(crate) fn identifier(known: &SiteCertificate) -> Option<CertificateIdentifier<'static>> {
    let leaf =
        CertificateDer::from_pem_slice(known.pair.as_ref()?.certificate_pem.as_bytes()).ok()?;
    CertificateIdentifier::try_from(&leaf).ok()
}
