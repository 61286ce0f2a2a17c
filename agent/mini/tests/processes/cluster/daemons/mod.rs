//! Daemons for a test: each with directories and a port of its own; all are gone at the end.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use api::v1::control_client::ControlClient;
use api::v1::host_client::HostClient;
use api::v1::*;
use model::{ClusterSpec, Node, NodeState};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::ports::free_port;

pub(crate) struct Daemons {
    directory: tempfile::TempDir,
    running: BTreeMap<String, Child>,
    ports: BTreeMap<String, u16>,
    /// The metrics ports.
    metrics: BTreeMap<String, u16>,
}

/// A request under an id.
pub(crate) fn request_id<T>(message: T, id: &str) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert(api::metadata::REQUEST_ID, id.parse().expect("text"));
    request
}

pub(crate) fn is_ready(node: &Node) -> bool {
    node.status.state() == NodeState::Ready
}

impl Daemons {
    pub(crate) fn new() -> Self {
        Daemons {
            directory: tempfile::tempdir().expect("a directory"),
            running: BTreeMap::new(),
            ports: BTreeMap::new(),
            metrics: BTreeMap::new(),
        }
    }

    fn home(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn socket(&self, name: &str) -> PathBuf {
        self.home(name).join("run/minid.sock")
    }

    pub(crate) fn address(&self, name: &str) -> String {
        format!("127.0.0.1:{}", self.ports[name])
    }

    pub(crate) fn metrics_address(&self, name: &str) -> String {
        format!("127.0.0.1:{}", self.metrics[name])
    }

    /// Starts a daemon.
    pub(crate) fn start(&mut self, name: &str) {
        for ports in [&mut self.ports, &mut self.metrics] {
            ports.entry(name.to_owned()).or_insert_with(free_port);
        }
        let home = self.home(name);
        std::fs::create_dir_all(&home).expect("a directory");
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(home.join("log"))
            .expect("a log");
        let child = Command::new(env!("CARGO_BIN_EXE_mini"))
            .arg0("minid")
            .arg("--data-root")
            .arg(home.join("data"))
            .arg("--run-root")
            .arg(home.join("run"))
            .args(["--name", name])
            .args(["--metrics-address", &self.metrics_address(name)])
            .env("MINID_LOG", "info,openraft=error,server::forward=debug")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("minid starts");
        self.running.insert(name.to_owned(), child);
        let mut wait = testkit::Wait::start();
        while std::os::unix::net::UnixStream::connect(self.socket(name)).is_err() {
            assert!(wait.pause(), "{name} does not answer: {}", self.log(name));
        }
    }

    pub(crate) fn log(&self, name: &str) -> String {
        std::fs::read_to_string(self.home(name).join("log")).unwrap_or_default()
    }

    fn logs(&self) -> String {
        let each = |name: &String| format!("---- {name}\n{}", self.log(name));
        self.ports
            .keys()
            .map(each)
            .collect::<Vec<String>>()
            .join("\n")
    }

    pub(crate) fn host_client(&self, name: &str) -> HostClient<Channel> {
        HostClient::new(api::connect::unix(&self.socket(name)))
    }

    pub(crate) fn control(&self, name: &str) -> ControlClient<Channel> {
        ControlClient::new(api::connect::unix(&self.socket(name)))
    }

    pub(crate) async fn init(&self, name: &str, spec: ClusterSpec) -> InitReply {
        let advertise_address = self.address(name);
        let listen_address = self.address(name);
        let asked = InitRequest {
            advertise_address,
            listen_address,
            // With the default timers, a busy machine has elections all the time.
            spec: Some(ClusterSpec {
                heartbeat_ms: 150,
                election_ms: 750,
                ..spec
            }),
            ..InitRequest::default()
        };
        self.host_client(name)
            .init(asked)
            .await
            .unwrap_or_else(|status| panic!("{status}\n{}", self.log(name)))
            .into_inner()
    }

    pub(crate) async fn join(
        &self,
        name: &str,
        token: &str,
        manager: &str,
    ) -> Result<JoinReply, Status> {
        let asked = JoinRequest {
            token: token.to_owned(),
            manager_addresses: vec![self.address(manager)],
            advertise_address: self.address(name),
            listen_address: self.address(name),
            ..JoinRequest::default()
        };
        self.host_client(name)
            .join(asked)
            .await
            .map(Response::into_inner)
    }

    pub(crate) async fn try_nodes(&self, name: &str) -> Result<Vec<Node>, Status> {
        let reply = self
            .control(name)
            .list_nodes(ListNodesRequest {})
            .await?
            .into_inner();
        Ok(reply
            .nodes
            .into_iter()
            .map(|view| view.node.expect("a node"))
            .collect())
    }

    pub(crate) async fn nodes(&self, name: &str) -> Vec<Node> {
        self.try_nodes(name).await.expect("nodes")
    }

    /// The name of the daemon that leads.
    pub(crate) async fn leader(&self, name: &str) -> String {
        let mut wait = testkit::Wait::start();
        loop {
            if let Ok(reply) = self.control(name).list_nodes(ListNodesRequest {}).await
                && let Some(view) = reply
                    .into_inner()
                    .nodes
                    .into_iter()
                    .find(|view| view.leader)
            {
                return view.node.expect("a node").description.hostname;
            }
            assert!(
                wait.pause_async().await,
                "{name} knows nobody who leads:\n{}",
                self.logs()
            );
        }
    }

    /// Waits for a condition; prints all logs on a timeout.
    pub(crate) async fn until(&self, what: &str, holds: impl AsyncFn(&Daemons) -> bool) {
        let mut wait = testkit::Wait::start();
        while !holds(self).await {
            assert!(
                wait.pause_async().await,
                "timed out: {what}\n{}",
                self.logs()
            );
        }
    }
}

impl Drop for Daemons {
    fn drop(&mut self) {
        for child in self.running.values_mut() {
            // Gone already, or killed now.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
