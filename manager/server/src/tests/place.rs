//! One manager on loopback, and nodes without containers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use api::v1::assignment::Object;
use api::v1::assignment_key::Kind;
use api::v1::control_client::ControlClient;
use api::v1::dispatcher_client::DispatcherClient;
use api::v1::*;
use identity::{
    Credential, DataKey, JoinToken, NodeKey, Role, RootCa, TrustBundle, Validity, new_id,
};
use jiff::{SignedDuration, Timestamp};
use model::{
    Certificate, Cluster, ClusterSpec, JoinTokens, ManagerMember, Node, NodeDescription, NodeRole,
    Resources, Task, TaskAddress, TaskState, TaskStatus,
};
use store::Change;
use testkit::wait;
use tokio::sync::mpsc;
use tonic::transport::Channel;

use crate::{Listening, Manager, ManagerSetup, Tls, timings};

/// A manager, and what makes nodes of its cluster.
pub(crate) struct Place {
    pub(crate) manager: Manager,
    pub(crate) control: ControlClient<Channel>,
    address: SocketAddr,
    nodes: BTreeMap<String, Tls>,
    _directory: tempfile::TempDir,
}

impl Place {
    /// A manager that takes no tasks, and workers of these names that have not come yet.
    pub(crate) async fn new(workers: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let listening = Listening::on(([127, 0, 0, 1], 0).into()).expect("a port");
        let address = listening.address().expect("an address");
        let cluster_id = new_id();
        let root = RootCa::generate(&cluster_id, Timestamp::now()).expect("a root");
        let mut objects = vec![Change::create(cluster(&cluster_id, &root))];
        let (mut first, tls) = node(&root, &cluster_id, "boss", NodeRole::Manager);
        first.member = Some(ManagerMember {
            raft_id: 1,
            address: address.to_string(),
        });
        objects.push(Change::create(first));
        let mut nodes = BTreeMap::new();
        for name in workers {
            let (worker, tls) = node(&root, &cluster_id, name, NodeRole::Worker);
            objects.push(Change::create(worker));
            nodes.insert((*name).to_owned(), tls);
        }
        let setup = ManagerSetup {
            directory: directory.path().to_owned(),
            raft_id: 1,
            hostname: "boss".to_owned(),
            version: "1".to_owned(),
            advertise: address.to_string(),
            tls: tls.clone(),
            data_key: DataKey::generate(),
            timings: timings(&ClusterSpec::standard()),
            snapshot_every: None,
            host_services: tonic::service::Routes::default(),
            repositories: None,
            host_address: None,
        };
        let manager = Manager::start(setup, listening).await.expect("a manager");
        manager.found(objects).await.expect("a cluster");
        let channel = channel(address, tls);
        Place {
            manager,
            control: api::control(channel),
            address,
            nodes,
            _directory: directory,
        }
    }

    /// A worker comes, and pretends to run whatever it is told to.
    pub(crate) async fn worker(&self, name: &str) -> HollowNode {
        let tls = self.nodes[name].clone();
        HollowNode::start(name, self.address, tls).await
    }

    /// Waits until something is so.
    pub(crate) async fn until<T>(&self, what: &str, seen: impl Fn(&store::View) -> Option<T>) -> T {
        let mut version = self.manager.replica().version();
        let waiting = async {
            loop {
                version.borrow_and_update();
                if let Some(found) = seen(&self.manager.replica().view()) {
                    return found;
                }
                version.changed().await.expect("a manager");
            }
        };
        match tokio::time::timeout(wait::timeout(), waiting).await {
            Ok(found) => found,
            Err(_) => {
                let view = self.manager.replica().view();
                let tasks: Vec<_> = view.tasks().iter().collect();
                panic!("{what}: timed out; tasks: {tasks:#?}")
            }
        }
    }

    /// Waits until so many tasks of a service run, and no more are meant to.
    pub(crate) async fn running(&self, service: &str, wanted: usize) -> Vec<Arc<Task>> {
        self.until(&format!("{wanted} tasks of {service} run"), |view| {
            let service = view.services().named(service)?;
            let tasks: Vec<_> = view
                .tasks_of(&service.id)
                .filter(|task| task.is_wanted())
                .cloned()
                .collect();
            let run = tasks
                .iter()
                .all(|task| task.status.state() == TaskState::Running);
            (run && tasks.len() == wanted).then_some(tasks)
        })
        .await
    }
}

