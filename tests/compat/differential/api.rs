//! Sends the same random requests to our Docker API and to dockerd, and compares the status of each
//! response and the objects that exist afterwards.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use serde_json::{Value, json};
use tests::docker_socket::{DockerSocket, Reply};
use tests::random::Random;

use crate::engine::Engine;

const CALLS_PER_SEED: usize = 40;

/// `$C`, `$N` and `$V` stand for one of two containers, networks and volumes.
const CALLS: &str = r#"POST /containers/create?name=$C {}
POST /containers/create?name=$C {"Binds": ["$V:/v"], "NetworkMode": "none"}
POST /containers/create?name=$C {"Mounts": [{"Type": "volume", "Target": "/own"}]}
POST /containers/create?name=$C {"VolumesFrom": ["$C"]}
POST /containers/$C/start
POST /containers/$C/start
POST /containers/$C/stop
POST /containers/$C/restart
POST /containers/$C/kill
POST /containers/$C/pause
POST /containers/$C/unpause
POST /containers/$C/rename?name=$C
POST /containers/$C/update {"CpuShares": 512}
POST /containers/$C/exec {"Cmd": ["true"]}
GET /containers/$C/top
GET /containers/$C/logs?stdout=1
HEAD /containers/$C/archive?path=/.dockerenv
DELETE /containers/$C
DELETE /containers/$C?force=1&v=1
POST /containers/prune
POST /networks/create {"Name": "$N"}
POST /networks/$N/connect {"Container": "$C"}
POST /networks/$N/disconnect {"Container": "$C"}
DELETE /networks/$N
POST /networks/prune
POST /volumes/create {"Name": "$V"}
POST /volumes/create {}
DELETE /volumes/$V
DELETE /volumes/$V?force=1
POST /volumes/prune
POST /volumes/prune?filters={"all":["1"]}"#;

/// What docs/reference/docker-api.md lists: a part of the request, our status, and Docker's.
const INTENDED: &[(&str, u16, u16)] = &[("DELETE /networks", 409, 403), ("/connect", 404, 200)];

/// Returns whether all differences were intended.
pub(crate) fn compare(engines: &mut [Engine; 2], seeds: Range<u64>) -> bool {
    let mut calls = 0;
    let mut successes = 0;
    let mut failed = Vec::new();
    for seed in seeds.clone() {
        engines.iter_mut().for_each(Engine::reset);
        let server = DockerSocket::start(engines[0].host());
        let sockets = [
            server.path(),
            &engines[1].daemon.as_ref().expect("dockerd").socket(),
        ];
        let mut random = Random::new(seed);
        let mut history = String::new();
        for _ in 0..CALLS_PER_SEED {
            let call = generate(&mut random);
            let [ours, theirs] = sockets.map(|socket| send(socket, &call).status);
            history += &format!("{ours}/{theirs} {call}\n");
            (calls, successes) = (calls + 1, successes + usize::from(ours < 300));
            // Docker answers many mistakes of a client with 500.
            let is_alike = ours == theirs || ours >= 400 && theirs == 500;
            let is_intended = INTENDED
                .iter()
                .any(|row| call.contains(row.0) && (row.1, row.2) == (ours, theirs));
            if is_intended && ours.min(theirs) < 300 {
                break;
            }
            let [here, there] = sockets.map(objects);
            if !(is_alike || is_intended) || here != there {
                println!("seed {seed}: differs\n{history}mini: {here:?}\nDocker: {there:?}\n");
                failed.push(seed);
                break;
            }
        }
    }
    println!(
        "{} sequences, {calls} requests ({successes} succeeded), unexplained: {failed:?}",
        seeds.count()
    );
    failed.is_empty()
}

fn generate(random: &mut Random) -> String {
    let mut call = (*random.one_of(&CALLS.lines().collect::<Vec<_>>())).to_owned();
    for (variable, name) in [
        ("$C", "container"),
        ("$C", "container"),
        ("$N", "network"),
        ("$V", "volume"),
    ] {
        call = call.replacen(variable, &format!("{name}{}", random.one_of(&[1, 1, 2])), 1);
    }
    call
}

fn send(socket: &Path, call: &str) -> Reply {
    let mut parts = call.splitn(3, ' ');
    let [method, path, mut body] = [(); 3].map(|()| parts.next().unwrap_or_default().to_owned());
    if path.starts_with("/containers/create") {
        let options: Value = body.parse().expect("JSON");
        body = json!({"Image": "127.0.0.1:5000/plain", "Cmd": ["sleep", "999"], "StopSignal": "SIGKILL", "HostConfig": options}).to_string();
    }
    let path = format!("/v1.45{}", path.replace('"', "%22"));
    Reply::to(
        socket,
        &method,
        &path,
        &["Content-Type: application/json"],
        body.as_bytes(),
    )
}

fn objects(socket: &Path) -> Vec<String> {
    let get = |path: &str| send(socket, &format!("GET {path}")).json();
    let items = |list: Value| list.as_array().cloned().unwrap_or_default().into_iter();
    let containers = items(get("/containers/json?all=1")).map(|listed| {
        // Docker's list lags behind.
        let container = get(&format!(
            "/containers/{}/json",
            listed["Id"].as_str().expect("an ID")
        ));
        let networks: BTreeSet<_> = container["NetworkSettings"]["Networks"]
            .as_object()
            .into_iter()
            .flat_map(|object| object.keys())
            .collect();
        format!(
            "{} {} {networks:?}",
            container["Name"], container["State"]["Status"]
        )
        .replace('"', "")
    });
    let others = items(get("/networks")).chain(items(get("/volumes")["Volumes"].take()));
    let others = others.map(|other| {
        other["Name"]
            .as_str()
            .filter(|name| name.len() < 64)
            .unwrap_or("anonymous")
            .to_owned()
    });
    let mut all: Vec<_> = containers.chain(others).collect();
    all.sort();
    all
}
