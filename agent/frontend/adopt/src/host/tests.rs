//! `inspect.json` is from dockerd 26.1.5, after these commands:
//!
//! ```text
//! docker run -d --init --name web --entrypoint '' --restart always -e UNSET -p 80 \
//!     -p 127.0.0.1:53:53/udp \
//!     --network front --network-alias www -v data:/data --mount type=volume,dst=/anonymous/ \
//!     -v /etc/os-release:/etc/x/release:ro --tmpfs /t app:1 sleep 999
//! docker network connect back web; docker update --pids-limit 50 web
//! ```

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::plan::{Observed, Survey};
use super::request;
use crate::docker::Container;
use crate::files::{Files, MountedImage};
use crate::json::{entry, read};
use crate::object::Kind;
use crate::volumes::Volume;

/// Returns the real container, with the values at some paths replaced.
fn web(changes: &Value) -> Value {
    let mut inspect: Value = serde_json::from_str(include_str!("inspect.json")).unwrap();
    for (path, value) in changes.as_object().unwrap() {
        *entry(&mut inspect, path) = value.clone();
    }
    inspect
}

/// Returns the real container under another name, without mounts and on the default network.
fn plain(name: &str, changes: &Value) -> Value {
    let mut all = json!({"Name": format!("/{name}"), "Id": format!("id-{name}"), "Mounts": []});
    all["NetworkSettings/Networks"] = json!({"bridge": {}});
    for (path, value) in changes.as_object().unwrap() {
        all[path] = value.clone();
    }
    web(&all)
}

fn survey(containers: &[Value]) -> Survey {
    let mut survey = Survey::default();
    survey.docker.root = "/var/lib/docker".into();
    for name in ["front", "back"] {
        let network = read(&json!({"Name": name, "Driver": "bridge"})).unwrap();
        survey.networks.insert(name.into(), network);
    }
    for inspect in containers {
        let inspect: Container = read(inspect).unwrap();
        for name in inspect.mounts().iter().filter_map(|mount| mount.name()) {
            survey.volumes.insert(
                name.into(),
                Volume {
                    name: name.into(),
                    driver: "local".into(),
                    ..Volume::default()
                },
            );
        }
        survey.containers.push(Observed {
            inspect,
            files: Files::default(),
            listens: BTreeSet::new(),
            tag: None,
        });
    }
    survey
}

fn bind(source: &str, is_writable: bool) -> Value {
    json!({"Mounts": [{"Type": "bind", "Source": source, "Destination": "/x", "RW": is_writable}]})
}

#[test]
#[rustfmt::skip]
fn the_request_has_what_runs() {
    let none = json!({});
    let real = web(&json!({}));
    let shared = json!({"HostConfig/NetworkMode": "container:1234"});
    for (changes, pointer, expected) in [
        (&none, "/Entrypoint", json!([""])),
        (&none, "/Image", real["Image"].clone()),
        (&none, "/Hostname", json!("845b188c4396")),
        (&none, "/HostConfig/PidsLimit", json!(50)),
        (&none, "/HostConfig/Mounts/1/ReadOnly", json!(true)),
        (&none, "/HostConfig/Mounts/2/Source", real["Mounts"][2]["Name"].clone()),
        (&none, "/HostConfig/Mounts/3/Source", real["Mounts"][3]["Name"].clone()),
        (&none, "/HostConfig/NetworkMode", json!("front")),
        (&none, "/NetworkingConfig/EndpointsConfig/front/Aliases", json!(["www"])),
        (&none, "/NetworkingConfig/EndpointsConfig/back/Aliases", json!([])),
        (&none, "/HostConfig/PortBindings/80~1tcp", json!([{"HostPort": "32769"}])),
        (&none, "/HostConfig/PortBindings/53~1udp/0/HostIp", json!("127.0.0.1")),
        (&json!({"State/Running": false}), "/HostConfig/PortBindings/80~1tcp/0/HostPort", json!("")),
        (&shared, "/Hostname", Value::Null),
        (&shared, "/HostConfig/NetworkMode", json!("container:owner")),
        (&json!({"HostConfig/Links": ["/db:/web/alias"]}), "/HostConfig/Links", json!(["db:alias"])),
        (&json!({"Config/Labels/com.docker.compose.project": "of-image"}), "/Labels", json!({})),
    ] {
        let request = request::of(&read(&web(changes)).unwrap(), |_| "owner".into());
        assert_eq!(request.pointer(pointer), Some(&expected), "{pointer} with {changes}");
    }
}

#[test]
#[rustfmt::skip]
fn containers_that_share_something_move_together() {
    let volume = json!({"Mounts": [{"Type": "volume", "Name": "v", "Destination": "/v", "RW": false}]});
    let network = json!({"NetworkSettings/Networks": {"back": {}}});
    let image = json!({"Config/Labels/com.docker.compose.project": "shop"});
    let mut project = image.clone();
    project["Config/Labels/com.docker.compose.config-hash"] = json!("1");
    for (a, b, count) in [
        (&json!({}), &json!({}), 2),
        (&volume, &volume, 1),
        (&network, &network, 1),
        (&project, &project, 1),
        (&project, &image, 2),
        (&bind("/srv/a", true), &bind("/srv", false), 1),
        (&bind("/srv/a", true), &bind("/srv/ab", true), 2),
        (&bind("/srv/a", true), &bind("/", false), 2),
        (&bind("/srv", false), &bind("/srv", false), 2),
        (&json!({"HostConfig/Links": ["/b:/a/db"]}), &json!({}), 1),
        (&json!({"HostConfig/PidMode": "container:id-b"}), &json!({}), 1),
    ] {
        assert_eq!(survey(&[plain("a", a), plain("b", b)]).plans(false).len(), count, "{a} {b}");
    }
}

