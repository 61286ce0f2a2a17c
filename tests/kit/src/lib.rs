//! The test kit. End-to-end tests run the programs as users do, and fail if a test leaves anything
//! behind.
//!
//! A [`Host`] is a machine for one test. It has its own network and mount namespaces, state
//! directories, cgroups and registry, so nothing changes on the real machine. A [`Cluster`] is
//! several such hosts with daemons. Most tests look like this:
//!
//! ```ignore
//! #[test]
//! fn a_container_prints_its_output() {
//!     let mut host = tests::host!();
//!     let image = host.busybox();
//!     host.minictl(format!("run --rm {image} echo hello")).ok().prints("hello");
//!     host.minictl(format!("run --rm {image} nosuch")).refused(127, &["nosuch"]);
//! }
//! ```
//!
//! The kit uses none of the crates that it tests, only the programs in `MINI_BIN_DIR`, their output
//! and their files.

pub mod accounts;
pub mod acme;
pub mod adoption;
pub mod args;
pub mod bundle;
pub mod chaos;
pub mod cluster;
pub mod cluster_registry;
pub mod cluster_with_client;
pub mod command;
pub mod databases;
pub mod docker;
pub mod docker_socket;
pub mod fake_registry;
pub mod generator;
pub mod host;
pub mod http;
pub mod image;
pub mod images;
pub mod intended_differences;
pub mod leaks;
pub mod namespaces;
pub mod other_users;
pub mod peer;
pub mod random;
pub mod registry;
pub mod sshd;
pub mod sweep;
pub mod table;

pub use cluster::Cluster;
pub use command::{Output, Running};
pub use host::Host;
pub use testkit::wait::{self, eventually};

/// Creates a [`Host`]. If the machine can't have one, the test is skipped.
#[macro_export]
macro_rules! host {
    () => {
        match $crate::Host::start() {
            Some(host) => host,
            None => return,
        }
    };
}
