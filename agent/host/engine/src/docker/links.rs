//! The further names that Docker lists for a container that others link to.

use crate::networking::links;
use crate::record::Container;

/// The links between the containers of a host.
#[derive(Debug)]
pub struct Links(Vec<Link>);

#[derive(Debug)]
struct Link {
    /// The name or the ID of the container that it leads to.
    target: String,
    /// `/CONTAINER/ALIAS`.
    name: String,
}

impl Links {
    /// Collects the links of these containers.
    pub fn of<'a>(containers: impl IntoIterator<Item = &'a Container>) -> Links {
        let mut all = Vec::new();
        for container in containers {
            all.extend(links::of(&container.record).map(|link| Link {
                target: link.container,
                name: format!("/{}/{}", container.name(), link.alias),
            }));
        }
        Links(all)
    }

    /// Returns `/NAME`, followed by `/OTHER/ALIAS` for each link to the container.
    pub fn names_of(&self, container: &Container) -> Vec<String> {
        let known_as = [container.name(), container.id(), container.short_id()];
        let links = self.0.iter();
        let linked = links.filter(|link| known_as.contains(&link.target.as_str()));
        let mut names = vec![format!("/{}", container.name())];
        names.extend(linked.map(|link| link.name.clone()));
        names
    }
}
