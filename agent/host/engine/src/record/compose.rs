//! What the engine knows of compose projects: enough to recognize an update that was interrupted.

use super::{Container, Record, short};
use crate::{COMPOSE_DEPENDS_ON_LABEL, COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL};

/// The label with which Compose names the container that a new one replaces.
pub const REPLACES_LABEL: &str = "com.docker.compose.replace";

impl Record {
    /// Returns a label that the container was given. Labels of its image don't count: an image
    /// that was committed from a container of a project has all of that project's.
    pub fn own_label(&self, label: &str) -> Option<&str> {
        self.spec.container.labels.get(label).map(String::as_str)
    }
}

impl Container {
    /// See [`Record::own_label`].
    pub fn own_label(&self, label: &str) -> Option<&str> {
        self.record.own_label(label)
    }

    /// Returns the condition of its `depends_on` for the service of another container.
    pub(crate) fn condition_on(&self, other: &Container) -> Option<&str> {
        if self.own_label(COMPOSE_PROJECT_LABEL)? != other.own_label(COMPOSE_PROJECT_LABEL)? {
            return None;
        }

        let service = other.own_label(COMPOSE_SERVICE_LABEL)?;
        self.own_label(COMPOSE_DEPENDS_ON_LABEL)?
            .split(',')
            .find_map(|dependency| {
                let mut parts = dependency.split(':');
                (parts.next()? == service).then_some(parts.next()?)
            })
    }

    /// Returns the name that it has when its update is finished. Until then, the short ID of its
    /// predecessor comes before that name.
    pub fn final_name(&self) -> &str {
        self.record.final_name()
    }
}

impl Record {
    /// See [`Container::final_name`].
    pub(crate) fn final_name(&self) -> &str {
        let predecessor = self.spec.container.labels.get(REPLACES_LABEL);
        match self.name.split_once('_') {
            Some((id, name)) if predecessor.is_some_and(|whole| short(whole) == id) => name,
            _ => &self.name,
        }
    }
}
