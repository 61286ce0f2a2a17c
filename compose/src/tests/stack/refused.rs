//! Known settings that are refused because a service would have other data, reach something else or
//! be less protected than its file says.

use super::request;
use crate::load;

/// The error of one service with these lines, and of what else the file has.
#[track_caller]
fn refused(lines: &str, more: &str, place: &str, part: &str) {
    let text = format!("services:\n  web:\n    image: web\n    {lines}\n{more}\n");
    let error = load(&request(&text)).expect_err(&text);
    assert!(error.message().contains(part), "{text}: {error}");
    let found = error.location().map(|place| place.path.as_str());
    assert_eq!(found, Some(place), "{error}");
}

#[test]
fn keys_that_would_change_what_a_service_has() {
    let of_web = |lines: &str, key: &str, part: &str| {
        refused(lines, "", &format!("services.web.{key}"), part);
    };
    of_web("provider: {type: cloud}", "provider", "name an `image`");
    of_web(
        "volumes: [{type: bind, source: /a, target: /b, read_only: true, bind: {recursive: writable}}]",
        "volumes[0].bind.recursive",
        "read-only too",
    );
    of_web(
        "ports: [{target: 80, published: 80, host_ip: 127.0.0.1, mode: http}]",
        "ports[0].host_ip",
        "on all addresses of the nodes",
    );
    of_web("ports: ['here:80:80']", "ports[0]", "here");
}

#[test]
fn values_that_no_node_could_use() {
    for (lines, key, part) in [
        (
            "cap_add: [CHOWN, NONSENSE]",
            "cap_add[1]",
            "it is not a capability",
        ),
        ("devices: [fuse]", "devices[0]", "invalid device"),
        (
            "security_opt: ['seccomp:']",
            "security_opt[0]",
            "the file is missing",
        ),
        (
            "sysctls: {vm.swappiness: 1}",
            "sysctls.vm.swappiness",
            "it would change the host",
        ),
        ("dns: here", "dns[0]", "not an IP address"),
        ("stop_signal: NOT", "stop_signal", "it is not a signal"),
        ("gpus: some", "gpus", "invalid GPUs"),
        (
            "gpus: [{count: 1, device_ids: ['0']}]",
            "gpus[0]",
            "can't be combined",
        ),
        (
            "deploy: {resources: {reservations: {devices: [{capabilities: [tpu]}]}}}",
            "deploy.resources.reservations.devices[0]",
            "the capability `gpu`",
        ),
    ] {
        refused(lines, "", &format!("services.web.{key}"), part);
    }
}

#[test]
fn objects_that_are_not_what_a_service_means() {
    refused(
        "volumes: [data:/data]",
        "volumes: {data: {driver: rexray}}",
        "volumes.data.driver",
        "volume driver `rexray` is not supported",
    );
    refused(
        "volumes: [data:/data]",
        "volumes: {data: {driver_opts: {type: nfs, o: addr=nas}}}",
        "volumes.data.driver_opts",
        "`device` is missing",
    );
    refused(
        "secrets: [key]",
        "secrets: {key: {file: /key, driver: vault}}",
        "secrets.key.driver",
        "external secret stores are not supported",
    );
    refused(
        "configs: [conf]",
        "configs: {conf: {content: x, template_driver: golang}}",
        "configs.conf.template_driver",
        "templates are not supported",
    );
    refused(
        "links: ['db:cache']",
        "  db: {image: db}\n  cache: {image: cache}",
        "services.web.links[0]",
        "`cache` is already the name of another service",
    );
    refused(
        "links: ['bd:database']",
        "  db: {image: db}",
        "services.web.links[0]",
        "service `bd` does not exist",
    );
}

#[test]
fn unused_objects_are_accepted() {
    let text = "services: {web: {image: web}}
volumes: {data: {driver: rexray}}
networks: {lan: {driver: macvlan}}
secrets: {key: {file: /key, driver: vault}}
";
    load(&request(text)).expect("nothing of it is used");
}

#[test]
fn sites_that_would_be_less_protected_than_they_say() {
    refused(
        "x-https: {host: a.org}",
        "",
        "services.web.x-https",
        "and `port`",
    );
    for (keys, place, part) in [
        ("allows: x", ".allows", "unknown key"),
        ("allow: []", ".allow", "not an address"),
        ("allow: null", "", "has no value"),
        ("basic-auth: users", ".basic-auth", "the file's `secrets`"),
    ] {
        refused(
            &format!("x-https: {{host: a.org, port: 80, {keys}}}"),
            "",
            &format!("services.web.x-https{place}"),
            part,
        );
    }
}
