use model::{
    CommandLine, FileKind, FileReference, Network, NetworkAttachment, PortSpec, PublishMode,
    ReplicatedJob, ServiceMode, ServiceSpec, SpreadPreference,
};
use serde_json::{Value, json};

use super::{read, read_update, show, unknown_labels};
use crate::names::Names;

fn names() -> Names {
    let mut network = Network {
        id: "n1".to_owned(),
        ..Network::default()
    };
    network.spec.name = "blog_default".to_owned();
    let file = |kind, id: &str, name: &str| (kind, id.to_owned(), name.to_owned());
    Names {
        networks: vec![network],
        files: vec![
            file(FileKind::Secret, "s1", "password"),
            file(FileKind::Config, "c1", "settings"),
        ],
    }
}

/// A spec with every field that is supported.
fn complete() -> Value {
    serde_json::from_str(include_str!("complete.json")).unwrap()
}

#[test]
fn a_client_reads_back_what_it_has_created() {
    let spec = read(complete(), &names()).unwrap();
    assert_eq!(show(&spec, &names()), complete());
    assert_eq!(read_update(complete(), &spec, &names()), Ok(spec));
}

#[test]
fn an_object_that_was_left_out_is_not_shown_until_it_changes() {
    let written = json!({"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "web"}}});
    let mut spec = read(written, &names()).unwrap();
    let shown = show(&spec, &names());
    for pointer in [
        "/EndpointSpec",
        "/TaskTemplate/Placement",
        "/TaskTemplate/Resources",
    ] {
        assert_eq!(shown.pointer(pointer), None, "{pointer}");
    }
    spec.task.placement.max_replicas_per_node = 2;
    assert_eq!(
        show(&spec, &names())["TaskTemplate"]["Placement"]["MaxReplicas"],
        2
    );
}

#[test]
fn a_default_that_was_spelled_out_is_read_back_until_it_changes() {
    let task = json!({"ContainerSpec": {"Init": false}, "RestartPolicy": {"Delay": 5}, "LogDriver": {"Name": "local"}, "Resources": {"Limits": {}}});
    let mut spec = read(json!({ "TaskTemplate": task }), &names()).unwrap();
    let shown = |spec: &ServiceSpec| show(spec, &names())["TaskTemplate"].take();
    for path in [
        "/ContainerSpec/Init",
        "/RestartPolicy/Delay",
        "/LogDriver",
        "/Resources",
    ] {
        assert_eq!(shown(&spec).pointer(path), task.pointer(path));
    }
    spec.task.container.init = true;
    assert_eq!(shown(&spec)["ContainerSpec"]["Init"], true);
}

#[test]
fn fields_and_labels_become_settings() {
    let spec = read(complete(), &names()).unwrap();
    let container = &spec.task.container;
    container.config(&spec.task.resources).unwrap();
    assert_eq!(container.healthcheck.as_ref().unwrap().interval_ms, 1500);
    assert_eq!(container.extra_hosts, ["db:10.1.1.1", "six:fd00::1"]);
    assert_eq!(container.secrets[0].source, "password");
    assert_eq!(container.memory_swap_bytes, 96 << 20);
    assert_eq!(spec.task.networks[0].network, "blog_default");
    let waits_for: Vec<&str> = spec
        .depends_on
        .iter()
        .map(|dependency| dependency.service.as_str())
        .collect();
    assert_eq!(waits_for, ["blog/db", "proxy"]);
    assert_eq!(spec.endpoint.ports[0].mode(), PublishMode::Http);
    assert_eq!(
        spec.labels.keys().collect::<Vec<_>>(),
        ["com.docker.stack.namespace"]
    );

    let mistyped = read(json!({ "Labels": { "mini.canry": "" } }), &names()).unwrap();
    assert!(unknown_labels(&mistyped)[0].starts_with("label mini.canry has no effect"));
}

/// A service of `minictl` with settings that Docker's form lacks.
fn ours() -> ServiceSpec {
    let mut spec = ServiceSpec {
        name: "job".to_owned(),
        mode: Some(ServiceMode::ReplicatedJob(ReplicatedJob {
            completions: 3,
            concurrent: 0,
        })),
        ..ServiceSpec::default()
    };
    spec.endpoint.addresses = [("blog_default".to_owned(), "10.0.0.9".to_owned())].into();
    spec.endpoint.ports.push(PortSpec {
        target: 80,
        published: 8080,
        host_ip: "127.0.0.1".to_owned(),
        ..PortSpec::default()
    });
    spec.task.networks.push(NetworkAttachment {
        network: "n1".to_owned(),
        aliases: Vec::new(),
        ..Default::default()
    });
    spec.task.placement.preferences.push(SpreadPreference {
        over: "node.labels.zone".to_owned(),
        max_skew: 1,
    });
    let container = &mut spec.task.container;
    container.entrypoint = Some(CommandLine::default());
    container.privileged = true;
    container.shm_bytes = 1 << 30;
    container.devices = vec!["/dev/fuse".to_owned()];
    container.ulimits = vec!["core=unlimited".to_owned()];
    container.extra_hosts = vec!["db=[fd00::1]".to_owned()];
    container.security_opt = vec!["apparmor=strict".to_owned()];
    container.secrets.push(FileReference {
        source: "password".to_owned(),
        ..FileReference::default()
    });
    spec
}

#[test]
fn an_update_changes_only_what_the_client_has_changed() {
    let mut sent = show(&ours(), &names());
    assert_eq!(read_update(sent.clone(), &ours(), &names()), Ok(ours()));

    let ports = sent["EndpointSpec"]["Ports"].as_array_mut().unwrap();
    ports.insert(0, json!({ "TargetPort": 81 }));
    sent["TaskTemplate"]["ContainerSpec"]["Privileges"] = json!({ "NoNewPrivileges": true });
    let mut expected = ours();
    let added = PortSpec {
        target: 81,
        ..PortSpec::default()
    };
    expected.endpoint.ports.insert(0, added);
    let options = &mut expected.task.container.security_opt;
    options.insert(0, "no-new-privileges".to_owned());
    assert_eq!(read_update(sent, &ours(), &names()), Ok(expected));
}

#[test]
fn errors_name_the_field() {
    let task = |task: Value| json!({ "TaskTemplate": task });
    let container = |container: Value| task(json!({ "ContainerSpec": container }));
    let table = [
        (json!({ "Mode": { "Global": {}, "GlobalJob": {} } }), "Mode"),
        (
            json!({ "Mode": { "Replicated": { "Replicas": -1 } } }),
            "Replicas: -1",
        ),
        (
            json!({ "UpdateConfig": { "Order": "x" } }),
            "UpdateConfig.Order",
        ),
        (
            json!({ "Labels": { "mini.canary": "for=x" } }),
            "label mini.canary",
        ),
        (json!({ "Labels": { "mini.http-ports": "80" } }), "port 80"),
        (task(json!({ "Runtime": "plugin" })), "Runtime"),
        (
            task(json!({ "LogDriver": { "Name": "gelf" } })),
            "log driver \"gelf\"",
        ),
        (
            task(json!({ "LogDriver": { "Options": { "tag": "x" } } })),
            "option tag",
        ),
        (container(json!({ "Isolation": "hyperv" })), "Isolation"),
        (container(json!({ "Hosts": ["db"] })), "Hosts"),
        (
            container(json!({ "Mounts": [{ "Type": "cluster" }] })),
            "Type cluster",
        ),
        (
            container(json!({ "Secrets": [{ "SecretID": "s1" }] })),
            "File is missing",
        ),
    ];
    for (spec, expected) in table {
        let error = read(spec, &names()).unwrap_err();
        assert!(error.message.contains(expected), "{error}");
    }
}

#[test]
fn fields_are_read_in_any_letter_case() {
    let lower = json!({"name": "w", "Mode": {"replicated": {"replicas": 3}}, "taskTemplate": {"containerSpec": {"image": "i", "readonly": true}}});
    let shown = show(&read(lower, &names()).unwrap(), &names());
    assert_eq!(shown["Mode"]["Replicated"]["Replicas"], 3);
    assert_eq!(shown["TaskTemplate"]["ContainerSpec"]["ReadOnly"], true);
}
