//! Logs, attach and exec: their formats, half-closed connections, and clients that go away.

use std::fs;
use std::io::Write;
use std::os::unix::net::UnixStream;

use serde_json::{Value, json};
use tests::docker_socket::{DockerSocket, Reply};
use tests::eventually;

use super::{act, create, remove};

const UPGRADE: [&str; 2] = ["Connection: Upgrade", "Upgrade: tcp"];
const RAW: Option<&str> = Some("application/vnd.docker.raw-stream");
const MULTIPLEXED: Option<&str> = Some("application/vnd.docker.multiplexed-stream");

fn attach(socket: &DockerSocket, name: &str, stdin: bool) -> Reply {
    let path = format!("/containers/{name}/attach?stream=1&stdout=1&stderr=1&stdin={stdin}");
    socket.request("POST", &path, &UPGRADE, b"").is(101)
}

/// Creates an exec in `box`, and returns its path.
#[track_caller]
fn exec(socket: &DockerSocket, command: &[&str], mut options: Value) -> String {
    options["Cmd"] = json!(command);
    (options["AttachStdout"], options["AttachStderr"]) = (json!(true), json!(true));
    let created = socket.post("/containers/box/exec", &options).is(201).json();
    format!("/exec/{}", created["Id"].as_str().unwrap())
}

#[test]
fn logs_count_lines_and_keep_streams_apart() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let script = "until [ -e /go ]; do sleep 0.1; done; seq 20000; printf '%40000s\\nend\\n' x";
    create(
        &socket,
        &image,
        "box",
        &format!("echo oops >&2; {script}"),
        json!({}),
    );
    act(&socket, "box/start", 204);
    host.wait_for_log("box", "oops");
    let logs = |query: &str| socket.get(&format!("/containers/box/logs?{query}"));
    let followed = logs("follow=1&stdout=1&stderr=1");
    assert_eq!(followed.header("Content-Type"), MULTIPLEXED);
    host.minictl("exec -d box touch /go").ok();
    let [stdout, stderr] = followed.streams();
    assert_eq!(
        (stdout.lines().count(), stderr.as_str()),
        (20_002, "oops\n")
    );

    assert_eq!(
        logs("stdout=1&tail=2").streams()[0],
        format!("{:>40000}\nend\n", "x")
    );
    let [none, stamped] = logs("stderr=1&timestamps=1&tail=all").streams();
    assert_eq!(
        (none.len(), stamped.len()),
        (0, "2026-01-02T03:04:05.000000000Z oops\n".len())
    );
    logs("follow=1").refused(400, "stdout");
    let old = socket.get("/v1.41/containers/box/logs?stderr=1");
    assert_eq!(old.header("Content-Type"), RAW);
    assert_eq!(old.streams()[1], "oops\n");
    remove(&socket, "box");
}

#[test]
fn the_end_of_the_input_of_attach_means_what_it_does_in_docker() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let run = |options: Value, stdin: bool, script: &str| {
        create(&socket, &image, "box", script, options);
        let mut attached = attach(&socket, "box", stdin);
        attached.send_all("abc\n");
        act(&socket, "box/start", 204);
        attached
    };
    let once = run(
        json!({ "OpenStdin": true, "StdinOnce": true }),
        true,
        "cat; echo end >&2",
    );
    assert_eq!(once.streams(), ["abc\n", "end\n"]);
    remove(&socket, "box");
    assert_eq!(run(json!({}), false, "echo end").streams()[0], "end\n");
    remove(&socket, "box");

    // The stream ends, and the container's input stays open for the next client.
    for options in [
        json!({ "OpenStdin": true }),
        json!({ "OpenStdin": true, "StdinOnce": true, "Tty": true }),
    ] {
        run(options, true, "while read line; do echo got $line; done").bytes();
        host.wait_for_log("box", "got abc");
        attach(&socket, "box", true).send_all("more\n");
        host.wait_for_log("box", "got more");
        remove(&socket, "box");
    }
    let absent = socket.request("POST", "/containers/zz/attach", &UPGRADE, b"");
    assert_eq!(absent.is(404).text().trim(), "No such container: zz");
}

