use serde_json::{Value, json};
use spec::network::NetworkAttach;

use super::*;

fn read(body: Value) -> Result<(RunSpec, Vec<String>)> {
    let body = Fields::new(serde_json::from_value(body).unwrap());
    create(body, &|name| name.replace("4f2a", "shop"))
}

#[test]
fn zero_values_set_nothing() {
    let (spec, warnings) = read(json!({
        "image": "nginx", "Cmd": null, "User": "", "Labels": {}, "Healthcheck": null, "Future": 0,
        "HostConfig": { "Memory": 0, "MemorySwappiness": -1, "Links": null, "Dns": [], "RestartPolicy": { "Name": "" } },
    }))
    .unwrap();
    assert_eq!(spec.container, RunSpec::new("nginx").container);
    assert_eq!((spec.networks, warnings), (Vec::new(), Vec::new()));
}

#[test]
fn the_process_is_read_as_docker_reads_it() {
    let body = json!({ "Cmd": "ls", "Entrypoint": [""], "Env": ["A=1", "HOME"] });
    let container = read(body).unwrap().0.container;
    assert_eq!(container.command, ["ls"]);
    assert_eq!(container.entrypoint, Some(Vec::new()));
    assert_eq!(
        (container.env, container.unset_env),
        (vec!["A=1".into()], vec!["HOME".into()])
    );
}

#[test]
fn networks_come_from_the_mode_and_the_endpoints() {
    fn check(mode: &str, endpoints: Value, expected: &[&str]) {
        let body = json!({ "HostConfig": { "NetworkMode": mode }, "NetworkingConfig": { "EndpointsConfig": endpoints } });
        let expected: Vec<NetworkAttach> =
            expected.iter().map(|text| text.parse().unwrap()).collect();
        assert_eq!(read(body).unwrap().0.networks, expected, "{mode}");
    }
    check("default", json!({ "default": {} }), &["bridge"]);
    check("host", json!({ "host": {} }), &["host"]);
    check("default", json!({ "shop": null }), &["shop"]);
    check(
        "4f2a",
        json!({ "a": {}, "shop": { "Aliases": ["db"] } }),
        &["name=shop,alias=db", "a"],
    );
    check("shop", json!({ "z": { "GwPriority": 1 } }), &["z", "shop"]);
}

#[test]
fn ports_and_mounts_have_several_notations() {
    let (spec, _) = read(json!({
        "Volumes": { "/a": {}, "/d": {} },
        "HostConfig": {
            "PortBindings": { "53/udp": null, "80": [{ "HostPort": "0" }, { "HostIp": "::1", "HostPort": "8080" }] },
            "Binds": ["data:/a:ro"],
            "Mounts": [{ "Type": "bind", "Source": "/srv", "Target": "/b" }],
            "Tmpfs": { "/c": "size=1m" },
        },
    }))
    .unwrap();
    assert_eq!(
        spec.ports,
        ["53/udp", "80", "[::1]:8080:80"].map(|text| text.parse().unwrap())
    );
    let targets = spec
        .container
        .mounts
        .iter()
        .filter_map(|mount| mount.target.to_str());
    assert_eq!(targets.collect::<Vec<_>>(), ["/a", "/b", "/c", "/d"]);
}

#[test]
fn nothing_is_dropped_silently() {
    fn refused(host: Value, words: &str) {
        let error = read(json!({ "HostConfig": host })).unwrap_err();
        assert!(
            error.status == 400 && error.message.contains(words),
            "{error}"
        );
    }
    refused(json!({ "Memory": "1g" }), "HostConfig.Memory: invalid type");
    refused(json!({ "Links": ["db:"] }), "HostConfig.Links: invalid");
    refused(
        json!({ "LogConfig": { "Type": "gelf" } }),
        "LogConfig.Type: invalid log driver \"gelf\"",
    );
    refused(json!({ "Mounts": [{ "Type": "npipe" }] }), "Mounts[0].Type");
    refused(json!({ "MaskedPaths": ["/a"] }), "MaskedPaths");
    let (_, warnings) = read(json!({ "HostConfig": { "KernelMemory": 1 } })).unwrap();
    assert_eq!(warnings, ["HostConfig.KernelMemory has no effect here"]);
}
