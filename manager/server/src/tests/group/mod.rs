//! Three managers on loopback, of which the leader is lost while nodes run tasks and people deploy.

mod lost;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use api::v1::assignment::Object;
use api::v1::dispatcher_client::DispatcherClient;
use api::v1::membership_client::MembershipClient;
use api::v1::*;
use identity::{DataKey, RootCa, new_id};
use jiff::Timestamp;
use model::{
    ClusterSpec, ManagerMember, NodeRole, NodeState, StackSpec, Task, TaskState, TaskStatus,
};
use store::{Change, View};
use testkit::wait;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Response, Status};

use crate::tests::place::{channel, cluster, description, node};
use crate::tests::roaming::{RoamingNode, Shared, lock};
use crate::tests::services::spec;
use crate::{Listening, Manager, ManagerSetup, Tls, timings};

const MANAGERS: [&str; 3] = ["m1", "m2", "m3"];
const WORKERS: [&str; 3] = ["w1", "w2", "w3"];

struct Group {
    managers: BTreeMap<&'static str, (Manager, SocketAddr, Tls)>,
    workers: BTreeMap<&'static str, Tls>,
    _directory: tempfile::TempDir,
}

impl Group {
    async fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let cluster_id = new_id();
        let root = RootCa::generate(&cluster_id, Timestamp::now()).expect("a root");
        let mut objects = vec![Change::create(cluster(&cluster_id, &root))];
        let mut ports = Vec::new();
        for (place, name) in MANAGERS.into_iter().enumerate() {
            let listening = Listening::on(([127, 0, 0, 1], 0).into());
            let listening = listening.expect("a port");
            let address = listening.address().expect("an address");
            let (mut of, tls) = node(&root, &cluster_id, name, NodeRole::Manager);
            if place == 0 {
                of.member = Some(ManagerMember {
                    raft_id: 1,
                    address: address.to_string(),
                });
            }
            objects.push(Change::create(of));
            ports.push((name, listening, address, tls));
        }
        let mut workers = BTreeMap::new();
        for name in WORKERS {
            let (of, tls) = node(&root, &cluster_id, name, NodeRole::Worker);
            objects.push(Change::create(of));
            workers.insert(name, tls);
        }
        let mut managers = BTreeMap::new();
        let mut founder = None;
        for (raft_id, (name, listening, address, tls)) in (1..).zip(ports) {
            let setup = ManagerSetup {
                directory: directory.path().join(name),
                raft_id,
                hostname: name.to_owned(),
                version: "1".to_owned(),
                advertise: address.to_string(),
                tls: tls.clone(),
                data_key: DataKey::generate(),
                // With the default timers, a busy machine has elections all the time.
                timings: timings(&ClusterSpec {
                    heartbeat_ms: 150,
                    election_ms: 750,
                    ..ClusterSpec::standard()
                }),
                snapshot_every: None,
                host_services: tonic::service::Routes::default(),
                repositories: None,
                host_address: None,
            };
            let manager = Manager::start(setup, listening).await.expect("a manager");
            match founder {
                None => {
                    manager.found(objects.clone()).await.expect("a cluster");
                    founder = Some(address);
                }
                Some(founder) => {
                    let asked = JoinGroupRequest {
                        raft_id,
                        address: address.to_string(),
                    };
                    let group = MembershipClient::new(channel(founder, tls.clone()));
                    answered(asked, async |asked| group.clone().join(asked).await).await;
                }
            }
            managers.insert(name, (manager, address, tls));
        }
        Group {
            managers,
            workers,
            _directory: directory,
        }
    }

    fn leader(&self) -> Option<&'static str> {
        self.managers
            .iter()
            .find(|(_, (manager, ..))| manager.status().leadership.is_self)
            .map(|(name, _)| *name)
    }

    /// The one that leads; waits for one.
    async fn led(&self) -> &'static str {
        let mut wait = testkit::Wait::start();
        loop {
            if let Some(leader) = self.leader() {
                return leader;
            }
            assert!(wait.pause_async().await, "nobody leads");
        }
    }

    /// Returns a manager that does not lead.
    fn follower(&self) -> &Manager {
        let leader = self.leader();
        let other = self
            .managers
            .iter()
            .find(|(name, _)| Some(**name) != leader);
        &other.expect("a follower").1.0
    }

    fn view(&self) -> View {
        self.follower().replica().view()
    }

    async fn until(&self, what: &str, seen: impl Fn(&View) -> bool) {
        let mut wait = testkit::Wait::start();
        while !seen(&self.view()) {
            assert!(wait.pause_async().await, "not in time: {what}");
        }
    }

    fn roaming(&self, name: &'static str, processes: &Shared) -> RoamingNode {
        let managers = self.managers.values().map(|(_, address, _)| *address);
        let tls = self.workers[name].clone();
        RoamingNode::start(name, managers.collect(), tls, processes.clone())
    }
}

