//! Files that include or extend each other, and forms that Docker Compose accepts.

use std::fs;

use crate::{Project, Request, Source, Warning, load_project};

/// Loads the first of these files, which are given by their names and texts.
fn load(files: &[(&str, &str)]) -> (Project, Vec<Warning>) {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    let request = Request {
        stack: "shop".to_owned(),
        files: vec![Source::File(files[0].0.into())],
        directory: directory.path().to_owned(),
        ..Request::default()
    };
    load_project(&request).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn a_file_that_two_others_include_has_its_hooks_once() {
    let (project, _) = load(&[
        ("main.yml", "include: [a.yml, b.yml]"),
        ("a.yml", "include: [db.yml]"),
        ("b.yml", "include: [db.yml]"),
        (
            "db.yml",
            "services: {db: {image: db, post_start: [{command: seed}]}}",
        ),
    ]);
    assert_eq!(project.services[0].spec.task.post_start.len(), 1);
}

#[test]
fn equal_paths_of_two_directories_are_both_watched() {
    let rule = "develop: {watch: [{path: src, action: restart}]}";
    let main = format!("services: {{web: {{extends: {{file: lib/a.yml, service: a}}, {rule}}}}}");
    let base = format!("services: {{a: {{image: web, {rule}}}}}");
    let (project, _) = load(&[("main.yml", &main), ("lib/a.yml", &base)]);
    assert_eq!(project.services[0].host.watch.len(), 2);
}

#[test]
fn a_service_extends_one_that_is_included_and_overridden() {
    let main = "include: [base.yml]
services:
  base: {user: new}
  web: {extends: base}";
    let base = "services: {base: {image: app, user: old}}";
    let (project, _) = load(&[("main.yml", main), ("base.yml", base)]);

    let web = &project.services[1].spec.task.container;
    assert_eq!((web.image.as_str(), web.user.as_str()), ("app", "new"));
}

#[test]
fn a_link_without_a_common_network_only_orders_the_start() {
    let file = "services:
  web: {image: web, links: ['db:sql'], networks: [front]}
  db: {image: db, networks: [back]}
networks: {front: , back: }";
    let (project, warnings) = load(&[("main.yml", file)]);

    assert_eq!(project.services[0].spec.task.networks[0].aliases, ["db"]);
    assert_eq!(project.services[1].spec.depends_on[0].service, "shop/db");
    assert!(warnings[0].message.contains("share no network"));
}
