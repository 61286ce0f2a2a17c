//! Services in a small world: the real store, scheduler and gates, with nodes and tasks moved by
//! hand.

mod any_order;
mod canaries;
mod draining;
mod gates;
mod global;
mod jobs;
mod moves;
mod proofs;
mod reaping;
mod rebalancing;
mod replicated;
mod rollbacks;
mod shutdowns;
mod specified;
mod updates;
mod world;
