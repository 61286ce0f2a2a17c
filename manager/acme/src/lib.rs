#![forbid(unsafe_code)]

//! Obtains and renews the certificates of sites, from an ACME server (RFC 8555) or from an internal
//! authority. The leader of a cluster and a single host both run [`maintain()`], each on its
//! [`Store`].
//!
//! - Each name has a certificate of its own, so one that fails holds up no other.
//! - `schedule` decides what is due, and `order` carries it out. An order and its key are stored
//!   before they are used, and each step begins with what the server says, so the work can be
//!   interrupted anywhere.
//! - The answer to an HTTP-01 challenge is its token and the thumbprint of the account. Nodes only
//!   need that thumbprint, so they answer even while they are cut off from the managers.

mod client;
mod dns;
mod error;
mod keys;
mod maintain;
mod order;
mod precheck;
mod schedule;
pub mod settings;
mod store;
mod summary;

pub use error::Error;
pub use maintain::maintain;
pub use store::{State, Store};
pub use summary::{certificate_secrets, check_secrets, of_secret};
