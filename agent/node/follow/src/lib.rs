#![forbid(unsafe_code)]
//! Follows the branches of Git repositories, and the tags of images.
//!
//! The `minid` of the leader starts three kinds of work, each as a client like any other. A [check]
//! asks a repository for its branches and tags, and stores the heads of its followers. A
//! [deployment] brings one application to its head. The check of [tags] does both for images.
//! `orchestrator::following` decides what is due.
//!
//! An attempt is put into the [`Store`] before it begins. So one that is killed is repeated, also
//! by another leader, and one whose release has failed is not.
//!
//! The authors of a stack's commits have no rights on the host, and neither has its Git server. So
//! everything that reads what they send runs in a [sandbox].

pub mod check;
mod commit_tree;
pub mod deployment;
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
pub use output::{Ended, Watcher, one_line, run_logged};
pub use source::Source;
pub use store::Store;
pub use workspace::Workspace;

fn now() -> spec::Timestamp {
    std::time::SystemTime::now().into()
}
