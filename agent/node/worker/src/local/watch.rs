//! Kernel notifications for process exits, without polling.

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use tokio::io::unix::AsyncFd;

use crate::failure::Failure;

/// Registers a descriptor for readiness events.
pub(super) fn registered<T: AsFd + AsRawFd>(owner: T) -> io::Result<AsyncFd<T>> {
    // `AsFd` guarantees what the non-deprecated constructor requires: the descriptor lives as long
    // as its owner.
    #[expect(deprecated)]
    AsyncFd::new(owner)
}

/// A process whose exit can be awaited.
#[derive(Debug)]
pub(super) struct Process(AsyncFd<OwnedFd>);

impl Process {
    /// The process of this descriptor (pidfd_open(2)).
    pub(super) fn of(descriptor: OwnedFd) -> Result<Process, Failure> {
        registered(descriptor)
            .map(Process)
            .map_err(Failure::io("watch", "the process of a container"))
    }

    /// Waits until it has ended.
    pub(super) async fn ended(&self) -> Result<(), Failure> {
        let readable = self.0.readable().await;
        readable
            .map(drop)
            .map_err(Failure::io("watch", "the process of a container"))
    }
}
