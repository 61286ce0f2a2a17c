//! The life of containers, their files, and the shapes of the answers.

use serde_json::{Value, json};
use tests::docker_socket::DockerSocket;
use tests::eventually;

use super::{act, create, remove};

const ENDS_ON_TERM: &str =
    "trap 'exit 3' TERM; trap 'echo reload' HUP; echo ready; while :; do sleep 1 & wait; done";

#[test]
fn answers_have_dockers_shapes() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let request = json!({
        "Image": image, "Cmd": ["sh", "-c", ENDS_ON_TERM], "ExposedPorts": { "81/tcp": {} },
        "HostConfig": { "PortBindings": { "80": [{ "HostIp": "127.0.0.1", "HostPort": "8080" }] } },
    });
    let created = socket
        .post("/containers/create?name=web", &request)
        .is(201)
        .json();
    assert_eq!(created["Warnings"], json!([]));
    socket
        .post("/containers/create?name=web", &request)
        .refused(409, "already in use");
    socket
        .post("/containers/create?name=q", &request)
        .refused(400, "name");
    socket
        .post("/containers/create", &json!({ "Image": "absent" }))
        .refused(404, "No such image");
    socket
        .post("/containers/create", &json!({ "Tty": 1 }))
        .refused(400, "Tty");
    socket
        .get("/containers/absent/json")
        .refused(404, "No such container: absent");

    let inspect = |pointer: &str| {
        let all = socket.get("/containers/web/json").is(200).json();
        all.pointer(pointer).cloned().expect(pointer)
    };
    assert_eq!(
        inspect("/HostConfig/RestartPolicy"),
        json!({ "Name": "no", "MaximumRetryCount": 0 })
    );
    assert_eq!(
        inspect("/HostConfig/LogConfig"),
        json!({ "Type": "json-file", "Config": {} })
    );
    assert_eq!(inspect("/HostConfig/Dns"), Value::Null);
    assert_eq!(inspect("/HostConfig/ShmSize"), 64 << 20);
    assert_eq!(inspect("/HostConfig/NetworkMode"), "bridge");
    assert_eq!(inspect("/NetworkSettings/Ports"), json!({}));

    socket
        .post("/containers/web/start", &json!({ "Binds": [] }))
        .refused(400, "body");
    socket.post("/containers/web/start", &json!({})).is(204);
    act(&socket, "web/start", 304);
    let bindings =
        json!({ "80/tcp": [{ "HostIp": "127.0.0.1", "HostPort": "8080" }], "81/tcp": null });
    assert_eq!(inspect("/NetworkSettings/Ports"), bindings);
    let listed = socket
        .get("/containers/json?limit=-1&size=0&filters=%7B%22name%22:[%22web%22]%7D")
        .json();
    assert_eq!(
        listed[0]["Ports"][1],
        json!({ "IP": "", "PrivatePort": 81, "Type": "tcp" })
    );
    assert_eq!(
        (&listed[0]["Labels"], &listed[0]["Mounts"]),
        (&json!({}), &json!([]))
    );

    let stats = socket
        .get("/containers/web/stats?stream=0&one-shot=1")
        .json();
    assert!(stats["memory_stats"]["usage"].as_u64() > Some(0), "{stats}");
    assert!(stats["networks"]["eth0"]["tx_packets"].is_u64(), "{stats}");
    assert_eq!(stats["precpu_stats"].get("system_cpu_usage"), None);
    assert_eq!(socket.get("/containers/web/top").json()["Titles"][1], "PID");
    let updated = socket.post(
        "/containers/web/update",
        &json!({ "PidsLimit": 50, "Memory": 0 }),
    );
    assert_eq!(updated.is(200).json(), json!({ "Warnings": null }));
    assert_eq!(inspect("/HostConfig/PidsLimit"), 50);
    let refused_by_the_kernel = json!({ "CpusetMems": "63" });
    socket
        .post("/containers/web/update", &refused_by_the_kernel)
        .is(400);

    host.wait_for_log("web", "ready");
    act(&socket, "web/stop", 204);
    act(&socket, "web/stop", 304);
    act(&socket, "web/kill", 409);
    assert_eq!(
        socket.post("/containers/web/wait", &Value::Null).json(),
        json!({ "StatusCode": 3 })
    );
    assert_eq!(socket.get("/containers/json").json(), json!([]));
    remove(&socket, "web");
}

#[test]
fn events_and_waits_follow_a_container() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let wait = |name: &str, condition: &str| {
        let path = format!("/containers/{name}/wait?condition={condition}");
        socket.request("POST", &path, &[], b"").is(200)
    };
    let mut live = socket
        .get("/events?filters=%7B%22event%22:%7B%22die%22:true%7D%7D")
        .is(200);

    create(&socket, &image, "unused", "true", json!({}));
    let removed = wait("unused", "removed");
    remove(&socket, "unused");
    assert_eq!(removed.json(), json!({ "StatusCode": 0 }));

    // A signal that only reloads leaves the restart policy in force.
    let policy = json!({ "HostConfig": { "RestartPolicy": { "Name": "always" } } });
    create(&socket, &image, "web", ENDS_ON_TERM, policy);
    let exit = wait("web", "next-exit");
    act(&socket, "web/start", 204);
    host.wait_for_log("web", "ready");
    act(&socket, "web/kill?signal=HUP", 204);
    host.wait_for_log("web", "reload");
    host.minictl("exec -d web kill 1").ok();
    assert_eq!(exit.json(), json!({ "StatusCode": 3 }));
    let died: Value = serde_json::from_slice(&live.chunk().unwrap()).unwrap();
    assert_eq!(
        (&died["status"], &died["from"]),
        (&json!("die"), &json!(image))
    );
    host.wait_for_status("web", "running");

    act(&socket, "web/pause", 204);
    act(&socket, "web/start", 409);
    let attach = socket.request("POST", "/containers/web/attach?stream=1", &[], b"");
    assert_eq!(
        attach.header("Content-Type"),
        Some("application/vnd.docker.raw-stream")
    );
    attach.refused(409, "paused");
    act(&socket, "web/unpause", 204);
    act(&socket, "web/rename?name=site", 204);
    act(&socket, "site/stop?signal=KILL&t=-1", 204);
    assert_eq!(
        wait("site", "not-running").json(),
        json!({ "StatusCode": 137 })
    );
    remove(&socket, "site");

    let past = [
        "events",
        "--since=1h",
        "--until=-1s",
        "--filter=container=site",
        "--format={{.Action}}",
    ];
    let actions = socket.docker(past).ok().lines();
    assert_eq!(actions, ["rename", "kill", "die", "stop", "destroy"]);
}

