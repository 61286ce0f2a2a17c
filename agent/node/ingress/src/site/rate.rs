//! Limits the requests of each client, with the generic cell rate algorithm.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use connections::Client;
use model::http::RateLimit;

use crate::backend::lock;

/// Further clients share one limit.
const MAX_CLIENTS: usize = 100_000;

#[derive(Debug)]
pub(crate) struct RateLimiter {
    period: Duration,
    /// The time that one request takes from the allowance.
    interval: Duration,
    /// When each client will have its whole allowance again.
    rested: Mutex<HashMap<Option<Client>, Duration>>,
}

impl RateLimiter {
    pub(super) fn new(limit: RateLimit) -> Self {
        let period = Duration::from_millis(limit.period_ms);
        RateLimiter {
            period,
            interval: period / limit.requests.max(1),
            rested: Mutex::default(),
        }
    }

    /// Counts a request, or says how long its client has to wait.
    pub(crate) fn admit(&self, address: IpAddr, now_ms: u64) -> Result<(), Duration> {
        let (now, mut all) = (Duration::from_millis(now_ms), lock(&self.rested));
        let client = Some(address.into())
            .filter(|it| all.len() < MAX_CLIENTS || all.contains_key(&Some(*it)));
        let rested = all.entry(client).or_default();
        let next = now.max(*rested) + self.interval;
        if next > now + self.period {
            return Err(next - now - self.period);
        }
        *rested = next;
        Ok(())
    }

    pub(crate) fn forget_rested(&self, now_ms: u64) {
        lock(&self.rested).retain(|_, at| *at > Duration::from_millis(now_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_a_burst_and_then_the_rate() {
        let limiter = RateLimiter::new(RateLimit {
            requests: 4,
            period_ms: 1000,
        });
        let admitted = |address: &str, now_ms| {
            (0..9)
                .flat_map(|_| limiter.admit(address.parse().unwrap(), now_ms))
                .count()
        };
        assert_eq!(
            [0, 249, 250, 9000].map(|ms| admitted("2001:db8::1", ms)),
            [4, 0, 1, 4]
        );
        limiter.forget_rested(9000);
        assert_eq!(
            ["2001:db8::2", "192.0.2.1"].map(|it| admitted(it, 9000)),
            [0, 4]
        );
    }
}
