//! The names of services, and those that Docker Compose and Swarm give to their containers.

/// Gives the containers of a service the names and labels of Docker Compose. Without it, they have
/// those of Swarm.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ComposeNaming {
    /// The name of its only container; `None` for names such as `shop-web-1`.
    #[prost(string, optional, tag = "1")]
    pub container_name: Option<String>,
    /// Whether containers are named as by Compose 1: `shop_web_1`.
    #[prost(bool, tag = "2")]
    pub underscores: bool,
    /// The files that it was deployed from. A change of these alone replaces no container.
    #[prost(message, required, tag = "3")]
    pub origin: ComposeOrigin,
}

/// The files of an application, as absolute paths of the machine that has read them.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ComposeOrigin {
    /// The directory that paths in the files are relative to.
    #[prost(string, tag = "1")]
    pub directory: String,
    /// The compose files; `-` is standard input.
    #[prost(string, repeated, tag = "2")]
    pub files: Vec<String>,
    /// The files with variables that were named on the command line.
    #[prost(string, repeated, tag = "3")]
    pub env_files: Vec<String>,
}

impl ComposeNaming {
    /// Returns the name of a container. `service` is the name in the files, and `number` counts
    /// from 1. The task of a global service has the number 0, and is the first on its node.
    pub fn container(&self, application: &str, service: &str, number: u64) -> String {
        if let Some(name) = &self.container_name {
            return name.clone();
        }

        let separator = if self.underscores { "_" } else { "-" };
        [application, service, &number.max(1).to_string()].join(separator)
    }
}

/// Returns the name of an application's service in all lists, messages and commands: `shop/db`.
pub fn full_name(application: &str, service: &str) -> String {
    format!("{application}/{service}")
}

/// Returns the name of a service or a task as Swarm spells it: `shop_db` for `shop/db`. DNS,
/// Docker's API and the names of containers and volumes need this, because they allow no slash.
pub fn swarm_name(name: &str) -> String {
    name.replace('/', "_")
}

/// Returns all names that Swarm spells like this one. Only one service can have any of them.
pub fn spellings(name: &str) -> Vec<String> {
    let plain = swarm_name(name);
    let separators = plain.match_indices('_');
    let mut names: Vec<String> = separators
        .map(|(at, _)| full_name(&plain[..at], &plain[at + 1..]))
        .collect();
    names.push(plain);
    names
}

/// Returns the name that a service has in the files of its application: `db` for `shop/db`, and for
/// Swarm's `shop_db`.
pub fn short_name<'a>(application: &str, service: &'a str) -> &'a str {
    let rest = service.strip_prefix(application);
    rest.and_then(|rest| rest.strip_prefix(['/', '_']))
        .unwrap_or(service)
}

/// Returns the name of the secret that has the variables of an application. The name of an
/// application has no dot, so no deploy key owns this secret.
pub fn variables_secret(application: &str) -> String {
    format!("env.{application}")
}

/// Returns the application whose variables the secret with this name has.
pub fn variables_owner(secret: &str) -> Option<&str> {
    secret.strip_prefix("env.")
}

/// Whether a container has the name of an application, alone or before a separator.
pub fn is_named_after(container: &str, application: &str) -> bool {
    let rest = container.strip_prefix(application);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '_']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_leads_to_the_name() {
        for typed in ["my_shop/db", "my_shop_db"] {
            assert_eq!(spellings(typed), ["my/shop_db", "my_shop/db", "my_shop_db"]);
            assert_eq!(short_name("my_shop", typed), "db");
        }
        assert_eq!(spellings("web"), ["web"]);
    }
}
