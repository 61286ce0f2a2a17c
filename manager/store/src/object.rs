//! The trait for objects in tables.

use model::{
    Alerting, Build, Cluster, ClusterImage, Config, DataClaim, Deployment, Following, Meta,
    Network, Node, Revision, Secret, Service, SiteCertificate, Stack, Task, Volume,
    VolumeOperation,
};

/// The index by owner: the service of tasks, revisions and claims, the stack of services and other
/// objects.
pub(crate) const BY_OWNER: usize = 0;
/// The index of tasks and claims by node.
pub(crate) const BY_NODE: usize = 1;
/// The index of claims by volume or path.
pub(crate) const BY_SOURCE: usize = 2;

/// The index of volumes by name.
pub(crate) const BY_NAME: usize = 0;

/// An object that is stored in a table.
pub trait Stored: Clone + Send + Sync + 'static {
    /// The table's number in the log, that of [`Kind`](crate::Kind)'s field. Never changes.
    const TABLE: u32;
    /// Its name in messages.
    const NOUN: &'static str;

    /// Returns the ID of the object.
    fn id(&self) -> &str;
    /// Returns the version and times of the object.
    fn meta(&self) -> &Meta;
    /// Returns the version and times of the object, to change them.
    fn meta_mut(&mut self) -> &mut Meta;
    /// Returns the name of the object, if names are unique in the table.
    fn unique_name(&self) -> Option<&str> {
        None
    }
    /// The number of indexes.
    const GROUPS: usize = 0;
    /// Returns the object's key in an index. Indexes are counted from 0.
    fn group(&self, _index: usize) -> Option<&str> {
        None
    }
}

macro_rules! stored {
    ($object:ident, $table:literal, $noun:literal $(, $extra:item)*) => {
        impl Stored for $object {
            const TABLE: u32 = $table;
            const NOUN: &'static str = $noun;

            fn id(&self) -> &str {
                &self.id
            }

            fn meta(&self) -> &Meta {
                &self.meta
            }

            fn meta_mut(&mut self) -> &mut Meta {
                &mut self.meta
            }

            $($extra)*
        }
    };
}

stored!(Cluster, 1, "cluster");
stored!(Node, 2, "node");
stored!(Alerting, 50, "alert settings");
stored!(
    Task,
    3,
    "task",
    const GROUPS: usize = 2;,
    fn group(&self, index: usize) -> Option<&str> {
        let id = match index {
            BY_OWNER => &self.service_id,
            _ => &self.node_id,
        };
        (!id.is_empty()).then_some(id.as_str())
    }
);
stored!(
    Config,
    4,
    "config",
    fn unique_name(&self) -> Option<&str> {
        Some(&self.spec.name)
    }
);
stored!(
    Service,
    5,
    "service",
    const GROUPS: usize = 1;,
    fn unique_name(&self) -> Option<&str> {
        Some(&self.spec.name)
    },
    fn group(&self, _: usize) -> Option<&str> {
        (!self.stack_id.is_empty()).then_some(self.stack_id.as_str())
    }
);
stored!(
    Revision,
    6,
    "revision",
    const GROUPS: usize = 1;,
    fn group(&self, _: usize) -> Option<&str> {
        Some(&self.service_id)
    }
);
stored!(
    Stack,
    7,
    "stack",
    fn unique_name(&self) -> Option<&str> {
        Some(&self.name)
    }
);
stored!(
    Deployment,
    8,
    "deployment",
    const GROUPS: usize = 1;,
    fn group(&self, _: usize) -> Option<&str> {
        Some(&self.stack_id)
    }
);
stored!(
    Secret,
    9,
    "secret",
    fn unique_name(&self) -> Option<&str> {
        Some(&self.spec.name)
    }
);
stored!(
    Network,
    10,
    "network",
    const GROUPS: usize = 1;,
    fn unique_name(&self) -> Option<&str> {
        Some(&self.spec.name)
    },
    fn group(&self, _: usize) -> Option<&str> {
        (!self.stack_id.is_empty()).then_some(self.stack_id.as_str())
    }
);
stored!(ClusterImage, 11, "image");
stored!(
    DataClaim,
    12,
    "claim",
    const GROUPS: usize = 3;,
    fn group(&self, index: usize) -> Option<&str> {
        Some(match index {
            BY_OWNER => &self.service_name,
            BY_NODE => &self.node_id,
            _ => &self.source,
        })
    }
);
stored!(
    Volume,
    13,
    "volume",
    const GROUPS: usize = 1;,
    fn group(&self, _: usize) -> Option<&str> {
        Some(&self.name)
    }
);
stored!(VolumeOperation, 14, "operation");
stored!(SiteCertificate, 15, "certificate");
stored!(Following, 16, "list of followed branches");
stored!(
    Build,
    17,
    "build",
    const GROUPS: usize = 1;,
    fn group(&self, _: usize) -> Option<&str> {
        Some(&self.stack)
    }
);
