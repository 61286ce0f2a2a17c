//! Events for watchers. Only the newest are kept. Watchers that need older ones have to list the
//! objects again.

use std::collections::VecDeque;
use std::sync::Arc;

use model::{
    Alerting, Build, Cluster, ClusterImage, Config, DataClaim, Deployment, Following, Network,
    Node, Revision, Secret, Service, SiteCertificate, Stack, Task, Timestamp, Volume,
    VolumeOperation,
};

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// It was created.
    Created,
    /// It was updated.
    Updated,
    /// It was removed. The event has its last state.
    Removed,
}

/// A change of an object.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// Index of the log entry; events of one transaction share it.
    pub version: u64,
    /// The kind of the change.
    pub kind: EventKind,
    /// The object after the change.
    pub object: EventObject,
    /// The actor who requested the change; `None` for the cluster itself.
    pub actor: Option<Arc<str>>,
    /// What the actor has asked for, such as `restarted`, if the object doesn't show that.
    pub action: Option<Arc<str>>,
    /// The time of its transaction.
    pub at: Timestamp,
}

/// The object of an event, shared with the tables.
#[derive(Clone, Debug, PartialEq)]
pub enum EventObject {
    /// The cluster.
    Cluster(Arc<Cluster>),
    /// The settings and state of alerts.
    Alerting(Arc<Alerting>),
    /// The followed branches and tags.
    Following(Arc<Following>),
    /// The build of a followed commit.
    Build(Arc<Build>),
    /// A node.
    Node(Arc<Node>),
    /// A task.
    Task(Arc<Task>),
    /// A configuration file.
    Config(Arc<Config>),
    /// A service.
    Service(Arc<Service>),
    /// A revision of a service.
    Revision(Arc<Revision>),
    /// A stack.
    Stack(Arc<Stack>),
    /// A deployment of a stack.
    Deployment(Arc<Deployment>),
    /// A secret.
    Secret(Arc<Secret>),
    /// A network.
    Network(Arc<Network>),
    /// An image that was pushed to the cluster.
    ClusterImage(Arc<ClusterImage>),
    /// The node that has the data of a slot.
    DataClaim(Arc<DataClaim>),
    /// A volume.
    Volume(Arc<Volume>),
    /// An operation on volumes.
    VolumeOperation(Arc<VolumeOperation>),
    /// The certificate of a site.
    SiteCertificate(Arc<SiteCertificate>),
}

macro_rules! event_objects {
    ($($kind:ident),*) => {
        $(
            impl From<Arc<$kind>> for EventObject {
                fn from(object: Arc<$kind>) -> Self {
                    EventObject::$kind(object)
                }
            }
        )*
    };
}

event_objects!(
    Cluster,
    Alerting,
    Following,
    Build,
    Node,
    Task,
    Config,
    Service,
    Revision,
    Stack,
    Deployment,
    Secret,
    Network,
    ClusterImage,
    DataClaim,
    Volume,
    VolumeOperation,
    SiteCertificate
);

/// The requested events are not kept any more. List the objects, and watch from the version of the
/// list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "events up to version {oldest} are no longer kept (asked for those after {asked}): list again, then watch from there"
)]
pub struct Compacted {
    /// The requested version.
    pub asked: u64,
    /// The version after which events are kept.
    pub oldest: u64,
}

/// The newest events.
#[derive(Clone, Debug)]
pub struct EventRing {
    events: VecDeque<Event>,
    capacity: usize,
    /// The version after which all events are kept.
    complete_after: u64,
    newest: u64,
}

impl EventRing {
    /// Creates a ring for `capacity` events.
    pub fn new(capacity: usize) -> Self {
        EventRing {
            events: VecDeque::new(),
            capacity,
            complete_after: 0,
            newest: 0,
        }
    }

    /// The newest version.
    pub fn newest(&self) -> u64 {
        self.newest
    }

    /// Adds the events of a log entry. There may be none.
    pub fn add(&mut self, version: u64, events: impl IntoIterator<Item = Event>) {
        self.newest = version;
        self.events.extend(events);
        while self.events.len() > self.capacity {
            // The events of an entry are kept or removed together.
            let Some(gone) = self.events.pop_front().map(|event| event.version) else {
                break;
            };
            self.complete_after = gone;
            while self
                .events
                .front()
                .is_some_and(|event| event.version == gone)
            {
                self.events.pop_front();
            }
        }
    }

    /// Removes all events, because the state was replaced by a snapshot of that version.
    pub fn reset(&mut self, version: u64) {
        self.events.clear();
        self.complete_after = version;
        self.newest = version;
    }

    /// The events after that version.
    pub fn after(&self, version: u64) -> Result<impl Iterator<Item = &Event>, Compacted> {
        if version < self.complete_after {
            return Err(Compacted {
                asked: version,
                oldest: self.complete_after,
            });
        }
        let from = self
            .events
            .partition_point(|event| event.version <= version);
        Ok(self.events.range(from..))
    }
}
