//! When certificates are ordered. Pure. The limits are those of
//! <https://letsencrypt.org/docs/rate-limits/>.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::time::Duration;

use model::site::{Authority, KeyPair};
use model::{SiteCertificate, Timestamp};

use crate::error::Error;
use crate::settings;
use crate::store::State;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);
/// An account may place 300 orders in this time. Some are left for those that are just beginning.
const ORDER_WINDOW: Duration = Duration::from_hours(3);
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
    /// When a name needs a new certificate, whatever has failed before; `None` for at once.
    pub(crate) fn due_at(&self, known: &SiteCertificate, by: Authority) -> Option<Timestamp> {
        let directory = match by {
            Authority::Acme => settings::directory(&self.issuer.settings),
            Authority::Internal => "",
        };
        // A trial must not take a trusted certificate away from a running site.
        let is_trial = directory == settings::STAGING && !known.directory.is_empty();
        if known.directory == directory || is_trial {
            known.renew_at
        } else {
            None
        }
    }

    /// The end of its back-off, which doesn't hold for other settings or for the internal
    /// authority.
    pub(crate) fn retry_at(&self, known: &SiteCertificate, by: Authority) -> Option<Timestamp> {
        if known.generation == self.issuer.generation && by == Authority::Acme {
            known.retry_at
        } else {
            None
        }
    }

    pub(crate) fn job(&self, name: &str, now: Timestamp) -> Option<Job> {
        let known = self.certificate(name);
        let wanted = self.wanted.get(name).map(|wanted| wanted.0);
        // `None`, for "at once", is less than any time.
        match wanted {
            _ if Some(now) < self.retry_at(&known, wanted.unwrap_or(Authority::Acme)) => None,
            Some(by) if self.due_at(&known, by) <= Some(now) => Some(Job::Obtain(by)),
            _ if known.record.is_some() && known.retry_at <= Some(now) => Some(Job::RemoveRecord),
            Some(Authority::Acme) if known.advice_at <= now => Some(Job::AskAdvice),
            // A site that is removed and deployed again needs no new order.
            None if known.ends_at <= now
                && known.record.is_none()
                && recent_orders(&known, now).count() == 0 =>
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
            renew_at: None,
            retry_at: None,
            ..SiteCertificate::clone(known)
        })
    }

    /// Whether another order is within the limit of the account.
    pub(crate) fn may_order(&self, now: Timestamp) -> bool {
        let recent = self
            .certificates
            .values()
            .flat_map(|certificate| recent_orders(certificate, now));
        settings::directory(&self.issuer.settings) != settings::LETS_ENCRYPT
            || recent.count() < MAX_ORDERS
    }
}

pub(crate) fn recent_orders(
    known: &SiteCertificate,
    now: Timestamp,
) -> impl Iterator<Item = Timestamp> {
    known
        .order_times
        .iter()
        .copied()
        .filter(move |at| now - *at < ORDER_WINDOW)
}

fn lifetime(known: &SiteCertificate) -> Duration {
    known.ends_at - known.issued_at
}

/// Whether so little time is left that an order which may fail is better than none.
pub(crate) fn is_urgent(known: &SiteCertificate, now: Timestamp) -> bool {
    known.pair.is_some() && known.ends_at - now < lifetime(known) / 5
}

/// Takes a new certificate. It is renewed after two thirds of its life, or half of a short one.
pub(crate) fn issued(
    known: &mut SiteCertificate,
    pair: &KeyPair,
    directory: &str,
    life: Range<Timestamp>,
) {
    let length = life.end - life.start;
    *known = SiteCertificate {
        id: known.id.clone(),
        meta: known.meta,
        pair: Some(pair.clone()),
        directory: directory.to_owned(),
        issued_at: life.start,
        ends_at: life.end,
        renew_at: Some(life.end - length / if length < 240 * HOUR { 2 } else { 3 }),
        record: known.record.take(),
        order_times: known.order_times.clone(),
        ..SiteCertificate::default()
    };
}

/// Moves the renewal into the window that the authority suggests (RFC 9773, section 4.2). A wrong
/// window causes neither a stream of orders nor an expired certificate.
pub(crate) fn advised(known: &mut SiteCertificate, window: &Range<Timestamp>) {
    if !window.is_empty() && known.renew_at.is_some_and(|time| !window.contains(&time)) {
        let spread = BuildHasherDefault::<DefaultHasher>::default().hash_one(&known.pair);
        let length_ms = window.end.as_millis().abs_diff(window.start.as_millis());
        let offset = Duration::from_millis(spread % length_ms);
        let chosen = (window.start + offset)
            .max(known.issued_at + HOUR.min(lifetime(known) / 3))
            .min(known.ends_at - lifetime(known) / 4);
        known.renew_at = Some(chosen);
    }
}

