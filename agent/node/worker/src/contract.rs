//! The contract of all executors. Run against the fake here, and against the engine's where there
//! is root and a runtime.

use std::sync::Arc;
use std::time::Duration;

use api::v1::{ExecInput, ExecOutput, ExecSpec};
use model::{CommandLine, Health, Revision, Task};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::assigned_task::AssignedTask;
use crate::executor::{Container, Executor, LogOptions, NetworkReport};
use crate::fake::{FakeExecutor, ended};
use crate::step::Observed;

/// A generous timeout.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);
const SLEEPS: &str = "echo hello; exec sleep 300";

/// A task of that id, whose container runs `sh -c <script>`.
pub(crate) fn assigned_task(
    task: &str,
    script: &str,
    change: &dyn Fn(&mut Revision),
) -> AssignedTask {
    let mut revision = Revision {
        id: "s1.1".to_owned(),
        service_id: "s1".to_owned(),
        number: 1,
        service_name: "web".to_owned(),
        ..Revision::default()
    };
    let container = &mut revision.task.container;
    container.image = "app".to_owned();
    container.command = Some(CommandLine {
        words: ["sh", "-c", script].map(str::to_owned).to_vec(),
    });
    change(&mut revision);
    AssignedTask {
        task: Task {
            id: task.to_owned(),
            service_id: "s1".to_owned(),
            revision: 1,
            slot: 1,
            ..Task::default()
        },
        revision: Arc::new(revision),
        networks: Vec::new(),
        secrets: Vec::new(),
        configs: Vec::new(),
    }
}

/// Checks an executor's contract. `change` makes a task one that it can run, `spoil` one that it
/// cannot prepare.
pub(crate) async fn check(
    executor: &dyn Executor,
    change: &dyn Fn(&mut Revision),
    spoiled: &AssignedTask,
) {
    assert!(executor.find().await.unwrap().is_empty());
    a_life(executor, &assigned_task("t1", SLEEPS, change)).await;
    an_end(executor, &assigned_task("t2", "exit 3", change)).await;
    a_removal(executor, &assigned_task("t3", SLEEPS, change)).await;

    let attempt = async {
        executor.pull(spoiled).await?;
        executor.prepare(spoiled).await
    };
    let refused = attempt.await.unwrap_err().to_string();
    assert!(refused.contains("image"), "{refused}");
    executor.remove(&spoiled.task.id, None).await.unwrap();
    assert!(executor.find().await.unwrap().is_empty());
}

async fn a_life(executor: &dyn Executor, assigned: &AssignedTask) {
    executor.pull(assigned).await.unwrap();
    let made = executor.prepare(assigned).await.unwrap();
    assert_eq!(made.observed, Observed::Created);
    assert_eq!(executor.prepare(assigned).await.unwrap(), made, "made once");
    let id = made.id.as_str();
    let found = executor.find().await.unwrap();
    assert_eq!(found.get(&assigned.task.id), Some(&made));

    let live = executor.start(assigned, id).await.unwrap();
    assert_eq!(
        (live.observed.clone(), live.id.as_str()),
        (Observed::Running(Health::Unprobed), id)
    );
    assert_eq!(
        executor.start(assigned, id).await.unwrap().observed,
        live.observed
    );
    assert_eq!(
        executor.prepare(assigned).await.unwrap().observed,
        live.observed
    );
    assert_eq!(
        next(executor, id, &Observed::Created).await.observed,
        live.observed
    );
    let short = Duration::from_millis(100);
    let still = timeout(short, executor.next(id, &live.observed)).await;
    assert!(still.is_err(), "nothing changes");

    assert_eq!(executor.resync().await.unwrap(), NetworkReport::default());
    assert_eq!(executor.open_flows(&[]).await.unwrap(), 0);
    executor.withdraw("nobody").await.unwrap();
    assert!(executor.usage(vec![id.to_owned()]).await.contains_key(id));
    assert_eq!(log(executor, id).await, "hello\n");
    let (printed, code) = exec(executor, id, &["echo", "a", "word"], &[]).await;
    assert_eq!((printed.as_str(), code), ("a word\n", Some(0)));
    let (printed, code) = exec(executor, id, &["cat"], &["ty", "ped"]).await;
    assert_eq!((printed.as_str(), code), ("typed", Some(0)));

    let (end, stopped) = tokio::join!(
        next(executor, id, &live.observed),
        executor.stop(id, Some(Duration::from_secs(10)), &|_, _| false)
    );
    assert_eq!(
        (end.observed, stopped.unwrap().observed),
        (ended(143), ended(143))
    );
    let again = executor.stop(id, None, &|_, _| false).await.unwrap();
    assert_eq!(again.observed, ended(143));
    assert_eq!(
        executor.find().await.unwrap()[&assigned.task.id].observed,
        ended(143)
    );
    assert!(executor.usage(vec![id.to_owned()]).await.is_empty());
    executor.remove(&assigned.task.id, Some(id)).await.unwrap();
    executor.remove(&assigned.task.id, Some(id)).await.unwrap();
    assert!(executor.find().await.unwrap().is_empty());
    assert_eq!(
        executor
            .stop(id, None, &|_, _| false)
            .await
            .unwrap()
            .observed,
        Observed::Missing
    );
}

