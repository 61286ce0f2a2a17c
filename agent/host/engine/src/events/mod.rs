//! What happens to the containers, images, networks and volumes of this host. The process that does
//! something appends an event to the [`journal`].

mod journal;

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use journal::EventReader;

use crate::base::Base;
use crate::record::{MountKind, Record};

/// Something that has happened on this host. Actions and attributes have Docker's names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The time of the event.
    pub time: Timestamp,
    /// The type of the object.
    pub kind: EventKind,
    /// What happened, such as `start` or `health_status: healthy`.
    pub action: String,
    /// The ID of the object; the name of a volume.
    pub id: String,
    /// Details, such as `name` and `exitCode`, and the labels of a container.
    pub attributes: BTreeMap<String, String>,
}

/// The type of the object of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    /// A container.
    Container,
    /// An image.
    Image,
    /// A network.
    Network,
    /// A volume.
    Volume,
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            EventKind::Container => "container",
            EventKind::Image => "image",
            EventKind::Network => "network",
            EventKind::Volume => "volume",
        })
    }
}

impl Event {
    /// An event of a container, now.
    pub fn container(action: &str, record: &Record) -> Event {
        let mut event = Event::new(EventKind::Container, action, &record.id);
        event.attributes.clone_from(&record.labels);
        event
            .with("name", &record.name)
            .with("image", &record.image)
    }

    /// An event of a further process in a container, now: `exec_start: ls -l`.
    pub fn exec(action: &str, record: &Record, command: &[String]) -> Event {
        Event::container(&format!("{action}: {}", command.join(" ")), record)
    }

    /// An event of an image, now. `name` is the reference that was used.
    pub fn image(action: &str, id: &str, name: &str) -> Event {
        Event::new(EventKind::Image, action, id).with("name", name)
    }

    pub(crate) fn network(action: &str, network: &network::Network) -> Event {
        Event::new(EventKind::Network, action, &network.id)
            .with("name", &network.name)
            .with("type", network.driver)
    }

    /// A container was connected to a network, or disconnected from it.
    pub(crate) fn endpoint(action: &str, endpoint: &network::Endpoint) -> Event {
        Event::new(EventKind::Network, action, &endpoint.network_id)
            .with("name", &endpoint.network)
            .with("container", &endpoint.id)
    }

    pub(crate) fn volume(action: &str, name: &str) -> Event {
        Event::new(EventKind::Volume, action, name).with("driver", "local")
    }

    /// Unused objects of this type were removed, which has freed `reclaimed` bytes.
    pub(crate) fn prune(kind: EventKind, reclaimed: u64) -> Event {
        Event::new(kind, "prune", "").with("reclaimed", reclaimed)
    }

    /// Adds an attribute.
    pub fn with(mut self, name: &str, value: impl ToString) -> Event {
        self.attributes.insert(name.to_owned(), value.to_string());
        self
    }

    pub(crate) fn new(kind: EventKind, action: &str, id: &str) -> Event {
        Event {
            time: Timestamp::now(),
            kind,
            action: action.to_owned(),
            id: id.to_owned(),
            attributes: BTreeMap::new(),
        }
    }
}

/// Appends an event to the journal. If the disk is full the event is lost, and the operation that
/// it reports still succeeds.
pub(crate) fn record(base: &Base, event: Event) {
    // Secrets may be in the other attributes, which include labels, and in the command of an exec.
    let attribute = |name: &str| event.attributes.get(name).map(String::as_str);
    let action = match event.action.split_once(':') {
        Some((action, _)) if action != "health_status" => action,
        _ => event.action.as_str(),
    };
    tracing::debug!(
        id = event.id.as_str(),
        name = attribute("name"),
        signal = attribute("signal"),
        exit_code = attribute("exitCode"),
        "{} {action}",
        event.kind
    );

    let _ = journal::append(&base.layout.events(), &event, journal::MAX_FILE_SIZE);
}

/// Records `mount` or `unmount` for each volume of a container.
pub(crate) fn record_mounts(base: &Base, action: &str, container: &Record) {
    for mount in &container.mounts {
        if let MountKind::Volume { name, .. } = &mount.kind {
            let event = Event::volume(action, name)
                .with("container", &container.id)
                .with("destination", mount.target.display())
                .with("read/write", !mount.read_only);
            record(base, event);
        }
    }
}
