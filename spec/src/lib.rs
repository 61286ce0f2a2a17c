//! The configuration of containers ([`ContainerConfig`]), and parsers for Docker's notations. The
//! command line, compose files, managers and nodes all use them. This crate has no access to files
//! or the network.
//!
//! This parses the value of `--publish`:
//!
//! ```
//! use spec::port::PortSpec;
//!
//! let ports: PortSpec = "8080-8081:80-81".parse()?;
//! assert_eq!(ports.pairs().collect::<Vec<_>>(), [(8080, 80), (8081, 81)]);
//! assert!("8080:http".parse::<PortSpec>().is_err());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Each notation is a type with `FromStr`, or a function if a type has several notations. Each
//! error contains the value and a valid example.

#![forbid(unsafe_code)]

pub mod age;
pub mod container;
pub mod copy;
pub mod detach;
pub mod device;
pub mod disk;
pub mod duration;
pub mod env_file;
pub mod environment;
mod error;
pub mod fields;
pub mod filter;
pub mod health;
pub mod limit;
pub mod log;
pub mod mode;
pub mod moment;
pub mod mount;
pub mod network;
pub mod network_driver;
pub mod own_ports;
pub mod port;
pub mod resources;
pub mod restart;
pub mod schedule;
pub mod security;
pub mod share;
pub mod shell_words;
pub mod signal;
pub mod size;
pub mod subnet;
pub mod suggest;
pub mod timestamp;
pub mod units;
pub mod user;
pub mod volume;

pub use container::ContainerConfig;
pub use error::ParseError;
pub use timestamp::Timestamp;

/// Lets errors without a cause be passed where a message is expected, as `impl Into<String>`.
#[macro_export]
macro_rules! into_message {
    ($($error:ty),+) => {$(
        impl From<$error> for String {
            fn from(error: $error) -> String {
                error.to_string()
            }
        }
    )+};
}

into_message!(
    ParseError,
    container::ConfigError,
    fields::FieldError,
    filter::FilterError,
    health::HealthError,
    health::TestError,
    mount::MountError,
    port::PortError,
    schedule::ScheduleError,
    shell_words::SplitError,
    volume::OptionsError
);

/// The default directory for the state of running containers, and for the socket of `minid`.
pub const RUN_ROOT: &str = "/run/mini";

/// The directory in the run root of a manager that has an empty file for each stack.
pub const STACK_NAMES: &str = "stacks";

/// The source of a bind mount that means the socket of Docker's API, wherever the host serves it.
pub const API_SOCKET: &str = "/run/mini/docker.sock";

/// The directory in an image that has the files of a project, which the image carries to nodes.
pub const PROJECT_FILES_DIRECTORY: &str = "files";

/// The label with the relative path of the bind mount whose data a stack keeps in a volume.
pub const PROJECT_PATH_LABEL: &str = "mini.files.path";

/// The label with which Docker Compose and `minictl up` name the project of a container, a network
/// or a volume.
pub const COMPOSE_PROJECT_LABEL: &str = "com.docker.compose.project";
