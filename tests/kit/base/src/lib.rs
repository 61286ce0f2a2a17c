#![forbid(unsafe_code)]
//! The base of the test kit, which the tests of every crate may use. Hosts and clusters for
//! end-to-end tests are in the crate `tests`.

pub mod needs;
pub mod wait;

pub use needs::{Need, has, skip};
pub use testkit_macros::{module_settings, settings};
pub use wait::Wait;
