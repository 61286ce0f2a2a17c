//! The Docker Engine API of a test host, and two clients for it: the real `docker` command, and raw
//! HTTP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use serde_json::Value;
use testkit::wait;

use crate::args::Args;
use crate::cluster::{Cluster, program};
use crate::command::{Output, Running, run};
use crate::host::{Host, binary};
use crate::{images, leaks};

/// A running `mini-docker-api`. When this is dropped, it gets time to clean up after clients that
/// have left, and is then killed.
#[derive(Debug)]
pub struct DockerSocket<'a> {
    host: &'a Host,
    path: PathBuf,
    /// The process.
    pub server: Running,
}

impl Drop for DockerSocket<'_> {
    fn drop(&mut self) {
        // Files that remain are reported by the host's check for leaks.
        wait::until(|| {
            let is_idle = leaks::temporary_files(&self.host.resources()).is_empty();
            (is_idle || self.server.has_ended() || std::thread::panicking()).then_some(())
        });
    }
}

impl<'a> DockerSocket<'a> {
    /// Starts the server, and waits until it listens.
    #[track_caller]
    pub fn start(host: &'a Host) -> DockerSocket<'a> {
        DockerSocket::start_with(host, &[])
    }

    /// Starts the server with more options, and waits until it listens.
    #[track_caller]
    pub fn start_with(host: &'a Host, options: &[&str]) -> DockerSocket<'a> {
        let path = host.path("docker.sock");
        let command = host.command(binary("mini-docker-api"));
        DockerSocket::spawn_server(host, command, path, options)
    }

    /// Starts the server on a node of a cluster, where the managers reach it too.
    #[track_caller]
    pub fn on_node(cluster: &'a Cluster, node: &str, options: &[&str]) -> DockerSocket<'a> {
        let path = cluster
            .sh(node, "echo $MINI_RUN_ROOT/docker.sock")
            .ok()
            .text();
        let mut command = cluster.command(node, &program("mini-docker-api"));
        command.arg("--end-with-input");
        DockerSocket::spawn_server(cluster.host(), command, path.into(), options)
    }

    #[track_caller]
    fn spawn_server(
        host: &'a Host,
        mut command: Command,
        path: PathBuf,
        options: &[&str],
    ) -> DockerSocket<'a> {
        command.arg("--socket").arg(&path).args(options);
        let mut server = Running::start(command);
        wait::eventually("the Docker socket listens", || {
            assert!(!server.has_ended(), "{}", server.stderr());
            UnixStream::connect(&path).ok()
        });
        DockerSocket { host, path, server }
    }

    /// The path of the socket.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// A command on the host, with `DOCKER_HOST` set to this socket.
    pub fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = self.host.command(program);
        command.env("DOCKER_HOST", format!("unix://{}", self.path.display()));
        command
    }

    /// Runs `docker`.
    #[track_caller]
    pub fn docker(&self, arguments: impl Args) -> Output {
        self.spawn(arguments).wait()
    }

    /// Starts `docker` in the background.
    #[track_caller]
    pub fn spawn(&self, arguments: impl Args) -> Running {
        let mut command = self.command(client("docker"));
        command.args(arguments.args());
        Running::start(command)
    }

    /// Runs Docker Compose in the directory of the host.
    #[track_caller]
    pub fn compose(&self, arguments: impl Args) -> Output {
        let mut command = self.command(client("docker-compose"));
        command
            .arg("--project-directory")
            .arg(self.host.directory());
        command.args(arguments.args());
        run(command)
    }

    /// Sends `GET`.
    #[track_caller]
    pub fn get(&self, path: &str) -> Reply {
        self.request("GET", path, &[], b"")
    }

    /// Sends `POST` with JSON.
    #[track_caller]
    pub fn post(&self, path: &str, body: &Value) -> Reply {
        let headers = ["Content-Type: application/json"];
        self.request("POST", path, &headers, body.to_string().as_bytes())
    }

    /// Sends a request, and reads the head of the response. `headers` are whole lines.
    #[track_caller]
    pub fn request(&self, method: &str, path: &str, headers: &[&str], body: &[u8]) -> Reply {
        Reply::to(&self.path, method, path, headers, body)
    }
}

/// The path of Debian's `docker` or `docker-compose`.
pub fn client(name: &str) -> PathBuf {
    static ROOT: OnceLock<String> = OnceLock::new();
    let root = ROOT.get_or_init(|| {
        let mut setup = Command::new(images::repository().join("tests/setup/docker"));
        let output = setup.output().expect("run tests/setup/docker");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    });
    let places = ["usr/bin", "usr/libexec/docker/cli-plugins"];
    let mut places = places
        .iter()
        .map(|place| Path::new(root).join(place).join(name));
    let found = places.find(|path| path.exists());
    found.unwrap_or_else(|| panic!("{root} has no {name}"))
}

/// A response whose head has arrived. Dropping it closes the connection.
#[derive(Debug)]
pub struct Reply {
    /// The status code.
    pub status: u16,
    headers: Vec<String>,
    stream: BufReader<UnixStream>,
}

impl Reply {
    /// Sends a request like [`DockerSocket::request`] to the server at any socket.
    #[track_caller]
    pub fn to(socket: &Path, method: &str, path: &str, headers: &[&str], body: &[u8]) -> Reply {
        let mut head = format!("{method} {path} HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n");
        for header in headers {
            head.push_str(&format!("{header}\r\n"));
        }
        head.push_str(&format!("Content-Length: {}\r\n\r\n", body.len()));
        let mut stream = UnixStream::connect(socket).expect("connect to the Docker socket");
        let request = [head.as_bytes(), body].concat();
        stream.write_all(&request).expect("send a request");
        Reply::read(stream)
    }

