//! A client of dockerd's socket. With HTTP/1.0, a body simply ends with its connection.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use engine::Engine;
use serde_json::Value;

use crate::error::{Error, Result, fail};

pub(crate) struct Docker {
    pub(crate) socket: PathBuf,
    /// The answer to `/info`.
    pub(crate) info: Value,
}

impl Docker {
    /// Connects, and refuses a daemon whose containers can't be moved.
    pub(crate) fn open(socket: PathBuf) -> Result<Docker> {
        if let Err(error) = UnixStream::connect(&socket) {
            fail!(
                "connect to Docker at {}: {error}; start dockerd, or name its socket with --docker-socket",
                socket.display()
            );
        }
        let mut docker = Docker {
            socket,
            info: Value::Null,
        };
        if docker.get("/version")?["Components"]
            .items()
            .any(|component| component["Name"] == "mini")
        {
            fail!(
                "{} is served by mini; name the socket of dockerd with --docker-socket",
                docker.socket.display()
            );
        }
        docker.info = docker.get("/info")?;
        if docker.info["SecurityOptions"]
            .items()
            .any(|option| option == "name=userns" || option == "name=rootless")
        {
            fail!(
                "this Docker is rootless or uses userns-remap, so its files would have the wrong owners here; move its containers by hand"
            );
        }
        Ok(docker)
    }

    pub(crate) fn get(&self, path: &str) -> Result<Value> {
        self.call("GET", path, &Value::Null)
    }

    /// Like [`get`](Self::get), but `None` if the object doesn't exist.
    pub(crate) fn find(&self, path: &str) -> Result<Option<Value>> {
        match self.get(path) {
            Err(Error::Docker { status: 404, .. }) => Ok(None),
            other => other.map(Some),
        }
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Result<()> {
        self.call("POST", path, body).map(drop)
    }

    /// Removes an object if it exists.
    pub(crate) fn delete(&self, path: &str) -> Result<()> {
        match self.call("DELETE", path, &Value::Null) {
            Err(Error::Docker { status: 404, .. }) => Ok(()),
            other => other.map(drop),
        }
    }

    pub(crate) fn container(&self, name: &str) -> Result<Option<Value>> {
        self.find(&format!("/containers/{name}/json"))
    }

    /// Whether an item of the list of running containers does run. Just after a stop, the list may
    /// still have it.
    pub(crate) fn is_running(&self, listed: &Value) -> Result<bool> {
        Ok(self
            .container(listed["Id"].text())?
            .is_some_and(|container| container["State"]["Running"] == true))
    }

    /// The archive of an image. Asked for by ID, it has no names that could replace any of mini's.
    pub(crate) fn save(&self, id: &str) -> Result<impl Read + Send + use<>> {
        self.request("GET", &format!("/images/{id}/get"), &Value::Null)
    }

    /// The archive of a container's root file system.
    pub(crate) fn export(&self, id: &str) -> Result<impl Read + use<>> {
        self.request("GET", &format!("/containers/{id}/export"), &Value::Null)
    }

    fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let text = io::read_to_string(self.request(method, path, body)?);
        match text.map_err(Error::io("read Docker's answer to", path))? {
            text if text.is_empty() && method != "GET" => Ok(Value::Null),
            text => Ok(serde_json::from_str(&text)?),
        }
    }

    fn request(&self, method: &str, path: &str, body: &Value) -> Result<BufReader<UnixStream>> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let request = format!("{method} {path}");
        let exchange = || {
            let mut stream = UnixStream::connect(&self.socket)?;
            let length = body.len();
            let text = format!(
                "{request} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
            );
            stream.write_all(text.as_bytes())?;
            let mut answer = BufReader::new(stream);
            let mut head = String::new();
            while answer.read_line(&mut head)? > 2 {}
            let status = head
                .split(' ')
                .nth(1)
                .and_then(|code| code.parse::<u16>().ok());
            Ok((status.ok_or(io::ErrorKind::UnexpectedEof)?, answer))
        };
        match exchange().map_err(Error::io("ask Docker at", self.socket.display()))? {
            // 304 says that a container has been started or stopped already.
            (200..300 | 304, answer) => Ok(answer),
            (status, answer) => {
                let message = serde_json::from_reader::<_, Value>(answer)?["message"].string();
                Err(Error::Docker {
                    request,
                    status,
                    message,
                })
            }
        }
    }
}

/// Loads Docker's image `id` from its archive, unless mini has it. Returns its ID here, which is
/// another one if Docker uses containerd's store.
pub(crate) fn load_image<R: Read + Send>(
    engine: &Engine,
    id: &str,
    archive: impl FnOnce() -> Result<R>,
) -> Result<String> {
    let mut loaded = engine.image_id(id)?;
    if loaded.is_none() {
        engine.load_images(archive()?, None, &mut |image| {
            loaded = Some(image.id.to_string())
        })?;
    }
    loaded.ok_or_else(|| Error::Failed(format!("Docker's archive of image {id} is empty")))
}

/// Reads JSON as Go writes it: a missing value and null are the same as an empty one.
pub(crate) trait Json {
    fn text(&self) -> &str;
    fn items(&self) -> impl Iterator<Item = &Value>;
    fn entries(&self) -> impl Iterator<Item = (&String, &Value)>;

    fn string(&self) -> String {
        self.text().to_owned()
    }

    fn strings(&self) -> BTreeMap<String, String> {
        self.entries()
            .map(|(key, value)| (key.clone(), value.string()))
            .collect()
    }
}

impl Json for Value {
    fn text(&self) -> &str {
        self.as_str().unwrap_or_default()
    }

    fn items(&self) -> impl Iterator<Item = &Value> {
        self.as_array().into_iter().flatten()
    }

    fn entries(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.as_object().into_iter().flatten()
    }
}
