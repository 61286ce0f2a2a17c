//! Runs the scripts of the random operator on simulated clusters: see the crate `scenario`.

use std::process::ExitCode;

use world::operator::Simulation;

fn main() -> ExitCode {
    scenario::campaign::main(Simulation::default)
}
