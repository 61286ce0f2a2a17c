//! When certificates are ordered. Pure. Times are milliseconds, and the limits are those of
//! <https://letsencrypt.org/docs/rate-limits/>.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;

use model::SiteCertificate;
use model::site::{Authority, KeyPair};

use crate::error::Error;
use crate::settings;
use crate::store::State;

const MINUTE: i64 = 60_000;
pub(crate) const HOUR: i64 = 60 * MINUTE;
/// An account may place 300 orders in this time. Some are left for those that are just beginning.
const ORDER_WINDOW: i64 = 3 * HOUR;
const MAX_ORDERS: usize = 280;

/// The work that a name needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    Obtain(Authority),
    /// Ask the authority when to renew.
    AskAdvice,
    RemoveRecord,
    Forget,
}

impl State {
    /// When a name needs a new certificate, whatever has failed before.
    pub(crate) fn due_ms(&self, known: &SiteCertificate, by: Authority) -> i64 {
        let directory = match by {
            Authority::Acme => settings::directory(&self.issuer.settings),
            Authority::Internal => "",
        };
        // A trial must not take a trusted certificate away from a running site.
        let is_trial = directory == settings::STAGING && !known.directory.is_empty();
        if known.directory == directory || is_trial {
            known.renew_ms
        } else {
            0
        }
    }

    /// The end of its back-off, which doesn't hold for other settings or for the internal
    /// authority.
    pub(crate) fn retry_ms(&self, known: &SiteCertificate, by: Authority) -> i64 {
        if known.generation == self.issuer.generation && by == Authority::Acme {
            known.retry_ms
        } else {
            0
        }
    }

    pub(crate) fn job(&self, name: &str, now_ms: i64) -> Option<Job> {
        let known = self.certificate(name);
        let wanted = self.wanted.get(name).map(|wanted| wanted.0);
        match wanted {
            _ if now_ms < self.retry_ms(&known, wanted.unwrap_or(Authority::Acme)) => None,
            Some(by) if self.due_ms(&known, by) <= now_ms => Some(Job::Obtain(by)),
            _ if known.record.is_some() && now_ms >= known.retry_ms => Some(Job::RemoveRecord),
            Some(Authority::Acme) if known.advice_ms <= now_ms => Some(Job::AskAdvice),
            // A site that is removed and deployed again needs no new order.
            None if known.end_ms <= now_ms
                && known.record.is_none()
                && recent_orders(&known, now_ms).count() == 0 =>
            {
                Some(Job::Forget)
            }
            _ => None,
        }
    }

    /// The certificate of a name, with its renewal due now, even during a back-off.
    ///
    /// # Errors
    /// [`Error::Invalid`] if no service wants it.
    pub fn renewed(&self, name: &str) -> Result<SiteCertificate, Error> {
        let known = self.wanted.get(name).and(self.certificates.get(name));
        let known = known.ok_or_else(|| {
            Error::Invalid(format!(
                "no automatic certificate for {name}; see `minictl certificate ls`"
            ))
        })?;
        Ok(SiteCertificate {
            renew_ms: 0,
            retry_ms: 0,
            ..SiteCertificate::clone(known)
        })
    }

    /// Whether another order is within the limit of the account.
    pub(crate) fn may_order(&self, now_ms: i64) -> bool {
        let recent = self
            .certificates
            .values()
            .flat_map(|certificate| recent_orders(certificate, now_ms));
        settings::directory(&self.issuer.settings) != settings::LETS_ENCRYPT
            || recent.count() < MAX_ORDERS
    }
}

pub(crate) fn recent_orders(known: &SiteCertificate, now_ms: i64) -> impl Iterator<Item = i64> {
    known
        .ordered_ms
        .iter()
        .copied()
        .filter(move |at| now_ms - at < ORDER_WINDOW)
}

fn lifetime(known: &SiteCertificate) -> i64 {
    known.end_ms - known.issued_ms
}

/// Whether so little time is left that an order which may fail is better than none.
pub(crate) fn is_urgent(known: &SiteCertificate, now_ms: i64) -> bool {
    known.pair.is_some() && known.end_ms - now_ms < lifetime(known) / 5
}

/// Takes a new certificate. It is renewed after two thirds of its life, or half of a short one.
pub(crate) fn issued(
    known: &mut SiteCertificate,
    pair: &KeyPair,
    directory: &str,
    life: Range<i64>,
) {
    let length = life.end - life.start;
    *known = SiteCertificate {
        id: known.id.clone(),
        meta: known.meta,
        pair: Some(pair.clone()),
        directory: directory.to_owned(),
        issued_ms: life.start,
        end_ms: life.end,
        renew_ms: life.end - length / if length < 240 * HOUR { 2 } else { 3 },
        record: known.record.take(),
        ordered_ms: known.ordered_ms.clone(),
        ..SiteCertificate::default()
    };
}

