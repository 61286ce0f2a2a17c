//! Sends requests to dockerd's socket. With HTTP/1.0, a body simply ends with its connection.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use engine::Engine;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::container::{Change, Container, ListedContainer};
use super::daemon::{Image, Info, Version, Volume, VolumeList};
use super::swarm::Task;
use crate::error::{Error, Result, fail};
use crate::json;

pub(crate) struct Docker {
    pub(crate) socket: PathBuf,
    pub(crate) info: Info,
}

/// Docker sends this body with a status that means failure.
#[derive(Deserialize)]
struct Refusal {
    #[serde(default)]
    message: String,
}

impl Docker {
    /// Connects to dockerd, and refuses a daemon whose containers can't be moved.
    pub(crate) fn open(socket: PathBuf) -> Result<Docker> {
        if let Err(error) = UnixStream::connect(&socket) {
            fail!(
                "connect to Docker at {}: {error}; start dockerd, or name its socket with --docker-socket",
                socket.display()
            );
        }
        let mut docker = Docker {
            socket,
            info: Info::default(),
        };
        if docker.get::<Version>("/version")?.is_mini() {
            fail!(
                "{} is served by mini; name the socket of dockerd with --docker-socket",
                docker.socket.display()
            );
        }
        docker.info = docker.get("/info")?;
        if docker.info.remaps_users() {
            fail!(
                "this Docker is rootless or uses userns-remap, so its files would have the wrong owners here; move its containers by hand"
            );
        }
        Ok(docker)
    }

    /// Inspects a container by its name or ID. Returns `None` if it doesn't exist.
    pub(crate) fn find_container(&self, name: &str) -> Result<Option<Container>> {
        if_exists(self.container(name))
    }

    /// Inspects a container by its name or ID, and fails if it doesn't exist.
    pub(crate) fn container(&self, name: &str) -> Result<Container> {
        self.get(&format!("/containers/{name}/json"))
    }

    pub(crate) fn running_containers(&self) -> Result<Vec<ListedContainer>> {
        self.get("/containers/json")
    }

    pub(crate) fn all_containers(&self) -> Result<Vec<ListedContainer>> {
        self.get("/containers/json?all=1")
    }

    /// Returns whether a container does run. Just after a stop, it may still be listed as running.
    pub(crate) fn is_running(&self, listed: &ListedContainer) -> Result<bool> {
        let container = self.find_container(&listed.id)?;
        Ok(container.is_some_and(|container| container.is_running()))
    }

    /// Returns the paths that a container has changed in its own layer.
    pub(crate) fn changed_paths(&self, id: &str) -> Result<Vec<PathBuf>> {
        let changes: Vec<Change> = self.get(&format!("/containers/{id}/changes"))?;
        Ok(changes.into_iter().map(|change| change.path).collect())
    }

    /// Inspects an image by its name or ID. Returns `None` if it doesn't exist.
    pub(crate) fn find_image(&self, name: &str) -> Result<Option<Image>> {
        if_exists(self.get(&format!("/images/{name}/json")))
    }

    pub(crate) fn volumes(&self) -> Result<Vec<Volume>> {
        Ok(self.get::<VolumeList>("/volumes")?.volumes)
    }

    /// Lists all tasks of the Swarm, also those that have ended.
    pub(crate) fn tasks(&self) -> Result<Vec<Task>> {
        self.get("/tasks")
    }

    /// Returns the archive of an image. Because it is asked for by ID, it has no names that could
    /// replace any of mini's.
    pub(crate) fn save(&self, id: &str) -> Result<impl Read + Send + use<>> {
        self.request("GET", &format!("/images/{id}/get"), None)
    }

    /// Returns the archive of a container's root file system.
    pub(crate) fn export(&self, id: &str) -> Result<impl Read + use<>> {
        self.request("GET", &format!("/containers/{id}/export"), None)
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let text = self.call("GET", path, None)?;
        parse_answer("GET", path, &text)
    }

    /// Returns whether the object at a path of the API exists.
    pub(crate) fn exists(&self, path: &str) -> Result<bool> {
        Ok(if_exists(self.get::<IgnoredAny>(path))?.is_some())
    }

    pub(crate) fn post(&self, path: &str, body: Option<&Value>) -> Result<()> {
        self.change("POST", path, body)
    }

    /// Removes an object if it exists.
    pub(crate) fn delete(&self, path: &str) -> Result<()> {
        if_exists(self.change("DELETE", path, None))?;
        Ok(())
    }

    /// Sends a request whose answer is not needed, and fails if that answer is cut off.
    fn change(&self, method: &str, path: &str, body: Option<&Value>) -> Result<()> {
        let text = self.call(method, path, body)?;
        if !text.is_empty() {
            parse_answer::<IgnoredAny>(method, path, &text)?;
        }
        Ok(())
    }

    fn call(&self, method: &str, path: &str, body: Option<&Value>) -> Result<String> {
        read_answer(path, self.request(method, path, body)?)
    }

    fn request(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<BufReader<UnixStream>> {
        let request = format!("{method} {path}");
        let response = self
            .exchange(&request, body)
            .map_err(Error::io("ask Docker at", self.socket.display()))?;
        // 304 says that a container has been started or stopped already.
        if matches!(response.status, 200..300 | 304) {
            return Ok(response.body);
        }
        let refusal: Refusal = parse_answer(method, path, &read_answer(path, response.body)?)?;
        Err(Error::Docker {
            request,
            status: response.status,
            message: refusal.message,
        })
    }

    fn exchange(&self, request: &str, body: Option<&Value>) -> io::Result<Response> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let length = body.len();
        let text = format!(
            "{request} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        let mut stream = UnixStream::connect(&self.socket)?;
        stream.write_all(text.as_bytes())?;
        let mut answer = BufReader::new(stream);
        let mut head = String::new();
        while answer.read_line(&mut head)? > 2 {}
        let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
        Ok(Response {
            status: status.ok_or(io::ErrorKind::UnexpectedEof)?,
            body: answer,
        })
    }
}

struct Response {
    status: u16,
    body: BufReader<UnixStream>,
}

fn read_answer(path: &str, body: impl Read) -> Result<String> {
    io::read_to_string(body).map_err(Error::io("read Docker's answer to", path))
}

fn parse_answer<T: DeserializeOwned>(method: &str, path: &str, text: &str) -> Result<T> {
    let answer = format!("Docker's answer to {method} {path}");
    json::parse(text).map_err(Error::unreadable(answer))
}

/// Turns Docker's answer that an object doesn't exist into `None`.
fn if_exists<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::Docker { status: 404, .. }) => Ok(None),
        other => other.map(Some),
    }
}

/// Loads Docker's image `id` from its archive, unless mini has it. Returns its ID in mini, which is
/// another one if Docker uses containerd's store.
pub(crate) fn load_image<R: Read + Send>(
    engine: &Engine,
    id: &str,
    archive: impl FnOnce() -> Result<R>,
) -> Result<String> {
    let mut loaded = engine.images().id_of(id)?;
    if loaded.is_none() {
        engine.images().load(archive()?, None, &mut |image| {
            loaded = Some(image.id.to_string());
        })?;
    }
    loaded.ok_or_else(|| Error::Failed(format!("Docker's archive of image {id} is empty")))
}
