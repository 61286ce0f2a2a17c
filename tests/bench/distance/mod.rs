//! A cluster on three continents, with default settings. The round trips are 220, 160 and 100 ms,
//! and "loss" is 0.5 % of the packets in each direction.

mod failover;
mod latency;
mod links;
mod patches;
mod quiet;
mod transfers;

use crate::volumes::Measure;

/// Every row, by the name that selects it.
pub(crate) const ROWS: [(&str, Measure); 6] = [
    ("distance-latency", latency::rows),
    ("distance-transfers", transfers::rows),
    ("distance-patches", patches::rows),
    ("patch-memory", patches::memory_rows),
    ("distance-failover", failover::rows),
    ("distance-quiet", quiet::rows),
];
