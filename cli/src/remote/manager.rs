//! Optional requests to the cluster, for commands that work without it. They don't wait for long.

use std::time::Duration;

use api::v1::GetHostRequest;
use api::v1::control_client::ControlClient;
use api::v1::host_client::HostClient;
use model::NodeRole;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::Client;
use crate::context::Context;
use crate::failure::Failure;

/// A daemon that answers does so well within this.
const TIMEOUT: Duration = Duration::from_secs(3);
/// For another host, the time includes the login through ssh.
const REMOTE_TIMEOUT: Duration = Duration::from_secs(30);

/// A client for this host's manager, if there is one. The daemon of another host is not optional:
/// if it is no manager or can't be reached, requests fail and say so.
pub(crate) fn manager(context: &Context) -> Result<Option<Client>, Failure> {
    if context.is_local() {
        Ok(own_manager(context))
    } else {
        Client::of(context).map(Some)
    }
}

fn own_manager(context: &Context) -> Option<Client> {
    if !context.own_socket().exists() {
        return None;
    }
    let client = Client::of(context).ok()?;
    let reply = client.run(async {
        let mut host = HostClient::new(client.channel());
        tokio::time::timeout(TIMEOUT, host.get_host(GetHostRequest {})).await
    });
    let host = reply.ok()?.ok()?.into_inner();
    // Only a manager counts the nodes.
    (host.role() == NodeRole::Manager && host.nodes > 0).then_some(client)
}

/// Sends a request once; `None` if there is no manager or it doesn't know the object.
pub(crate) fn once<A>(
    context: &Context,
    ask: impl AsyncFnOnce(ControlClient<Channel>) -> Result<A, Status>,
) -> Option<Result<A, Failure>> {
    let client = match manager(context) {
        Ok(client) => client?,
        Err(failure) => return Some(Err(failure)),
    };
    let limit = if context.is_local() {
        TIMEOUT
    } else {
        REMOTE_TIMEOUT
    };
    let control = api::control(client.channel());
    let answer = client.run(async { tokio::time::timeout(limit, ask(control)).await });
    let answer = answer.unwrap_or_else(|_| Err(Status::unavailable("the managers do not answer")));
    match answer {
        Ok(answer) => Some(Ok(answer)),
        Err(status) if status.code() == Code::NotFound => None,
        Err(status) => Some(Err(client.failure(&status))),
    }
}

/// Sends a request for a better hint, only to the daemon of this host; `None` if there is no
/// answer.
pub(crate) fn hint<A>(
    context: &Context,
    ask: impl AsyncFnOnce(ControlClient<Channel>) -> Result<A, Status>,
) -> Option<A> {
    if context.is_local() {
        once(context, ask)?.ok()
    } else {
        None
    }
}

/// The error for a name that the cluster of another host doesn't know. That host itself may.
pub(crate) fn not_in_cluster(noun: &str, name: &str) -> Failure {
    Failure::new(format!(
        "no such {noun} in the cluster: {name}; if it belongs to one host, run this command there"
    ))
}