#[test]
fn a_mounted_image_moves_as_it_was_asked_for() {
    let asked = json!({"Type": "image", "Source": "tools:2", "Target": "/m", "ImageOptions": {"Subpath": "bin"}});
    let actual = json!({"Type": "image", "Name": "tools:2", "Source": "/var/lib/docker/rootfs/x", "Destination": "/m"});
    let changes = json!({"HostConfig/Mounts": [asked], "Mounts": [actual]});
    let mut survey = survey(&[plain("a", &changes)]);

    let report = survey.plans(false).remove(0).report.to_string();
    assert!(report.contains("Docker no longer has"), "{report}");

    let image = MountedImage {
        id: "sha256:aa".into(),
        bytes: 1,
        is_newer: false,
    };
    survey.containers[0].files.mounted_images = [("tools:2".into(), image)].into();
    let plan = survey.plans(false).remove(0);
    assert!(plan.report.obstacles.is_empty(), "{}", plan.report);

    let member = &plan.group.members[0];
    assert_eq!(member.mounted_images["tools:2"], "sha256:aa");
    let expected = "type=image,src=tools:2,dst=/m,image-subpath=bin";
    let expected = spec::mount::MountSpec::parse_mount(expected, None).unwrap();
    assert_eq!(member.spec.container.mounts[0], expected);
}

#[test]
fn only_servers_without_data_run_twice() {
    for (changes, stop_first, overlaps) in [
        (bind("/srv", false), false, true),
        (bind("/srv", false), true, false),
        (bind("/srv", true), false, false),
        (json!({"NetworkSettings/Ports": {}}), false, false),
        (json!({"HostConfig/PidMode": "host"}), false, false),
    ] {
        let plans = survey(&[plain("a", &changes)]).plans(stop_first);
        assert_eq!(plans[0].group.overlaps, overlaps, "{changes}");
    }
}

#[test]
#[rustfmt::skip]
fn losses_are_named() {
    let check = |changes: Value, change: fn(&mut Survey), expected: &str| {
        let mut survey = survey(&[web(&changes)]);
        let diff = "/etc /etc/x /etc/x/release /image /t /anonymous /data /sbin /sbin/docker-init";
        survey.containers[0].files.changes = diff.split(' ').map(Into::into).collect();
        change(&mut survey);
        let report = survey.plans(false).remove(0).report;
        assert!(report.to_string().contains(expected), "{expected}\n{report}");
        assert_eq!(expected.is_empty(), report.losses.is_empty() && report.obstacles.is_empty(), "{report}");
    };
    let fixed = "NetworkSettings/Networks/back/IPAMConfig/IPv4Address";
    for (changes, expected) in [
        (json!({}), ""),
        (json!({"HostConfig/AutoRemove": true}), "--accept rm: web"),
        (json!({"HostConfig/Future": 1}), "--accept options: web: HostConfig.Future"),
        (json!({"HostConfig/Links": ["/db:/web/my-db"]}), "--accept options: web loses the variables MY_DB_*"),
        (json!({fixed: "10.1.1.1", "State/Running": false}), "--accept addresses: web loses its fixed address 10.1.1.1 in"),
        (bind("/var/run/docker.sock", false), "--accept socket: web"),
        (bind("/var/lib/docker/volumes", true), "can't move: web can write to Docker's"),
        (bind("/var/lib", false), "--accept socket: web"),
        (json!({"HostConfig/LogConfig/Type": "gelf"}), "can't move: web: HostConfig.LogConfig"),
        (json!({"State/Status": "paused"}), "can't move: web is paused"),
    ] {
        check(changes, |_| {}, expected);
    }
    fn data(survey: &mut Survey) -> &mut Volume { survey.volumes.get_mut("data").unwrap() }
    check(json!({}), |survey| survey.containers[0].files.changes.push("/tmp/db".into()), "volumes: /tmp/db (see");
    check(json!({}), |survey| survey.containers[0].files.changes.push("/run/secrets/pw".into()), "volumes: /run/secrets/pw (see");
    check(json!({}), |survey| survey.containers[0].files.changes.push("/run/app/token".into()), "volumes: /run/app/token (see");
    check(json!({}), |survey| survey.containers[0].files.changes.push("/run/nginx.pid".into()), "");
    check(json!({}), |survey| survey.containers[0].files.changes.push("/run/postgresql/.s.PGSQL.5432".into()), "");
    check(json!({}), |survey| data(survey).driver = "s3".into(), "can't move: volume data");
    check(json!({}), |survey| data(survey).options = [("type".into(), "nfs".into())].into(), "--accept volumes");
    check(json!({}), |survey| data(survey).is_taken = true, "already has the volume data");
    check(json!({}), |survey| data(survey).options = [("device".into(), "/var/lib/docker/volumes/a".into())].into(), "leads to Docker's own");
    check(json!({}), |survey| survey.taken = [Kind::Network.named("back")].into(), "already has the network");
    check(json!({}), |survey| survey.taken = [Kind::Container.named("web")].into(), "already has the container");
}
