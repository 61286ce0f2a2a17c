//! Test fixtures: the ingress process, scripted tasks, and strict clients.

use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use ingress::{Backend, Client, Config, Listener, Route};
use model::HttpRules;
use testkit::wait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};

/// An ingress that runs.
pub(crate) struct Ingress {
    child: Child,
    pub(crate) socket: PathBuf,
    pub(crate) client: Client,
    directory: Arc<tempfile::TempDir>,
}

impl Ingress {
    pub(crate) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    pub(crate) async fn start_with(arguments: &[&str]) -> Self {
        let directory = Arc::new(tempfile::tempdir().expect("a directory"));
        let socket = directory.path().join("ingress.sock");
        let (child, client) = spawn(&socket, arguments).await;
        Self {
            child,
            socket,
            client,
            directory,
        }
    }

    /// The process that takes this one's place.
    pub(crate) async fn successor(&self) -> Self {
        let mut old = Client::connect(&self.socket).await.expect("the old one");
        let before = old.pid().await.expect("a process id");
        let (child, client) = spawn_until(&self.socket, &["--take-over"], Some(before)).await;
        Self {
            child,
            socket: self.socket.clone(),
            client,
            directory: self.directory.clone(),
        }
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.directory.path().join("access.log")
    }

    /// Waits until the process has ended by itself.
    pub(crate) async fn ended(&mut self, within: Duration) -> bool {
        timeout(within, async {
            while self.child.try_wait().expect("a child").is_none() {
                sleep(Duration::from_millis(10)).await;
            }
        })
        .await
        .is_ok()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Serves one service on one port, without a problem.
    pub(crate) async fn serve(&mut self, version: u64, port: u16, backends: Vec<Backend>) {
        let applied = self
            .client
            .apply(&config(version, port, backends))
            .await
            .expect("applied");
        assert_eq!(applied.version, version);
        assert!(applied.problems.is_empty(), "{:?}", applied.problems);
    }
}

impl Drop for Ingress {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

async fn spawn(socket: &Path, arguments: &[&str]) -> (Child, Client) {
    spawn_until(socket, arguments, None).await
}

/// Starts a process, and waits until one other than `before` answers at the socket.
async fn spawn_until(socket: &Path, arguments: &[&str], before: Option<u32>) -> (Child, Client) {
    let mut child = Command::new(env!("CARGO_BIN_EXE_mini"))
        .arg0("mini-ingress")
        .arg("--socket")
        .arg(socket)
        .arg("--log")
        .arg(socket.with_file_name("access.log"))
        .args(arguments)
        .stdin(Stdio::null())
        .spawn()
        .expect("mini-ingress starts");
    let mut wait = testkit::Wait::start();
    loop {
        if let Ok(mut client) = Client::connect(socket).await
            && let Ok(pid) = client.pid().await
            && Some(pid) != before
        {
            return (child, client);
        }
        assert!(
            child.try_wait().expect("a child").is_none(),
            "mini-ingress ended"
        );
        assert!(wait.pause_async().await, "mini-ingress doesn't answer");
    }
}

/// The service `web`, on one port.
pub(crate) fn config(version: u64, port: u16, backends: Vec<Backend>) -> Config {
    Config {
        version,
        listeners: vec![listener(port, vec![route(backends)])],
    }
}

pub(crate) fn listener(port: u16, routes: Vec<Route>) -> Listener {
    Listener {
        port,
        routes,
        ..Listener::default()
    }
}

pub(crate) fn route(backends: Vec<Backend>) -> Route {
    let mut route = Route::of(&HttpRules::default(), "web", backends);
    route.options.wait = Some(0);
    route
}

/// A route with labels such as `host=a path=/b`.
pub(crate) fn route_to(labels: &str, backends: Vec<Backend>) -> Route {
    let pairs = labels.split(' ').filter_map(|label| label.split_once('='));
    let pairs = pairs.map(|(key, value)| (format!("mini.http.{key}"), value.to_owned()));
    let sites = model::http::rules(&pairs.collect()).expect("valid labels");
    Route::of(&sites[0], labels, backends)
}

/// A task: it answers with its name, or as the path says.
pub(crate) struct App {
    pub(crate) name: String,
    pub(crate) address: SocketAddr,
    pub(crate) seen: Arc<Seen>,
    serving: JoinHandle<()>,
}

#[derive(Default)]
pub(crate) struct Seen {
    pub(crate) requests: AtomicUsize,
    pub(crate) connections: AtomicUsize,
    pub(crate) open: AtomicUsize,
    released: AtomicBool,
}

impl Seen {
    async fn released(&self) {
        wait::holds("the test releases the responses", || {
            self.released.load(SeqCst)
        })
        .await;
    }
}

impl App {
    pub(crate) async fn start(name: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        Self::at(name, listener)
    }

