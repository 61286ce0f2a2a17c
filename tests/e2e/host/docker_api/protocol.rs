//! Versions, and requests that are wrong or never end.

use std::io::Write;
use std::net::Shutdown;
use std::os::unix::net::UnixStream;

use tests::docker_socket::{DockerSocket, Reply};

#[test]
fn clients_agree_on_a_version() {
    let host = tests::host!();
    let socket = DockerSocket::start(&host);
    for path in ["/_ping", "/v1.24/_ping", "/v1.51/_ping"] {
        let reply = socket.request("HEAD", path, &[], b"").is(200);
        assert_eq!(reply.header("Api-Version"), Some("1.51"));
    }
    socket.get("/v1.23/_ping").refused(400, "too old");
    socket.get("/v1.52/_ping").refused(400, "version is 1.51");
    socket.get("/nothing").refused(404, "GET /nothing");
    let version = socket.docker(["version", "--format", "{{.Server.MinAPIVersion}}"]);
    version.ok().prints("1.24");

    // As `nc` does it.
    let mut stream = UnixStream::connect(socket.path()).unwrap();
    stream.write_all(b"GET /_ping HTTP/1.0\r\n\r\n").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    assert_eq!(Reply::read(stream).is(200).text(), "OK");
}

#[test]
fn wrong_bodies_are_refused() {
    let host = tests::host!();
    let socket = DockerSocket::start(&host);
    let create = |body: &[u8]| socket.request("POST", "/containers/create", &[], body);
    create(b"{\"Image\":").refused(400, "invalid JSON");
    create(b"[]").refused(400, "invalid JSON");
    create(b"").refused(400, "no image");
    create(&vec![b' '; (4 << 20) + 1]).refused(413, "larger");
    socket
        .get("/containers/json?filters=nonsense")
        .refused(400, "filters");
    socket
        .get("/events?filters=%7B%22size%22:[%221%22]%7D")
        .refused(400, "size");
}

#[test]
fn uploads_that_never_end_hold_up_no_other_request() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --init --name web {image} sleep 1000"))
        .ok();
    let socket = DockerSocket::start(&host);
    let head = "PUT /containers/web/archive?path=/ HTTP/1.1\r\nHost: docker\r\nContent-Length: 10240\r\nExpect: 100-continue\r\n\r\n";
    let stall = |_| {
        let mut stream = UnixStream::connect(socket.path()).unwrap();
        stream.write_all(head.as_bytes()).unwrap();
        // The server asks for the body when a thread waits for it.
        Reply::read(stream).is(100)
    };
    let stalled: Vec<Reply> = (0..600).map(stall).collect();
    socket.get("/containers/web/json").is(200);
    drop(stalled);
    socket.docker("rm -f web").ok();
}
