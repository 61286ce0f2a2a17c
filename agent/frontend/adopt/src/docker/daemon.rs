//! Describes the daemon itself, its images and its volumes.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bollard_stubs::models::SwarmSpecOrchestration;
use jiff::Timestamp;
use serde::Deserialize;

/// Holds the answer to `GET /version`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Version {
    components: Vec<Component>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Component {
    name: String,
}

impl Version {
    /// Returns whether it is mini that serves Docker's API here.
    pub(super) fn is_mini(&self) -> bool {
        self.components
            .iter()
            .any(|component| component.name == "mini")
    }
}

/// Holds the answer to `GET /info`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Info {
    pub(crate) docker_root_dir: PathBuf,
    security_options: Vec<String>,
    /// These are pairs of a name and a value.
    driver_status: Vec<Vec<String>>,
    swarm: Membership,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Membership {
    #[serde(rename = "NodeID")]
    node_id: Option<String>,
    local_node_state: String,
    control_available: bool,
    cluster: Cluster,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Cluster {
    spec: ClusterSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ClusterSpec {
    orchestration: SwarmSpecOrchestration,
}

impl Info {
    /// Returns whether the users in containers have other IDs on the host.
    pub(super) fn remaps_users(&self) -> bool {
        self.security_options
            .iter()
            .any(|option| option == "name=userns" || option == "name=rootless")
    }

    /// Returns whether Docker keeps its images in containerd.
    pub(super) fn has_containerd_store(&self) -> bool {
        self.driver_status
            .iter()
            .flatten()
            .any(|word| word.starts_with("io.containerd.snapshotter"))
    }

    pub(crate) fn is_in_swarm(&self) -> bool {
        self.swarm.local_node_state == "active"
    }

    pub(crate) fn manages_swarm(&self) -> bool {
        self.swarm.control_available
    }

    /// Returns the ID that this host has in its Swarm.
    pub(crate) fn node_id(&self) -> Option<&str> {
        self.swarm.node_id.as_deref().filter(|id| !id.is_empty())
    }

    /// Returns how many tasks Swarm keeps for each replica. A negative number means all.
    pub(crate) fn task_history(&self) -> Option<i64> {
        let orchestration = &self.swarm.cluster.spec.orchestration;
        orchestration.task_history_retention_limit
    }
}

/// Holds the answer to `GET /images/NAME/json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Image {
    pub(crate) id: String,
    size: Option<i64>,
    #[serde(default)]
    repo_digests: Vec<String>,
    #[serde(default)]
    metadata: ImageMetadata,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ImageMetadata {
    last_tag_time: Option<Timestamp>,
}

impl Image {
    /// Returns a name that means this very image, in its registry if it has one.
    pub(crate) fn exact_name(&self) -> &str {
        self.repo_digests.first().unwrap_or(&self.id)
    }

    /// Returns when the image was last pulled, built or tagged, if Docker knows that.
    pub(crate) fn tagged_at(&self) -> Option<Timestamp> {
        self.metadata.last_tag_time
    }

    /// Returns the size of the image, if Docker knows it.
    pub(crate) fn bytes(&self) -> Option<u64> {
        u64::try_from(self.size?).ok()
    }
}

/// Holds the answer to `GET /volumes`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct VolumeList {
    pub(super) volumes: Vec<Volume>,
}

/// Describes a volume. The type of `bollard-stubs` can't read the `Status` that a plugin reports.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Volume {
    pub(crate) name: String,
    pub(crate) driver: String,
    #[serde(default)]
    pub(crate) mountpoint: PathBuf,
    #[serde(default)]
    pub(crate) labels: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) options: BTreeMap<String, String>,
}
