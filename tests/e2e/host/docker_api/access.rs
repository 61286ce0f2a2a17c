//! Who may use the API, and how its server is started and ends.

use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;

use tests::Running;
use tests::accounts::Accounts;
use tests::docker_socket::{DockerSocket, client};
use tests::host::binary;
use tests::wait::eventually;

#[test]
fn the_read_only_socket_changes_nothing_and_gives_no_files() {
    let host = tests::host!();
    let path = host.path("read-only.sock").display().to_string();
    let socket = DockerSocket::start_with(
        &host,
        &[
            "--read-only-socket",
            &path,
            "--group",
            "daemon",
            "--read-only-group",
            "bin",
        ],
    );
    socket.docker("volume create -o type=cifs -o device=//files/data -o o=username=u,password=s3cr3t data").ok();
    for (path, group) in [(socket.path(), 1), (path.as_ref(), 2)] {
        let file = fs::metadata(path).unwrap();
        assert_eq!((file.mode() & 0o777, file.gid()), (0o660, group));
    }
    let look = |line: &str| socket.docker(format!("-H unix://{path} {line}"));
    look("volume ls -q").ok().prints("data");
    socket.docker("volume inspect data").ok().has("s3cr3t");
    for route in ["volumes", "volumes/data", "system/df"] {
        let shown = host.sh(&format!(
            "curl -sSf --unix-socket {path} http://mini/{route}"
        ));
        assert!(!shown.ok().has("cifs").stdout.contains("s3cr3t"), "{route}");
    }
    for line in [
        "volume rm data",
        "cp web:/etc/shadow -",
        "export web",
        "save web",
        "swarm unlock-key",
    ] {
        look(line).refused(1, &["read-only"]);
    }
    for line in [
        r#"POST /volumes/create: 201"#,
        r#"DELETE /volumes/data: 403"#,
        r#"GET /swarm/unlockkey: 403"#,
    ] {
        eventually("the log says who has asked", || {
            let log = socket.server.stderr().replace("/v1.45", "");
            log.lines()
                .any(|entry| entry.contains("uid 0 (pid ") && entry.ends_with(line))
                .then_some(())
        });
    }
}

#[test]
fn tcp_answers_only_clients_with_a_certificate() {
    let host = tests::host!();
    let directory = host.directory().display();
    host.sh(&format!(
        r#"cd {directory}
        new() {{ name=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name -keyout $name.key -out $name.pem "$@"; }}
        signed() {{ new $1 -CA $2.pem -CAkey $2.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1; }}
        new ca; new other; signed server ca; signed ada ca; signed eve other"#
    ))
    .ok();
    let server = binary("mini-docker-api").display().to_string();
    host.sh(&format!("{server} --tcp 127.0.0.1:2376"))
        .refused(2, &["--tlscacert"]);
    let options = format!(
        "--tcp 127.0.0.1:2376 --tlscacert {directory}/ca.pem --tlscert {directory}/server.pem --tlskey {directory}/server.key"
    );
    let socket = DockerSocket::start_with(&host, &options.split(' ').collect::<Vec<_>>());
    socket.get("/_ping").is(200);
    let remote = format!("-H tcp://127.0.0.1:2376 --tlsverify --tlscacert {directory}/ca.pem");
    let as_user =
        |name| format!("{remote} --tlscert {directory}/{name}.pem --tlskey {directory}/{name}.key");
    for stranger in ["-H tcp://127.0.0.1:2376", &remote, &as_user("eve")] {
        socket
            .docker(format!("{stranger} volume create stolen"))
            .code(1);
    }
    let connect = |_| std::net::TcpStream::connect("127.0.0.1:2376").unwrap();
    let silent = host
        .namespaces()
        .enter(|| (0..200).map(connect).collect::<Vec<_>>());
    socket
        .docker(format!("{} volume create data", as_user("ada")))
        .ok();
    // Strangers are closed to make room, and don't each use up their time.
    assert!(socket.server.stderr().matches("timed out").count() <= 64);
    drop(silent);
    socket.docker("volume ls -q").ok().prints("data");
    eventually("the log names the client", || {
        socket.server.stderr().contains("CN=ada").then_some(())
    });
}

#[test]
fn a_server_that_systemd_starts_ends_when_it_is_idle() {
    let host = tests::host!();
    let path = host.path("activated.sock");
    let mut activate = host.command("systemd-socket-activate");
    activate.args([
        "-E",
        "MINI_DATA_ROOT",
        "-E",
        "MINI_RUN_ROOT",
        "-E",
        "MINI_CGROUP_PARENT",
        "-l",
    ]);
    activate.arg(&path).arg(binary("minictl"));
    activate.args(["docker-socket", "--", "--idle-timeout", "2s"]);
    let server = Running::start(activate);
    let open = eventually("the socket listens", || UnixStream::connect(&path).ok());
    let docker = client("docker").display().to_string();
    host.sh(&format!(
        "{docker} -H unix://{} volume create data",
        path.display()
    ))
    .ok();
    drop(open);
    server.wait().ok();
    assert!(path.exists(), "the socket is systemd's");
    host.minictl("volume rm data").ok();
}

