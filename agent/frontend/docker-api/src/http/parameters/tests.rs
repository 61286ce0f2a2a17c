use std::fs;
use std::path::Path;

use super::*;
use crate::refused::REFUSED;
use crate::routes;

#[test]
fn each_parameter_of_the_specification_is_decided_once() {
    for line in include_str!("specified.txt").lines().skip(1) {
        let (operation, names) = line.split_once(": ").unwrap();
        if REFUSED
            .iter()
            .any(|(method, path, _)| format!("{method} {path}") == operation)
        {
            continue;
        }

        for name in names.split(' ') {
            let decisions = of_operation(operation).filter(|(listed, _)| *listed == name);
            assert_eq!(decisions.count(), 1, "{name} of {operation}");
        }
    }
}

#[test]
fn a_parameter_is_read_by_a_handler_or_explained_in_the_reference() {
    let page = include_str!("../../../../../../docs/reference/docker-api.md");
    let handlers = code_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    let routes = routes::all();

    for (operation, names, handling) in PARAMETERS {
        let has_route = routes
            .iter()
            .any(|route| format!("{} {}", route.method, route.path) == *operation);
        assert!(has_route, "{operation}");

        for name in names.split(' ') {
            let is_there = match handling {
                Handling::Followed => handlers.contains(&format!("\"{name}\"")),
                _ => page.contains(&format!("`{name}`")),
            };
            assert!(is_there, "{name} of {operation} is {handling:?}");
        }
    }
}

/// Returns the code below a directory, without the table and without tests.
fn code_in(path: &Path) -> String {
    if path.ends_with("parameters") || path.ends_with("tests.rs") {
        return String::new();
    }
    match fs::read_dir(path) {
        Ok(entries) => entries
            .map(|entry| code_in(&entry.unwrap().path()))
            .collect(),
        Err(_) => {
            let text = fs::read_to_string(path).unwrap();
            text.split("mod tests {").next().unwrap().to_owned()
        }
    }
}

#[test]
fn a_handler_gets_only_what_it_follows_and_defaults_ask_for_nothing() {
    let admit = |query: &str| admit(&Method::POST, "/build", Query::parse(query));

    let query = admit("t=web&rm=1&unknown=1&memory=0&cpusetcpus=&isolation=default").unwrap();
    let given = ["t", "rm", "unknown"].map(|name| query.text(name));
    assert_eq!(given, [Some("web"), None, None]);

    for (query, name) in [
        ("memory=64", "memory"),
        ("cpusetcpus=0", "cpusetcpus"),
        ("squash=True", "squash"),
    ] {
        assert!(admit(query).unwrap_err().message.contains(name), "{query}");
    }
}
