#![forbid(unsafe_code)]
//! Cargo enables the features that the selected packages ask for, so `cargo test -p engine` would
//! compile half of its dependencies again. This package depends on the whole workspace and has
//! nothing to build. With `-p workspace-features`, any selection shares the one build.

fn main() {}