    /// Reads the head of a response.
    #[track_caller]
    pub fn read(stream: UnixStream) -> Reply {
        let timeout = Some(wait::timeout());
        stream.set_read_timeout(timeout).expect("set a timeout");
        let mut stream = BufReader::new(stream);
        let lines = (&mut stream).lines().map(|line| line.expect("a head"));
        let headers: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let status = headers.first().and_then(|line| line.split(' ').nth(1));
        Reply {
            status: status.and_then(|code| code.parse().ok()).expect("a status"),
            headers,
            stream,
        }
    }

    /// Asserts the status.
    #[track_caller]
    pub fn is(self, status: u16) -> Reply {
        let actual = self.status;
        assert!(actual == status, "{actual}, not {status}: {}", self.text());
        self
    }

    /// Asserts the status, and that the body contains `words`.
    #[track_caller]
    pub fn refused(self, status: u16, words: &str) {
        let text = self.is(status).text();
        assert!(text.contains(words), "should say {words:?}: {text}");
    }

    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter().filter_map(|line| line.split_once(": "));
        let found = headers.find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value)
    }

    /// Reads the next piece of the body; `None` at its end.
    #[track_caller]
    pub fn chunk(&mut self) -> Option<Vec<u8>> {
        let mut chunk = Vec::new();
        if self.header("Transfer-Encoding").is_some() {
            let mut line = String::new();
            self.stream.read_line(&mut line).expect("a chunk");
            let size = usize::from_str_radix(line.trim(), 16).expect("the size of a chunk");
            chunk.resize(size + 2, 0);
            self.stream.read_exact(&mut chunk).expect("a whole chunk");
            chunk.truncate(size);
        } else {
            chunk.extend(self.stream.fill_buf().expect("the body"));
            self.stream.consume(chunk.len());
        }
        Some(chunk).filter(|chunk| !chunk.is_empty())
    }

    /// Reads the rest of the body.
    #[track_caller]
    pub fn bytes(mut self) -> Vec<u8> {
        std::iter::from_fn(|| self.chunk()).flatten().collect()
    }

    /// Reads the rest of the body as text.
    #[track_caller]
    pub fn text(self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }

    /// Reads the body as JSON.
    #[track_caller]
    pub fn json(self) -> Value {
        let text = self.text();
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
    }

    /// Reads a body of frames, and returns standard output and standard error.
    #[track_caller]
    pub fn streams(self) -> [String; 2] {
        let bytes = self.bytes();
        let mut streams = [String::new(), String::new()];
        let mut rest = bytes.as_slice();
        while let Some((&[stream, _, _, _, a, b, c, d], tail)) = rest.split_first_chunk() {
            let (piece, tail) = tail.split_at(u32::from_be_bytes([a, b, c, d]) as usize);
            streams[usize::from(stream) - 1].push_str(&String::from_utf8_lossy(piece));
            rest = tail;
        }
        streams
    }

    /// Writes to a hijacked connection, and then closes it for writing.
    #[track_caller]
    pub fn send_all(&mut self, text: &str) {
        let stream = self.stream.get_mut();
        stream.write_all(text.as_bytes()).expect("write");
        stream.shutdown(Shutdown::Write).expect("close for writing");
    }
}
