//! Limits the requests of each client, with the generic cell rate algorithm.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use connections::Client;
use model::http::RateLimit;

use crate::mutex::lock;

/// Further clients share one limit.
const MAX_CLIENTS: usize = 100_000;
/// An IPv6 network of size /48 may send as much as so many clients. One person can have all of it.
const CLIENTS_PER_NETWORK: u32 = 16;

/// A sender of requests that has an allowance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Sender {
    Client(Client),
    /// The first 48 bits of IPv6 addresses.
    Network(u128),
    /// All senders for which the table has no room.
    Others,
}

#[derive(Debug)]
pub(crate) struct RateLimiter {
    period: Duration,
    /// The time that one request takes from the allowance.
    interval: Duration,
    /// When each client will have its whole allowance again.
    rested: Mutex<HashMap<Sender, Duration>>,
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
        let now = Duration::from_millis(now_ms);
        let mut all = lock(&self.rested);
        let charge = |sender: Sender, cost: Duration| {
            let has_room = all.len() < MAX_CLIENTS || all.contains_key(&sender);
            let sender = if has_room { sender } else { Sender::Others };
            let next = now.max(all.get(&sender).copied().unwrap_or_default()) + cost;
            match next.checked_sub(now + self.period) {
                Some(wait) if !wait.is_zero() => Err(wait),
                _ => Ok((sender, next)),
            }
        };
        let client = charge(Sender::Client(address.into()), self.interval)?;
        let network = match address.to_canonical() {
            IpAddr::V4(_) => None,
            IpAddr::V6(address) => {
                let network = Sender::Network(address.to_bits() >> 80);
                Some(charge(network, self.interval / CLIENTS_PER_NETWORK)?)
            }
        };
        all.extend(network.into_iter().chain([client]));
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
            ["2001:db8::2", "192.0.2.1"].map(|address| admitted(address, 9000)),
            [0, 4]
        );
    }

    #[test]
    fn one_network_fills_neither_the_site_nor_the_table() {
        let limiter = RateLimiter::new(RateLimit {
            requests: 3,
            period_ms: 60_000,
        });
        let subnets = (0..1000).map(|subnet| IpAddr::from([0x2001, 0xdb8, 1, subnet, 0, 0, 0, 1]));
        let admitted = subnets.filter(|address| limiter.admit(*address, 0).is_ok());
        assert_eq!(admitted.count(), 48);
        assert_eq!(lock(&limiter.rested).len(), 49);
        assert!(limiter.admit("2001:db8:2::1".parse().unwrap(), 0).is_ok());
    }
}
