//! Describes the nodes, tasks, secrets and configs of a Swarm.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;

/// Describes a node of the Swarm. `minictl node inspect` prints a node of mini in the same form.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Node {
    #[serde(rename = "ID")]
    pub(crate) id: String,
    #[serde(default)]
    pub(crate) spec: NodeSpec,
    #[serde(default)]
    description: Description,
    #[serde(default)]
    status: NodeStatus,
    #[serde(default)]
    manager_status: ManagerStatus,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct NodeSpec {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) role: String,
    pub(crate) availability: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Description {
    hostname: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NodeStatus {
    state: String,
    addr: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ManagerStatus {
    addr: Option<String>,
}

impl Node {
    pub(crate) fn hostname(&self) -> &str {
        &self.description.hostname
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.status.state == "ready"
    }

    /// Returns the IP address at which the other nodes reach this one.
    pub(crate) fn address(&self) -> &str {
        // The status of a manager may have the address 0.0.0.0.
        let of_manager = self.manager_status.addr.as_deref();
        match of_manager.and_then(|address| address.rsplit_once(':')) {
            Some((host, _port)) => host.trim_matches(['[', ']']),
            None => &self.status.addr,
        }
    }
}

/// Holds an item of the answer to `GET /tasks`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Task {
    /// A task has no service if it only attaches a plain container to an overlay network.
    #[serde(rename = "ServiceID")]
    pub(crate) service_id: Option<String>,
    desired_state: String,
    status: TaskStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TaskStatus {
    state: String,
}

impl Task {
    /// Returns whether the task has exited without an error.
    pub(crate) fn has_completed(&self) -> bool {
        self.status.state == "complete"
    }

    /// Returns whether Swarm holds the task back, as it does during the delay of a restart.
    pub(crate) fn awaits_restart(&self) -> bool {
        self.desired_state == "ready"
    }

    /// Returns whether Swarm wants the task to run, now or after a delay.
    pub(crate) fn is_wanted(&self) -> bool {
        self.awaits_restart() || self.desired_state == "running"
    }
}

/// Describes a secret or a config.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct StoredFile {
    #[serde(rename = "ID")]
    pub(crate) id: String,
    pub(crate) spec: StoredFileSpec,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct StoredFileSpec {
    pub(crate) name: String,
    pub(crate) labels: BTreeMap<String, String>,
    /// The content of a config is encoded in Base64. Docker never sends that of a secret.
    pub(crate) data: String,
    templating: Option<IgnoredAny>,
    driver: Option<IgnoredAny>,
}

impl StoredFileSpec {
    /// Returns whether the secret or config has neither a template nor a driver.
    pub(crate) fn is_plain(&self) -> bool {
        self.templating.is_none() && self.driver.is_none()
    }
}
