//! Defines what the manager and a node say to each other.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::docker::Container;
use crate::files::Files;
use crate::plan::DockerPaths;
use crate::swarm::mesh;
use crate::swarm::written::StoppedTask;
use crate::volumes::Volume;

/// Asks a node for something. The method of `Session` with the same name says what it does.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Identify,
    Survey,
    FreeBytes,
    Tasks {
        services: BTreeSet<String>,
    },
    Observe {
        container: String,
    },
    Listening {
        container: String,
    },
    Protect {
        stacks: BTreeSet<String>,
    },
    WrittenInMini {
        stacks: BTreeSet<String>,
        save: bool,
    },
    WrittenInSwarm {
        container: String,
        known: BTreeSet<PathBuf>,
    },
    RemoveTasks {
        stacks: BTreeSet<String>,
    },
    NotListening {
        ports_by_service: BTreeMap<String, BTreeSet<u16>>,
    },
    Share {
        ports: mesh::Ports,
        is_wanted: bool,
    },
    NotForwarded {
        ports: mesh::Ports,
    },
    Bypass {
        ports: mesh::Ports,
        is_wanted: bool,
    },
    Drain {
        containers: Vec<String>,
    },
    ReadFile {
        container: String,
        path: PathBuf,
    },
    SaveImage {
        id: String,
    },
    Prepare {
        attempt: String,
        work: Work,
    },
    Complete,
    CheckUnchanged {
        volumes: Vec<Volume>,
        completed: Timestamp,
    },
    Writer {
        attempt: String,
        stacks: BTreeSet<String>,
    },
    Release {
        attempt: String,
        completed: Option<Timestamp>,
        stacks: BTreeSet<String>,
    },
}

/// Answers a [`Request`]. Most variants have the name of the request that they answer.
#[derive(Serialize, Deserialize)]
pub(super) enum Response {
    /// The request has failed, and this is the error with all its causes.
    Failed {
        message: String,
    },
    /// The request was carried out, and has no result.
    Done,
    Identify(Identity),
    Survey(Box<Inventory>),
    FreeBytes(u64),
    Tasks(Vec<String>),
    Observe(Option<Box<Observed>>),
    Listening(BTreeSet<u16>),
    WrittenInMini(Vec<String>),
    WrittenInSwarm(StoppedTask),
    NotListening(Option<String>),
    NotForwarded(Option<u16>),
    ReadFile(Vec<u8>),
    Complete(Timestamp),
    Writer(Option<String>),
    Release(Vec<String>),
}

/// Says which node of the Swarm has answered, and which version of mini it has.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    node_id: Option<String>,
    version: String,
}

impl Identity {
    /// Returns the identity of a node that has the same version as this program.
    pub(super) fn of(node_id: Option<&str>) -> Identity {
        Identity {
            node_id: node_id.map(str::to_owned),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }
}

/// Lists the containers and volumes of a node before a move.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Inventory {
    /// These containers run in Docker.
    pub(crate) containers: Vec<Observed>,
    /// This maps the ID of each running container to the TCP ports on which it listens.
    pub(crate) listens: BTreeMap<String, BTreeSet<u16>>,
    pub(crate) volumes: BTreeMap<String, Volume>,
    /// These are the names of mini's volumes.
    pub(crate) volumes_in_mini: BTreeSet<String>,
    pub(crate) docker: DockerPaths,
    /// New connections can be led past Swarm's routing mesh on this node.
    pub(crate) can_bypass_mesh: bool,
}

/// Holds what a node has found out about a container of Docker.
#[derive(Serialize, Deserialize)]
pub(crate) struct Observed {
    pub(crate) inspect: Container,
    pub(crate) files: Files,
}

/// Lists what a node does for a group before its services stop.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Work {
    /// The node copies these volumes.
    pub(crate) volumes: Vec<Volume>,
    /// The node loads the images that have these IDs in Docker.
    pub(crate) images: BTreeSet<String>,
    /// The node keeps Swarm from deleting these anonymous volumes with their tasks.
    pub(crate) held: BTreeSet<String>,
}

impl Work {
    pub(crate) fn has_volume(&self, name: &str) -> bool {
        self.volumes.iter().any(|volume| volume.name == name)
    }
}