pub(crate) fn cluster(id: &str, root: &RootCa) -> Cluster {
    let bundle = TrustBundle::from_pem(root.certificate_pem()).expect("a bundle");
    let token = || JoinToken::generate(bundle.digest()).to_string();
    Cluster {
        id: id.to_owned(),
        spec: ClusterSpec::standard(),
        gossip_key: identity::GossipKey::generate().bytes().to_vec(),
        root: model::RootCa {
            certificate_pem: root.certificate_pem().to_owned(),
            key_pem: root.key_pem(),
            bundle_pem: bundle.pem().to_owned(),
            ..model::RootCa::default()
        },
        tokens: JoinTokens {
            worker: token(),
            manager: token(),
        },
        feature_level: model::FEATURE_LEVEL,
        ..Cluster::default()
    }
}

pub(crate) fn node(root: &RootCa, cluster: &str, name: &str, role: NodeRole) -> (Node, Tls) {
    let key = NodeKey::generate().expect("a key");
    let vouched = match role {
        NodeRole::Manager => Role::Manager,
        NodeRole::Worker => Role::Worker,
    };
    let validity = Validity::from(Timestamp::now(), SignedDuration::from_hours(1));
    let request = key.request_pem().expect("a request");
    let leaf = root.issue(&request, name, vouched, cluster, validity);
    let credential = Credential {
        key_pem: key.pem(),
        chain_pem: leaf.expect("a certificate"),
        bundle: TrustBundle::from_pem(root.certificate_pem()).expect("a bundle"),
    };
    let peer = credential.peer().expect("a peer");
    let mut node = Node {
        id: name.to_owned(),
        description: description(name),
        certificate: Certificate {
            serial: peer.serial,
            role: role.into(),
            not_before: peer.not_before.into(),
            not_after: peer.not_after.into(),
            issuer: root.fingerprint(),
            ..Certificate::default()
        },
        ..Node::default()
    };
    node.spec.role = role.into();
    (node, Tls::new(credential).expect("a credential"))
}

pub(crate) fn description(name: &str) -> NodeDescription {
    NodeDescription {
        hostname: format!("{name}-host"),
        platform: model::Platform {
            os: "linux".to_owned(),
            architecture: "amd64".to_owned(),
        },
        resources: Resources {
            nano_cpus: 64_000_000_000,
            memory_bytes: 64 << 30,
        },
        version: "1".to_owned(),
        feature_level: model::FEATURE_LEVEL,
        ..NodeDescription::default()
    }
}

pub(crate) fn channel(address: SocketAddr, tls: Tls) -> Channel {
    api::connect::tls(
        &address.to_string(),
        move || tls.client(),
        identity::server_name(),
    )
}

/// What a hollow node has been told.
#[derive(Default)]
pub(crate) struct Received {
    pub(crate) tasks: BTreeMap<String, Task>,
    pub(crate) secrets: BTreeMap<String, model::Secret>,
    pub(crate) revisions: BTreeMap<String, model::Revision>,
    pub(crate) configs: BTreeMap<String, model::Config>,
    pub(crate) networks: BTreeMap<String, model::Network>,
    pub(crate) peers: BTreeMap<String, model::Peer>,
    pub(crate) endpoints: BTreeMap<String, model::ServiceEndpoints>,
    /// The last version that is to be acknowledged.
    pub(crate) version: u64,
    pub(crate) session: SessionMessage,
}

/// What a hollow node leaves out.
#[derive(Default)]
pub(crate) struct HollowOptions {
    /// It doesn't say what it has programmed.
    pub(crate) acknowledges_nothing: AtomicBool,
    /// It doesn't speak when it is asked to.
    pub(crate) is_mute: AtomicBool,
}

/// A node without containers.
pub(crate) struct HollowNode {
    pub(crate) dispatcher: DispatcherClient<Channel>,
    pub(crate) session_id: String,
    pub(crate) received: Arc<Mutex<Received>>,
    pub(crate) node_requests: mpsc::UnboundedReceiver<NodeRequest>,
    pub(crate) options: Arc<HollowOptions>,
    work: tokio::task::JoinHandle<()>,
}

impl Drop for HollowNode {
    fn drop(&mut self) {
        self.work.abort();
    }
}

