//! What files that were written for Docker Compose often have.

use std::collections::BTreeMap;
use std::fs;

use model::RestartCondition;

use super::{deploy, request, service};
use crate::{Request, Source, discover, load};

#[test]
fn common_keys_are_followed_without_warnings() {
    let (stack, warnings) = deploy(
        "x-base: &base {image: base}
services:
  db:
    !!merge <<: *base
    container_name: shop-db
    healthcheck: {test: 'true'}
    networks: [back]
  web:
    image: web
    depends_on: [db]
    network_mode: bridge
    cpu_shares: 512
    environment: [UNSET, 'STACK=${COMPOSE_PROJECT_NAME}']
    tmpfs: ['/run:uid=1000,exec']
    volumes:
      - ./data:/short
      - {type: bind, source: /long, target: /long}
      - {type: bind, source: /strict, target: /strict, bind: {create_host_path: false}}
networks: {back: {driver: bridge}}
",
    );
    assert_eq!(warnings, [""; 0]);
    assert_eq!(stack.services[0].task.container.image, "base");
    let task = &stack.services[1].task;
    let created = task
        .container
        .mounts
        .iter()
        .map(|mount| mount.create_source);
    assert_eq!(created.collect::<Vec<_>>(), [true, true, false, false]);
    assert_eq!(task.container.mounts[3].tmpfs_options, ["uid=1000", "exec"]);
    let config = task.container.config(&task.resources).unwrap();
    assert_eq!(config.resources.cpu_shares, "512".parse().ok());
    assert_eq!(config.env, ["STACK=s"]);
    assert_eq!(config.unset_env, ["UNSET"]);
}

#[test]
fn mistakes_that_docker_accepts_are_warnings() {
    let lines = "deploy: {restart_policy: {condition: unless-stopped}}
healthcheck: {test: [CMD-SHELL, pg_isready, -U, app]}";
    let task = service(lines).task;
    assert_eq!(task.restart.condition(), RestartCondition::Any);
    let test = task.container.healthcheck.unwrap().test;
    assert_eq!(test, ["CMD-SHELL", "pg_isready"]);
    let lines = lines.replace('\n', ", ");
    let (_, warnings) = deploy(&format!("services: {{web: {{image: web, {lines}}}}}"));
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].contains("`any` is used"), "{warnings:?}");
    assert!(warnings[1].contains("only `pg_isready`"), "{warnings:?}");
}

#[test]
fn links_over_the_default_bridge_are_warned_about() {
    let (_, warnings) =
        deploy("services: {web: {image: web, network_mode: bridge, external_links: [db]}}");
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(warnings[0].contains("don't resolve"), "{warnings:?}");
}

#[test]
fn only_deploying_needs_the_file_of_a_secret() {
    let deployed =
        request("services: {web: {image: web, secrets: [key]}}\nsecrets: {key: {file: key}}");
    assert!(load(&deployed).is_err());
    let printed = Request {
        only_printed: true,
        ..deployed
    };
    let warning = load(&printed).unwrap().warnings[0].to_string();
    assert!(warning.contains("/project/key does not exist"), "{warning}");
}

#[test]
fn only_deploying_needs_the_driver_of_a_volume() {
    let deployed =
        request("services: {db: {image: db, volumes: ['v:/v']}}\nvolumes: {v: {driver: cloud}}");
    assert!(load(&deployed).is_err());
    let printed = Request {
        only_printed: true,
        ..deployed
    };
    let warning = load(&printed).unwrap().warnings[0].to_string();
    assert!(warning.contains("`cloud` is not supported"), "{warning}");
}

#[test]
fn files_are_found_as_compose_finds_them() {
    let top = tempfile::tempdir().unwrap();
    let below = top.path().join("a/b");
    fs::create_dir_all(&below).unwrap();
    let found = |env: &[(&str, &str)]| {
        let env = env
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string()));
        let request = Request {
            directory: below.clone(),
            env: env.collect::<BTreeMap<_, _>>(),
            ..Request::default()
        };
        let files = discover(request).unwrap().files;
        let names = files.iter().map(|file| match file {
            Source::File(path) => path.strip_prefix(&top).unwrap().to_str().unwrap(),
            Source::Stdin(_) | Source::Pipe { .. } => "-",
        });
        names.collect::<Vec<_>>().join(" ")
    };
    let add = |name: &str, text: &str| fs::write(top.path().join(name), text).unwrap();
    add("docker-compose.yaml", "");
    add("docker-compose.yml", "");
    assert_eq!(found(&[]), "docker-compose.yml");
    add("compose.yaml", "");
    add("compose.override.yaml", "");
    assert_eq!(found(&[]), "compose.yaml compose.override.yaml");
    add("a/compose.yml", "");
    assert_eq!(found(&[]), "a/compose.yml");
    std::os::unix::fs::symlink("missing", below.join("compose.yml")).unwrap();
    assert_eq!(found(&[]), "a/b/compose.yml");
    add("a/b/.env", "COMPOSE_FILE=x.yml:y.yml");
    assert_eq!(found(&[]), "a/b/x.yml a/b/y.yml");
    assert_eq!(
        found(&[("COMPOSE_DISABLE_ENV_FILE", "1")]),
        "a/b/compose.yml"
    );
    add("a/b/test.env", "COMPOSE_FILE=test.yml");
    assert_eq!(found(&[("COMPOSE_ENV_FILES", "test.env")]), "a/b/test.yml");
    let env = [("COMPOSE_FILE", "1;2"), ("COMPOSE_PATH_SEPARATOR", ";")];
    assert_eq!(found(&env), "a/b/1 a/b/2");
}
