//! All end-to-end tests, the rules for the code, and the tests of the kit. They are one program, so
//! that what they share is compiled and linked once. The name of a test begins with its folder:
//! `host::`, `stacks::`.

mod cluster;
mod dashboard;
mod front;
mod host;
#[path = "../kit/tests/mod.rs"]
mod kit;
mod networks;
mod packaging;
#[path = "../rules/mod.rs"]
mod rules;
mod runtime;
mod services;
mod stacks;
mod stops;

testkit::module_settings!(tier = ci, isolation = processes);
