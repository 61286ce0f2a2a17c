//! How names in a file map to names in the cluster.

use super::deploy;

#[test]
fn services_are_found_by_the_names_that_others_call_them() {
    let (stack, warnings) = deploy(
        "services:
  web: {image: web, links: [db, 'db:database'], networks: [front, back]}
  db: {image: db, container_name: my-db, networks: {back: {ipv4_address: 10.5.0.7}, far: }}
  cache: {image: cache, container_name: db, networks: [back]}
networks: {front: , back: {ipam: {config: [{subnet: 10.5.0.0/24}]}}, far: }
",
    );
    let aliases = |service: usize| {
        let networks = stack.services[service].task.networks.iter();
        let shown = networks.map(|on| format!("{}: {}", on.network, on.aliases.join(" ")));
        shown.collect::<Vec<_>>()
    };
    assert_eq!(aliases(0), ["s_back: cache"], "the name is another's");
    assert_eq!(aliases(1), ["s_back: db database my-db", "s_far: db my-db"]);
    assert_eq!(aliases(2), ["s_back: web", "s_front: web"]);
    let addresses = &stack.services[1].endpoint.addresses;
    assert_eq!(addresses["s_back"], "10.5.0.7");
    assert_eq!(warnings, [""; 0]);
    assert_eq!(stack.services[2].depends_on[0].service, "s/db");
}

#[test]
fn volumes_are_what_their_options_say() {
    let (stack, warnings) = deploy(
        "services:
  web: {image: web, volumes: [share:/share, 'bound:/bound']}
volumes:
  share: {driver: local, driver_opts: {type: nfs, o: 'addr=nas,rw', device: ':/export'}}
  bound: {driver_opts: {type: none, o: bind, device: ./data}}
",
    );
    assert_eq!(warnings, [""; 0]);
    let mounts = &stack.services[0].task.container.mounts;
    let options = |index: usize| {
        let options = mounts[index].driver_options.iter();
        let shown = options.map(|(name, value)| format!("{name}={value}"));
        shown.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(options(0), "device=:/export o=addr=nas,rw type=nfs");
    assert_eq!(options(1), "device=/project/data o=bind type=none");
}

#[test]
fn labels_name_secrets_as_the_file_does() {
    let certificate = |content: &str| {
        let text = format!(
            "services:
  web:
    image: web
    ports: [{{target: 80, published: 443, mode: http}}]
    deploy: {{labels: {{mini.http.tls.certificate: site, mini.http.tls.key: key}}}}
secrets:
  site: {{content: {content}}}
  key: {{external: true, name: vault}}
"
        );
        let (stack, _) = deploy(&text);
        let labels = &stack.services[0].labels;
        assert_eq!(labels["mini.http.tls.key"], "vault");
        let name = labels["mini.http.tls.certificate"].clone();
        let made: Vec<&str> = stack
            .secrets
            .iter()
            .map(|secret| secret.name.as_str())
            .collect();
        assert_eq!(
            made,
            [name.as_str()],
            "it is made though no container has it"
        );
        name
    };
    assert_eq!(certificate("hello"), "s_site-2cf24dba5f");
    assert_ne!(certificate("renewed"), certificate("hello"));
}
