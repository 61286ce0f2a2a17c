//! Variables of files, and what they may refer to: the same as in Compose.

use std::collections::BTreeMap;

use crate::{Request, Source, load};

/// What the container of a service is given, with these files beside the compose file.
fn environment(files: &[(&str, &str)], service: &str) -> Vec<String> {
    let directory = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        std::fs::write(directory.path().join(name), text).expect("a file");
    }
    let request = Request {
        stack: "s".to_owned(),
        files: vec![Source::Stdin(format!(
            "services: {{web: {{image: web, {service}}}}}\n"
        ))],
        env: BTreeMap::from([("HOST".to_owned(), "outer".to_owned())]),
        directory: directory.path().to_owned(),
        ..Request::default()
    };
    let loaded = load(&request).unwrap_or_else(|error| panic!("{error}"));
    let container = &loaded.stack.services[0].task.container;
    let labels = container.labels.iter();
    let labels = labels.filter(|(name, _)| name.starts_with("l."));
    let labels = labels.map(|(name, value)| format!("{name}={value}"));
    container.env.iter().cloned().chain(labels).collect()
}

#[test]
fn files_see_the_project_the_service_and_earlier_files() {
    let check = |files: &[(&str, &str)], service: &str, expected: &[&str]| {
        assert_eq!(environment(files, service), expected, "{service}");
    };
    check(
        &[("a", "A=1\nB=$OWN"), ("b", "C=${A}2\nA=3\nHOST")],
        "env_file: [a, b], environment: {OWN: own, B: }",
        &["A=3", "B", "C=12", "HOST=outer", "OWN=own"],
    );
    check(
        &[("a", "A=1\nA\nUNSET\nHOST=inner\nB=$HOST")],
        "env_file: a",
        &["A=1", "B=outer", "HOST=inner"],
    );
    check(
        &[("a", "A='1' # x\nHOST\nUNSET")],
        "env_file: [{path: a, format: raw}]",
        &["A='1' # x", "HOST=outer"],
    );
    check(
        &[("a", "l.a=1\nl.b=$HOST"), ("b", "l.c=$l\nl.a=2")],
        "label_file: [a, b], labels: {l.d: 4}",
        &["l.a=2", "l.b=", "l.c=", "l.d=4"],
    );
    check(
        &[(".env", "X='a b' Y=2")],
        "environment: ['X=$X$Y']",
        &["X=a b2"],
    );
}