/// Moves the renewal into the window that the authority suggests (RFC 9773, section 4.2). A wrong
/// window causes neither a stream of orders nor an expired certificate.
pub(crate) fn advised(known: &mut SiteCertificate, window: &Range<i64>) {
    if known.renew_ms != 0 && !window.is_empty() && !window.contains(&known.renew_ms) {
        let spread = BuildHasherDefault::<DefaultHasher>::default().hash_one(&known.pair);
        let chosen = window.start + spread.cast_signed().rem_euclid(window.end - window.start);
        known.renew_ms = chosen
            .max(known.issued_ms + HOUR.min(lifetime(known) / 3))
            .min(known.end_ms - lifetime(known) / 4);
    }
}

/// Notes a failure. `asked_ms` is the time that the server's `Retry-After` has named.
pub(crate) fn failed(known: &mut SiteCertificate, error: &Error, asked_ms: i64, now_ms: i64) {
    known.failures = known.failures.saturating_add(1);
    let mut pause = (1000 << known.failures.min(10)).min(5 * MINUTE);
    if matches!(error, Error::Rejected(_) | Error::RateLimited(_)) {
        pause = (MINUTE << (2 * known.rejections.min(5))).min(6 * HOUR);
        (known.order, known.rejections) = (None, known.rejections.saturating_add(1));
    }
    if known.pair.is_some() {
        pause = pause.min(lifetime(known) / 25).max(1000);
    }
    if matches!(error, Error::RateLimited(_)) && asked_ms == 0 {
        pause = pause.max(HOUR);
    }
    known.retry_ms = asked_ms.clamp(now_ms + pause, now_ms + 168 * HOUR);
    known.error = error.to_string();
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * HOUR;

    fn valid_for(length: i64) -> SiteCertificate {
        let mut known = SiteCertificate::default();
        issued(
            &mut known,
            &KeyPair::default(),
            settings::LETS_ENCRYPT,
            0..length,
        );
        known
    }

    fn state(known: SiteCertificate) -> State {
        State {
            certificates: [("a".into(), known.into())].into(),
            wanted: [("a".into(), (Authority::Acme, Vec::new()))].into(),
            ..State::default()
        }
    }

    #[test]
    fn a_name_that_always_fails_stays_within_the_limits_and_keeps_its_certificate() {
        for mut known in [SiteCertificate::default(), valid_for(160 * HOUR)] {
            let pair = known.pair.clone();
            let mut times = vec![0];
            for at in 0..1152 {
                failed(&mut known, &Error::Rejected(String::new()), 0, times[at]);
                times.push(known.retry_ms);
            }
            assert!(times.windows(5).all(|five| five[4] - five[0] > HOUR));
            assert!(known.retry_ms > 270 * DAY && known.pair == pair);
        }
    }

    #[test]
    fn a_back_off_follows_the_server_and_ends_with_new_settings() {
        let mut known = SiteCertificate::default();
        failed(&mut known, &Error::RateLimited(String::new()), DAY, 0);
        let mut state = state(known);
        let order = Some(Job::Obtain(Authority::Acme));
        assert_eq!(
            [state.job("a", DAY - 1), state.job("a", DAY)],
            [None, order]
        );
        state.issuer.generation += 1;
        assert_eq!(state.job("a", 0), order);
    }

    #[test]
    fn renewals_follow_the_advice_within_reason() {
        assert_eq!(
            [valid_for(90 * DAY).renew_ms, valid_for(6 * DAY).renew_ms],
            [60 * DAY, 3 * DAY]
        );
        for (window, expected) in [
            (9 * DAY..10 * DAY, 9 * DAY..10 * DAY),
            (-9..-1, HOUR..HOUR + 1),
            (99 * DAY..100 * DAY, 60 * DAY..70 * DAY),
        ] {
            let mut known = valid_for(90 * DAY);
            advised(&mut known, &window);
            assert!(expected.contains(&known.renew_ms), "{window:?}");
        }
    }

    #[test]
    fn a_certificate_outlives_its_site_but_not_its_directory() {
        let mut state = state(valid_for(DAY));
        assert_eq!(state.job("a", 1), Some(Job::AskAdvice));
        state.issuer.settings.directory = Some("staging".into());
        assert_eq!(state.job("a", 1), Some(Job::AskAdvice));
        state.issuer.settings.directory = Some("https://other".into());
        assert_eq!(state.job("a", 1), Some(Job::Obtain(Authority::Acme)));
        state.wanted.clear();
        assert_eq!(
            [state.job("a", 1), state.job("a", DAY)],
            [None, Some(Job::Forget)]
        );
    }

    #[test]
    fn an_account_places_a_limited_number_of_orders() {
        let state = state(SiteCertificate {
            ordered_ms: vec![0; MAX_ORDERS],
            ..SiteCertificate::default()
        });
        assert!(!state.may_order(HOUR) && state.may_order(ORDER_WINDOW));
    }
}