    fn at(name: &str, listener: TcpListener) -> Self {
        let address = listener.local_addr().expect("an address");
        let seen = Arc::new(Seen::default());
        let shared = seen.clone();
        let own = name.to_owned();
        let serving = tokio::spawn(async move {
            // Dropped with the task that is aborted, and every connection with it.
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = listener.accept().await.expect("a connection");
                shared.connections.fetch_add(1, SeqCst);
                let shared = shared.clone();
                let own = own.clone();
                connections.spawn(async move {
                    shared.open.fetch_add(1, SeqCst);
                    let _open = Open(shared.clone());
                    answer_all(stream, &own, &shared).await
                });
                while connections.try_join_next().is_some() {}
            }
        });
        Self {
            name: name.to_owned(),
            address,
            seen,
            serving,
        }
    }

    pub(crate) fn backend(&self, ready: bool) -> Backend {
        Backend {
            names: Default::default(),
            role: Default::default(),
            tier: 0,
            id: self.name.clone(),
            address: self.address,
            ready,
        }
    }

    /// Acts like `kill -9`: resets all connections and stops listening.
    pub(crate) async fn kill(self) {
        self.serving.abort();
        let _ = self.serving.await;
    }

    pub(crate) fn requests(&self) -> usize {
        self.seen.requests.load(SeqCst)
    }

    /// Lets the responses to `/slow` and `/stream` go on. They wait for this.
    pub(crate) fn release(&self) {
        self.seen.released.store(true, SeqCst);
    }

    /// Waits until at least `count` requests have arrived.
    pub(crate) async fn has_requests(&self, count: usize) {
        wait::holds("requests reach the task", || self.requests() >= count).await;
    }

    /// Waits for a hundred further requests.
    pub(crate) async fn works(&self) {
        self.has_requests(self.requests() + 100).await;
    }

    /// Waits until it has no connection.
    pub(crate) async fn is_disconnected(&self) {
        wait::holds("the task's connections are closed", || self.open() == 0).await;
    }

    pub(crate) fn open(&self) -> usize {
        self.seen.open.load(SeqCst)
    }
}

struct Open(Arc<Seen>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, SeqCst);
    }
}

