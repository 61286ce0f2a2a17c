//! The labels by which the objects of a project are found. They are those of Docker Compose, so
//! that other tools can read them.

use engine::Container;
use model::notation;
use model::{Dependency, DependencyCondition};

/// The name of the project. Containers, networks and volumes have it.
pub const PROJECT: &str = engine::COMPOSE_PROJECT_LABEL;
/// The directory of the project.
pub const DIRECTORY: &str = engine::COMPOSE_DIRECTORY_LABEL;
/// The compose files, separated by commas.
pub const FILES: &str = engine::COMPOSE_FILES_LABEL;
/// The name of the service.
pub const SERVICE: &str = engine::COMPOSE_SERVICE_LABEL;
pub(crate) const NUMBER: &str = service_container::NUMBER_LABEL;
/// `True` for a container of `compose run`, else `False`.
pub(crate) const ONE_OFF: &str = service_container::ONE_OFF_LABEL;
/// The hash of the configuration that a container or network was created with.
pub(crate) const HASH: &str = service_container::HASH_LABEL;
/// The name that the files have for the image, if the container was created from its ID.
pub(crate) const IMAGE_NAME: &str = "mini.compose.image-name";
/// `SERVICE:CONDITION:RESTART`, separated by commas.
pub const DEPENDS_ON: &str = engine::COMPOSE_DEPENDS_ON_LABEL;
/// The ID of the container that this one was created to replace.
pub const REPLACES: &str = engine::docker::REPLACES_LABEL;
/// The key of a network in the files.
pub(crate) const NETWORK: &str = "com.docker.compose.network";
/// The key of a volume in the files.
pub(crate) const VOLUME: &str = "com.docker.compose.volume";
/// The dependencies with `required: false`, separated by commas. Docker Compose has no label for
/// that.
pub(crate) const OPTIONAL: &str = "mini.compose.optional";
/// The anonymous volumes that a container has taken over from its predecessor, separated by commas.
pub(crate) const INHERITED: &str = "mini.compose.inherited-volumes";
/// Digests of the secrets and configs that are mounted from their own files.
pub(crate) const MOUNTED_FILES: &str = "mini.compose.mounted-files";
/// The kind of hook that a container was created for.
pub(crate) const HOOK: &str = "com.docker.compose.hook";
/// The version of Docker Compose, if that has created the object.
pub(crate) const VERSION: &str = "com.docker.compose.version";
/// The `post_start` hooks, as JSON.
pub(crate) const POST_START: &str = "mini.compose.post-start";
/// The `pre_stop` hooks, as JSON.
pub(crate) const PRE_STOP: &str = "mini.compose.pre-stop";

/// The value of a label; empty if the container doesn't have it. Labels of its image don't count:
/// an image that was committed from a container of a project has them all.
pub fn get<'a>(container: &'a Container, label: &str) -> &'a str {
    container.own_label(label).unwrap_or_default()
}

/// The name of the container's service.
pub fn service(container: &Container) -> &str {
    get(container, SERVICE)
}

/// Returns the name that the files had for the container's image.
pub fn image_name(container: &Container) -> &str {
    container
        .own_label(IMAGE_NAME)
        .unwrap_or(&container.record.spec.container.image)
}

/// Returns which replica of its service the container is, from 1; 0 if it is none.
pub fn number(container: &Container) -> u64 {
    get(container, NUMBER).parse().unwrap_or(0)
}

/// Whether `compose run` created the container.
pub fn is_one_off(container: &Container) -> bool {
    get(container, ONE_OFF) == "True"
}

/// The name that a container has when its update is finished. Until then, the short ID of its
/// predecessor comes before it.
pub fn final_name(container: &Container) -> &str {
    container.final_name()
}

/// Returns the label [`OPTIONAL`] for dependencies with short names, if any of them is optional.
pub(crate) fn of_optional(dependencies: &[Dependency]) -> Option<(String, String)> {
    let optional = dependencies.iter().filter(|on| on.optional);
    let names: Vec<&str> = optional.map(|on| on.service.as_str()).collect();
    (!names.is_empty()).then(|| (OPTIONAL.to_owned(), names.join(",")))
}

/// The dependencies that a container was created with.
pub(crate) fn dependencies(container: &Container) -> Vec<Dependency> {
    parse_dependencies(get(container, DEPENDS_ON), get(container, OPTIONAL))
}

fn parse_dependencies(all: &str, optional: &str) -> Vec<Dependency> {
    let conditions = [
        DependencyCondition::Started,
        DependencyCondition::Healthy,
        DependencyCondition::CompletedSuccessfully,
    ];
    let parse = |entry: &str| {
        let mut parts = entry.split(':');
        let service = parts.next()?;
        let name = parts.next()?;
        let is_named = |condition: &DependencyCondition| notation::word(*condition) == name;
        Some(Dependency {
            service: service.to_owned(),
            condition: conditions.into_iter().find(is_named)?.into(),
            optional: optional.split(',').any(|other| other == service),
            restart: parts.next() == Some("true"),
        })
    };
    all.split(',').filter_map(parse).collect()
}

/// Returns the containers that belong to the service with this name.
pub(crate) fn of_service(containers: &[Container], name: &str) -> Vec<Container> {
    let own = containers
        .iter()
        .filter(|container| service(container) == name);
    own.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_are_read_as_they_were_written() {
        let text = "db:service_healthy:true,setup:service_completed_successfully:false";
        let read = parse_dependencies(text, "setup");
        assert_eq!(read[0].condition(), DependencyCondition::Healthy);
        assert_eq!(
            of_optional(&read),
            Some((OPTIONAL.to_owned(), "setup".to_owned()))
        );
        assert_eq!(parse_dependencies("", ""), []);
    }
}