/// Asks as people's tools and joining managers do: the same again, while it is not known who leads.
async fn answered<T: Clone, A>(
    asked: T,
    ask: impl AsyncFn(Request<T>) -> Result<Response<A>, Status>,
) -> A {
    let id: MetadataValue<_> = new_id().parse().expect("a word");
    let mut wait = testkit::Wait::start();
    loop {
        let mut request = Request::new(asked.clone());
        let metadata = request.metadata_mut();
        metadata.insert(api::metadata::REQUEST_ID, id.clone());
        match ask(request).await {
            Ok(answer) => return answer.into_inner(),
            Err(status) => {
                let unsettled = matches!(
                    status.code(),
                    Code::Unavailable | Code::Aborted | Code::Unknown
                );
                assert!(
                    unsettled && wait.pause_async().await,
                    "not answered: {status}"
                );
            }
        }
    }
}

/// Whether so many tasks of a service run and are meant to, and no others live.
fn runs(view: &View, service: &str, wanted: usize) -> bool {
    let Some(service) = view.services().named(service) else {
        return false;
    };
    let live: Vec<_> = view
        .tasks_of(&service.id)
        .filter(|task| !task.status.state().is_final())
        .collect();
    live.len() == wanted
        && live
            .iter()
            .all(|task| task.is_wanted() && task.status.state() == TaskState::Running)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_is_lost_and_nobody_notices_but_the_managers() {
    const SERVICES: usize = 30;
    let mut group = Group::new().await;
    let processes = Shared::default();
    let _workers = WORKERS.map(|name| group.roaming(name, &processes));
    let address = group.managers["m2"].1;
    let control = api::control(channel(address, group.managers["m2"].2.clone()));
    let mut web = spec("web", 6);
    web.task.restart.delay_ms = 1;
    let asked = CreateServiceRequest { spec: Some(web) };
    answered(asked, async |asked| {
        control.clone().create_service(asked).await
    })
    .await;
    group.until("web runs", |view| runs(view, "web", 6)).await;
    let web = group
        .view()
        .services()
        .named("web")
        .expect("web")
        .id
        .clone();
    let before: Vec<String> = group
        .view()
        .tasks_of(&web)
        .map(|task| task.id.clone())
        .collect();
    // A stack is on its way, a task fails that nobody has heard of, and the leader is gone.
    let services = (0..SERVICES).map(|number| spec(&format!("big_s{number}"), 2));
    let asked = DeployStackRequest {
        adoption: None,
        spec: Some(StackSpec {
            name: "big".to_owned(),
            services: services.collect(),
            ..StackSpec::default()
        }),
        plan: false,
    };
    answered(asked, async |asked| {
        control.clone().deploy_stack(asked).await
    })
    .await;
    let lost = group.led().await;
    let (leader, ..) = group.managers.remove(lost).expect("it");
    lock(&processes).failing.insert(before[0].clone());
    leader.stop().await;
    drop(leader);
    group.led().await;
    for number in 0..SERVICES {
        let name = format!("big_s{number}");
        group.until(&name, |view| runs(view, &name, 2)).await;
    }
    group
        .until("web runs again", |view| {
            let failed = view.tasks().get(&before[0]);
            let received = failed.is_none_or(|task| task.status.state() == TaskState::Failed);
            received && runs(view, "web", 6)
        })
        .await;
    let view = group.view();
    let now: Vec<String> = view
        .tasks_of(&web)
        .filter(|task| task.is_wanted())
        .map(|task| task.id.clone())
        .collect();
    let kept = before.iter().filter(|id| now.contains(id)).count();
    assert_eq!(kept, 5, "all but the one that failed: {before:?} {now:?}");
    let states = WORKERS.map(|name| view.nodes().get(name).expect("a node").status.state());
    assert_eq!(states, [NodeState::Ready; 3]);
    let text = {
        let leader = group.led().await;
        group.managers[leader].0.metrics_text()
    };
    assert!(text.contains("mini_dispatcher_sessions 3"), "{text}");
    let processes = lock(&processes);
    assert_eq!(processes.doubled, Vec::<String>::new());
    assert_eq!(processes.count(), 6 + 2 * SERVICES);
    let again: Vec<_> = processes
        .starts
        .iter()
        .filter(|(_, times)| **times > 1)
        .collect();
    assert!(again.is_empty(), "started more than once: {again:?}");
    // The one that failed has a successor; all others were started once.
    assert_eq!(processes.starts.len(), 7 + 2 * SERVICES);
    assert!(
        processes.sessions.values().all(|begun| *begun >= 2),
        "{:?}",
        processes.sessions
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_stops_leaves_nobody_waiting() {
    let mut group = Group::new().await;
    let lost = group.led().await;
    let (leader, address, tls) = group.managers.remove(lost).expect("it");
    let control = api::control(channel(address, tls));
    let asked = CreateServiceRequest {
        spec: Some(spec("web", 1)),
    };
    answered(asked, async |asked| {
        control.clone().create_service(asked).await
    })
    .await;
    let node = DispatcherClient::new(channel(address, group.workers["w1"].clone()));
    let asked = SessionRequest {
        description: Some(description("w1")),
        ..SessionRequest::default()
    };
    let mut session = answered(asked, async |asked| node.clone().session(asked).await).await;
    let first = session.message().await.expect("a message").expect("one");
    let session_id = first.session_id;
    let asked = AssignmentsRequest {
        session_id: session_id.clone(),
    };
    let mut received = answered(asked, async |asked| node.clone().assignments(asked).await).await;
    let task: Task = loop {
        let message = received.message().await.expect("a message").expect("one");
        let mut objects = message.put.into_iter().filter_map(|put| put.object);
        let task = objects.find_map(|object| match object {
            Object::Task(task) => Some(task),
            _ => None,
        });
        if let Some(task) = task {
            break task;
        }
    };
    // Without the others nothing can be agreed on: the first report stays on its way, and the
    // second waits for it.
    let others: Vec<Manager> = group
        .managers
        .values()
        .map(|manager| manager.0.clone())
        .collect();
    tokio::join!(others[0].stop(), others[1].stop());
    let mut reports = Vec::new();
    for state in [TaskState::Running, TaskState::Failed] {
        let asked = UpdateTasksRequest {
            session_id: session_id.clone(),
            updates: vec![TaskUpdate {
                task_id: task.id.clone(),
                status: Some(TaskStatus {
                    state: state.into(),
                    ..TaskStatus::default()
                }),
            }],
            programmed: 0,
            problems: None,
        };
        let mut node = node.clone();
        reports.push(tokio::spawn(async move { node.update_tasks(asked).await }));
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    leader.stop().await;
    for report in reports {
        let answer = tokio::time::timeout(wait::timeout(), report).await;
        let answer = answer.expect("nobody answers").expect("it ends in order");
        assert!(answer.is_err(), "nothing was written: {answer:?}");
    }
    let ending = async {
        while received
            .message()
            .await
            .is_ok_and(|message| message.is_some())
        {}
        while session
            .message()
            .await
            .is_ok_and(|message| message.is_some())
        {}
    };
    let ended = tokio::time::timeout(wait::timeout(), ending).await;
    assert!(ended.is_ok(), "the streams of its nodes go on");
}
