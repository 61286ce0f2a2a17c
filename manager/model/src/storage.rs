//! The volumes and paths that a node has.

use safeguards::writer::Owner;

use crate::Node;
use crate::volume::VolumeWriter;

/// A node's named volumes, and those of the paths that services mount that exist on it. A path is
/// absolute, so it can't be mistaken for a volume. All lists are sorted.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct NodeStorage {
    /// Volumes whose files are stored on the node, files, and directories with content.
    #[prost(string, repeated, tag = "1")]
    pub local: Vec<String>,
    /// Volumes on a file server, or in memory.
    #[prost(string, repeated, tag = "2")]
    pub remote: Vec<String>,
    /// Directories without content.
    #[prost(string, repeated, tag = "3")]
    pub empty: Vec<String>,
    /// Why its disk takes no new containers: one of the states in [`spec::disk`]. Empty if it does.
    #[prost(string, tag = "4")]
    pub fault: String,
    /// The services of its own projects that were writing to volumes when the managers last asked.
    #[prost(message, repeated, tag = "5")]
    pub project_writers: Vec<VolumeWriter>,
    /// The names of its own projects that had containers when the managers last asked.
    #[prost(string, repeated, tag = "6")]
    pub projects: Vec<String>,
}

impl NodeStorage {
    /// Returns the report as it will be when a project has left the node.
    pub fn without_project(mut self, name: &str) -> Self {
        let owner = Owner::Project(name.to_owned());
        self.project_writers
            .retain(|write| write.writer().owner != owner);
        self.projects.retain(|project| project != name);
        self
    }

    /// Sorts the lists.
    pub fn sorted(mut self) -> Self {
        for list in [&mut self.local, &mut self.remote, &mut self.empty] {
            list.sort_unstable();
        }
        self
    }
}

impl Node {
    /// The state of its disk, if it can get no tasks because of it: see [`spec::disk`].
    pub fn disk_fault(&self) -> Option<&str> {
        let fault = self.storage.as_ref().map(|storage| storage.fault.as_str());
        fault.filter(|fault| !fault.is_empty())
    }

    /// Whether its disk is read-only or has failed, so that making room would not help.
    pub fn has_broken_disk(&self) -> bool {
        matches!(
            self.disk_fault(),
            Some(spec::disk::READ_ONLY | spec::disk::FAILED)
        )
    }

    /// Whether its volumes can't even be read.
    pub fn has_failed_disk(&self) -> bool {
        self.disk_fault() == Some(spec::disk::FAILED)
    }

    /// Whether it has reported a volume with this name, or content at this path.
    pub fn has_data(&self, source: &str) -> bool {
        self.has_remote_volume(source) || self.reports(|storage| &storage.local, source)
    }

    /// Whether it has reported a volume with this name whose files are not stored on the node.
    pub fn has_remote_volume(&self, name: &str) -> bool {
        self.reports(|storage| &storage.remote, name)
    }

    /// Whether it has reported an empty directory at this path.
    pub fn has_empty_directory(&self, path: &str) -> bool {
        self.reports(|storage| &storage.empty, path)
    }

    /// Whether it is known not to have a volume with this name.
    pub fn lacks_volume(&self, name: &str) -> bool {
        self.storage.is_some() && !self.has_data(name)
    }

    fn reports(&self, list: fn(&NodeStorage) -> &Vec<String>, source: &str) -> bool {
        let list = self.storage.as_ref().map(list);
        list.is_some_and(|list| {
            list.binary_search_by(|entry| entry.as_str().cmp(source))
                .is_ok()
        })
    }
}
