#![forbid(unsafe_code)]
//! A stub for the crate `chrono-tz`, the table of all time zones. openraft formats its messages
//! with `display-more`, which depends on that crate but uses nothing of it, and eight more crates
//! are compiled for its table (`[patch.crates-io]` in the workspace's Cargo.toml).
