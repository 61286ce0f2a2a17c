//! Runs simulated groups of managers.

mod planted;
mod seeds;
