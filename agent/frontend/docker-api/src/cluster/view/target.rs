//! Finds out from its route what a request is about. Pure.

/// Separates a node from the ID that it has given to an exec.
pub(super) const EXEC_SEPARATOR: char = '-';

/// A request that the cluster view answers.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Target<'a> {
    /// The list of containers.
    List,
    /// The stream of events.
    Events,
    /// One container, `NAME` or `NODE/NAME`. The action is empty, or starts with a slash.
    Container {
        node: Option<&'a str>,
        name: &'a str,
        action: &'a str,
    },
    /// An exec that was created on a node.
    Exec {
        node: &'a str,
        id: &'a str,
        action: &'a str,
    },
}

impl Target<'_> {
    /// `None` for a request that always concerns this host. `name` is the part of the path that
    /// `{}` of the route stands for.
    pub(super) fn of<'a>(route: &'a str, name: &'a str) -> Option<Target<'a>> {
        // The node must read the same path, without a query in it.
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/_.-".contains(letter);
        if !name.chars().all(is_plain) {
            return None;
        }
        if let Some(action) = route.strip_prefix("/exec/{}") {
            let (node, id) = name.rsplit_once(EXEC_SEPARATOR)?;
            return Some(Target::Exec { node, id, action });
        }
        if let Some(action) = route.strip_prefix("/containers/{}") {
            let (node, name) = match name.split_once('/') {
                Some((node, name)) => (Some(node), name),
                None => (None, name),
            };
            return Some(Target::Container { node, name, action });
        }
        match route {
            "/containers/json" => Some(Target::List),
            "/events" => Some(Target::Events),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_names_a_node_and_a_container() {
        let container = |node, name, action| Some(Target::Container { node, name, action });
        let exec = Target::Exec {
            node: "db-2",
            id: "e1",
            action: "/start",
        };
        let table = [
            ("/containers/json", "", Some(Target::List)),
            (
                "/containers/{}/json",
                "web",
                container(None, "web", "/json"),
            ),
            (
                "/containers/{}",
                "n2/web.1",
                container(Some("n2"), "web.1", ""),
            ),
            ("/exec/{}/start", "db-2-e1", Some(exec)),
            ("/exec/{}/start", "e1", None),
            ("/containers/create", "", None),
            ("/containers/{}/json", "n2/a?b", None),
        ];
        for (route, name, expected) in table {
            assert_eq!(Target::of(route, name), expected, "{route} {name}");
        }
    }
}
