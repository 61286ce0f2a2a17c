//! This node's part in moving, replicating and backing up volumes.
//!
//! The leader streams *orders* (`orders`), and this node reports what it has (`report`). It decides
//! nothing: each order is one job, which does the same if it is begun again after a restart.
//! Without a leader, the last orders hold. Data goes straight to other nodes (`transfer`), which
//! take it if their own orders say so.

mod backups;
mod leases;
mod orders;
mod outdated;
mod replicate;
mod report;
mod standby;
mod state;
mod step;
mod transfer;

pub use state::Volumes;
