//! Requests that many tests send. Each method takes the host on whose socket it is sent.

use api::v1::control_client::ControlClient;
use api::v1::host_client::HostClient;
use api::v1::*;
use client::Connection;
use model::{ClusterSpec, ConfigSpec, Node, NodeSpec, NodeState};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::cluster::Cluster;

/// Returns a request with an ID.
pub fn request_id<T>(message: T, id: &str) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert(api::metadata::REQUEST_ID, id.parse().expect("text"));
    request
}

/// Returns whether the managers see a node as ready.
pub fn is_ready(node: &Node) -> bool {
    node.status.state() == NodeState::Ready
}

impl Cluster {
    /// Starts hosts, and makes a cluster of them. The first manager leads.
    pub async fn with_nodes(managers: &[&str], workers: &[&str]) -> Cluster {
        let cluster = Cluster::default();
        cluster.start(managers[0]);
        let created = cluster.init(managers[0], ClusterSpec::standard()).await;
        cluster
            .add(&managers[1..], &created.manager_token, managers[0])
            .await;
        cluster
            .add(workers, &created.worker_token, managers[0])
            .await;
        cluster
    }

    /// Starts hosts, and lets them join one after the other.
    pub(crate) async fn add(&self, names: &[&str], token: &str, manager: &str) {
        for name in names {
            self.start(name);
            self.join(name, token, manager).await.expect("a join");
        }
    }

    /// Waits until a node has a session.
    pub async fn until_connected(&self, name: &str) {
        self.until(&format!("{name} has a session"), async |cluster| {
            cluster.host(name).await.error.is_empty()
        })
        .await;
    }

    /// Returns the client of `minictl`, with its retries.
    pub fn client(&self, name: &str) -> Connection {
        Connection::new(self.socket(name))
    }

    /// Returns a client for the host that repeats nothing.
    pub fn host_client(&self, name: &str) -> HostClient<Channel> {
        HostClient::new(self.socket(name))
    }

    /// Returns a client for the cluster that repeats nothing.
    pub fn control(&self, name: &str) -> ControlClient<Channel> {
        api::control(self.socket(name))
    }

    /// Asks a daemon about its own host.
    pub async fn host(&self, name: &str) -> HostReply {
        let reply = self.host_client(name).get_host(GetHostRequest {}).await;
        reply.expect("a host").into_inner()
    }

    /// Creates a cluster.
    pub async fn init(&self, name: &str, spec: ClusterSpec) -> InitReply {
        let request = InitRequest {
            spec: Some(spec),
            ..InitRequest::default()
        };
        self.client(name).init(request).await.expect("a cluster")
    }

    /// Joins the cluster of a manager.
    pub async fn join(&self, name: &str, token: &str, manager: &str) -> Result<JoinReply, Status> {
        let request = JoinRequest {
            token: token.to_owned(),
            manager_addresses: vec![self.address(manager)],
            advertise_address: self.address(name),
            ..JoinRequest::default()
        };
        self.client(name).join(request).await
    }

    /// Lists the nodes, without retries.
    pub async fn try_nodes(&self, name: &str) -> Result<Vec<Node>, Status> {
        let reply = self.control(name).list_nodes(ListNodesRequest {}).await?;
        let views = reply.into_inner().nodes.into_iter();
        Ok(views.map(|view| view.node.expect("a node")).collect())
    }

    /// Lists the nodes, and panics if that fails.
    pub async fn nodes(&self, name: &str) -> Vec<Node> {
        self.try_nodes(name).await.expect("nodes")
    }

    /// Returns the name of the leader.
    pub async fn leader(&self, name: &str) -> String {
        let reply = self.client(name).list_nodes(ListNodesRequest {}).await;
        let leader = reply
            .expect("nodes")
            .nodes
            .into_iter()
            .find(|view| view.leader);
        leader
            .and_then(|view| view.node)
            .expect("a leader")
            .description
            .hostname
    }

    /// Counts the managers that have a vote. A host that runs no manager knows of none.
    pub async fn voters(&self, name: &str) -> usize {
        let status = self.client(name).get_status(GetStatusRequest {}).await;
        status.map_or(0, |status| {
            status
                .managers
                .iter()
                .filter(|manager| manager.voter)
                .count()
        })
    }

    /// Returns the specification of the node with this ID.
    pub async fn spec(&self, name: &str, node: &str) -> NodeSpec {
        let mut nodes = self.nodes(name).await.into_iter();
        nodes.find(|known| known.id == node).expect("a node").spec
    }

    /// Replaces the specification of a node.
    pub async fn update(&self, name: &str, node: &str, spec: NodeSpec) -> Result<(), Status> {
        let request = UpdateNodeRequest {
            node: node.to_owned(),
            spec: Some(spec),
            ..UpdateNodeRequest::default()
        };
        self.client(name).update_node(request).await.map(drop)
    }

    /// Creates a config, without retries.
    pub async fn config(&self, name: &str, config: &str) -> Result<(), Status> {
        let spec = ConfigSpec {
            name: config.to_owned(),
            data: "data".into(),
            ..ConfigSpec::default()
        };
        let request = CreateConfigRequest { spec: Some(spec) };
        self.control(name).create_config(request).await.map(drop)
    }

    /// Returns the sorted names of all configs.
    pub async fn configs(&self, name: &str) -> Vec<String> {
        let reply = self.client(name).list_configs(ListConfigsRequest {}).await;
        let configs = reply.expect("configs").configs.into_iter();
        let mut names: Vec<String> = configs.map(|config| config.spec.name).collect();
        names.sort();
        names
    }

    /// Returns a backup of the cluster's state.
    pub async fn backup(&self, name: &str) -> Vec<u8> {
        let mut stream = self
            .client(name)
            .backup(BackupRequest {})
            .await
            .expect("a backup");
        let mut bytes = Vec::new();
        while let Some(chunk) = stream.message().await.expect("a chunk") {
            bytes.extend_from_slice(&chunk.data);
        }
        bytes
    }

    /// Creates a cluster from a backup.
    pub async fn restore(&self, name: &str, backup: &[u8]) -> Result<RestoreReply, Status> {
        let mut messages = vec![RestoreRequest::default()];
        messages.extend(backup.chunks(1000).map(|chunk| RestoreRequest {
            data: chunk.to_vec().into(),
            ..RestoreRequest::default()
        }));
        let reply = self
            .host_client(name)
            .restore(tokio_stream::iter(messages))
            .await;
        reply.map(Response::into_inner)
    }
}
