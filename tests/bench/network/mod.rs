//! What clients notice of updates and faults, and what a request to a published port costs:
//! measured in a lab on this machine, peers in the same run.
//!
//! The generator is autocannon (`MINI_AUTOCANNON`: its `autocannon.js`), 25 connections that stay,
//! spread over the addresses of three nodes; where connections are new for each request, or the
//! kind of failure matters, it is `load`. The long phases take two minutes; with `MINI_BENCH_PHASE`
//! only phases of `updates` whose name has that in it are measured.

mod by_hand;
mod column;
mod hosts;
mod phases;
mod programmed;
mod throughput;

use tests::table::Table;

type Measure = fn() -> Table;

pub(crate) const ROWS: [(&str, Measure); 4] = [
    ("updates", phases::measure),
    ("hosts", hosts::measure),
    ("programmed", programmed::measure),
    ("throughput", throughput::measure),
];
