#![forbid(unsafe_code)]
//! The base of the test kit, which the tests of every crate may use. Hosts and clusters for
//! end-to-end tests are in the crate `tests`.

pub mod wait;

pub use wait::Wait;

/// Whether the test runs as root. If not, this prints that it is skipped, and the test should
/// return. A test that runs as root and lacks something else must fail.
#[must_use]
pub fn is_root() -> bool {
    let is_root = nix::unistd::geteuid().is_root();
    if !is_root {
        println!("skipped: this test needs root");
    }
    is_root
}
