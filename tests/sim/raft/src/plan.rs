//! How a world is run, and what came of it.

use crate::checker::Failure;
use crate::planted::Planted;

/// How a world is run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// How long failures happen, in simulated milliseconds.
    pub storm: u64,
    /// The mistake that is planted.
    pub planted: Option<Planted>,
    /// Whether everything that happens is printed.
    pub verbose: bool,
}

impl Default for Plan {
    fn default() -> Self {
        Plan {
            storm: 15_000,
            planted: None,
            verbose: false,
        }
    }
}

/// What came of a world.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// A hash of all messages, commands and results.
    pub history: u64,
    /// The simulated duration, in milliseconds.
    pub simulated: u64,
    /// Operations of clients that were acknowledged, refused, or have an unknown result.
    pub operations: [u64; 3],
    /// Terms that had a leader.
    pub elections: u64,
    /// Lives of members that ended in a crash.
    pub crashes: u64,
    /// The number of partitions.
    pub partitions: u64,
    /// Snapshots that members received from others.
    pub snapshots: u64,
    /// Acknowledged changes of the group.
    pub changes: u64,
    /// Registers whose history was too complex to check.
    pub undecided: u64,
    /// The broken rules. The run ends with the first one.
    pub failures: Vec<Failure>,
}
