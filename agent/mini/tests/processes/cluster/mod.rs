//! Daemons as real processes on loopback, asked over their sockets. Tests that need no real process
//! are in `tests/sim/cluster`.

mod daemons;
mod metrics;
