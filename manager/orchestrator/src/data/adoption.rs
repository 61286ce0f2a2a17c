//! The data of a project that becomes a stack. Its containers have shared one node, so every slot
//! that mounts any of it gets its claim there, before the scheduler has a choice.

use model::{ClaimState, DataAccess, DataClaim, Service, anonymous_volume};
use store::{Change, View};

use super::claims::{new_claim, put};
use super::{DataMount, mounts, slot_count};

/// Where the data of a project is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Adoption {
    /// The node that runs the project.
    pub node_id: String,
    /// The volumes that no mount names, because an image may declare them.
    pub anonymous_volumes: Vec<AnonymousVolume>,
}

/// An anonymous volume of a container. Its node has it under the name that [`anonymous_volume`]
/// gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnonymousVolume {
    /// The full name of the service.
    pub service: String,
    /// The slot that takes the place of the container.
    pub slot: u64,
    /// The path in the container.
    pub target: String,
}

impl Adoption {
    /// Returns the claims of a new service.
    pub(crate) fn claims(&self, view: &View, service: &Service) -> Vec<Change> {
        let node = view.nodes().get(&self.node_id);
        // The tasks of a global service have no claims.
        let Some(node) = node.filter(|_| !service.spec.is_global()) else {
            return Vec::new();
        };
        let claim = |slot, mount: &DataMount| {
            new_claim(view, service, slot, mount, &node.id, ClaimState::Used)
        };
        let mut claims = Vec::new();
        for slot in 1..=slot_count(service) {
            let mut owned = mounts(view, service, &service.spec.task, slot);
            owned.retain(|mount| {
                let source = &mount.source;
                mount.access == DataAccess::Owner
                    && (node.has_data(source) || node.has_empty_directory(source))
                    && !node.has_remote_volume(source)
            });
            claims.extend(owned.iter().map(|mount| claim(slot, mount)));
        }
        let anonymous = self.anonymous_volumes.iter();
        for volume in anonymous.filter(|volume| volume.service == service.spec.name) {
            let mount = DataMount {
                source: anonymous_volume(&volume.service, volume.slot, &volume.target),
                access: DataAccess::Owner,
            };
            let new = DataClaim {
                anonymous: true,
                ..claim(volume.slot, &mount)
            };
            // An earlier attempt may have left this claim.
            claims.retain(|known| known.id != new.id);
            claims.push(new);
        }
        claims.into_iter().map(|claim| put(view, claim)).collect()
    }
}
