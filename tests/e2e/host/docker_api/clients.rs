//! Docker's own clients, unmodified.

use tests::docker_socket::{DockerSocket, client};
use tests::{Running, eventually};

#[test]
fn the_docker_command_runs_containers() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let ran = socket.docker(format!(
        "run --rm {image} sh -c 'echo out; echo err >&2; exit 7'"
    ));
    assert_eq!(ran.code(7).prints("out").stderr, "err\n");
    socket
        .docker(format!("run --rm {image} absent"))
        .refused(127, &["absent"]);
    socket
        .docker(format!("run --rm {image} notexec"))
        .refused(126, &["notexec"]);
    socket
        .docker(format!("run --rm --link a:b {image}"))
        .refused(125, &["no such container"]);
    let mut piped = socket.spawn(format!("run --rm -i {image} wc -c"));
    piped.write(&"x".repeat(300_000));
    piped.wait().ok().prints("300000");

    let options = "-m 64m --cpus 0.5 --cap-drop ALL --ulimit nofile=99 --tmpfs /run -u alice -e A=1 -l tier=front";
    socket
        .docker(format!("run -d --name web {options} {image} sleep 600"))
        .ok();
    socket
        .docker("exec web sh -c 'echo $A $(whoami) $(ulimit -n)'")
        .ok()
        .prints("1 alice 99");
    socket.docker("exec web false").code(1);
    socket
        .docker("ps -f label=tier --format {{.Names}}:{{.State}}")
        .ok()
        .prints("web:running");
    socket
        .docker("inspect -f '{{.HostConfig.Memory}} {{.HostConfig.CapDrop}}' web")
        .ok()
        .prints("67108864 [ALL]");
    socket.docker("rm web").refused(1, &["running"]);

    let docker = client("docker");
    for command in [format!("run --rm -it {image}"), "exec -it web".to_owned()] {
        let script = "stty size; read line; echo got $line; exit 5";
        let line = format!(
            "stty rows 40 cols 132; {} {command} sh -c '{script}'",
            docker.display()
        );
        let mut terminal = socket.command("/usr/bin/script");
        terminal.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        let mut running = Running::start(terminal);
        eventually("the size is shown", || {
            running.stdout().contains("40 132").then_some(())
        });
        running.write("this\n");
        eventually("it exits", || running.has_ended().then_some(()));
        running.wait().code(5).has("got this");
    }
    socket.docker("rm -f web").ok();
}

#[test]
fn compose_gates_recreates_and_survives_a_new_server() {
    let mut host = tests::host!();
    let image = host.busybox();
    let write = |version: u32| {
        let file = format!(
            "\
name: shop
services:
  db:
    image: {image}
    command: sh -c 'echo stock >/tmp/index.html; exec httpd -f -h /tmp'
    healthcheck: {{ test: fetch 127.0.0.1 80 /, interval: 200ms, retries: 300 }}
    stop_signal: SIGKILL
  web:
    image: {image}
    command: sh -c 'fetch db 80 / >>/data/seen; echo ready; exec sleep 600'
    environment: {{ VERSION: {version} }}
    volumes: [/data]
    depends_on: {{ db: {{ condition: service_healthy }} }}
    stop_signal: SIGKILL
"
        );
        host.write_file("compose.yaml", file);
    };
    write(1);
    let socket = DockerSocket::start(&host);
    socket.compose("up -d --wait").ok();
    host.wait_for_log("shop-web-1", "ready");
    let db = host.inspect("shop-db-1", "/State/Pid");

    drop(socket);
    let socket = DockerSocket::start(&host);
    write(2);
    socket.compose("up -d --wait").ok();
    host.wait_for_log("shop-web-1", "ready");
    assert_eq!(host.inspect("shop-db-1", "/State/Pid"), db);
    // The new container has the anonymous volume of the old one.
    let seen = socket.compose("exec -T web sh -c 'echo $VERSION $(grep -c stock /data/seen)'");
    seen.ok().prints("2 2");

    // So has the container with which minictl takes the project over.
    let file = host.path("compose.yaml");
    let ours = |words: &str| host.minictl(format!("compose -f {} {words}", file.display()));
    let taken = ours("up -d --wait").ok();
    assert!(!taken.stderr.contains("warning"), "{taken}");
    host.wait_for_log("shop-web-1", "ready");
    ours("exec -T web grep -c stock /data/seen")
        .ok()
        .prints("3");
    ours("down -v").ok();
    host.minictl("volume ls -q").ok().prints("");
}

#[test]
fn the_output_of_inspect_creates_the_same_container() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    socket.docker(format!("run -d --name one --network none --ipc shareable -e UNSET --annotation a=b --init {image} sleep 600")).ok();
    socket
        .docker("exec -u nosuch one true")
        .refused(126, &["nosuch"]);
    socket
        .docker("top one aux")
        .ok()
        .has("%MEM")
        .has("sleep 600");
    let settings = |name: &str| {
        let mut shown = socket.get(&format!("/containers/{name}/json")).json();
        shown["HostConfig"]["CgroupPath"].take();
        shown["Config"]["HostConfig"] = shown["HostConfig"].take();
        shown["Config"].take()
    };
    let mut one = settings("one");
    for given in [
        r#""IpcMode":"shareable""#,
        r#""UNSET""#,
        r#""Annotations":{"a":"b"}"#,
    ] {
        assert!(one.to_string().contains(given), "{given}: {one}");
    }
    socket.post("/containers/create?name=two", &one).is(201);
    assert_eq!(settings("two"), one);
    one["HostConfig"]["PidMode"] = "container:nosuch".into();
    socket
        .post("/containers/create", &one)
        .refused(400, "nosuch");
    let mac = "02:00:00:00:00:07";
    socket.docker("network create front").ok();
    socket.docker(format!("create --name three {image}")).ok();
    let request = serde_json::json!({"Container": "three", "EndpointConfig": {"MacAddress": mac}});
    socket.post("/networks/front/connect", &request).is(200);
    assert_eq!(
        host.inspect("three", "/NetworkSettings/Networks/front/MacAddress"),
        mac
    );
    socket.docker("rm -f one two three").ok();
    socket.docker("network rm front").ok();
}

#[test]
fn all_tags_of_a_repository_are_pulled() {
    let mut host = tests::host!();
    for tag in ["1", "2"] {
        host.registry()
            .push("app", tag, &tests::image::Image::busybox());
    }
    let socket = DockerSocket::start(&host);
    socket.docker("pull -a 127.0.0.1:5000/app").ok();
    socket
        .docker("image inspect 127.0.0.1:5000/app:1 127.0.0.1:5000/app:2")
        .ok();
}
