//! Routing to tasks: programming, acknowledgements, withdrawal and draining.

use model::{Peer, ServiceEndpoints};
use spec::Timestamp;

use super::*;

fn peer() -> Object {
    Object::Peer(Peer {
        encrypts_public: false,
        node_id: OWN.to_owned(),
        hostname: "one".to_owned(),
        number: 1,
        address: "192.0.2.1".to_owned(),
        tunnel_key: Vec::new(),
    })
}

fn service(drain_ms: Option<u64>, is_published: bool) -> Object {
    Object::Endpoints(ServiceEndpoints {
        service_id: "s1".to_owned(),
        name: "web".to_owned(),
        published_by: if is_published { "n1" } else { "" }.to_owned(),
        drain_ms,
        ..ServiceEndpoints::default()
    })
}

impl Bench {
    async fn tell(&self, version: u64, put: Vec<Object>) {
        let put = put.into_iter().map(|object| Assignment {
            object: Some(object),
        });
        let message = AssignmentsMessage {
            put: put.collect(),
            version,
            ..AssignmentsMessage::default()
        };
        self.message(message).await;
    }

    fn acknowledged(&self) -> u64 {
        let programmed = self.manager.programmed.lock().unwrap();
        programmed.last().copied().unwrap_or_default()
    }

    async fn until_acknowledged(&self, version: u64) {
        let what = format!("{version} is programmed");
        self.until(&what, |bench| bench.acknowledged() == version)
            .await;
    }

    fn count(&self, what: &str) -> usize {
        self.fake
            .everything()
            .iter()
            .filter(|done| *done == what)
            .count()
    }

    /// A task that runs, and then is taken out and told to end.
    async fn take_out(&mut self, id: &str) {
        self.want(id, TaskState::Running).await;
        self.until_told(id, TaskState::Running).await;
        let mut task = self.know(id, TaskState::Shutdown, TaskState::Running);
        task.draining_since = Some(Timestamp::from_millis(1));
        self.send(false, vec![Object::Task(task)], vec![], vec![])
            .await;
    }

    fn stopped(&self, id: &str) -> bool {
        self.fake.done().contains(&format!("stop {id}"))
    }

    fn says(&self, id: &str, message: &str) -> bool {
        self.told(id).iter().any(|status| status.message == message)
    }
}

#[tokio::test]
async fn a_programmed_version_is_acknowledged() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    bench.tell(7, vec![peer(), service(None, false)]).await;
    bench.until_acknowledged(7).await;
    let programmed = bench.fake.programmed().unwrap();
    let fabric = programmed.fabric.as_ref().unwrap();
    assert_eq!((fabric.own.number, fabric.services.len()), (1, 1));

    let before = bench.count("program ");
    let task = bench.know("a", TaskState::Ready, TaskState::Assigned);
    bench.tell(8, vec![Object::Task(task)]).await;
    bench.until_acknowledged(8).await;
    bench.tell(9, vec![peer(), service(None, false)]).await;
    bench.until_acknowledged(9).await;
    assert_eq!(bench.count("program "), before, "nothing new to program");

    bench.connect().await;
    bench
        .until("told to the next leader", |bench| bench.acknowledged() >= 9)
        .await;
}

#[tokio::test]
async fn a_node_that_is_not_heard_is_avoided() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    let silent = |bench: &Bench| {
        let programmed = bench.fake.programmed()?;
        let fabric = programmed.fabric.as_ref()?;
        Some(fabric.silent.iter().copied().collect::<Vec<_>>())
    };
    bench.worker.set_hints(crate::NodeHints {
        suspected: [OWN.to_owned()].into(),
        ..Default::default()
    });
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert_eq!(bench.count("program "), 0, "the managers have not spoken");
    bench.connect().await;
    bench.tell(1, vec![peer(), service(None, false)]).await;
    bench.until_acknowledged(1).await;
    assert_eq!(silent(&bench), Some(vec![1]));
    bench.worker.set_hints(Default::default());
    bench
        .until("it is heard", |bench| silent(bench) == Some(vec![]))
        .await;
}

#[tokio::test]
async fn a_change_is_looked_after_soon() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    bench.tell(1, vec![peer(), service(None, false)]).await;
    bench.until_acknowledged(1).await;
    let before = bench.count("resync ");
    bench
        .until("what went with it is let go of", |bench| {
            bench.count("resync ") > before
        })
        .await;
}

#[tokio::test]
async fn programming_is_retried_and_acknowledged_only_when_it_succeeds() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    bench.tell(1, vec![service(None, false)]).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(
        (bench.acknowledged(), bench.count("program ")),
        (0, 0),
        "it has no number"
    );
    bench.fake.spoil(Some("the table is full"));
    bench.tell(2, vec![peer()]).await;
    bench
        .until("it is tried again", |bench| bench.count("program ") > 2)
        .await;
    bench.tell(3, vec![service(None, true)]).await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert_eq!(bench.acknowledged(), 0);
    assert!(bench.worker.stats().await.programming_failures > 2);
    bench.fake.spoil(None);
    bench.until_acknowledged(3).await;
    let programmed = bench.fake.programmed().unwrap();
    assert_eq!(
        programmed.fabric.as_ref().unwrap().services["s1"].published_by,
        "n1"
    );
    assert_eq!(bench.worker.stats().await.programmed, 3);
}

