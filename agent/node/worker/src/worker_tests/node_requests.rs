//! Logs and commands that a manager asks a worker for.

use super::*;

#[tokio::test]
async fn a_log_can_be_read_right_after_the_daemon_has_started() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    bench.want("a", TaskState::Running).await;
    bench.until_told("a", TaskState::Running).await;
    bench.restart();
    let node_request = NodeRequest {
        id: "l1".to_owned(),
        what: Some(What::Logs(NodeLogsRequest {
            task_id: "a".to_owned(),
            ..NodeLogsRequest::default()
        })),
    };
    bench.connect_with(vec![node_request]).await;
    let is_sent = |bench: &Bench| *bench.manager.logs.lock().unwrap() == "l1 hello.";
    bench.until("the log", is_sent).await;
}

#[tokio::test]
async fn node_requests_are_done() {
    let mut bench = Bench::new(FakeExecutor::default()).await;
    bench.connect().await;
    bench.want("a", TaskState::Running).await;
    bench.until_told("a", TaskState::Running).await;
    let logs = |task: &str, follow| {
        What::Logs(NodeLogsRequest {
            task_id: task.to_owned(),
            follow,
            ..NodeLogsRequest::default()
        })
    };
    let sent = |bench: &Bench, expected: &str| *bench.manager.logs.lock().unwrap() == expected;
    bench.node_request("l1", logs("a", false)).await;
    bench.until("a log", |bench| sent(bench, "l1 hello.")).await;
    bench.node_request("l2", logs("b", false)).await;
    let no_container = "l1 hello.l2task b has no container on its node.";
    bench
        .until("a refusal", |bench| sent(bench, no_container))
        .await;
    bench.manager.logs.lock().unwrap().clear();
    bench.node_request("l3", logs("a", true)).await;
    bench
        .until("a log that goes on", |bench| sent(bench, "l3 hello"))
        .await;
    bench.node_request("", What::Cancel("l3".to_owned())).await;
    let exec = |command: &str| {
        What::Exec(NodeExecRequest {
            task_id: "a".to_owned(),
            spec: Some(ExecSpec {
                command: vec![command.to_owned()],
                ..ExecSpec::default()
            }),
        })
    };
    let ran = |bench: &Bench, expected: &str| *bench.manager.exec.lock().unwrap() == expected;
    bench.node_request("e1", exec("cat")).await;
    bench
        .until("a process", |bench| ran(bench, "e1typed (0)."))
        .await;
    bench.manager.exec.lock().unwrap().clear();
    bench.node_request("e2", exec("nonsense")).await;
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
