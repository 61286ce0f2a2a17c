//! `service.json` is a service of `docker stack deploy`, from dockerd 26.1.5.

use serde_json::{Value, json};

use super::compose::ComposeFile;
use super::node::{Inventory, Observed};
use super::plan::{Node, Survey};
use super::written::copy_tar;
use crate::docker::{SERVICE_ID_LABEL, SwarmService};
use crate::files::Files;
use crate::json::read;
use crate::volumes::Volume;

/// Returns the real service, which wants a task on each of `nodes`.
fn service(nodes: &str, change: fn(&mut Value)) -> Value {
    let mut service: Value = serde_json::from_str(include_str!("service.json")).unwrap();
    service["ServiceStatus"]["DesiredTasks"] = json!(nodes.len());
    change(&mut service["Spec"]);
    service
}

/// The nodes a, b and c all have the volumes, and those in `nodes` have a task.
fn survey(nodes: &str, change: fn(&mut Value)) -> Survey {
    let service: SwarmService = read(&service(nodes, change)).unwrap();
    let mut survey = Survey::default();
    let network_id = service.spec.networks().next().unwrap().network_id();
    let network = read(&json!({"Name": "shared", "Driver": "overlay"})).unwrap();
    survey.networks.insert(network_id.into(), network);
    for name in ["a", "b", "c"] {
        let in_mini = json!({"ID": format!("new-{name}"), "Status": {"State": "ready"}});
        let mut node = Node {
            name: name.into(),
            in_swarm: read(&json!({"ID": format!("old-{name}")})).unwrap(),
            in_mini: Some(read(&in_mini).unwrap()),
            inventory: Inventory::default(),
        };
        node.inventory.docker.root = "/var/lib/docker".into();
        let mounts = [("shop_data", "/data"), ("f00d", "/image")].map(|(name, target)| {
            node.inventory.volumes.insert(
                name.into(),
                Volume {
                    name: name.into(),
                    driver: "local".into(),
                    ..Volume::default()
                },
            );
            json!({"Type": "volume", "Name": name, "Destination": target, "RW": true})
        });
        let mut task = json!({"Id": name, "Image": "sha256:1234", "Mounts": mounts});
        task["Config"]["Labels"][SERVICE_ID_LABEL] = json!(service.id);
        if nodes.contains(name) {
            node.inventory.containers.push(Observed {
                inspect: read(&task).unwrap(),
                files: Files::default(),
            });
        }
        survey.nodes.push(node);
    }
    survey.services.push(service);
    survey
}

#[test]
#[rustfmt::skip]
fn tasks_find_their_data_again_or_the_plan_says_why_not() {
    let check = |nodes, change, expected: &[&str]| {
        let plan = survey(nodes, change).plans(false).remove(0);
        let text = format!("{}{}", plan.report, plan.group.files["shop"]);
        for part in expected {
            assert!(text.contains(part), "{part}\n{text}");
        }
    };
    check("b", |_| {}, &[
        "node.hostname==b", "shop_data on b: 0B", "f00d on b: 0B", "shop_data on a, c: not in use",
        r#""source":"f00d""#, "A=$$1", "B={{.Task.Slot}}", "cluster.local/adopted/app:1234",
    ]);
    check("ab", |_| {}, &["node.hostname!=c", "--accept volumes: the tasks of shop_db start with other"]);
    check("", |_| {}, &["--accept volumes: volume shop_data on a, b, c"]);
    check("", |spec| spec["Mode"] = json!({"GlobalJob": {}}), &["not run again", "profiles:"]);
    check("a", |spec| spec["Mode"] = json!({"GlobalJob": {}}), &["can't move: shop_db is a running job"]);
    check("a", |spec| spec["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.id==old-a"]), &["node.id==new-a"]);
    check("ab", |spec| spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"] = json!("v{{.Task.Slot}}"), &["can't move: new tasks"]);
}