/// Notes a failure. `asked_for` is the time that the server's `Retry-After` has named.
pub(crate) fn failed(
    known: &mut SiteCertificate,
    error: &Error,
    asked_for: Option<Timestamp>,
    now: Timestamp,
) {
    known.failures = known.failures.saturating_add(1);
    let mut pause = (SECOND * 2_u32.pow(known.failures.min(10))).min(5 * MINUTE);
    if matches!(error, Error::Rejected(_) | Error::RateLimited(_)) {
        pause = (MINUTE * 4_u32.pow(known.rejections.min(5))).min(6 * HOUR);
        (known.order, known.rejections) = (None, known.rejections.saturating_add(1));
    }

    if known.pair.is_some() {
        pause = pause.min(lifetime(known) / 25).max(SECOND);
    }
    if matches!(error, Error::RateLimited(_)) && asked_for.is_none() {
        pause = pause.max(HOUR);
    }

    known.retry_at = Some(
        asked_for
            .unwrap_or(now)
            .clamp(now + pause, now + 168 * HOUR),
    );
    known.error = error.to_string();
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_hours(24);
    const MOMENT: Duration = Duration::from_millis(1);
    const START: Timestamp = Timestamp::EPOCH;

    fn valid_for(length: Duration) -> SiteCertificate {
        let mut known = SiteCertificate::default();
        issued(
            &mut known,
            &KeyPair::default(),
            settings::LETS_ENCRYPT,
            START..START + length,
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
            let mut times = vec![START];
            for at in 0..1152 {
                failed(&mut known, &Error::Rejected(String::new()), None, times[at]);
                times.extend(known.retry_at);
            }
            assert!(times.windows(5).all(|five| five[4] - five[0] > HOUR));
            assert!(known.retry_at > Some(START + 270 * DAY) && known.pair == pair);
        }
    }

    #[test]
    fn a_back_off_follows_the_server_and_ends_with_new_settings() {
        let mut known = SiteCertificate::default();
        failed(
            &mut known,
            &Error::RateLimited(String::new()),
            Some(START + DAY),
            START,
        );
        let mut state = state(known);
        let order = Some(Job::Obtain(Authority::Acme));
        assert_eq!(
            [
                state.job("a", START + DAY - MOMENT),
                state.job("a", START + DAY)
            ],
            [None, order]
        );
        state.issuer.generation += 1;
        assert_eq!(state.job("a", START), order);
    }

    #[test]
    fn renewals_follow_the_advice_within_reason() {
        assert_eq!(
            [valid_for(90 * DAY).renew_at, valid_for(6 * DAY).renew_at],
            [Some(START + 60 * DAY), Some(START + 3 * DAY)]
        );
        let days = |from: u32, to: u32| START + from * DAY..START + to * DAY;
        for (window, expected) in [
            (days(9, 10), days(9, 10)),
            (
                START - 9 * MOMENT..START - MOMENT,
                START + HOUR..START + HOUR + MOMENT,
            ),
            (days(99, 100), days(60, 70)),
        ] {
            let mut known = valid_for(90 * DAY);
            advised(&mut known, &window);
            assert!(expected.contains(&known.renew_at.unwrap()), "{window:?}");
        }
    }

    #[test]
    fn a_certificate_outlives_its_site_but_not_its_directory() {
        let mut state = state(valid_for(DAY));
        assert_eq!(state.job("a", START + MOMENT), Some(Job::AskAdvice));
        state.issuer.settings.directory = Some("staging".into());
        assert_eq!(state.job("a", START + MOMENT), Some(Job::AskAdvice));
        state.issuer.settings.directory = Some("https://other".into());
        assert_eq!(
            state.job("a", START + MOMENT),
            Some(Job::Obtain(Authority::Acme))
        );
        state.wanted.clear();
        assert_eq!(
            [state.job("a", START + MOMENT), state.job("a", START + DAY)],
            [None, Some(Job::Forget)]
        );
    }

    #[test]
    fn an_account_places_a_limited_number_of_orders() {
        let state = state(SiteCertificate {
            order_times: vec![START; MAX_ORDERS],
            ..SiteCertificate::default()
        });
        assert!(!state.may_order(START + HOUR) && state.may_order(START + ORDER_WINDOW));
    }
}
