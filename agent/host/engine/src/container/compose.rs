//! What the engine knows of compose projects: enough to recognize an update that was interrupted.

use std::path::PathBuf;

use super::Container;
use crate::docker::REPLACES_LABEL;
use crate::engine::Engine;

impl Container {
    /// Returns a label that the container was given. Labels of its image don't count: an image
    /// that was committed from a container of a project has all of that project's.
    pub fn own_label(&self, label: &str) -> Option<&str> {
        let labels = &self.record.spec.container.labels;
        labels.get(label).map(String::as_str)
    }

    /// Returns the name that it has when its update is finished. Until then, the short ID of its
    /// predecessor comes before that name.
    pub fn final_name(&self) -> &str {
        let predecessor = self.own_label(REPLACES_LABEL).unwrap_or_default();
        match self.name().split_once('_') {
            Some((id, name))
                if id.len() == self.short_id().len() && predecessor.starts_with(id) =>
            {
                name
            }
            _ => self.name(),
        }
    }
}

impl Engine {
    /// Returns the path of the lock that a command holds while it changes a project.
    pub fn project_lock(&self, project: &str) -> PathBuf {
        let directory = self.config.run_root.join("projects");
        directory.join(format!("{project}.lock"))
    }
}