/// An address of its own for each node, as hosts have: of two nodes at one address only the newer
/// is reached.
fn address_of(name: &str) -> String {
    let number = name.bytes().fold(1, |number: u32, byte| {
        number.wrapping_mul(31).wrapping_add(byte.into())
    });
    Ipv4Addr::from(0x7f00_0000 | (number % (1 << 24))).to_string()
}

impl HollowNode {
    async fn start(name: &str, address: SocketAddr, tls: Tls) -> Self {
        let mut dispatcher = DispatcherClient::new(channel(address, tls))
            .max_decoding_message_size(api::MAX_REPLY_BYTES);
        let asked = SessionRequest {
            description: Some(description(name)),
            address: address_of(name),
            ..SessionRequest::default()
        };
        let session = dispatcher.session(asked).await.expect("a session");
        let mut messages = session.into_inner();
        let first = messages.message().await.expect("a message").expect("one");
        assert!(!first.roots_pem.is_empty() && !first.manager_addresses.is_empty());
        let session_id = first.session_id;
        let received = Arc::<Mutex<Received>>::default();
        let (gives, node_requests) = mpsc::unbounded_channel();
        let options = Arc::<HollowOptions>::default();
        let mut pretended = Pretended {
            name: name.to_owned(),
            client: dispatcher.clone(),
            session_id: session_id.clone(),
            received: received.clone(),
            options: options.clone(),
            waiting: BTreeSet::new(),
        };
        let work = tokio::spawn(async move { pretended.live(messages, gives).await });
        HollowNode {
            options,
            dispatcher,
            session_id,
            received,
            node_requests,
            work,
        }
    }

    /// What it has been told.
    pub(crate) fn received(&self) -> std::sync::MutexGuard<'_, Received> {
        self.received.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The next request.
    pub(crate) async fn node_request(&mut self) -> NodeRequest {
        let next = tokio::time::timeout(wait::timeout(), self.node_requests.recv()).await;
        next.expect("a node request in time")
            .expect("a node request")
    }

    /// Says that it has programmed what it was told.
    pub(crate) async fn acknowledge(&self) {
        let asked = UpdateTasksRequest {
            session_id: self.session_id.clone(),
            updates: Vec::new(),
            programmed: self.received().version,
            problems: None,
        };
        let mut dispatcher = self.dispatcher.clone();
        dispatcher.update_tasks(asked).await.expect("heard");
    }

    /// Waits until it has been told something.
    pub(crate) async fn until(&self, what: &str, seen: impl Fn(&Received) -> bool) {
        let mut wait = testkit::Wait::start();
        while !seen(&self.received()) {
            assert!(wait.pause_async().await, "{what}: the node was not told so");
        }
    }
}

/// Does as a worker does, with nothing behind it.
struct Pretended {
    name: String,
    client: DispatcherClient<Channel>,
    session_id: String,
    received: Arc<Mutex<Received>>,
    options: Arc<HollowOptions>,
    /// Tasks that nothing was said of since they were told.
    waiting: BTreeSet<String>,
}

impl Pretended {
    async fn live(
        &mut self,
        mut session: tonic::Streaming<SessionMessage>,
        gives: mpsc::UnboundedSender<NodeRequest>,
    ) {
        let asked = AssignmentsRequest {
            session_id: self.session_id.clone(),
        };
        let assignments = self.client.assignments(asked).await;
        let mut messages = assignments.expect("assignments").into_inner();
        let mut complete = true;
        loop {
            tokio::select! {
                message = messages.message() => {
                    let Ok(Some(mut message)) = message else { return };
                    assert_eq!(
                        message.complete, complete,
                        "the first is everything, others are not"
                    );
                    complete = false;
                    for node_request in message.node_requests.drain(..) {
                        drop(gives.send(node_request));
                    }
                    self.answer(message).await;
                }
                message = session.message() => {
                    let Ok(Some(message)) = message else { return };
                    let speaks = message.speak && !self.options.is_mute.load(Ordering::SeqCst);
                    self.received().session = message;
                    if speaks {
                        let asked = HeartbeatRequest {
                            session_id: self.session_id.clone(),
                            ..HeartbeatRequest::default()
                        };
                        self.client.heartbeat(asked).await.expect("heard");
                    }
                }
            }
        }
    }

