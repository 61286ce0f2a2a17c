//! `minictl` and `docker` show the same objects, and filter them alike.

use serde_json::{Value, json};
use tests::cluster_registry::BUSYBOX;
use tests::docker_socket::DockerSocket;

use crate::services::kit::cluster;

/// The type of an object, the command that lists it, columns, and filters. The test adds `id`.
const LISTS: &[[&str; 4]] = &[
    [
        "service",
        "service ls",
        "ID Name Mode Replicas",
        "name=w name=eb label=a label=a=c label=mini.rebalance mode=replicated mode=global runtime=container",
    ],
    [
        "task",
        "service ps web",
        "ID Name Node DesiredState",
        "name=web.1 name=web.1. name=eb node=node1 desired-state=running desired-state=shutdown runtime=container",
    ],
    [
        "node",
        "node ls",
        "Hostname Status Availability ManagerStatus",
        "name=node name=ode label=disk=ssd node.label=disk=ssd role=manager role=worker membership=accepted membership=pending",
    ],
    ["secret", "secret ls", "ID Name Labels", FILE_FILTERS],
    ["config", "config ls", "ID Name Labels", FILE_FILTERS],
    [
        "network",
        "network ls",
        "ID Name Driver Scope IPv6 Internal Labels",
        "name=ack name=^b label=a=b label=c scope=swarm scope=local driver=overlay type=builtin type=custom dangling=true dangling=0",
    ],
    [
        "volume",
        "volume ls",
        "Name Driver Scope Mountpoint Labels",
        "name=^da name=ed label=a=b label=com.docker.volume.anonymous driver=local driver=nfs dangling=true dangling=false",
    ],
    [
        "image",
        "image ls",
        "Repository Tag Size",
        "reference=copy reference=c*:2 reference=none label=a=b label=c dangling=true dangling=false before=copy:1 since=copy:1 until=1",
    ],
    [
        "container",
        "container ls -a",
        "ID Names State Ports Networks",
        "name=^pl label=a=b status=running status=created exited=0 health=none ancestor=copy:1 network=own volume=data before=idle since=plain expose=80 publish=8081 is-task=true is-task=false",
    ],
];
const FILE_FILTERS: &str = "name=k name=ey names=k names=key label=a=b label=c";