#[test]
fn volumes_that_mini_has_kept_are_not_used_again() {
    let anonymous = |service| model::anonymous_volume(service, 2, "/image");
    for (volume, is_refused) in [
        ("shop_data".to_owned(), true),
        (anonymous("shop_db"), true),
        (anonymous("shop_web"), false),
    ] {
        let mut survey = survey("ab", |_| {});
        let refusal = format!("already has the volume {volume} on c");
        survey.nodes[2].inventory.volumes_in_mini.insert(volume);
        let report = survey.plans(false).remove(0).report.to_string();
        assert_eq!(report.contains(&refusal), is_refused, "{report}");
    }
}

#[test]
fn a_global_service_between_two_crashes_is_refused() {
    let mut survey = survey("", |spec| spec["Mode"] = json!({"Global": {}}));
    survey.restarting.insert(survey.services[0].id.clone());
    let report = survey.plans(false).remove(0).report.to_string();
    assert!(report.contains("lacks tasks"), "{report}");
}

#[test]
fn a_swarm_that_keeps_no_stopped_task_may_lose_files() {
    for (limit, is_named) in [(-1, false), (0, true), (1, true), (2, false)] {
        let mut survey = survey("a", |_| {});
        survey.task_history = Some(limit);
        let report = survey.plans(false).remove(0).report.to_string();
        assert_eq!(report.contains("--accept files"), is_named, "{report}");
    }
}

#[test]
fn an_archive_that_breaks_off_is_an_error() {
    let archive = [vec![7; 3 << 20], vec![0; 1024]].concat();
    let mut copy = Vec::new();
    copy_tar(&archive[..], &mut copy).unwrap();
    assert!(copy == archive);
    for length in [0, 1 << 20, archive.len() - 512] {
        assert!(copy_tar(&archive[..length], &mut copy).is_err(), "{length}");
    }
}

#[test]
#[rustfmt::skip]
fn only_services_that_can_run_twice_move_without_a_pause() {
    let overlaps = |stop_first, change: fn(&mut Value, &mut Value)| {
        let mut survey = survey("a", |_| {});
        let mut service = service("a", |_| {});
        let observed = &mut survey.nodes[0].inventory.containers[0];
        let mut task = json!(observed.inspect);
        task["Mounts"] = json!([{"Type": "bind", "Source": "/srv", "RW": false}]);
        change(&mut service["Endpoint"]["Ports"], &mut task);
        observed.inspect = read(&task).unwrap();
        survey.services[0] = read(&service).unwrap();
        survey.plans(stop_first)[0].group.overlaps()
    };
    assert!(overlaps(false, |_, _| {}));
    assert!(!overlaps(true, |_, _| {}));
    assert!(!overlaps(false, |ports, _| *ports = json!([])));
    assert!(!overlaps(false, |ports, _| *ports = json!([ports[0], {"Protocol": "sctp", "PublishedPort": 9}])));
    assert!(!overlaps(false, |ports, _| ports[0]["PublishMode"] = json!("host")));
    assert!(!overlaps(false, |_, task| task["Mounts"][0]["RW"] = json!(true)));
    assert!(!overlaps(false, |_, task| task["HostConfig"]["NetworkMode"] = json!("host")));
}

#[test]
fn each_field_is_translated_or_named() {
    let spec = include_str!("../../../docker-objects/src/spec/complete.json");
    let mut file = ComposeFile::default();
    let mut left = file.add_service("web", &serde_json::from_str(spec).unwrap());
    left.sort();
    left.dedup();
    let expected = [
        "ContainerSpec.Mounts.TmpfsOptions.Options",
        "ContainerSpec.Privileges.AppArmor.Mode",
        "ContainerSpec.Privileges.SELinuxContext.Disable",
        "ContainerSpec.Privileges.Seccomp.Mode",
        "Resources.SwapBytes",
    ];
    assert_eq!(
        left,
        expected.map(|field| format!("Spec.TaskTemplate.{field}"))
    );
    let text = file.to_yaml();
    for part in [
        "parallelism: 0\n",
        "cpus: 0.5\n",
        "interval: \"1500ms\"",
        "six:fd00::1",
        "\"0400\"",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}
