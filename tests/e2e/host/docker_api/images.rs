//! Images: registries and their credentials, lists, archives and builds.

use serde_json::json;
use tests::docker_socket::DockerSocket;
use tests::image::Layer;
use tests::registry::{PASSWORD, Registry, USER};
use tests::wait::eventually;

#[test]
fn each_client_brings_its_own_credentials() {
    let mut host = tests::host!();
    let busybox = host.busybox();
    let _private = Registry::start(host.namespaces(), &host.path("private"), 5001, Some(()));
    let socket = DockerSocket::start(&host);
    let web = "127.0.0.1:5001/team/web";
    for tag in ["1", "2"] {
        socket.docker(format!("tag {busybox} {web}:{tag}")).ok();
    }
    socket.docker(format!("push {web}:1")).code(1);
    socket
        .docker(format!("push {web}:3"))
        .refused(1, &["No such image"]);
    let log_in = |password| socket.docker(["login", "-u", USER, "-p", password, "127.0.0.1:5001"]);
    log_in("wrong").code(1);
    log_in(PASSWORD).ok().has("Login Succeeded");
    let pushed = socket.docker(format!("push --all-tags {web}")).ok();
    pushed
        .has("Pushed")
        .has("1: digest: sha256:")
        .has("2: digest: sha256:");
    socket
        .docker(format!("rmi {web}:1 {web}:2"))
        .ok()
        .has(&format!("Untagged: {web}:1"));

    // The server has the same home directory, and must not use the login that is stored there.
    let pull = format!("/images/create?fromImage={web}&tag=1");
    socket.request("POST", &pull, &[], b"").is(401);
    socket
        .request("POST", &pull, &["X-Registry-Auth: nonsense"], b"")
        .is(401);
    socket
        .docker(format!("pull {web}:1"))
        .ok()
        .has("Downloaded newer image");
    socket
        .docker(format!("pull {web}:1"))
        .ok()
        .has("up to date");
    let missing = "/images/create?fromImage=127.0.0.1:5000/busybox&tag=nothing";
    socket.request("POST", missing, &[], b"").is(404);
    socket
        .docker("search 127.0.0.1:5000/busy")
        .ok()
        .has("busybox");

    let context = host.write_file("context/Dockerfile", format!("FROM {web}:2\n"));
    socket
        .docker(format!("build {}", context.parent().unwrap().display()))
        .ok();
}

#[test]
fn images_are_listed_saved_and_pruned() {
    let mut host = tests::host!();
    let busybox = host.busybox();
    let socket = DockerSocket::start(&host);
    let archive = Layer::new().file("hello", 0o644, "hello").bytes();
    let import = "/images/create?fromSrc=-&repo=tiny&tag=1&changes=LABEL+team=a";
    let id = socket.request("POST", import, &[], &archive).is(200).json()["status"].clone();
    host.minictl(format!("create --name idle {busybox} true"))
        .ok();

    let listed = |filter: &str| {
        socket
            .docker(format!("images --format {{{{.Repository}}}} -f {filter}"))
            .ok()
    };
    listed("label=team=a").prints("tiny");
    listed("reference=t*:1").prints("tiny");
    listed(&format!("since={busybox}")).prints("tiny");
    listed("dangling=true").prints("");
    let all = socket.get("/images/json").json();
    assert_eq!(
        [&all[0]["Id"], &all[0]["Containers"], &all[1]["Containers"]],
        [&id, &json!(0), &json!(1)]
    );
    assert!(all[0]["SharedSize"] == -1 && all[0].get("VirtualSize").is_none());
    assert!(socket.get("/v1.43/images/json").json()[0]["VirtualSize"].is_number());
    let config = |version| {
        socket
            .get(&format!("/v{version}/images/tiny:1/json"))
            .json()["Config"]
            .clone()
    };
    assert_eq!(
        [&config("1.51")["Tty"], &config("1.49")["Tty"]],
        [&json!(null), &json!(false)]
    );
    assert!(socket.get("/images/tiny:1/json").json()["ContainerConfig"].is_object());
    socket
        .get("/images/nothing/json")
        .refused(404, "No such image");

    let changes = json!({ "Cmd": ["echo", "hi"], "Env": ["A=\"$b\" c"], "Labels": { "a b": "c" }, "ExposedPorts": { "80/tcp": {} } });
    socket
        .post("/commit?container=idle&repo=saved", &changes)
        .is(201);
    let file = host.path("saved.tar").display().to_string();
    socket.docker(format!("save -o {file} saved")).ok();
    socket.docker("rmi saved").ok().has("Deleted: sha256:");
    socket
        .docker(format!("load -i {file}"))
        .ok()
        .prints("Loaded image: saved:latest");
    let saved = socket.get("/images/saved/json").json()["Config"].clone();
    for field in ["Cmd", "Labels", "ExposedPorts"] {
        assert_eq!(saved[field], changes[field]);
    }
    assert!(
        saved["Env"]
            .as_array()
            .unwrap()
            .contains(&changes["Env"][0]),
        "{saved}"
    );
    socket
        .request("POST", "/images/load", &[], b"not an archive")
        .is(400);

    socket
        .docker(format!("rmi {busybox}"))
        .refused(1, &["idle"]);
    assert!(socket.post("/images/prune", &json!({})).json()["ImagesDeleted"].is_null());
    socket
        .docker("image prune -af --filter label=team")
        .ok()
        .has("tiny:1");
    socket
        .docker("system df --format {{.TotalCount}}/{{.Active}}")
        .ok()
        .prints("2/1\n1/0\n0/0\n0/0");
    socket.docker("container prune -f --filter until=1h").ok();
    assert_eq!(host.containers().len(), 1);
    socket.docker("container prune -f").ok();
    assert!(socket.post("/containers/prune", &json!({})).json()["ContainersDeleted"].is_null());
}

