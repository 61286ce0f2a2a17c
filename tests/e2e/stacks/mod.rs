//! End-to-end tests of stacks: deployment, dependencies, updates, rollbacks, removal, and failures
//! of all of them.
//!
//! The rules for dependencies are those under "Gates" in `docs/reference/services.md`.

mod autoscaling;
mod backups;
mod conditions;
mod faults;
mod gates;
mod guides;
mod hints;
mod image_mounts;
mod kinds;
mod laptop;
mod life;
mod names;
mod results;
mod secrets;
mod server;
mod sites;
mod size;
mod stack;
mod updates;

testkit::module_settings!(tier = release, speed = slow);
