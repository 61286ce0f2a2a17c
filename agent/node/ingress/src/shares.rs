//! Limits on something costly, of which each visitor may have only some at once.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{LazyLock, Mutex};

use connections::Client;

use crate::mutex::lock;

/// The responses that are being compressed. Each takes about 300 KB.
pub(crate) static COMPRESSORS: Shares = Shares::new(64, 512);

/// The HTTP/2 responses that their clients don't read. Each holds a connection to a task, whose
/// buffers are full. The share is a little more than one connection can have.
pub(crate) static UNREAD_RESPONSES: Shares = Shares::new(256, usize::MAX);

/// The HTTP/2 connections to tasks that serve a single request.
pub(crate) static HTTP2_CONNECTIONS: Shares = Shares::new(64, usize::MAX);

/// How much of one thing is in use, and by whom.
#[derive(Debug)]
pub(crate) struct Shares {
    for_each: usize,
    for_all: usize,
    used: LazyLock<Mutex<Used>>,
}

#[derive(Debug, Default)]
struct Used {
    by_client: HashMap<Client, usize>,
    total: usize,
}

/// One unit of a client's share, which is given back when this is dropped.
#[derive(Debug)]
pub(crate) struct Share {
    shares: &'static Shares,
    client: Client,
}

impl Shares {
    const fn new(for_each: usize, for_all: usize) -> Shares {
        Shares {
            for_each,
            for_all,
            used: LazyLock::new(Mutex::default),
        }
    }

    /// Takes a unit for a visitor; `None` if it has its share, or none is left.
    pub(crate) fn take(&'static self, visitor: IpAddr) -> Option<Share> {
        let client = Client::from(visitor);
        let mut used = lock(&self.used);
        let own = used.by_client.get(&client).copied().unwrap_or(0);
        if own >= self.for_each || used.total >= self.for_all {
            return None;
        }
        used.by_client.insert(client, own + 1);
        used.total += 1;
        Some(Share {
            shares: self,
            client,
        })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut used = lock(&self.shares.used);
        used.total -= 1;
        if let Some(own @ 2..) = used.by_client.remove(&self.client) {
            used.by_client.insert(self.client, own - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_visitor_gets_its_share_while_some_is_left() {
        static SHARES: Shares = Shares::new(2, 3);
        let take = |last: u8| SHARES.take([192, 0, 2, last].into());
        let held = [take(1), take(1), take(1), take(2), take(3)];
        let granted = held.each_ref().map(Option::is_some);
        assert_eq!(granted, [true, true, false, true, false]);
        drop(held);
        assert!(lock(&SHARES.used).by_client.is_empty());
        assert!(take(3).is_some());
    }
}
