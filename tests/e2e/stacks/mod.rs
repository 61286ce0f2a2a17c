//! End-to-end tests of stacks: deployment, dependencies, updates, rollbacks, removal, and failures
//! of all of them.
//!
//! Tests named `gate_point_NN` check the rule of that number in "Gates" of
//! `docs/guides/services.md`.

mod autoscaling;
mod conditions;
mod faults;
mod gates;
mod guides;
mod life;
mod names;
mod results;
mod secrets;
mod size;
mod stack;
mod updates;

testkit::module_settings!(tier = release, speed = slow);
