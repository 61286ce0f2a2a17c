//! Which node has the data of a slot.

use crate::{Meta, swarm_name};

/// Records that a slot keeps a volume or a directory on one node. It outlives tasks, services and
/// stacks, so that a service of the same name returns to its data.
#[derive(Clone, PartialEq, prost::Message)]
pub struct DataClaim {
    /// The ID of the claim: `<service>.<slot>:<source>`.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The name of the service.
    #[prost(string, tag = "3")]
    pub service_name: String,
    /// The service that last changed the claim. It may have been removed since.
    #[prost(string, tag = "4")]
    pub service_id: String,
    /// The number of the slot, from 1.
    #[prost(uint64, tag = "5")]
    pub slot: u64,
    /// The name of a volume, or an absolute path of the node.
    #[prost(string, tag = "6")]
    pub source: String,
    /// Whether the node chose the name, for an anonymous volume.
    #[prost(bool, tag = "7")]
    pub anonymous: bool,
    /// How the slot uses the data.
    #[prost(enumeration = "DataAccess", tag = "8")]
    pub access: i32,
    /// The node that has the data.
    #[prost(string, tag = "9")]
    pub node_id: String,
    /// Its name, which is still needed after the node was removed.
    #[prost(string, tag = "10")]
    pub node_name: String,
    /// Whether the data is known to exist.
    #[prost(enumeration = "ClaimState", tag = "11")]
    pub state: i32,
    /// The task that was last placed there while the state was not `Used`; may be empty.
    #[prost(string, tag = "12")]
    pub task_id: String,
}

/// How a slot uses a volume or a directory. If it is mounted twice, the first of these counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum DataAccess {
    /// A long-running service writes to it. The slot belongs to the node.
    Owner = 0,
    /// A job writes to it. The job follows the owners, if there are any.
    Job = 1,
    /// It is mounted read-only. The slot follows those that write.
    Reader = 2,
}

/// Whether the data of a claim is known to exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ClaimState {
    /// The first task was placed. If it ends before it starts, the claim is removed.
    Tentative = 0,
    /// The slot stays on the node, although there may be no data yet: a person chose the node, or
    /// it is unknown whether a task has started.
    Reserved = 1,
    /// A task has started. If the data is missing, the node must not create it again.
    Used = 2,
}

impl DataClaim {
    /// The ID of a slot's claim on a volume or a path.
    pub fn id_of(service_name: &str, slot: u64, source: &str) -> String {
        format!("{service_name}.{slot}:{source}")
    }
}

/// The name of the volume that a slot keeps for an anonymous volume at the path `target`:
/// `db.1.var-lib-mysql-1f0c9a2e`. The slot of a global service is 0.
pub fn anonymous_volume(service_name: &str, slot: u64, target: &str) -> String {
    const MAX_READABLE: usize = 40;
    let readable: String = target
        .trim_start_matches('/')
        .chars()
        .map(|character| {
            if character.is_ascii_alphanumeric() {
                character
            } else {
                '-'
            }
        })
        .take(MAX_READABLE)
        .collect();
    // FNV-1a, because the name must be the same in every version.
    let hash = target.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    format!("{}.{slot}.{readable}-{hash:08x}", swarm_name(service_name))
}

/// Whether a name has the form that [`anonymous_volume`] gives it for a service.
pub fn is_anonymous_volume_of(service_name: &str, volume: &str) -> bool {
    let mut parts = volume.rsplitn(3, '.').skip(1);
    parts.next().is_some_and(|slot| slot.parse::<u64>().is_ok())
        && parts.next() == Some(&swarm_name(service_name))
}

#[cfg(test)]
mod tests {
    use super::{anonymous_volume, is_anonymous_volume_of};

    #[test]
    fn an_anonymous_volume_belongs_to_one_service() {
        let volume = anonymous_volume("db.1", 2, "/a.b");
        assert!(is_anonymous_volume_of("db.1", &volume));
        assert!(!is_anonymous_volume_of("db", &volume));
        assert!(!is_anonymous_volume_of("db", "db.old.data"));
    }

    #[test]
    fn names_of_anonymous_volumes_are_valid_distinct_and_never_change() {
        assert_eq!(anonymous_volume("db", 1, "/data"), "db.1.data-49f653fe");
        assert_ne!(
            anonymous_volume("db", 1, "/a-b"),
            anonymous_volume("db", 1, "/a/b")
        );
        let longest = anonymous_volume(&"s".repeat(127), 1_000_000, &"/ü x".repeat(500));
        assert!(spec::mount::volume_name(&longest).is_ok(), "{longest}");
    }
}
