//! The commands that run when a container starts or stops.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A command that runs in a container of a service. Settings that it lacks are those of the
/// container.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[serde(default)]
pub struct Hook {
    /// The program and its arguments.
    #[prost(string, repeated, tag = "1")]
    pub command: Vec<String>,
    /// The user of the command, as `USER[:GROUP]`.
    #[prost(string, optional, tag = "2")]
    pub user: Option<String>,
    /// Whether it has all capabilities.
    #[prost(bool, tag = "3")]
    pub privileged: bool,
    /// The working directory of the command.
    #[prost(string, optional, tag = "4")]
    pub working_dir: Option<String>,
    /// Further variables, as `NAME=VALUE`.
    #[prost(string, repeated, tag = "5")]
    pub environment: Vec<String>,
}

impl Hook {
    /// How long a `pre_stop` hook may run, unless `stop_grace_period` is longer.
    pub const PRE_STOP_TIMEOUT: Duration = Duration::from_mins(2);
}

/// Marks a job as a `pre_start` hook of a service, which waits for it. The job runs again whenever
/// a deployment replaces the tasks of that service, and is removed with the hook.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct PreStart {
    /// The full name of the service.
    #[prost(string, tag = "1")]
    pub service: String,
    /// Whether the hook names an image. Otherwise it runs the same version as its service.
    #[prost(bool, tag = "2")]
    pub has_own_image: bool,
}
