//! The labels that Docker Compose gives to containers, by which other tools group them.

use std::collections::BTreeMap;

use engine::{
    COMPOSE_DEPENDS_ON_LABEL, COMPOSE_DIRECTORY_LABEL, COMPOSE_ENV_FILES_LABEL,
    COMPOSE_FILES_LABEL, COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL,
};
use model::{ComposeOrigin, Dependency, notation, short_name};

/// The number of a replica, from 1.
pub const NUMBER_LABEL: &str = "com.docker.compose.container-number";
/// `True` for a container of `compose run`, else `False`.
pub const ONE_OFF_LABEL: &str = "com.docker.compose.oneoff";
/// A text that changes with the configuration of a container or network.
pub const HASH_LABEL: &str = "com.docker.compose.config-hash";
/// The ID of the image.
pub const IMAGE_LABEL: &str = "com.docker.compose.image";

/// The values of a container's labels.
#[derive(Clone, Debug)]
pub struct ComposeLabels<'a> {
    /// The name of the project or stack.
    pub application: &'a str,
    /// The name of the service in the files.
    pub service: &'a str,
    /// The purpose of the container.
    pub role: Role,
    /// The files of the application.
    pub origin: &'a ComposeOrigin,
    /// The dependencies of the service, with their full names.
    pub dependencies: &'a [Dependency],
    /// The value of [`IMAGE_LABEL`].
    pub image_id: &'a str,
    /// The value of [`HASH_LABEL`].
    pub hash: &'a str,
}

/// The purpose of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It is the replica with this number, from 1.
    Replica(u64),
    /// It runs a command of `compose run`.
    OneOff,
}

impl ComposeLabels<'_> {
    /// Returns the labels by their names.
    pub fn to_map(&self) -> BTreeMap<String, String> {
        let dependency = |on: &Dependency| {
            let service = short_name(self.application, &on.service);
            let condition = notation::word(on.condition());
            format!("{service}:{condition}:{}", on.restart)
        };
        let dependencies: Vec<String> = self.dependencies.iter().map(dependency).collect();

        let mut labels = vec![
            (COMPOSE_PROJECT_LABEL, self.application.to_owned()),
            (COMPOSE_SERVICE_LABEL, self.service.to_owned()),
            (COMPOSE_DIRECTORY_LABEL, self.origin.directory.clone()),
            (COMPOSE_FILES_LABEL, self.origin.files.join(",")),
            (COMPOSE_DEPENDS_ON_LABEL, dependencies.join(",")),
            (IMAGE_LABEL, self.image_id.to_owned()),
            (HASH_LABEL, self.hash.to_owned()),
        ];
        match self.role {
            Role::Replica(number) => {
                labels.push((ONE_OFF_LABEL, "False".to_owned()));
                labels.push((NUMBER_LABEL, number.to_string()));
            }
            Role::OneOff => labels.push((ONE_OFF_LABEL, "True".to_owned())),
        }
        if !self.origin.env_files.is_empty() {
            labels.push((COMPOSE_ENV_FILES_LABEL, self.origin.env_files.join(",")));
        }

        labels
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }
}
