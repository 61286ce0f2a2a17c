//! The options of `up`, which a plan has too.

use std::collections::BTreeMap;
use std::time::Duration;

use compose::Service;

use crate::desired;

/// Options of [`Runner::up`](crate::Runner::up).
#[derive(Clone, Debug, Default)]
pub struct UpOptions {
    /// Numbers of replicas that replace those in the files, by service.
    pub scale: BTreeMap<String, u64>,
    /// Leave the other services as many replicas as they have, if they have any.
    pub keep_other_scales: bool,
    /// The choice of containers that are replaced.
    pub recreate: Recreate,
    /// Create networks again whose settings have changed. Their containers are restarted.
    pub recreate_networks: bool,
    /// Whether to only create the containers, without starting them.
    pub no_start: bool,
    /// Give new containers empty anonymous volumes, not those of their predecessors.
    pub renew_anonymous_volumes: bool,
    /// Remove the containers of services that are not in the files.
    pub remove_orphans: bool,
    /// Return only when all containers are healthy, run without a health check, or have exited
    /// with 0.
    pub wait: bool,
    /// The limit for that wait, and for each wait for a dependency.
    pub wait_timeout: Option<Duration>,
    /// Seconds between the stop signal and SIGKILL; `None` for those of each container.
    pub stop_timeout: Option<i64>,
}

/// The choice of existing containers that are replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Recreate {
    /// Containers whose configuration or image has changed are replaced.
    #[default]
    Changed,
    /// Containers that have changed are replaced, and so are all containers of these services.
    Also(Vec<String>),
    /// No container is replaced.
    Never,
}

impl UpOptions {
    pub(crate) fn replicas(&self, service: &Service) -> u64 {
        let scaled = self.scale.get(&service.name).copied();
        scaled.unwrap_or_else(|| desired::replicas(service))
    }
}
