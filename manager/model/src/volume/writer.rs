//! The services that write to volumes.

use safeguards::writer::{Owner, Writer};

/// A service that writes to a volume: the stored form of a [`Writer`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct VolumeWriter {
    /// The name of the volume. It may contain placeholders for the node.
    #[prost(string, tag = "1")]
    pub volume: String,
    /// The name of the service.
    #[prost(string, tag = "2")]
    pub service: String,
    /// The stack of the service, if it has one.
    #[prost(string, optional, tag = "3")]
    pub stack: Option<String>,
    /// The project of the service, if it runs on one host.
    #[prost(string, optional, tag = "4")]
    pub project: Option<String>,
    /// Whether it mounts the volume as an external one.
    #[prost(bool, tag = "5")]
    pub external: bool,
    /// The services that write to the volume in its version of the file; empty if that is unknown.
    #[prost(string, repeated, tag = "6")]
    pub version: Vec<String>,
}

impl VolumeWriter {
    /// Stores a writer of the volume with this name.
    pub fn new(volume: String, writer: Writer) -> VolumeWriter {
        let (stack, project) = match writer.owner {
            Owner::Stack(name) => (Some(name), None),
            Owner::Project(name) => (None, Some(name)),
            Owner::Cluster => (None, None),
        };
        VolumeWriter {
            volume,
            service: writer.service,
            stack,
            project,
            external: writer.external,
            version: writer.version.into_iter().flatten().collect(),
        }
    }

    /// Returns the writer in the form that [`safeguards::writer::judge`] takes.
    pub fn writer(&self) -> Writer {
        let owner = match (&self.stack, &self.project) {
            (Some(stack), _) => Owner::Stack(stack.clone()),
            (None, Some(project)) => Owner::Project(project.clone()),
            (None, None) => Owner::Cluster,
        };
        Writer {
            owner,
            service: self.service.clone(),
            external: self.external,
            version: (!self.version.is_empty()).then(|| self.version.iter().cloned().collect()),
        }
    }
}
