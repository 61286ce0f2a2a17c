#![forbid(unsafe_code)]
//! Follows the branches of Git repositories, and the tags of images.
//!
//! A check is a client like any other: it asks what a [branch] or [tag](tags) refers to, and lets
//! its caller run an ordinary deployment. `orchestrator::following` decides whether one is due.
//! Checks are started by `minid` on the leader of a cluster.
//!
//! An attempt is put into the [`Store`] before it begins. So one that is killed is repeated, also
//! by another leader, and one that has failed is not.
//!
//! The authors of a stack's commits have no rights on the host, and neither has its Git server. So
//! everything that reads what they send runs in a [sandbox].

pub mod branch;
mod error;
mod git;
mod host_keys;
mod key;
mod output;
pub mod sandbox;
mod source;
mod store;
pub mod tags;
mod workspace;

pub use error::Error;
pub use git::{Remote, Trust};
pub use host_keys::add_host_keys;
pub use key::add_key;
pub use output::{Ended, run_logged};
pub use source::Source;
pub use store::Store;
pub use workspace::Workspace;

fn now() -> spec::Timestamp {
    std::time::SystemTime::now().into()
}
