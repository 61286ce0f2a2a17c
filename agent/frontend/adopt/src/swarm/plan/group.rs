//! Defines the plan for a group of stacks, as the journal stores it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::docker::ServiceSpec;
use crate::object::Kind;
use crate::swarm::mesh;
use crate::swarm::node::Work;

/// Describes stacks that move together.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Group {
    /// This maps each stack to the text of its compose file.
    pub(crate) files: BTreeMap<String, String>,
    /// These services stop in the Swarm and start in mini.
    pub(crate) services: Vec<Service>,
    /// The compose files expect these objects to exist. The keys are their IDs in the Swarm.
    pub(crate) external: BTreeMap<String, External>,
    /// This maps the name that an image gets in mini to the place that it is copied from.
    pub(crate) images: BTreeMap<String, ImageSource>,
    /// This maps the name of each node to what it does before the services stop.
    pub(crate) work: BTreeMap<String, Work>,
    /// These ports pass to mini while both sides run. If there are none, the group pauses.
    pub(crate) handed_over: mesh::Ports,
    /// This maps the name of each node to the time when its copies were complete, by its own clock.
    pub(crate) completed: BTreeMap<String, Timestamp>,
}

impl Group {
    /// Returns whether mini's services start before Swarm's stop.
    pub(crate) fn overlaps(&self) -> bool {
        !self.handed_over.is_empty()
    }
}

/// Describes a service that stops in the Swarm and starts in mini.
#[derive(Serialize, Deserialize)]
pub(crate) struct Service {
    pub(crate) id: String,
    pub(crate) stack: String,
    /// The service has this name in mini.
    pub(crate) name: String,
    /// The service had this spec when the plan was made.
    pub(crate) original: ServiceSpec,
    /// With this spec, the service finds its data and its ports again.
    pub(crate) spec: ServiceSpec,
    /// This maps the ID of each of the service's containers to its node.
    pub(crate) tasks: BTreeMap<String, String>,
    /// These paths had changed in the layers of the tasks when the plan was made.
    pub(crate) changes: BTreeSet<PathBuf>,
    pub(crate) has_data: bool,
    /// A task listens on these TCP ports when it is ready.
    pub(crate) listens: BTreeSet<u16>,
}

impl Service {
    /// Returns how long the service's tasks may take to stop.
    pub(crate) fn grace_period(&self) -> Duration {
        const DEFAULT: Duration = Duration::from_secs(10);
        self.spec.stop_grace_period().unwrap_or(DEFAULT)
    }
}

/// Describes a network, secret or config that is created before the compose files are deployed.
#[derive(Serialize, Deserialize)]
pub(crate) struct External {
    pub(crate) kind: Kind,
    pub(crate) name: String,
    /// These options are given to `minictl KIND create`.
    pub(crate) options: Vec<String>,
}

/// Says which node has an image, and which ID the image has in Docker there.
#[derive(Serialize, Deserialize)]
pub(crate) struct ImageSource {
    pub(crate) node: String,
    pub(crate) id: String,
}
