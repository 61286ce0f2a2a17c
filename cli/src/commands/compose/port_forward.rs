//! The side of `minictl port-forward` that runs on the host that was named.

use api::v1::task_access::What;
use api::v1::{ExecInput, TaskAccess, TaskPort};
use client::Client;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use super::replica::{self, Replica};
use crate::arguments::everyday::{ForwardStep, PortForwardArgs};
use crate::commands::service::exec::{read_stdin, write};
use crate::commands::system::dial_stdio::connect_stdio;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// How many messages may wait for a slow connection.
const QUEUE: usize = 8;

pub(crate) fn step(args: &PortForwardArgs, invocation: &Invocation) -> Outcome {
    let replica = replica::find(&args.replica, invocation)?;
    if args.internal_step == Some(ForwardStep::Check) {
        return match replica {
            Replica::Container(..) => Ok(0),
            Replica::Task(stack, task) => check_access(stack.client(), task),
        };
    }

    invocation.caller.open_input(false)?;
    match replica {
        Replica::Container(engine, id) => {
            let stream = engine
                .containers()
                .connect_to_port(&id, args.ports.target)?;
            stream.set_nodelay(true)?;
            connect_stdio(stream.into())
        }
        Replica::Task(stack, task) => connect_to_task(stack.client(), task, args.ports.target),
    }
}

/// Fails if this client may not reach into a task. The request names no port, so the service sees
/// no connection, and any other error says nothing about a real request.
fn check_access(client: &Client, task: String) -> Outcome {
    let request = ExecInput {
        access: Some(TaskAccess { task, what: None }),
        ..ExecInput::default()
    };

    client.run(async {
        let nothing = tokio_stream::once(request);
        match client.connection().access_task(nothing).await {
            Err(status) if status.code() == tonic::Code::PermissionDenied => {
                Err(client.error(&status).into())
            }
            Ok(_) | Err(_) => Ok(0),
        }
    })
}

/// Connects standard input and output to a port of a task, until the task closes the connection.
fn connect_to_task(client: &Client, task: String, port: u16) -> Outcome {
    let number = port.into();
    let first = ExecInput {
        access: Some(TaskAccess {
            task,
            what: Some(What::Port(TaskPort { number })),
        }),
        ..ExecInput::default()
    };
    let (sender, input) = mpsc::channel(QUEUE);
    let requests = tokio_stream::once(first).chain(ReceiverStream::new(input));
    read_stdin(sender);

    client.run(async {
        let failed = |status| client.error(&status);
        let opened = client.connection().access_task(requests).await;
        let mut replies = opened.map_err(failed)?;

        while let Some(reply) = replies.message().await.map_err(failed)? {
            write(&reply)?;
            if let Some(code) = reply.exit_code {
                return Ok(code);
            }
        }
        Err(Failure::new("the connection to the node was lost"))
    })
}
