//! Changes of objects, as stored in the log.

use std::sync::Arc;

use model::{
    Alerting, Build, Cluster, ClusterImage, Config, DataClaim, Deployment, Following, Network,
    Node, Revision, Secret, Service, SiteCertificate, Stack, Task, Volume, VolumeOperation,
};

/// An object of any kind.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Object {
    /// The object itself, as the variant of its kind.
    #[prost(
        oneof = "Kind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 50"
    )]
    pub kind: Option<Kind>,
}

/// The kinds of objects.
#[derive(Clone, PartialEq, prost::Oneof)]
#[expect(
    clippy::large_enum_variant,
    reason = "most changes are of tasks, so a box would only add an allocation"
)]
pub enum Kind {
    /// The cluster.
    #[prost(message, tag = "1")]
    Cluster(Cluster),
    /// The settings and state of alerts.
    #[prost(message, tag = "50")]
    Alerting(Alerting),
    /// A node.
    #[prost(message, boxed, tag = "2")]
    Node(Box<Node>),
    /// A task.
    #[prost(message, tag = "3")]
    Task(Task),
    /// A configuration file.
    #[prost(message, tag = "4")]
    Config(Config),
    /// A service.
    #[prost(message, boxed, tag = "5")]
    Service(Box<Service>),
    /// A revision of a service.
    #[prost(message, boxed, tag = "6")]
    Revision(Box<Revision>),
    /// A stack.
    #[prost(message, tag = "7")]
    Stack(Stack),
    /// A deployment of a stack.
    #[prost(message, boxed, tag = "8")]
    Deployment(Box<Deployment>),
    /// A secret.
    #[prost(message, tag = "9")]
    Secret(Secret),
    /// A network.
    #[prost(message, tag = "10")]
    Network(Network),
    /// An image that was pushed to the cluster.
    #[prost(message, tag = "11")]
    ClusterImage(ClusterImage),
    /// The node that has the data of a slot.
    #[prost(message, tag = "12")]
    DataClaim(DataClaim),
    /// A volume.
    #[prost(message, boxed, tag = "13")]
    Volume(Box<Volume>),
    /// An operation on volumes.
    #[prost(message, boxed, tag = "14")]
    VolumeOperation(Box<VolumeOperation>),
    /// The certificate of a site.
    #[prost(message, tag = "15")]
    SiteCertificate(Box<SiteCertificate>),
    /// The followed branches and tags.
    #[prost(message, tag = "16")]
    Following(Following),
    /// The build of a followed commit.
    #[prost(message, tag = "17")]
    Build(Build),
}

/// A change of an object.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Change {
    /// The action that the change carries out.
    #[prost(oneof = "Action", tags = "1, 2, 3")]
    pub action: Option<Action>,
}

/// The kinds of changes.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Action {
    /// Create the object. Its ID and name must not exist.
    #[prost(message, tag = "1")]
    Create(Object),
    /// Replace it, if its version is still `meta.version`.
    #[prost(message, tag = "2")]
    Update(Object),
    /// Remove the object.
    #[prost(message, tag = "3")]
    Remove(Removal),
}

/// An object to remove.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Removal {
    /// The table, as [`Kind`] numbers them.
    #[prost(uint32, tag = "1")]
    pub table: u32,
    /// The ID of the object.
    #[prost(string, tag = "2")]
    pub id: String,
    /// The version it must have; 0 for any.
    #[prost(uint64, tag = "3")]
    pub version: u64,
}

impl Change {
    /// Creates an object.
    pub fn create(object: impl Into<Kind>) -> Self {
        Change {
            action: Some(Action::Create(Object {
                kind: Some(object.into()),
            })),
        }
    }

    /// Returns the object if the change creates one.
    pub fn created_mut(&mut self) -> Option<&mut Kind> {
        match self.action.as_mut()? {
            Action::Create(object) => object.kind.as_mut(),
            Action::Update(_) | Action::Remove(_) => None,
        }
    }

    /// Returns the object if the change creates or replaces one.
    pub fn written(&self) -> Option<&Kind> {
        match self.action.as_ref()? {
            Action::Create(object) | Action::Update(object) => object.kind.as_ref(),
            Action::Remove(_) => None,
        }
    }

    /// Replaces an object. `meta.version` is the version that this one is based on.
    pub fn update(object: impl Into<Kind>) -> Self {
        Change {
            action: Some(Action::Update(Object {
                kind: Some(object.into()),
            })),
        }
    }

    /// Removes an object, if it has not changed since `object` was read.
    pub fn remove<T: crate::Stored>(object: &T) -> Self {
        Change {
            action: Some(Action::Remove(Removal {
                table: T::TABLE,
                id: object.id().to_owned(),
                version: object.meta().version,
            })),
        }
    }
}

macro_rules! kinds {
    ($($kind:ident),* ; boxed $($boxed:ident),*) => {
        $(
            impl From<$kind> for Kind {
                fn from(object: $kind) -> Self {
                    Kind::$kind(object)
                }
            }
            impl From<Arc<$kind>> for Kind {
                fn from(object: Arc<$kind>) -> Self {
                    Kind::$kind(Arc::unwrap_or_clone(object))
                }
            }
        )*
        $(
            impl From<$boxed> for Kind {
                fn from(object: $boxed) -> Self {
                    Kind::$boxed(Box::new(object))
                }
            }
            impl From<Arc<$boxed>> for Kind {
                fn from(object: Arc<$boxed>) -> Self {
                    Kind::$boxed(Box::new(Arc::unwrap_or_clone(object)))
                }
            }
        )*
    };
}

// Large objects are boxed, because every change is as large as the largest variant.
kinds!(Cluster, Alerting, Following, Build, Task, Config, Stack, Secret, Network, ClusterImage, DataClaim; boxed Node, Service, Revision, Deployment, Volume, VolumeOperation, SiteCertificate);