async fn an_end(executor: &dyn Executor, assigned: &AssignedTask) {
    executor.pull(assigned).await.unwrap();
    let id = executor.prepare(assigned).await.unwrap().id;
    executor.start(assigned, &id).await.unwrap();
    let end = next(executor, &id, &Observed::Running(Health::Unprobed)).await;
    assert_eq!(end.observed, ended(3));
    executor.remove(&assigned.task.id, Some(&id)).await.unwrap();
}

async fn a_removal(executor: &dyn Executor, assigned: &AssignedTask) {
    executor.pull(assigned).await.unwrap();
    let id = executor.prepare(assigned).await.unwrap().id;
    let live = executor.start(assigned, &id).await.unwrap();
    let (end, removed) = tokio::join!(
        next(executor, &id, &live.observed),
        executor.remove(&assigned.task.id, Some(&id))
    );
    removed.unwrap();
    assert!(matches!(
        end.observed,
        Observed::Missing | Observed::Exited { .. }
    ));
    assert_eq!(
        next(executor, &id, &live.observed).await.observed,
        Observed::Missing
    );
}

async fn next(executor: &dyn Executor, container: &str, observed: &Observed) -> Container {
    let next = timeout(TEST_TIMEOUT, executor.next(container, observed)).await;
    next.expect("it is seen in time").unwrap()
}

async fn log(executor: &dyn Executor, container: &str) -> String {
    let options = LogOptions {
        follow: true,
        ..LogOptions::default()
    };
    let mut logs = executor.logs(container, options).await.unwrap();
    let line = timeout(TEST_TIMEOUT, logs.lines.recv()).await.unwrap();
    String::from_utf8(line.unwrap().unwrap().data.to_vec()).unwrap()
}

async fn exec(
    executor: &dyn Executor,
    container: &str,
    command: &[&str],
    typed: &[&str],
) -> (String, Option<i32>) {
    let spec = ExecSpec {
        command: command.iter().map(|word| (*word).to_owned()).collect(),
        stdin: !typed.is_empty(),
        ..ExecSpec::default()
    };
    let (types, input) = mpsc::channel(8);
    for text in typed {
        let message = ExecInput {
            stdin: (*text).to_owned().into(),
            ..ExecInput::default()
        };
        types.send(message).await.unwrap();
    }
    let closed = ExecInput {
        stdin_closed: true,
        ..ExecInput::default()
    };
    types.send(closed).await.unwrap();
    let (output, mut heard) = mpsc::channel::<ExecOutput>(8);
    let hearing = async {
        let mut printed = Vec::new();
        let mut code = None;
        while let Some(message) = heard.recv().await {
            printed.extend_from_slice(&message.stdout);
            code = code.or(message.exit_code);
        }
        (String::from_utf8(printed).unwrap(), code)
    };
    let running = executor.exec(container, &spec, input, output);
    let (ran, heard) = timeout(TEST_TIMEOUT, async { tokio::join!(running, hearing) })
        .await
        .expect("it ends in time");
    ran.unwrap();
    heard
}

#[tokio::test]
async fn the_fake_keeps_the_contract() {
    let fake = FakeExecutor::default();
    fake.refuse("spoiled", "no such image: app");
    check(&fake, &|_| {}, &assigned_task("spoiled", "", &|_| {})).await;
}
