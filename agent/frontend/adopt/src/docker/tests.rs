//! The two recorded answers are described in `host/tests.rs` and `swarm/tests.rs`.

use std::path::Path;

use serde_json::{Value, json};

use super::container::Change;
use super::daemon::VolumeList;
use super::{Container, ServiceSpec, SwarmService};
use crate::json::{self, entry};

fn container() -> Value {
    serde_json::from_str(include_str!("../host/inspect.json")).unwrap()
}

fn service() -> Value {
    serde_json::from_str(include_str!("../swarm/service.json")).unwrap()
}

#[test]
fn unusual_values_of_a_container_are_read_and_kept() {
    for (path, value) in [
        ("State/Status", json!("hibernating")),
        ("State/Health", json!({"Status": "unsure", "Log": [null]})),
        ("HostConfig/BlkioWeight", json!(u64::MAX)),
        ("HostConfig/Mounts", json!([null, {"Type": "future"}])),
        ("HostConfig/RestartPolicy/Name", json!("sometimes")),
        ("Config/Labels", Value::Null),
        ("NetworkSettings/Ports", json!({"80/tcp": null})),
        ("Future", json!({"Field": null})),
    ] {
        let mut answer = container();
        *entry(&mut answer, path) = value;
        let container: Container = json::read(&answer).expect(path);
        assert_eq!(container.pid(), Some(314), "{path}");
        assert_eq!(json!(container), answer, "{path}");
    }
}

#[test]
fn unusual_values_of_a_service_are_read_and_kept() {
    for (path, value) in [
        ("RollbackConfig/FailureAction", json!("rollback")),
        ("Mode/Replicated/Replicas", json!(u64::MAX)),
        ("TaskTemplate/Placement/MaxReplicas", json!(u64::MAX)),
        ("TaskTemplate/ContainerSpec/Secrets", json!([null])),
        ("TaskTemplate/RestartPolicy/Condition", json!("")),
    ] {
        let mut answer = service();
        *entry(&mut answer["Spec"], path) = value;
        let service: SwarmService = json::read(&answer).expect(path);
        assert_eq!(*service.spec.json(), answer["Spec"], "{path}");
    }
}

#[test]
fn null_is_an_empty_list_and_a_plugin_may_report_any_status() {
    assert!(json::parse::<Vec<Change>>("null").unwrap().is_empty());
    let volume = json!({"Name": "v", "Driver": "s3", "Labels": null, "Status": {"size": 1}});
    let list: VolumeList = json::read(&json!({"Volumes": [volume]})).unwrap();
    assert_eq!(list.volumes[0].driver, "s3");
}

#[test]
fn an_error_names_the_field() {
    let mut answer = container();
    answer["State"]["Running"] = json!("yes");
    let error = json::read::<Container>(&answer).err().unwrap().to_string();
    assert!(error.contains("State.Running: invalid type"), "{error}");
}

#[test]
fn a_changed_spec_has_the_same_in_its_json_and_in_its_view() {
    let service: SwarmService = json::read(&service()).unwrap();
    let mut changed = service.spec_with_actual_ports();
    changed.set_label("a.b/c", "d");
    changed.set_image("app:2".into());
    changed.mount_volume("other", Path::new("/data/"), true);
    changed.add_constraint("node.id==a".into());
    changed.add_constraint("node.id==a".into());
    changed.remove_ports();
    changed.scale_to_zero();
    changed.force_update();
    assert_eq!(changed.json()["TaskTemplate"]["ForceUpdate"], 1);
    let read_again: ServiceSpec = json::read(changed.json()).unwrap();
    for spec in [changed, read_again] {
        let sources: Vec<_> = spec.mounts().map(|mount| mount.source()).collect();
        assert_eq!(sources, [Some("other")]);
        assert_eq!(spec.label("a.b/c"), Some("d"));
        assert_eq!(spec.image(), "app:2");
        assert_eq!(spec.constraints(), ["node.id==a"]);
        assert!(spec.ports().is_empty());
        assert_eq!(spec.replicas(), Some(0));
    }
}
