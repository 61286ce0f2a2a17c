//! Words our errors for people who use Docker's tools. Pure.

/// The commands that our messages advise, and that `docker` has too.
const SHARED_COMMANDS: [&str; 27] = [
    "attach",
    "config ls",
    "exec",
    "image prune",
    "import",
    "info",
    "login",
    "network create",
    "network ls",
    "network rm",
    "node demote",
    "node ls",
    "pull",
    "restart",
    "rm",
    "run",
    "secret create",
    "secret ls",
    "service ls",
    "service ps",
    "service rollback",
    "start",
    "stop",
    "system df",
    "unpause",
    "volume create",
    "volume rm",
];

/// The options of those commands that only `minictl` has.
const OWN_OPTIONS: [&str; 2] = ["--cluster", "--node"];

/// What serde calls the types that it expects, and what JSON calls them.
const TYPES: [(&str, &str); 12] = [
    ("u8", "a whole number from 0 to 255"),
    ("u16", "a whole number from 0 to 65535"),
    ("u32", "a whole number, 0 or more"),
    ("u64", "a whole number, 0 or more"),
    ("usize", "a whole number, 0 or more"),
    ("i32", "a whole number"),
    ("i64", "a whole number"),
    ("f64", "a number"),
    ("a map", "an object"),
    ("a sequence", "an array"),
    ("a tuple of size", "an array of length"),
    ("struct", "an object of type"),
];

/// Advises `docker` instead of `minictl` where it can do the same, and names JSON's types instead
/// of Rust's.
pub(crate) fn for_docker(message: &str) -> String {
    let parts: Vec<String> = message.split('`').map(with_docker).collect();
    let mut message = parts.join("`");
    for (rust, json) in TYPES {
        message = message.replace(&format!(", expected {rust}"), &format!(", expected {json}"));
    }
    message
}

fn with_docker(text: &str) -> String {
    match text.strip_prefix("minictl ") {
        Some(command) if is_shared(command) => format!("docker {command}"),
        _ => text.to_owned(),
    }
}

fn is_shared(command: &str) -> bool {
    let is_meant = |shared: &&str| {
        let rest = command.strip_prefix(shared);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    let has_own_option = command.split(' ').any(|word| OWN_OPTIONS.contains(&word));
    SHARED_COMMANDS.iter().any(is_meant) && !has_own_option
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_docker_where_that_has_the_command() {
        for (ours, expected) in [
            ("use `minictl rm -f web`", "use `docker rm -f web`"),
            ("see `minictl node ls`", "see `docker node ls`"),
            ("`minictl volume rm-snapshot a`", ""),
            ("`minictl volume rm --node n2 a`", ""),
            ("see `minictl why web`", ""),
        ] {
            let expected = if expected.is_empty() { ours } else { expected };
            assert_eq!(for_docker(ours), expected);
        }
    }

    #[test]
    fn types_have_the_names_of_json() {
        let error = serde_json::from_str::<u64>("-1").unwrap_err();
        let message = for_docker(&error.to_string());
        assert!(message.contains("expected a whole number"), "{message}");
    }
}