#[test]
fn files_are_copied_inside_the_container_only() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let secret = host.write_file("secret", "of the host");
    let script = format!("ln -s {} /tmp/out", secret.display());
    create(&socket, &image, "box", &script, json!({}));
    assert_eq!(socket.get("/containers/box/changes").json(), Value::Null);
    socket.docker("start -a box").ok();

    let stat = |path: &str| {
        let reply = socket.request(
            "HEAD",
            &format!("/containers/box/archive?path={path}"),
            &[],
            b"",
        );
        let encoded = reply.header("X-Docker-Container-Path-Stat").expect(path);
        host.sh(&format!("echo {encoded} | base64 -d")).ok().json()
    };
    assert_eq!(stat("/etc")["mode"], 2_147_484_141_u32);
    let link = stat("/bin/sh");
    assert_eq!(
        (&link["mode"], &link["linkTarget"]),
        (&json!(134_218_239), &json!("/bin/busybox"))
    );
    let names = |path: &str| {
        let bytes = socket
            .get(&format!("/containers/box/{path}"))
            .is(200)
            .bytes();
        let archive = host.write_file("archive.tar", bytes);
        host.sh(&format!("tar tf {}", archive.display()))
            .ok()
            .lines()
    };
    assert!(names("archive?path=/etc").contains(&"etc/passwd".to_owned()));
    assert!(names("archive?path=/etc/.").contains(&"./passwd".to_owned()));
    assert!(names("export").iter().any(|name| name.ends_with("tmp/out")));
    let outside = format!(
        "/containers/box/archive?path=../../../../../../..{}",
        secret.display()
    );
    socket.get(&outside).refused(404, "Could not find the file");
    socket
        .docker("cp -L box:/tmp/out -")
        .refused(1, &["could not find"]);

    let upload = |path: &str| {
        socket.request(
            "PUT",
            &format!("/containers/box/archive?path={path}"),
            &[],
            &[7; 2048],
        )
    };
    upload("/absent").is(404);
    upload("/etc/passwd").is(400);
    upload("/tmp").is(400);
    socket
        .docker(format!("cp {} box:/tmp/copy", secret.display()))
        .ok();
    socket.docker("cp box:/tmp/copy -").ok().has("of the host");
    socket.docker("diff box").ok().has("A /tmp/copy");
    remove(&socket, "box");
}

#[test]
fn a_waiting_client_learns_that_the_monitor_was_killed() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    create(&socket, &image, "web", "sleep 600", json!({}));
    act(&socket, "web/start", 204);
    let exit = socket.post("/containers/web/wait", &Value::Null).is(200);
    let pid = host.inspect("web", "/State/Pid");
    host.sh(&format!("kill -9 $(cut -d' ' -f4 /proc/{pid}/stat)"))
        .ok();
    assert_eq!(exit.json(), json!({ "StatusCode": 137 }));
    eventually("the list shows the exit", || {
        (socket.get("/containers/json?all=1").json()[0]["State"] == "exited").then_some(())
    });
    remove(&socket, "web");
}

#[test]
fn a_container_has_what_its_client_has_asked_for() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let plain = json!({ "Image": image, "Cmd": ["sleep", "1000"] });
    socket
        .post("/containers/create?platform=linux/s390x", &plain)
        .refused(404, "`docker pull --platform linux/s390x");

    let terminal = json!({ "Tty": true, "HostConfig": { "ConsoleSize": [40, 100] } });
    create(&socket, &image, "sized", "stty size", terminal);
    act(&socket, "sized/start", 204);
    host.wait_for_log("sized", "40 100");
    remove(&socket, "sized");

    let with_devices = format!("run --rm --network none -v /dev:/dev:ro {image} ls /dev/null");
    socket.docker(with_devices).ok();

    socket.post("/containers/create?name=db", &plain).is(201);
    act(&socket, "db/start", 204);
    let linked = format!("create --name web --link db:store {image}");
    socket.docker(linked).ok();
    let listed = socket.get("/containers/json").is(200).json();
    assert_eq!(listed[0]["Names"], json!(["/db", "/web/store"]));

    // Watchtower creates a container again with the networks that it has seen.
    let seen = socket.get("/v1.44/containers/db/json").is(200).json();
    remove(&socket, "web");
    remove(&socket, "db");
    let mut again = plain;
    again["NetworkingConfig"] = json!({ "EndpointsConfig": seen["NetworkSettings"]["Networks"] });
    socket
        .post("/v1.44/containers/create?name=db", &again)
        .is(201);
    remove(&socket, "db");
}
