#![forbid(unsafe_code)]
//! The replicated state of the cluster: tables of objects, changed by transactions.
//!
//! A transaction changes the state, but not the views that were taken before:
//!
//! ```
//! use store::{Change, State, Transaction};
//!
//! let mut network = model::Network::default();
//! network.id = "n1".to_owned();
//! network.spec.name = "backend".to_owned();
//!
//! let mut state = State::default();
//! let before = state.clone();
//! state.advance(1, 1);
//! state.apply(Transaction { changes: vec![Change::create(network)], ..Transaction::default() });
//!
//! assert!(state.networks().named("backend").is_some());
//! assert!(before.networks().is_empty());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The leader builds a transaction on a view and proposes it, and every manager *applies* it.
//! Applying checks again that the versions of its objects and the leader's term have not changed.
//! So all managers refuse the same transactions. This crate uses no clock, no randomness, no files
//! and no async tasks: times and IDs are part of the transaction.

pub mod change;
mod events;
mod key;
mod object;
mod snapshot;
mod state;
mod table;
#[cfg(test)]
mod tests;
pub mod transaction;

pub use change::{Change, Kind, Object};
pub use events::{Compacted, Event, EventKind, EventObject, EventRing};
pub use key::Key;
pub use object::Stored;
pub use snapshot::RestoreError;
pub use state::{Applied, State, View};
pub use table::Table;
pub use transaction::{Batch, BatchReply, Refusal, Transaction, TransactionReply};
