use compose::{Request, Source};
use spec::mode::Sharing;

use super::*;

/// A project `shop` whose service `web` has these further keys, in flow style.
fn project(keys: &str) -> Project {
    let text = format!(
        "services:\n  db: {{image: db}}\n  web: {{image: web, {keys}}}\n\
         volumes: {{data: {{}}}}\nsecrets: {{key: {{environment: KEY}}}}\n"
    );
    let request = Request {
        stack: "shop".to_owned(),
        files: vec![Source::Stdin(text)],
        env: [("KEY".to_owned(), "secret".to_owned())].into(),
        directory: "/shop".into(),
        ..Request::default()
    };
    let loaded = compose::load_project(&request);
    loaded.unwrap_or_else(|error| panic!("{error}")).0
}

fn replica(keys: &str, number: u64) -> RunSpec {
    let project = project(keys);
    let template = Template {
        has_tag_moved: false,
        mounted_images: BTreeMap::new(),
        project: &project,
        service: &project.services[1],
        directory: Path::new("/files"),
        salt: String::new(),
        owners: project.services[1]
            .shares()
            .map(|share| (share.clone(), "1d".to_owned()))
            .collect(),
        image_id: "sha256:1".to_owned(),
    };
    template.replica(number).expect("a container")
}

#[test]
fn a_replica_has_the_names_and_labels_of_docker_compose() {
    let spec = replica("depends_on: [db], secrets: [key], cpu_shares: 512", 2);
    assert_eq!(spec.name.as_deref(), Some("shop-web-2"));
    let network = "name=shop_default,alias=web,alias=shop-web-2";
    assert_eq!(spec.networks, [network.parse().unwrap()]);
    let container = &spec.container;
    assert_eq!(container.labels[labels::NUMBER], "2");
    assert_eq!(
        container.labels[labels::DEPENDS_ON],
        "db:service_started:false"
    );
    assert!(!container.labels.contains_key(model::STACK_LABEL));
    assert_eq!(container.mounts[0].target, Path::new("/run/secrets/key"));
    assert_eq!(container.resources.cpu_shares, "512".parse().ok());
}

#[test]
fn namespaces_and_volumes_of_services_are_those_of_their_containers() {
    let spec = replica(
        "network_mode: 'service:db', pid: 'service:db', volumes_from: ['db:ro']",
        1,
    );
    assert_eq!(spec.networks, [NetworkAttach::Container("1d".to_owned())]);
    assert_eq!(spec.container.pid.0, Sharing::Container("1d".to_owned()));
    assert_eq!(spec.volumes_from, ["1d:ro".parse().unwrap()]);
    assert_eq!(
        spec.container.labels[labels::DEPENDS_ON],
        "db:service_started:true"
    );
}

#[test]
fn a_hook_inherits_what_it_does_not_set_but_gets_no_requests() {
    let spec = replica(
        "user: '1000', umask: 0027, environment: {A: a, B: b}, cap_add: [NET_ADMIN], \
        labels: {traefik.enable: 'true', team: x}, networks: {default: {aliases: [www]}}, \
        pre_start: [{command: migrate, environment: [B=c], cap_add: [SYS_TIME], secrets: [key]}]",
        1,
    );
    let [hook] = &spec.pre_start[..] else {
        panic!("{:?}", spec.pre_start);
    };

    let container = &hook.container;
    assert_eq!(container.command, ["migrate"]);
    assert_eq!(container.user.as_deref(), Some("1000"));
    assert_eq!(container.umask, Some(0o27));
    assert_eq!(container.env, ["A=a", "B=c"]);
    assert_eq!(container.cap_add.len(), 2);
    assert!(container.labels.contains_key("team"));
    assert!(!container.labels.contains_key("traefik.enable"));
    assert_eq!(container.mounts[0].target, Path::new("/run/secrets/key"));
    assert!(spec.container.mounts.is_empty());

    let network = "name=shop_default,alias=web-pre-start";
    assert_eq!(hook.networks, [network.parse().unwrap()]);
}

#[test]
fn the_hash_changes_only_with_what_needs_a_new_container() {
    let hash = |keys| replica(keys, 1).container.labels[labels::HASH].clone();
    for (keys, changes) in [
        ("depends_on: [db]", false),
        ("scale: 3", false),
        ("deploy: {update_config: {order: stop-first}}", false),
        ("restart: 'no'", false),
        ("restart: always", true),
        ("environment: {A: ''}", true),
        ("labels: {a: ''}", true),
        ("entrypoint: []", true),
        ("mem_limit: 64m", true),
        ("secrets: [key]", true),
        ("ports: ['80']", true),
        ("container_name: other", true),
    ] {
        assert_eq!(hash(keys) != hash(""), changes, "{keys}");
    }
}

#[test]
fn named_services_bring_their_dependencies() {
    let project = project("links: ['db:database']");
    let names = |name: &str, dependencies| -> Result<Vec<String>> {
        let chosen = select(&project, &[name.to_owned()], dependencies)?;
        Ok(chosen.iter().map(|service| service.name.clone()).collect())
    };
    assert_eq!(names("web", true).unwrap(), ["db", "web"]);
    assert_eq!(names("web", false).unwrap(), ["web"]);
    let error = names("wbe", true).unwrap_err().to_string();
    assert_eq!(error, "no such service: wbe; the project has db, web");
}

#[test]
fn an_image_is_built_after_those_that_it_uses() {
    let project = project("build: {additional_contexts: {base: 'service:db'}}");
    let order = build_order(&project, &[&project.services[1]]).unwrap();
    let names: Vec<&str> = order.iter().map(|service| &*service.name).collect();
    assert_eq!(names, ["db", "web"]);
}