async fn answer_all(stream: TcpStream, name: &str, seen: &Seen) -> Option<()> {
    // A dropped connection is a reset one.
    stream.set_zero_linger().ok()?;
    let mut wire = Wire::new(stream);
    loop {
        let head = with_lower_case_names(&wire.head().await?);
        let mut words = head.lines().next()?.split(' ');
        let method = words.next()?.to_owned();
        let path = words.next()?.to_owned();
        seen.requests.fetch_add(1, SeqCst);
        if path == "/early" {
            // An answer before the body has come.
            wire.send(b"HTTP/1.1 413 Content Too Large\r\ncontent-length: 0\r\n\r\n")
                .await?;
            wire.closed(Duration::MAX).await;
            return None;
        }
        if path == "/upgrade" {
            wire.send(b"HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\nupgrade: websocket\r\n\r\n").await?;
            loop {
                let bytes = wire.some().await?;
                wire.send(&bytes).await?;
            }
        }
        let body = wire.body(&head).await?;
        match path.split('?').next()? {
            "/die" => return None,
            "/half" => {
                wire.send(b"HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nhalf")
                    .await?;
                return None;
            }
            "/never" => {
                wire.closed(Duration::MAX).await;
                return None;
            }
            "/slow" => seen.released().await,
            "/stream" => {
                wire.send(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n")
                    .await?;
                for _ in 0..5 {
                    wire.send(b"5\r\npart \r\n").await?;
                    seen.released().await;
                }
                wire.send(b"0\r\n\r\n").await?;
                continue;
            }
            "/text" => {
                wire.send(b"HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ntransfer-encoding: chunked\r\n\r\n5\r\nfirst\r\n").await?;
                seen.released().await;
                wire.send(b"4\r\nlast\r\n0\r\n\r\n").await?;
                continue;
            }
            "/verify" if !head.contains("cookie: good") => {
                let reply = format!(
                    "HTTP/1.1 302 Found\r\ncontent-length: {}\r\n\r\n{head}",
                    head.len()
                );
                wire.send(reply.as_bytes()).await?;
                continue;
            }
            "/coded" => {
                wire.send(b"HTTP/1.1 200 OK\r\ntransfer-encoding: gzip, chunked\r\n\r\n0\r\n\r\n")
                    .await?;
                continue;
            }
            _ => {}
        }
        let text = match path.split('?').next()? {
            "/head" => head.clone(),
            "/length" => body.len().to_string(),
            "/body" => String::from_utf8_lossy(&body).into_owned(),
            _ => name.to_owned(),
        };
        let body = if method == "HEAD" { "" } else { &text };
        let reply = format!(
            "HTTP/1.1 200 OK\r\nx-task: {name}\r\ncontent-length: {}\r\n\r\n{body}",
            text.len()
        );
        wire.send(reply.as_bytes()).await?;
        if head.to_ascii_lowercase().contains("connection: close") {
            return Some(());
        }
    }
}

fn with_lower_case_names(head: &str) -> String {
    let line = |line: &str| match line.split_once(": ") {
        Some((name, value)) => format!("{}: {value}", name.to_ascii_lowercase()),
        None => line.to_owned(),
    };
    head.split_inclusive('\n').map(line).collect()
}

/// One end of a connection that speaks HTTP/1.
pub(crate) struct Wire {
    pub(crate) stream: TcpStream,
    pending: Vec<u8>,
}

impl Wire {
    pub(crate) fn new(stream: TcpStream) -> Self {
        Self {
            stream,
            pending: Vec::new(),
        }
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) -> Option<()> {
        self.stream.write_all(bytes).await.ok()
    }

    async fn fill(&mut self) -> Option<()> {
        let mut buffer = [0; 16 << 10];
        let count = self.stream.read(&mut buffer).await.ok()?;
        self.pending.extend_from_slice(&buffer[..count]);
        (count > 0).then_some(())
    }

    /// Reads the available bytes.
    pub(crate) async fn some(&mut self) -> Option<Vec<u8>> {
        if self.pending.is_empty() {
            self.fill().await?;
        }
        Some(std::mem::take(&mut self.pending))
    }

    /// Reads up to the empty line.
    pub(crate) async fn head(&mut self) -> Option<String> {
        loop {
            if let Some(at) = find(&self.pending, b"\r\n\r\n") {
                let head = self.pending.drain(..at + 4).collect();
                return String::from_utf8(head).ok();
            }
            self.fill().await?;
        }
    }

    async fn exactly(&mut self, length: usize) -> Option<Vec<u8>> {
        while self.pending.len() < length {
            self.fill().await?;
        }
        Some(self.pending.drain(..length).collect())
    }

    async fn line(&mut self) -> Option<String> {
        loop {
            if let Some(at) = find(&self.pending, b"\r\n") {
                let line = self.pending.drain(..at + 2).collect();
                return Some(String::from_utf8(line).ok()?.trim().to_owned());
            }
            self.fill().await?;
        }
    }

    /// Reads the body that `head` announces.
    pub(crate) async fn body(&mut self, head: &str) -> Option<Vec<u8>> {
        let lower = head.to_ascii_lowercase();
        if lower.contains("transfer-encoding: chunked") {
            let mut body = Vec::new();
            loop {
                let length = usize::from_str_radix(&self.line().await?, 16).ok()?;
                if length == 0 {
                    while !self.line().await?.is_empty() {}
                    return Some(body);
                }
                body.extend(self.exactly(length).await?);
                self.line().await?;
            }
        }
        let length = lower
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "))
            .map_or(Some(0), |length| length.trim().parse().ok())?;
        self.exactly(length).await
    }

    /// Whether the other side has closed, within this time.
    pub(crate) async fn closed(&mut self, within: Duration) -> bool {
        timeout(within, async { while self.fill().await.is_some() {} })
            .await
            .is_ok()
    }
}

fn find(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    bytes
        .windows(wanted.len())
        .position(|window| window == wanted)
}

/// A client with one connection. It reconnects only if the server announced the close.
pub(crate) struct Browser {
    port: u16,
    wire: Option<Wire>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Page {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Browser {
    pub(crate) fn new(port: u16) -> Self {
        Self { port, wire: None }
    }

    pub(crate) async fn get(&mut self, path: &str) -> Result<Page, String> {
        self.ask(&format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n"))
            .await
    }

    pub(crate) async fn ask(&mut self, request: &str) -> Result<Page, String> {
        let asked = async {
            let mut wire = match self.wire.take() {
                Some(wire) => wire,
                None => connect(self.port).await?,
            };
            wire.send(request.as_bytes()).await.ok_or("not sent")?;
            let head = wire.head().await.ok_or("no answer")?;
            let lower = head.to_ascii_lowercase();
            let body = if request.starts_with("HEAD") {
                Vec::new()
            } else {
                wire.body(&head).await.ok_or("no end")?
            };
            let status = head
                .split(' ')
                .nth(1)
                .and_then(|status| status.parse().ok())
                .ok_or("no status")?;
            if !lower.contains("connection: close") {
                self.wire = Some(wire);
            }
            Ok(Page {
                status,
                head: lower,
                body: String::from_utf8_lossy(&body).into_owned(),
            })
        };
        timeout(wait::timeout(), asked)
            .await
            .unwrap_or_else(|_| Err("too late".to_owned()))
    }
}

pub(crate) async fn connect(port: u16) -> Result<Wire, String> {
    TcpStream::connect(("127.0.0.1", port))
        .await
        .map(Wire::new)
        .map_err(|error| format!("connect: {error}"))
}

/// Clients that send requests continuously.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    clients: JoinSet<(usize, Vec<String>)>,
}

impl Load {
    pub(crate) fn start(port: u16, clients: usize) -> Self {
        Self::with(port, clients, "/")
    }

    pub(crate) fn with(port: u16, clients: usize, path: &'static str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let mut all = JoinSet::new();
        for _ in 0..clients {
            let stop = stop.clone();
            all.spawn(async move {
                let mut browser = Browser::new(port);
                let mut good = 0;
                let mut failures = Vec::new();
                while !stop.load(SeqCst) {
                    match browser.get(path).await {
                        Ok(page) if page.status == 200 => good += 1,
                        Ok(page) => failures.push(format!("{}: {}", page.status, page.body)),
                        Err(reason) => failures.push(reason),
                    }
                }
                (good, failures)
            });
        }
        Self { stop, clients: all }
    }

    /// Ends it: how many requests were answered, and what failed.
    pub(crate) async fn stop(mut self) -> (usize, Vec<String>) {
        self.stop.store(true, SeqCst);
        let mut good = 0;
        let mut failures = Vec::new();
        while let Some(client) = self.clients.join_next().await {
            let (answered, failed) = client.expect("a client ends");
            good += answered;
            failures.extend(failed);
        }
        (good, failures)
    }
}
