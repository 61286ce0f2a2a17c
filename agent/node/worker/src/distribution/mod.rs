//! Exchanges images with other nodes.
//!
//! For each blob that it lacks, a node asks the leader for a source and downloads it from there (`download`); the source asks the leader
//! before it sends (`send`). This is the same for the layers of a pull from a registry (`peers`) and for images that were pushed to the
//! cluster (`fetch`). Those enter at a manager's host (`upload`), and the leader says which of them a node keeps (`sync`).
//!
//! Other nodes are not trusted: digests come from the registry or from the leader, and every blob is checked against its digest.

mod download;
mod fetch;
mod peers;
mod send;
mod state;
mod sync;
mod upload;

pub use state::{Dial, Distribution};
