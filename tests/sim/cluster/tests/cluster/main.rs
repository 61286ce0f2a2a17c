//! Tests of clusters that need no kernel.

mod claims;
mod failures;
mod life;
mod races;
mod recovery;
mod renewal;
mod root;
mod strangers;
