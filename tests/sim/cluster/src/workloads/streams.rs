//! Requests with streams. One that is under way may break with the leader or with its node, and
//! must then say so. Nothing else excuses a failure.

use api::v1::*;
use tokio_stream::StreamExt;
use tonic::{Status, Streaming};

use crate::operator::{Operator, SERVICE, WORKER, fail, send};

/// The words with which managers report a stream that has broken.
const INTERRUPTIONS: [&str; 3] = [
    "was lost",
    "the leader has changed",
    "it is unknown whether",
];

pub(super) async fn exec(operator: &Operator<'_>) {
    let client = operator.client();
    let spec = ExecSpec {
        task: operator.task.clone(),
        command: vec!["cat".into()],
        ..ExecSpec::default()
    };
    let input = [
        ExecInput {
            spec: Some(spec),
            ..ExecInput::default()
        },
        ExecInput {
            stdin: "typed".into(),
            ..ExecInput::default()
        },
    ];
    if let Some(output) = read(operator, "exec", client.exec(tokio_stream::iter(input))).await {
        assert_eq!(output[0].stdout, "typed");
        assert_eq!(output[1].exit_code, Some(0));
    }

    let access = TaskAccess {
        task: operator.task.clone(),
        what: Some(task_access::What::Processes(TaskProcesses {})),
    };
    let input = tokio_stream::once(ExecInput {
        access: Some(access),
        ..ExecInput::default()
    });
    let opening = client.access_task(input);
    expect_from_node(operator, "access_task", "can't reach into", opening).await;

    let input = tokio_stream::once(ExecInput {
        node: WORKER.into(),
        ..ExecInput::default()
    });
    let control = operator.cluster.control(operator.manager);
    let opening = api::retry::open(input, |input| {
        let mut control = control.clone();
        async move { Ok(control.dial_docker(input).await?.into_inner()) }
    });
    expect_from_node(operator, "dial_docker", "Docker", opening).await;
}

pub(super) async fn logs(operator: &Operator<'_>) {
    let request = LogsRequest {
        task: operator.task.clone(),
        ..LogsRequest::default()
    };
    if let Some(replies) = read(operator, "logs", operator.client().logs(request)).await {
        let LogsReply { lines, warning } = &replies[0];
        assert!(
            lines.len() == 1 || is_interruption(warning),
            "logs has failed: {warning}"
        );
    }
}

pub(super) async fn one_off(operator: &Operator<'_>) {
    let spec = ExecSpec {
        task: SERVICE.into(),
        command: vec!["exit 0".into()],
        ..ExecSpec::default()
    };
    let options = RunOptions {
        detach: true,
        ..RunOptions::default()
    };
    let input = tokio_stream::once(ExecInput {
        spec: Some(spec),
        run: Some(options),
        ..ExecInput::default()
    });
    if let Some(output) = read(operator, "run", operator.client().run(input)).await {
        assert_eq!(output[0].exit_code, Some(0));
    }
}

pub(super) async fn watches(operator: &Operator<'_>) {
    send!(operator.watch(WatchRequest::default()));
    send!(operator.watch_overview(WatchOverviewRequest {}));
    read(
        operator,
        "backup",
        operator.client().backup(BackupRequest {}),
    )
    .await;
}

/// Returns all messages of a stream, or `None` if it was interrupted.
async fn read<T>(
    operator: &Operator<'_>,
    name: &str,
    opening: impl Future<Output = Result<Streaming<T>, Status>>,
) -> Option<Vec<T>> {
    match operator
        .attempt(name, async { opening.await?.collect().await })
        .await
    {
        Ok(messages) => Some(messages),
        Err(status) if is_interruption(status.message()) => None,
        Err(status) => fail(name, &status),
    }
}

/// Sends a request that a simulated node can't serve. Its refusal proves that the request got
/// there.
async fn expect_from_node(
    operator: &Operator<'_>,
    name: &str,
    refusal: &str,
    opening: impl Future<Output = Result<Streaming<ExecOutput>, Status>>,
) {
    let first = operator.attempt(name, async { opening.await?.message().await });
    let status = first.await.expect_err(name);
    if !status.message().contains(refusal) && !is_interruption(status.message()) {
        fail(name, &status);
    }
}

fn is_interruption(message: &str) -> bool {
    INTERRUPTIONS.iter().any(|words| message.contains(words))
}