#[testkit::settings(tier = release)]
#[test]
fn minictl_shows_what_docker_shows() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let socket = DockerSocket::on_node(&cluster, "node1", &[]);
    let minictl = |words: &str| cluster.on("node1", words);
    let file = json!({ "Name": "key", "Labels": { "a": "b" }, "Data": "eA==" });
    socket.post("/secrets/create", &file).is(201);
    socket.post("/configs/create", &file).is(201);
    minictl("node update --label-add disk=ssd node1").ok();
    minictl("network create -d overlay --label a=b back").ok();
    let create = format!(
        "service create -q --name web --init --label a=b --rebalance --network back -p 8080:80 \
         --secret key --config key --ulimit nofile=1024:2048 --add-host db:10.0.0.5 \
         --update-monitor 100ms {BUSYBOX} sleep 1000"
    );
    minictl(&create).ok();
    minictl("network create --label a=b own").ok();
    minictl("network create --internal unused").ok();
    minictl("volume create --label a=b unused").ok();
    for name in ["160c", "3a53", "03a", "0f"] {
        minictl(&format!("volume create {name}")).ok();
    }
    let options = "--name plain --init --label a=b --network own -v data:/data -v /more -p 8081:80";
    minictl(&format!("run -d {options} {BUSYBOX} sleep 1000")).ok();
    minictl("commit -c 'LABEL a=b' plain copy:1").ok();
    minictl("tag copy:1 copy:2").ok();
    minictl("create --name idle copy:1 true").ok();

    // Repeats both commands if the object changes between them.
    let both = |words: &str| {
        cluster.eventually(words, || {
            let before = socket.docker(words).ok();
            let ours = minictl(words);
            let is_stable =
                ours.stdout == before.stdout || socket.docker(words).stdout == before.stdout;
            is_stable.then_some((before, ours))
        })
    };
    let mut differences = Vec::new();
    let mut commands = Vec::from([
"service inspect web -f '{{range .Spec.TaskTemplate.ContainerSpec.Ulimits}}{{.Name}}{{end}}'",
"service inspect web -f '{{json .Spec.TaskTemplate.ContainerSpec.Hosts}}'",
"node inspect node1 -f {{.Description.Platform.Architecture}}",
].map(str::to_owned));
    for [kind, list, columns, filters] in LISTS {
        let ids = socket.docker(format!("{list} -q")).ok().lines();
        for id in &ids {
            let (docker, ours) = both(&match *kind {
                "task" => format!("inspect --type task {id}"),
                _ => format!("{kind} inspect {id}"),
            });
            let ours = serde_json::from_str(&ours.stdout).unwrap_or_default();
            compare(kind, &docker.json(), &ours, &mut differences);
        }
        let columns = columns.replace(' ', "}},{{.");
        let list = format!("{list} --format {{{{.{columns}}}}}");
        let mut filters = filters.to_string();
        if !matches!(*kind, "volume" | "image") {
            filters += &format!(" id={} id=none", &ids[0][..6]);
        }
        commands.extend(
            filters
                .split(' ')
                .map(|filter| format!("{list} -f {filter}")),
        );
        commands.push(list);
    }
    for words in commands {
        let (docker, ours) = both(&words);
        // Only later versions of the docker command put IPv6 addresses in brackets.
        if ours.code != 0 || docker.text().replace(":::", "[::]:") != ours.text() {
            differences.push(format!("{words}: docker {docker}, minictl {ours}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    minictl("rm -fv plain idle").ok();
}

#[test]
fn a_whole_id_wins_over_a_name_and_a_new_network_can_be_used_at_once() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let socket = DockerSocket::on_node(&cluster, "node1", &[]);
    let minictl = |words: &str| cluster.on("node1", words).ok().text();
    let docker = |words: &str| socket.docker(words).ok().text();

    for kind in ["secrets", "configs"] {
        let create = |name: &Value| {
            let file = json!({ "Name": name, "Data": "eA==" });
            socket
                .post(&format!("/{kind}/create"), &file)
                .is(201)
                .json()["ID"]
                .take()
        };
        let first = create(&json!("key"));
        assert_ne!(create(&first), first, "{kind}");
    }
    let clients: [&dyn Fn(&str) -> String; 2] = [&minictl, &docker];
    for (run, driver, other_driver) in [
        (clients[0], "bridge", "bridge"),
        (clients[0], "overlay", "bridge"),
        (clients[1], "overlay", "bridge"),
        (clients[1], "overlay", "overlay"),
    ] {
        let id = run(&format!("network create -d {driver} meant"));
        let other = run(&format!("network create -d {other_driver} {id}"));
        run(&format!("network rm {id}"));
        let left = run("network ls --no-trunc --format {{.ID}}");
        assert!(left.contains(&other) && !left.contains(&id), "{left}");
        run(&format!("network rm {other}"));
    }

    minictl(&format!("pull {BUSYBOX}"));
    for (number, run) in clients.into_iter().enumerate() {
        run(&format!(
            "network create -d overlay --attachable new{number}"
        ));
        run(&format!("run --rm --network new{number} {BUSYBOX} true"));
    }
}

/// Adds each value of `docker` that is different in `ours`.
fn compare(path: &str, docker: &Value, ours: &Value, differences: &mut Vec<String>) {
    match (docker, ours) {
        // The API has this former field only for Compose 1.
        _ if path == "image[].ContainerConfig" => {}
        // Templates can count and join an empty list.
        (Value::Null, Value::Array(ours)) if ours.is_empty() => {}
        (Value::Object(fields), _) => {
            for (name, field) in fields {
                compare(&format!("{path}.{name}"), field, &ours[name], differences);
            }
        }
        (Value::Array(items), Value::Array(ours)) if items.len() == ours.len() => {
            for (item, ours) in items.iter().zip(ours) {
                compare(&format!("{path}[]"), item, ours, differences);
            }
        }
        (Value::Number(number), _) if number.as_f64() == ours.as_f64() => {}
        // The docker command prints zero values for some fields that it was not sent.
        (_, Value::Null) if [json!(""), json!(0), json!(false)].contains(docker) => {}
        _ if docker == ours => {}
        _ => differences.push(format!("{path}: docker {docker}, minictl {ours}")),
    }
}
