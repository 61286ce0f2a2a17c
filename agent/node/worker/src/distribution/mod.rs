//! Exchanges images with other nodes.
//!
//! For each blob that it lacks, a node asks the leader for a source and downloads it from there
//! (`download`); the source asks the leader before it sends (`send`). This is the same for the
//! layers of a pull from a registry (`peers`) and for images that were pushed to the cluster
//! (`fetch`). Those enter at a manager's host (`upload`), and the leader says which of them a node
//! keeps (`sync`). Images of registries are removed by age and free space (`clean_up`).
//!
//! Other nodes are not trusted: digests come from the registry or from the leader, and every blob
//! is checked against its digest.
//!
//! ```text
//! node4 ── Download ──────▶ leader   May node4 have this image? Waits for a free source: node2.
//! node4 ── GetBlob ───────▶ node2    Port 7949, TLS; from the first byte that node4 lacks.
//! node2 ── CheckDownload ─▶ leader   Has it sent node4 here? node2 itself checks that the blob is
//!                                    a part of the image.
//! node4 ── Download ──────▶ leader   If the digest is right, node4 is a source now. Otherwise it
//!                                    gets another source.
//! ```
//!
//! - **The origin sends a layer once.** It is the registry, or the manager that the image was
//!   pushed to. Only the leader knows who is downloading; if it is lost, pulls go to the registry,
//!   and downloads of the cluster's own images ask the next leader.
//! - **On a slow link, a layer travels as a patch** (`patches`) against an earlier version of its
//!   image. The leader names one that both nodes may have.
//! - **An image that was pushed to the cluster is an object** in the Raft log, with its digests and
//!   the nodes that have it. Each node reports its inventory (`SyncImages`), and is told what to
//!   fetch or remove. That is how a push spreads, a manager catches up, and a rollout prepares its
//!   nodes.

mod clean_up;
mod download;
mod fetch;
mod patch_cache;
mod patches;
mod peers;
mod receive;
mod send;
mod state;
mod sync;
mod upload;

pub use state::{Dial, Distribution};
pub(crate) use {send::Pacer, state::lock};
