//! The Docker Engine API of one host, with Docker's own clients and with raw HTTP.

mod access;
mod buildkit;
mod clients;
mod containers;
mod images;
mod protocol;
mod resources;
mod streams;

use serde_json::{Value, json};
use tests::docker_socket::DockerSocket;

/// Creates a container without a network that runs `script`. `options` are further fields of the
/// request.
#[track_caller]
fn create(socket: &DockerSocket, image: &str, name: &str, script: &str, mut options: Value) {
    options["Image"] = json!(image);
    options["Cmd"] = json!(["sh", "-c", script]);
    options["NetworkDisabled"] = json!(true);
    let path = format!("/containers/create?name={name}");
    socket.post(&path, &options).is(201);
}

/// Sends `POST /containers/PATH` without a body, and asserts the status.
#[track_caller]
fn act(socket: &DockerSocket, path: &str, status: u16) {
    let path = format!("/containers/{path}");
    socket.request("POST", &path, &[], b"").is(status);
}

#[track_caller]
fn remove(socket: &DockerSocket, name: &str) {
    let path = format!("/containers/{name}?v=True&link=False&force=True");
    socket.request("DELETE", &path, &[], b"").is(204);
}
