//! The filters of `docker ps`. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use regex_lite::Regex;
use spec::filter::{Filter, has_label, passes};
use spec::port::ExposedPort;

use super::status::{HEALTHS, health, networks};
use crate::error::{Error, Result};
use crate::record::{Container, MountKind};

/// Docker's states. No container is ever `removing` or `dead` here.
const STATUSES: [&str; 7] = [
    "created",
    "running",
    "paused",
    "restarting",
    "exited",
    "removing",
    "dead",
];

/// A filter that chooses containers.
#[derive(Debug)]
pub struct ContainerFilter {
    filters: Vec<Filter>,
    /// When the containers were created that `before` and `since` name.
    created: BTreeMap<String, Timestamp>,
    /// The IDs of the images that `ancestor` names.
    images: Vec<String>,
}

impl ContainerFilter {
    /// The keys of the filters.
    pub const KEYS: [&str; 14] = [
        "name", "id", "status", "exited", "health", "label", "ancestor", "network", "volume",
        "before", "since", "expose", "publish", "is-task",
    ];

    /// Checks the filters. `find` looks up a container by its name, and `image_id` an image.
    ///
    /// # Errors
    /// An invalid value, or the error of a lookup.
    pub fn new(
        filters: Vec<Filter>,
        find: impl Fn(&str) -> Result<Container>,
        image_id: impl Fn(&str) -> Result<Option<String>>,
    ) -> Result<ContainerFilter> {
        let mut created = BTreeMap::new();
        let mut images = Vec::new();
        for Filter { key, value } in &filters {
            let one_of = |known: &[&str]| {
                if known.contains(&value.as_str()) {
                    Ok(())
                } else {
                    Err(Error::Invalid(format!(
                        "invalid {key} {value:?}: use one of {}",
                        known.join(", ")
                    )))
                }
            };
            match key.as_str() {
                "ancestor" => images.extend(image_id(value)?),
                "health" => one_of(&HEALTHS)?,
                "status" => one_of(&STATUSES)?,
                "is-task" => one_of(&["true", "false"])?,
                "expose" | "publish" => {
                    value.parse::<ExposedPort>()?;
                }
                "before" | "since" => {
                    created.insert(value.clone(), find(value)?.record.created);
                }
                _ => {}
            }
        }
        Ok(ContainerFilter {
            filters,
            created,
            images,
        })
    }

    /// Whether the filters decide if stopped containers are listed.
    pub fn asks_for_state(&self) -> bool {
        let mut keys = self.filters.iter().map(|filter| filter.key.as_str());
        keys.any(|key| matches!(key, "status" | "exited"))
    }

    /// Whether a container is chosen.
    pub fn matches(&self, container: &Container) -> bool {
        let record = &container.record;
        passes(&self.filters, |key, value| match key {
            // In Docker, the name of a container also begins with a slash.
            "name" => {
                name_matches(&record.name, value)
                    || name_matches(&format!("/{}", record.name), value)
            }
            "id" => !value.is_empty() && record.id.starts_with(value),
            "status" => container.state.status.to_string() == value,
            "exited" => container
                .state
                .exit_code
                .is_some_and(|code| !container.is_alive() && code.to_string() == value),
            "health" => health(container) == value,
            "label" => has_label(&record.labels, value),
            "ancestor" => self.images.contains(&record.image_id),
            "network" => network_matches(container, value),
            "volume" => record.mounts.iter().any(|mount| match &mount.kind {
                MountKind::Volume { name, .. } => {
                    name == value || mount.target.as_os_str() == value
                }
                _ => mount.target.as_os_str() == value,
            }),
            "before" => self
                .created
                .get(value)
                .is_some_and(|time| record.created < *time),
            "since" => self
                .created
                .get(value)
                .is_some_and(|time| record.created > *time),
            "expose" => value.parse().is_ok_and(|ports| exposes(container, ports)),
            "publish" => value.parse().is_ok_and(|ports| publishes(container, ports)),
            "is-task" => record.spec.of_cluster == (value == "true"),
            _ => false,
        })
    }
}

fn network_matches(container: &Container, filter: &str) -> bool {
    let mut endpoints = container.endpoints.iter();
    networks(container).iter().any(|name| name == filter)
        || (filter.len() >= 12 && endpoints.any(|endpoint| endpoint.network_id.starts_with(filter)))
}

fn exposes(container: &Container, wanted: ExposedPort) -> bool {
    container.record.exposed.iter().any(|ports| {
        ports.protocol == wanted.protocol
            && ports.first <= wanted.last
            && wanted.first <= ports.last
    })
}

fn publishes(container: &Container, wanted: ExposedPort) -> bool {
    container.published_ports().any(|port| {
        port.protocol.to_string() == wanted.protocol.to_string()
            && (wanted.first..=wanted.last).contains(&port.host_port)
    })
}

/// Whether the regular expression `filter` matches a part of the name. As in Docker, an invalid
/// expression matches nothing.
pub fn name_matches(name: &str, filter: &str) -> bool {
    Regex::new(filter).is_ok_and(|filter| filter.is_match(name))
}
