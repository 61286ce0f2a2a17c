#![forbid(unsafe_code)]
//! Reports the problems of a cluster to a webhook.
//!
//! The `minid` of the leader runs [`check()`] regularly. It gives the findings of `doctor` to the
//! [`Tracker`], which queues notices. These are put into the [`Store`] before they are sent, and
//! removed after the webhook has accepted them.

mod ack;
mod announce;
mod check;
mod delivery;
mod error;
mod message;
mod settings;
mod store;
mod tracker;
mod webhook;

pub use ack::{Selector, acknowledge, withdraw};
pub use announce::announce;
pub use check::{check, send_test};
pub use error::Error;
pub use message::Format;
pub use settings::{Settings, configure};
pub use store::{Document, Store};
pub use tracker::{AlertHistory, Tracker};
pub use webhook::SecretUrl;
