//! Talks to dockerd, and gives its answers types.
//!
//! Docker 20.10 to 29 must all be understood. The types of `bollard-stubs` refuse an enum value
//! that they don't know and some numbers that Docker allows, even in fields that nobody reads. So
//! they are used for the parts that have no such field, and small structs hold them together.

mod archive;
mod client;
mod container;
mod daemon;
mod mount;
mod network;
mod service;
mod swarm;
#[cfg(test)]
mod tests;

pub(crate) use self::client::{Docker, load_image};
pub(crate) use self::container::{Container, ListedContainer};
pub(crate) use self::daemon::Image;
pub(crate) use self::mount::{Mount, MountSpec};
pub(crate) use self::network::Network;
pub(crate) use self::service::{Attachment, Mode, Port, ServiceSpec, SwarmService};
pub(crate) use self::swarm::{Node, StoredFile, StoredFileSpec};

/// This label names the stack of a service, a task or a network.
pub(crate) const STACK_LABEL: &str = "com.docker.stack.namespace";
/// This label of a task's container has the ID of its service.
pub(crate) const SERVICE_ID_LABEL: &str = "com.docker.swarm.service.id";

/// Returns whether the name of the image with this ID is a tag, rather than a digest or that ID.
pub(crate) fn is_tag(name: &str, id: &str) -> bool {
    let is_id = id
        .trim_start_matches("sha256:")
        .starts_with(name.trim_start_matches("sha256:"));
    !is_id && !name.contains('@')
}
