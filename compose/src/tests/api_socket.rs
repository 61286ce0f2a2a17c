//! `use_api_socket`.

use std::collections::BTreeMap;
use std::fs;

use model::StackSpec;

use crate::{Request, Source, load};

/// Loads a service with further `keys`, for a caller who has this `config.json`.
fn stack(keys: &str, config: Option<&str>) -> StackSpec {
    let home = tempfile::tempdir().unwrap();
    if let Some(config) = config {
        fs::create_dir(home.path().join(".docker")).unwrap();
        fs::write(home.path().join(".docker/config.json"), config).unwrap();
    }

    let file = format!("services: {{ci: {{image: ci, use_api_socket: true, {keys}}}}}");
    let request = Request {
        stack: "shop".to_owned(),
        files: vec![Source::Stdin(file)],
        env: BTreeMap::from([("HOME".to_owned(), home.path().display().to_string())]),
        directory: home.path().to_owned(),
        ..Request::default()
    };
    load(&request).unwrap().stack
}

const CONFIG: &str = r#"{"auths": {"example.org": {"auth": "YTpi"}}, "currentContext": "x"}"#;

#[test]
fn a_container_gets_the_socket_and_only_the_logins() {
    let stack = stack("", Some(CONFIG));
    let container = &stack.services[0].task.container;

    assert_eq!(container.mounts[0].source, spec::API_SOCKET);
    assert_eq!(
        container.env,
        [
            "DOCKER_HOST=unix:///var/run/docker.sock",
            "DOCKER_CONFIG=/run/secrets/docker"
        ]
    );
    assert_eq!(container.secrets[0].source, stack.secrets[0].name);
    assert_eq!(
        stack.secrets[0].data,
        r#"{"auths":{"example.org":{"auth":"YTpi"}}}"#
    );
}

#[test]
fn a_service_with_its_own_config_gets_no_logins() {
    let own = stack(
        "environment: [DOCKER_CONFIG=/own, DOCKER_HOST=tcp://a]",
        Some(CONFIG),
    );
    assert_eq!(own.services[0].task.container.env.len(), 2);
    assert!(own.secrets.is_empty());

    assert!(stack("", None).secrets.is_empty());
}
