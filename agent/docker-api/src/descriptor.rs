//! Waiting for descriptors that tokio has no type for.

use std::io;
use std::os::fd::OwnedFd;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Registers a descriptor for readiness events.
pub(crate) fn register(descriptor: OwnedFd, interest: Interest) -> io::Result<AsyncFd<OwnedFd>> {
    // The replacement is unsafe only for types that may close their descriptor early, which `OwnedFd` can't.
    #[expect(deprecated)]
    AsyncFd::with_interest(descriptor, interest)
}