#[test]
fn a_build_reports_its_steps_and_ends_with_its_client() {
    let mut host = tests::host!();
    let busybox = host.busybox();
    let socket = DockerSocket::start(&host);
    host.write_file("context/note", "copied");
    host.write_file("context/.dockerignore", "secret");
    host.write_file("context/secret", "");
    let steps = "ARG WORD\nCOPY --chmod=700 . /app\nRUN cat /app/note; echo \" $WORD\"; test ! -e /app/secret";
    host.write_file("outside", format!("FROM {busybox}\n{steps}"));
    let directory = host.directory().display();
    let line =
        format!("build -t app --build-arg WORD=twice -f {directory}/outside {directory}/context");
    let build = || socket.docker(line.as_str()).ok();
    build().has("copied twice\n").has("Successfully tagged app");
    build().has("Using cache");

    let send = |text: &str| {
        let archive = Layer::new().file("Dockerfile", 0o644, format!("FROM {busybox}\n{text}"));
        socket
            .request("POST", "/build", &[], &archive.bytes())
            .is(200)
    };
    let failure = send("RUN exit 3").text();
    assert!(
        failure.contains(r#""error":"Dockerfile:2: the command exited with code 3"#),
        "{failure}"
    );
    let mut endless = send("RUN echo $((6 * 7))!; sleep 1000");
    while !String::from_utf8_lossy(&endless.chunk().unwrap()).contains("42!") {}
    drop(endless);
    eventually("the step is removed", || {
        let mut containers = std::fs::read_dir(host.data_root().join("containers")).unwrap();
        containers.next().is_none().then_some(())
    });

    socket
        .post("/grpc", &json!({}))
        .refused(400, "Upgrade: h2c");
    socket
        .post("/build?version=2", &json!({}))
        .refused(400, "install buildx");
    socket.docker("builder prune -af").ok();
    assert!(socket.post("/build/prune", &json!({})).json()["CachesDeleted"].is_null());
}

#[test]
fn a_request_for_another_platform_leaves_the_image_alone() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);

    let listed = socket.get("/images/json?manifests=1&shared-size=1").json();
    assert_eq!(listed[0]["SharedSize"], 0);
    let own = listed[0]["Manifests"][0]["ImageData"]["Platform"].to_string();
    let other = json!({"os": "linux", "architecture": "s390x"}).to_string();

    for (method, path) in [
        ("GET", format!("/images/{image}/json?platform")),
        ("GET", format!("/images/{image}/history?platform")),
        ("GET", format!("/images/{image}/get?platform")),
        ("GET", format!("/images/get?names={image}&platform")),
        ("POST", format!("/images/{image}/push?platform")),
        ("DELETE", format!("/images/{image}?platforms")),
    ] {
        let ask = |platform: &str| {
            let encoded: String = platform
                .bytes()
                .map(|byte| format!("%{byte:02x}"))
                .collect();
            socket.request(method, &format!("{path}={encoded}"), &[], b"")
        };
        ask(&other).refused(404, "linux/s390x");
        ask("amd64").refused(400, "invalid parameter platform");
        ask(&own).is(200).bytes();
    }
    socket.get(&format!("/images/{image}/json")).is(404);
}
