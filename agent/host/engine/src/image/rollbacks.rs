//! Finds the images to which the projects of this host can roll back. The crate `project` writes
//! the records of their deployments.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Deserialize;

use crate::config::Config;
use crate::error::Result;
use crate::state::json;

/// The deployments of a project, the newest first.
pub(super) struct History(Vec<Deployment>);

#[derive(Deserialize)]
struct Deployment {
    number: u64,
    error: Option<String>,
    versions: BTreeMap<String, Version>,
}

#[derive(Deserialize)]
struct Version {
    image_id: String,
    #[serde(default)]
    mounted_images: BTreeMap<String, String>,
}

/// Reads the history of every project.
pub(super) fn histories(config: &Config) -> Result<Vec<History>> {
    let all = config.deployments();
    let mut histories = Vec::new();
    for project in json::names(&all)? {
        let directory = all.join(project);
        let mut deployments: Vec<Deployment> = Vec::new();
        for name in json::names(&directory)? {
            if name.ends_with(".json") && !name.starts_with('.') {
                deployments.extend(json::read::<Deployment>(&directory.join(name))?);
            }
        }

        deployments.sort_by_key(|deployment| Reverse(deployment.number));
        histories.push(History(deployments));
    }
    Ok(histories)
}

impl History {
    /// Returns the IDs of the images of all deployments.
    pub(super) fn images(&self) -> impl Iterator<Item = String> {
        self.0.iter().flat_map(Deployment::images)
    }

    /// Returns the IDs of the images of the last two deployments that have worked. A plain rollback
    /// leads to one of these.
    pub(super) fn recent_images(&self) -> impl Iterator<Item = String> {
        let good = self
            .0
            .iter()
            .filter(|deployment| deployment.error.is_none());
        good.take(2).flat_map(Deployment::images)
    }
}

impl Deployment {
    fn images(&self) -> impl Iterator<Item = String> {
        self.versions
            .values()
            .flat_map(|version| version.mounted_images.values().chain([&version.image_id]))
            .cloned()
    }
}
