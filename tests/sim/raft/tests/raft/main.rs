//! Runs simulated groups of managers.

mod linear;
mod planted;
mod rng;
mod seeds;

testkit::module_settings!(tier = ci);