#[test]
fn exec_reports_output_and_exit_codes() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    create(&socket, &image, "box", "sleep 600", json!({}));
    socket
        .post("/containers/box/exec", &json!({ "Cmd": ["ls"] }))
        .refused(409, "not running");
    act(&socket, "box/resize?h=1&w=1", 409);
    act(&socket, "box/start", 204);
    act(&socket, "box/resize?h=tall&w=1", 400);
    let start = |path: &str, headers: &[&str], body: Value| {
        socket.request(
            "POST",
            &format!("{path}/start"),
            headers,
            body.to_string().as_bytes(),
        )
    };
    let state = |path: &str| socket.get(&format!("{path}/json")).is(200).json();

    // Without an upgrade, the connection still goes both ways.
    let cat = exec(
        &socket,
        &["sh", "-c", "cat; echo end >&2; exit 4"],
        json!({ "AttachStdin": true }),
    );
    let mut reply = start(&cat, &[], json!({})).is(200);
    assert_eq!(reply.header("Content-Type"), RAW);
    reply.send_all("abc\n");
    assert_eq!(reply.streams(), ["abc\n", "end\n"]);
    assert_eq!(state(&cat)["ExitCode"], 4);
    start(&cat, &[], json!({})).refused(409, "has already run");
    start("/exec/zz", &UPGRADE, json!({})).refused(404, "{\"message\":");

    let absent = exec(&socket, &["absent"], json!({}));
    assert!(start(&absent, &UPGRADE, json!({})).is(101).streams()[0].contains("absent"));
    assert_eq!(state(&absent)["ExitCode"], 127);
    let detached = |path: &str| start(path, &[], json!({ "Detach": true }));
    detached(&exec(&socket, &["absent"], json!({}))).refused(400, "absent");
    let fails = exec(&socket, &["false"], json!({}));
    assert_eq!(detached(&fails).is(200).text(), "");
    eventually("the exit code is known", || {
        (state(&fails)["ExitCode"] == 1).then_some(())
    });

    let script =
        "stty size; until [ \"$(stty size)\" = '5 6' ]; do sleep 0.1; done; touch /resized; cat";
    let options = json!({ "Tty": true, "AttachStdin": true, "ConsoleSize": [30, 100] });
    let terminal = exec(&socket, &["sh", "-c", script], options);
    let mut reply = start(&terminal, &UPGRADE, json!({ "Tty": true })).is(101);
    assert!(reply.chunk().unwrap().starts_with(b"30 100"));
    socket
        .post(&format!("{terminal}/resize?h=5&w=6"), &Value::Null)
        .is(200);
    eventually("the size arrives", || {
        (host.minictl("exec box ls /resized").code == 0).then_some(())
    });
    reply.send_all("");
    reply.bytes();
    assert_eq!(state(&terminal)["Running"], true);
    remove(&socket, "box");
}

#[test]
fn clients_that_go_away_leave_nothing() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    create(&socket, &image, "unstarted", "true", json!({}));
    create(&socket, &image, "box", "sleep 600", json!({}));
    act(&socket, "box/start", 204);
    let count = |what: &str| {
        fs::read_dir(format!("/proc/{}/{what}", socket.server.pid()))
            .unwrap()
            .count()
    };
    let follow = || {
        let paths = [
            "/events",
            "/containers/box/logs?follow=1&stdout=1",
            "/containers/box/stats",
        ];
        let mut replies: Vec<Reply> = paths.map(|path| socket.get(path).is(200)).into();
        replies.push(socket.post("/containers/box/wait", &Value::Null).is(200));
        replies.push(attach(&socket, "unstarted", false));
        replies
    };
    let kept = follow();
    let before = count("fd");

    // More than the 128 inotify instances of a user.
    let mut clients: Vec<Reply> = (0..130).flat_map(|_| follow()).collect();
    clients.push(attach(&socket, "box", false));
    clients.push(socket.get("/containers/box/export").is(200));
    let cat = exec(&socket, &["cat"], json!({ "AttachStdin": true }));
    clients.push(socket.post(&format!("{cat}/start"), &json!({})).is(200));
    let mut unfinished = UnixStream::connect(socket.path()).unwrap();
    let head = "PUT /containers/box/archive?path=/tmp HTTP/1.1\r\nContent-Length: 9999\r\n\r\nabc";
    unfinished.write_all(head.as_bytes()).unwrap();
    assert!(count("task") < 200, "followers have threads");
    drop((clients, unfinished));
    // The first followers may not have opened all their files when they were counted.
    eventually("all descriptors are closed", || {
        (count("fd") <= before + 4).then_some(())
    });

    drop(kept);
    remove(&socket, "box");
    remove(&socket, "unstarted");
}
