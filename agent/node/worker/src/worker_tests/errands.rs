//! Logs and commands that a manager asks a worker for.

use super::*;

#[tokio::test]
async fn a_log_can_be_read_right_after_the_daemon_has_started() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    bench.want("a", TaskState::Running).await;
    bench.until_told("a", TaskState::Running).await;
    bench.restart();
    let errand = Errand {
        id: "l1".to_owned(),
        what: Some(What::Logs(LogsErrand {
            task_id: "a".to_owned(),
            ..LogsErrand::default()
        })),
    };
    bench.connect_with(vec![errand]).await;
    let is_sent = |bench: &Bench| *bench.manager.logs.lock().unwrap() == "l1 hello.";
    bench.until("the log", is_sent).await;
}

#[tokio::test]
async fn errands_are_done() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    bench.want("a", TaskState::Running).await;
    bench.until_told("a", TaskState::Running).await;
    let logs = |task: &str, follow| {
        What::Logs(LogsErrand {
            task_id: task.to_owned(),
            follow,
            ..LogsErrand::default()
        })
    };
    let sent = |bench: &Bench, expected: &str| *bench.manager.logs.lock().unwrap() == expected;
    bench.errand("l1", logs("a", false)).await;
    bench.until("a log", |bench| sent(bench, "l1 hello.")).await;
    bench.errand("l2", logs("b", false)).await;
    let no_container = "l1 hello.l2task b has no container on its node.";
    bench
        .until("a refusal", |bench| sent(bench, no_container))
        .await;
    bench.manager.logs.lock().unwrap().clear();
    bench.errand("l3", logs("a", true)).await;
    bench
        .until("a log that goes on", |bench| sent(bench, "l3 hello"))
        .await;
    bench.errand("", What::Cancel("l3".to_owned())).await;
    let exec = |command: &str| {
        What::Exec(ExecErrand {
            task_id: "a".to_owned(),
            spec: Some(ExecSpec {
                command: vec![command.to_owned()],
                ..ExecSpec::default()
            }),
        })
    };
    let ran = |bench: &Bench, expected: &str| *bench.manager.exec.lock().unwrap() == expected;
    bench.errand("e1", exec("cat")).await;
    bench
        .until("a process", |bench| ran(bench, "e1typed (0)."))
        .await;
    bench.manager.exec.lock().unwrap().clear();
    bench.errand("e2", exec("nonsense")).await;
    bench
        .until("a refusal", |bench| {
            ran(bench, "e2there is no such command.")
        })
        .await;
    bench
        .until("the cancelled log has ended", |bench| {
            bench.manager.logs.lock().unwrap().starts_with("l3 hello")
        })
        .await;
}
