//! Networks and volumes.

use serde_json::json;
use tests::docker_socket::DockerSocket;

#[test]
fn networks_connect_containers_by_name() {
    let mut host = tests::host!();
    let busybox = host.busybox();
    let socket = DockerSocket::start(&host);
    socket
        .docker("network create --subnet 10.77.0.0/24 --label team=a back")
        .ok();
    socket.docker("network create idle").ok();
    socket
        .post("/networks/create", &json!({ "Name": "back" }))
        .is(409);
    socket
        .post("/networks/create", &json!({ "Name": "host" }))
        .is(403);
    socket
        .docker("network create -d macvlan other")
        .refused(1, &["parent"]);
    socket.get("/networks/nothing").is(404);

    host.minictl(format!("run -d --name db {busybox} sleep 1000"))
        .ok();
    socket
        .docker("network connect --alias store --ip 10.77.0.9 back db")
        .ok();
    let ping = host.minictl(format!("run --rm --network back {busybox} ping -c 1 store"));
    ping.ok().has("10.77.0.9");
    let members = socket.docker([
        "network",
        "inspect",
        "-f",
        "{{range .Containers}}{{.Name}} {{.IPv4Address}}{{end}}",
        "back",
    ]);
    members.ok().prints("db 10.77.0.9/24");
    let listed = |filter| {
        socket
            .docker(format!("network ls --format {{{{.Name}}}} -f {filter}"))
            .ok()
    };
    listed("type=builtin").prints("bridge\nhost\nnone");
    listed("label=team").prints("back");
    listed("dangling=true").prints("idle");

    socket.docker("network rm back").refused(1, &["db"]);
    socket.docker("network disconnect back db").ok();
    let pruned = socket.docker("network prune -f --filter label!=team");
    pruned.ok().prints("Deleted Networks:\nidle");
    socket.docker("network rm back").ok();
    assert!(socket.post("/networks/prune", &json!({})).json()["NetworksDeleted"].is_null());
    host.minictl("rm -f db").ok();
}

#[test]
fn only_old_clients_prune_named_volumes_without_asking_for_it() {
    let mut host = tests::host!();
    let busybox = host.busybox();
    let socket = DockerSocket::start(&host);
    assert_eq!(
        socket.get("/volumes").json(),
        json!({ "Volumes": [], "Warnings": null })
    );
    socket
        .docker("volume create --label team=a used")
        .ok()
        .prints("used");
    socket.docker("volume create idle").ok();
    socket
        .docker("volume create -d nfs other")
        .refused(1, &["local"]);
    host.minictl(format!("create --name user -v used:/data {busybox} true"))
        .ok();
    socket
        .docker("volume ls -qf label=team=a")
        .ok()
        .prints("used");
    socket
        .docker("volume ls -qf dangling=true")
        .ok()
        .prints("idle");
    socket
        .request("DELETE", "/volumes/used", &[], b"")
        .refused(409, "user");

    let prune = |path| socket.post(path, &json!({})).json()["VolumesDeleted"].clone();
    assert_eq!(prune("/v1.42/volumes/prune"), json!([]));
    assert_eq!(prune("/v1.41/volumes/prune"), json!(["idle"]));
    host.minictl("rm user").ok();
    socket.docker("volume prune -af --filter label=team=b").ok();
    socket.docker("volume rm used").ok();
    socket.get("/volumes/used").refused(404, "No such volume");
}