#[test]
fn the_server_of_minid_ends_with_it() {
    let host = tests::host!();
    let path = host.path("minid-docker.sock");
    let mut minid = host.command(binary("minid"));
    minid.arg("--docker-socket").arg(&path);
    let minid = Running::start(minid);
    eventually("the socket listens", || UnixStream::connect(&path).ok());
    let docker = client("docker").display().to_string();
    let root = host.sh(&format!(
        "{docker} -H unix://{} info -f {{{{.DockerRootDir}}}}",
        path.display()
    ));
    root.ok().prints(&host.data_root().display().to_string());
    minid.kill9();
    eventually("the socket is removed", || (!path.exists()).then_some(()));
}

#[test]
fn use_api_socket_mounts_the_socket_that_is_served() {
    let mut host = tests::host!();
    let busybox = host.busybox();
    let file = format!(
        r#"services:
  ci:
    image: {busybox}
    network_mode: none
    use_api_socket: true
    command: sh -c 'stat -c %i $${{DOCKER_HOST#unix://}}; cat $$DOCKER_CONFIG/config.json'"#
    );
    let file = host.write_file("ci/compose.yaml", file);
    let logins = r#"{"auths":{"example.org":{"auth":"YTpi"}}}"#;
    host.write_file("logins/config.json", logins);
    host.set_env("DOCKER_CONFIG", host.path("logins").display().to_string());
    let compose = |verb: &str| host.minictl(format!("compose -f {} {verb}", file.display()));
    compose("run --rm -T ci").refused(1, &["mini-docker.socket"]);

    let path = host.path("minid-docker.sock");
    let mut minid = host.command(binary("minid"));
    minid.arg("--docker-socket").arg(&path);
    let minid = Running::start(minid);
    eventually("the socket listens", || UnixStream::connect(&path).ok());

    let inode = std::os::unix::fs::MetadataExt::ino(&path.metadata().unwrap());
    compose("--local run --rm -T ci")
        .ok()
        .prints(&format!("{inode}\n{logins}"));
    compose("--local down").ok();
    minid.kill9();
    eventually("the socket is removed", || (!path.exists()).then_some(()));
}

#[test]
fn an_ordinary_user_serves_their_own_containers() {
    let mut host = tests::host!();
    let busybox = host.busybox();
    let accounts = Accounts::create(&host);
    let user = accounts.user("ann");
    let server = user.spawn("docker-socket");
    // The original may be in root's home directory.
    fs::copy(client("docker"), host.path("docker")).unwrap();
    let docker = |line: &str| {
        let docker = host.path("docker").display().to_string();
        user.sh(&format!(
            "{docker} -H unix:///run/user/{}/docker.sock {line}",
            user.id
        ))
    };
    eventually("the socket listens", || {
        (docker("version").code == 0).then_some(())
    });
    docker("images -q").ok().prints("");
    docker(&format!("run --name mine --network none {busybox} id -u"))
        .ok()
        .prints("0");
    user.minictl("rm mine").ok();
    server.signal(libc::SIGTERM);
    server.wait().ok();
}

#[test]
fn the_secret_of_a_build_step_reaches_no_client_and_no_disk() {
    let mut host = tests::host!();
    let image = host.busybox();
    let step = "RUN --mount=type=secret,id=t,env=TOKEN echo length ${#TOKEN}; sleep 999";
    host.write_file("context/Dockerfile", format!("FROM {image}\n{step}\n"));
    let socket = DockerSocket::start(&host);
    let build = host.spawn_script("t=s3cret exec minictl build --secret id=t,env=t context");
    eventually("the step runs", || {
        build.stderr().contains("length 6").then_some(())
    });
    let id = host.script("ls $MINI_DATA_ROOT/containers").ok().text();
    for part in ["json", "top", "logs?stdout=1"] {
        socket.get(&format!("/containers/{id}/{part}")).is(404);
    }
    host.script("grep -rl s3cret $MINI_DATA_ROOT").code(1);
    build.signal(libc::SIGINT);
    build.wait();
}

#[test]
fn a_client_with_too_many_connections_loses_its_oldest() {
    let host = tests::host!();
    let path = host.path("read-only.sock").display().to_string();
    let socket = DockerSocket::start_with(&host, &["--read-only-socket", &path]);
    socket.get("/_ping").is(200);
    let mut silent: Vec<_> = (0..520)
        .map(|_| UnixStream::connect(&path).unwrap())
        .collect();
    silent[0]
        .set_read_timeout(Some(tests::wait::timeout()))
        .unwrap();
    assert_eq!(silent[0].read(&mut [0]).unwrap(), 0);
    socket.docker(format!("-H unix://{path} ps")).ok();
}
