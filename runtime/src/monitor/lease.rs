//! Kills a container whose lease has expired. The monitor does that because the container can't
//! outlive it, whatever happens to the daemon that renews the lease.

use std::time::{Duration, Instant};

use super::options::Options;
use crate::{Error, Result};

pub(super) const EXPIRED: &str =
    "its lease has expired, because its node could not reach the managers";

/// The timeouts of poll(2) stand still while the host is suspended, so they are short.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Lease<'a> {
    options: &'a Options,
    next_check: Instant,
    pub(super) has_expired: bool,
}

impl<'a> Lease<'a> {
    /// Fails if the container needs a lease, and has none.
    pub(super) fn check(options: &'a Options) -> Result<Self> {
        match &options.lease_file {
            Some(path) if sys::lease::remaining(path).is_none() => Err(Error::invalid(EXPIRED)),
            _ => Ok(Lease {
                options,
                next_check: Instant::now(),
                has_expired: false,
            }),
        }
    }

    /// Returns when to call it again.
    pub(super) fn enforce(&mut self, now: Instant) -> Option<Duration> {
        let path = self.options.lease_file.as_ref()?;
        if now >= self.next_check {
            self.next_check = now + CHECK_INTERVAL;
            self.has_expired |= sys::lease::remaining(path).is_none();
            if self.has_expired {
                // This is repeated until the container has ended.
                let _ = self
                    .options
                    .runtime
                    .kill(&self.options.id, libc::SIGKILL, false);
            }
        }
        Some(self.next_check - now)
    }
}