#[tokio::test]
async fn a_task_that_stops_serving_is_withdrawn() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    for task in ["ends", "ill", "told", "stays"] {
        bench.want(task, TaskState::Running).await;
        bench.until_told(task, TaskState::Running).await;
    }
    assert!(bench.fake.withdrawn().is_empty());
    bench.fake.set("ends", ended(1));
    bench.fake.set("ill", Observed::Running(Health::Unhealthy));
    bench.want("told", TaskState::Shutdown).await;
    bench
        .until("they are withdrawn", |bench| {
            bench.fake.withdrawn() == ["ends", "ill", "told"]
        })
        .await;
    for task in ["ends", "ill"] {
        let failed = bench.until_told(task, TaskState::Failed).await;
        assert!(!failed.routable);
    }
    let done = bench.fake.everything();
    let place = |what: &str| done.iter().position(|done| done == what).unwrap();
    assert!(
        place("withdraw ill") < place("stop ill"),
        "before anything else: {done:?}"
    );
    assert!(place("stop told") < place("withdraw told"), "{done:?}");
}

#[tokio::test]
async fn a_task_that_ended_unobserved_is_withdrawn() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    bench.want("a", TaskState::Running).await;
    bench.until_told("a", TaskState::Running).await;
    let mut task = bench.know("a", TaskState::Running, TaskState::Running);
    task.status.running_since = Some(Timestamp::from_millis(1));
    bench.tasks.insert("a".to_owned(), task);
    bench.restart();
    bench.fake.set("a", ended(9));
    bench.connect().await;
    bench
        .until("it is withdrawn", |bench| bench.fake.withdrawn() == ["a"])
        .await;
}

#[tokio::test]
async fn a_withdrawn_task_keeps_its_connections_until_they_are_closed() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.fake.set_flows(3);
    bench.connect().await;
    bench.take_out("a").await;
    bench
        .until("it says what it waits for", |bench| {
            bench.says("a", "draining: 3 connections")
        })
        .await;
    bench.tell(0, vec![peer()]).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(!bench.stopped("a"));
    let draining = bench.told("a");
    let last = draining.last().unwrap();
    assert_eq!(last.message, "draining: 3 connections");
    assert!(last.routable && last.state() == TaskState::Running);
    bench.fake.set_flows(0);
    bench.until_told("a", TaskState::Shutdown).await;
    assert!(bench.says("a", "shutting down"));
}

#[tokio::test]
async fn nobody_waits_longer_than_was_said_or_for_who_is_not_wanted() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.fake.set_flows(1);
    bench.connect().await;
    bench.tell(1, vec![service(Some(300), false)]).await;
    bench.take_out("short").await;
    bench
        .until("it drains", |bench| {
            bench.says("short", "draining: 1 connection")
        })
        .await;
    bench.until_told("short", TaskState::Shutdown).await;

    bench.tell(2, vec![service(Some(3_600_000), false)]).await;
    bench.take_out("gone").await;
    bench.take_out("dead").await;
    for task in ["gone", "dead"] {
        bench
            .until("it drains", |bench| {
                bench.says(task, "draining: 1 connection")
            })
            .await;
        assert!(!bench.stopped(task));
    }
    bench.unassign("gone").await;
    bench.fake.set("dead", ended(0));
    bench
        .until("neither is waited for", |bench| {
            bench.stopped("gone") && bench.told("dead").last().unwrap().state().is_final()
        })
        .await;
    bench.want("at once", TaskState::Running).await;
    bench.until_told("at once", TaskState::Running).await;
    bench.want("at once", TaskState::Shutdown).await;
    bench.until_told("at once", TaskState::Shutdown).await;
    assert!(
        !bench.says("at once", "draining: 1 connection"),
        "it was not taken out"
    );
}

#[tokio::test]
async fn a_node_that_was_removed_runs_and_shares_nothing() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    let shares = |bench: &Bench| {
        let programmed = bench.fake.programmed();
        programmed.is_some_and(|programmed| programmed.fabric.is_some())
    };
    bench.tell(7, vec![peer(), service(None, false)]).await;
    bench.until_acknowledged(7).await;
    bench.want("old", TaskState::Running).await;
    bench.until_told("old", TaskState::Running).await;
    assert!(shares(&bench));
    bench.worker.removed();
    bench
        .until("it was removed", |bench| {
            !shares(bench) && bench.fake.observed("old").is_none()
        })
        .await;
    bench.tasks.clear();

    bench.connect().await;
    bench.tell(8, vec![peer(), service(None, false)]).await;
    bench.until("it was taken in again", shares).await;
    bench.want("a", TaskState::Running).await;
    bench.until_told("a", TaskState::Running).await;
    bench.worker.leave().await;
    assert_eq!(bench.fake.programmed(), None);
    assert_eq!(
        bench.fake.everything().last().map(String::as_str),
        Some("unprogram ")
    );
}

#[tokio::test]
async fn a_task_does_not_start_while_its_predecessor_writes_to_the_same_volume() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.fake.mount("pgdata");
    bench.fake.set_flows(1);
    bench.connect().await;
    bench.tell(1, vec![service(Some(3_600_000), false)]).await;
    bench.take_out("old").await;
    bench.want("new", TaskState::Running).await;
    let reason = "waiting until the previous task that writes to pgdata has stopped";
    bench
        .until("it waits", |bench| bench.says("new", reason))
        .await;
    bench.fake.set_flows(0);
    bench.until_told("new", TaskState::Running).await;
    assert_eq!(
        bench.fake.done()[2..],
        ["prepare new", "stop old", "start new"]
    );
}
