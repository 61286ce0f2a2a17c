#![forbid(unsafe_code)]

//! The HTTP sites of one host, without a cluster.
//!
//! The engine starts a *controller* with the first container that has a site, also at boot. That
//! computes the configuration of `mini-ingress` from the containers' records, keeps that process
//! running, and renews certificates. It ends when no such container is left, and so does the
//! ingress, unless the host is a node that serves stacks with it.

use model::Timestamp;

mod call;
mod controller;
mod error;
mod proxy;
mod requests;
mod services;
mod store;
mod transfers;
mod trial;

pub use controller::serve;
pub use error::Error;
pub use services::{check, create};
pub use store::Certificates;
pub use transfers::{await_transfers, serves_on};
pub use trial::{Trial, counters, probe};

fn now() -> Timestamp {
    jiff::Timestamp::now().into()
}
