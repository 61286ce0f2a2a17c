use api::v1::node_request::What;
use api::v1::*;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Streaming};

use crate::tests::place::{HollowNode, Place};
use crate::tests::services::{create, spec};

/// A place with a node that runs two tasks of `web`.
async fn place() -> (Place, HollowNode) {
    let mut place = Place::new(&["w1"]).await;
    let node = place.worker("w1").await;
    create(&mut place, spec("web", 2)).await;
    place.running("web", 2).await;
    (place, node)
}

fn line(at_ns: i64, text: &str) -> NodeLogLine {
    NodeLogLine {
        at_ns,
        stderr: false,
        data: text.to_owned().into(),
        task: String::new(),
    }
}

/// A node answers a node request for logs with these lines.
async fn answer(node: &HollowNode, node_request: &NodeRequest, lines: Vec<NodeLogLine>) {
    let first = NodeLogs {
        node_request: node_request.id.clone(),
        ..NodeLogs::default()
    };
    let then = NodeLogs {
        lines,
        ..NodeLogs::default()
    };
    let sent = tokio_stream::iter([first, then]);
    node.dispatcher
        .clone()
        .send_logs(sent)
        .await
        .expect("taken");
}

async fn read(mut replies: Streaming<LogsReply>) -> Vec<String> {
    let mut lines = Vec::new();
    while let Some(reply) = replies.message().await.expect("a reply") {
        for line in reply.lines {
            let text = String::from_utf8(line.data.to_vec()).expect("text");
            lines.push(format!("{} {text}", line.task_name));
        }
        if !reply.warning.is_empty() {
            lines.push(reply.warning);
        }
    }
    lines
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_of_several_tasks_are_merged() {
    let (mut place, mut node) = place().await;
    let asked = LogsRequest {
        service: "web".to_owned(),
        ..LogsRequest::default()
    };
    let replies = place
        .control
        .logs(asked.clone())
        .await
        .expect("logs")
        .into_inner();
    let reading = tokio::spawn(read(replies));
    for _ in 0..2 {
        let node_request = node.node_request().await;
        let Some(What::Logs(logs)) = &node_request.what else {
            panic!("{node_request:?}");
        };
        let slot = node.received().tasks[&logs.task_id].slot;
        let lines = if slot == 1 {
            vec![line(10, "a"), line(40, "d")]
        } else {
            vec![line(20, "b"), line(30, "c")]
        };
        answer(&node, &node_request, lines).await;
    }
    let lines = reading.await.expect("read");
    assert_eq!(lines, ["web.1 a", "web.2 b", "web.2 c", "web.1 d"]);
    // A node that does not answer is reported; one that has left for good is not.
    drop(node);
    for left_running in [true, false] {
        let node = place.worker("w1").await;
        let mut dispatcher = node.dispatcher.clone();
        let goodbye = GoodbyeRequest {
            left_running,
            ..GoodbyeRequest::default()
        };
        dispatcher.goodbye(goodbye).await.expect("gone");
        let replies = place.control.logs(asked.clone()).await.expect("logs");
        let lines = read(replies.into_inner()).await;
        let is_down = lines.iter().any(|line| line.contains("w1-host is down"));
        assert_eq!(is_down, left_running, "{lines:?}");
        assert!(is_down || lines.is_empty(), "{lines:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_gets_new_lines_and_cancels_the_request_when_it_leaves() {
    let (mut place, mut node) = place().await;
    let tasks = place.running("web", 2).await;
    let asked = LogsRequest {
        task: tasks[0].id.clone(),
        follow: true,
        ..LogsRequest::default()
    };
    let mut replies = place.control.logs(asked).await.expect("logs").into_inner();
    let node_request = node.node_request().await;
    let (prints, printed) = mpsc::channel(4);
    let mut dispatcher = node.dispatcher.clone();
    let sending = tokio::spawn(async move {
        drop(dispatcher.send_logs(ReceiverStream::new(printed)).await);
    });
    let first = NodeLogs {
        node_request: node_request.id.clone(),
        lines: vec![line(1, "one")],
        ..NodeLogs::default()
    };
    prints.send(first).await.expect("sent");
    let reply = replies.message().await.expect("a reply").expect("one");
    assert_eq!(reply.lines[0].data, "one");
    let more = NodeLogs {
        lines: vec![line(2, "two")],
        ..NodeLogs::default()
    };
    prints.send(more).await.expect("sent");
    let reply = replies.message().await.expect("a reply").expect("one");
    assert_eq!(reply.lines[0].data, "two");
    drop(replies);
    let cancel = node.node_request().await;
    assert_eq!(cancel.what, Some(What::Cancel(node_request.id)));
    sending.await.expect("ended");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_breaks_off_is_reported_and_requested_again() {
    let (mut place, mut node) = place().await;
    let tasks = place.running("web", 2).await;
    let asked = LogsRequest {
        task: tasks[0].id.clone(),
        follow: true,
        ..LogsRequest::default()
    };
    let mut replies = place.control.logs(asked).await.expect("logs").into_inner();
    let first = NodeLogs {
        node_request: node.node_request().await.id,
        more: true,
        ..NodeLogs::default()
    };
    let sent = node.dispatcher.send_logs(tokio_stream::iter([first])).await;
    sent.expect("taken");
    let reply = replies.message().await.expect("a reply").expect("one");
    assert!(reply.warning.ends_with("was lost"), "{reply:?}");
    assert!(matches!(
        node.node_request().await.what,
        Some(What::Logs(_))
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_in_a_task_is_joined_with_its_caller() {
    let (mut place, mut node) = place().await;
    let (types, typed) = mpsc::channel(4);
    let first = ExecInput {
        spec: Some(ExecSpec {
            task: "web.2".to_owned(),
            command: vec!["cat".to_owned()],
            stdin: true,
            ..ExecSpec::default()
        }),
        ..ExecInput::default()
    };
    types.send(first).await.expect("typed");
    let asked = place.control.exec(ReceiverStream::new(typed)).await;
    let mut seen = asked.expect("a process").into_inner();
    let node_request = node.node_request().await;
    let Some(What::Exec(exec)) = &node_request.what else {
        panic!("{node_request:?}");
    };
    assert_eq!(node.received().tasks[&exec.task_id].slot, 2);
    let (prints, printed) = mpsc::channel(4);
    let first = NodeExec {
        node_request: node_request.id.clone(),
        ..NodeExec::default()
    };
    prints.send(first).await.expect("sent");
    let mut dispatcher = node.dispatcher.clone();
    let called = dispatcher.send_exec(ReceiverStream::new(printed)).await;
    let mut input = called.expect("taken").into_inner();
    let hello = ExecInput {
        stdin: "hello".into(),
        ..ExecInput::default()
    };
    types.send(hello).await.expect("typed");
    let heard = input.message().await.expect("input").expect("some");
    assert_eq!(heard.stdin, "hello");
    drop(types);
    let end = input.message().await.expect("input").expect("some");
    assert!(
        end.stdin_closed,
        "the caller types no more, and still listens"
    );
    let output = |output: ExecOutput| NodeExec {
        output: Some(output),
        ..NodeExec::default()
    };
    let said = ExecOutput {
        stdout: "hello".into(),
        ..ExecOutput::default()
    };
    prints.send(output(said)).await.expect("sent");
    let ended = ExecOutput {
        exit_code: Some(3),
        ..ExecOutput::default()
    };
    prints.send(output(ended)).await.expect("sent");
    drop(prints);
    let heard = seen.message().await.expect("output").expect("some");
    assert_eq!(heard.stdout, "hello");
    let last = seen.message().await.expect("output").expect("some");
    assert_eq!(last.exit_code, Some(3));
    assert!(seen.message().await.expect("the end").is_none());
    assert!(input.message().await.expect("the end").is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_is_told_when_the_node_is_lost() {
    let (mut place, mut node) = place().await;
    let first = ExecInput {
        spec: Some(ExecSpec {
            task: "web".to_owned(),
            command: vec!["sleep".to_owned(), "9".to_owned()],
            ..ExecSpec::default()
        }),
        ..ExecInput::default()
    };
    let typed =
        tokio_stream::StreamExt::chain(tokio_stream::iter([first]), tokio_stream::pending());
    let mut seen = place
        .control
        .exec(typed)
        .await
        .expect("a process")
        .into_inner();
    let node_request = node.node_request().await;
    let (prints, printed) = mpsc::channel(4);
    let begun = NodeExec {
        node_request: node_request.id,
        ..NodeExec::default()
    };
    prints.send(begun).await.expect("sent");
    let called = node
        .dispatcher
        .send_exec(ReceiverStream::new(printed))
        .await;
    let _input = called.expect("taken");
    drop(prints);
    let lost = seen.message().await.expect_err("lost");
    assert_eq!(lost.code(), Code::Unavailable);
    let none = ExecInput {
        spec: Some(ExecSpec {
            task: "none".to_owned(),
            command: vec!["ls".to_owned()],
            ..ExecSpec::default()
        }),
        ..ExecInput::default()
    };
    let refused = place.control.exec(tokio_stream::iter([none])).await;
    assert_eq!(refused.expect_err("refused").code(), Code::NotFound);
}