    fn received(&self) -> std::sync::MutexGuard<'_, Received> {
        self.received.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn answer(&mut self, message: AssignmentsMessage) {
        let version = message.version;
        self.take(message);
        let updates = self.updates();
        let holds = self.options.acknowledges_nothing.load(Ordering::SeqCst);
        let programmed = if holds { 0 } else { version };
        if updates.is_empty() && programmed == 0 {
            return;
        }
        let asked = UpdateTasksRequest {
            session_id: self.session_id.clone(),
            updates,
            programmed,
            problems: None,
        };
        self.client.update_tasks(asked).await.expect("updated");
    }

    fn take(&mut self, message: AssignmentsMessage) {
        let mut received = self.received.lock().unwrap_or_else(PoisonError::into_inner);
        if message.version != 0 {
            received.version = message.version;
        }
        for put in message.put {
            match put.object.expect("an object") {
                Object::Task(task) => {
                    let revision = model::Revision::id_of(&task.service_id, task.revision);
                    assert!(
                        received.revisions.contains_key(&revision),
                        "what it runs comes first"
                    );
                    self.waiting.insert(task.id.clone());
                    received.tasks.insert(task.id.clone(), task);
                }
                Object::Revision(revision) => {
                    received.revisions.insert(revision.id.clone(), revision);
                }
                Object::Secret(secret) => drop(received.secrets.insert(secret.id.clone(), secret)),
                Object::Config(config) => drop(received.configs.insert(config.id.clone(), config)),
                Object::Network(network) => {
                    received.networks.insert(network.id.clone(), network);
                }
                Object::Peer(peer) => drop(received.peers.insert(peer.node_id.clone(), peer)),
                Object::Endpoints(endpoints) => {
                    received
                        .endpoints
                        .insert(endpoints.service_id.clone(), endpoints);
                }
            }
        }
        for key in message.remove {
            match key.kind() {
                Kind::Task => drop(received.tasks.remove(&key.id)),
                Kind::Secret => drop(received.secrets.remove(&key.id)),
                Kind::Revision => drop(received.revisions.remove(&key.id)),
                Kind::Config => drop(received.configs.remove(&key.id)),
                Kind::Network => drop(received.networks.remove(&key.id)),
                Kind::Peer => drop(received.peers.remove(&key.id)),
                Kind::Endpoints => drop(received.endpoints.remove(&key.id)),
            }
        }
    }

    /// Status updates for assigned tasks, except those that the node has no addresses for yet.
    fn updates(&mut self) -> Vec<TaskUpdate> {
        let received = self.received.lock().unwrap_or_else(PoisonError::into_inner);
        let mut updates = Vec::new();
        self.waiting.retain(|id| {
            let Some(task) = received.tasks.get(id) else {
                return false;
            };
            let Some(addresses) = addresses(&received, &self.name, task) else {
                return true;
            };
            updates.extend(next(task).map(|status| TaskUpdate {
                task_id: task.id.clone(),
                status: Some(TaskStatus {
                    addresses,
                    ..status
                }),
            }));
            false
        });
        updates
    }
}

/// The addresses of a task on its networks; none before the node has parts of all of them.
fn addresses(received: &Received, node: &str, task: &Task) -> Option<Vec<TaskAddress>> {
    let revision = model::Revision::id_of(&task.service_id, task.revision);
    let number = received.tasks.keys().position(|id| *id == task.id)?;
    let attached = received.revisions[&revision].task.networks.iter();
    attached
        .map(|attachment| {
            let network = received
                .networks
                .values()
                .find(|network| network.spec.name == attachment.network)?;
            let mut slices = network.slices.iter();
            let slice = slices.find(|slice| slice.node_id == node)?;
            let part: ipnet::Ipv4Net = slice.subnet.parse().expect("a range");
            let address = part.hosts().nth(number + 1).expect("it has room");
            Some(TaskAddress {
                network: network.spec.name.clone(),
                address: address.to_string(),
            })
        })
        .collect()
}

/// The status to report after a task was assigned or told to stop.
pub(crate) fn next(task: &Task) -> Option<TaskStatus> {
    if task.status.state().is_final() {
        return None;
    }
    let state = match task.desired_state() {
        TaskState::Ready => TaskState::Ready,
        TaskState::Running => TaskState::Running,
        _ => TaskState::Shutdown,
    };
    Some(TaskStatus {
        state: state.into(),
        container_id: format!("c-{}", task.id),
        routable: state == TaskState::Running,
        ..TaskStatus::default()
    })
}
