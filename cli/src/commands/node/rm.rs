//! `minictl node rm`.

use std::time::Duration;

use api::refusal::{Reason, reason};
use api::retry::is_outcome_unknown;
use api::v1::{GetNodeRequest, RemoveNodeRequest};
use client::Client;
use console::raw::stdin_is_terminal;
use console::{print_error, warn};
use tonic::{Code, Status};

use crate::cluster_volumes;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;
use crate::terminal::confirmed;

/// After this time, a message says what the command waits for.
const MESSAGE_DELAY: Duration = Duration::from_secs(2);

/// Remove nodes from the cluster
///
/// A node that is up is drained first. It stays if a task finds no other node, or fails there. The
/// certificates of a removed node are revoked.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl node rm node2
  minictl node rm --force node2
  minictl node rm --allow-duplicate-tasks node2")]
pub(crate) struct Args {
    /// Remove nodes that are up, after moving their tasks
    #[arg(short, long)]
    force: bool,
    /// Don't wait for the tasks, although they may then still run next to their replacements
    #[arg(long)]
    allow_duplicate_tasks: bool,
    /// Keep the volumes of services on the host; their tasks wait until it joins again
    #[arg(long)]
    without_volumes: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

pub(crate) fn remove(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    for_each(&args.nodes, |name| {
        // By its id: another one of that name may join meanwhile.
        let (node, _) = super::requests::get(&client, name)?;
        let with_snapshots = volumes_with_snapshots(&client, &node.description.hostname)?;
        let mut request = RemoveNodeRequest {
            node: node.id,
            force: args.force,
            allow_duplicate_tasks: args.allow_duplicate_tasks,
            without_volumes: args.without_volumes,
        };
        let remove = |request: &RemoveNodeRequest| {
            client.run(while_node_empties(
                name,
                until_removed(&client, name, request),
            ))
        };
        let removed = match remove(&request) {
            Err(status)
                if reason(&status) == Reason::MayRunTwice
                    && stdin_is_terminal()
                    && confirmed(status.message(), invocation)? =>
            {
                request.allow_duplicate_tasks = true;
                remove(&request)
            }
            removed => removed,
        };
        warn_of_data(name, &removed.map_err(|status| client.error(&status))?);
        if !with_snapshots.is_empty() {
            warn(&format!(
                "the snapshots of {} stay on {name}, so no rollback can use them until it joins again",
                with_snapshots.join(", ")
            ));
        }
        print(&format!("{name}\n"))
    })
}

/// Returns the names of the volumes of which a node has snapshots. These never move.
fn volumes_with_snapshots(client: &Client, node: &str) -> Result<Vec<String>, Failure> {
    let mut volumes = cluster_volumes::list(client)?;
    volumes.retain(|volume| {
        volume
            .snapshots
            .iter()
            .any(|snapshot| snapshot.node == node)
    });
    Ok(volumes.into_iter().map(|volume| volume.name).collect())
}

/// Waits for a node to leave, and says what it waits for if that takes a while.
pub(crate) async fn while_node_empties<T>(node: &str, leaving: impl Future<Output = T>) -> T {
    tokio::pin!(leaving);
    if let Ok(left) = tokio::time::timeout(MESSAGE_DELAY, &mut leaving).await {
        return left;
    }
    print_error(&format!(
        "waiting for the tasks and volumes on {node} to move"
    ));
    leaving.await
}

/// Warns about the data of services that stays on a host that has left the cluster.
pub(crate) fn warn_of_data(host: &str, data: &[String]) {
    if !data.is_empty() {
        warn(&format!(
            "{host} has data: {}. Tasks that need it wait until the host joins again, a copy is promoted, or they are moved with `minictl service move`",
            data.join(", ")
        ));
    }
}

/// Repeats the request until the node is removed or a manager refuses. Tasks may take minutes to
/// stop. If the managers lose their leader meanwhile, the next one continues the removal. Returns
/// the data that stays on the host.
async fn until_removed(
    client: &Client,
    name: &str,
    request: &RemoveNodeRequest,
) -> Result<Vec<String>, Status> {
    loop {
        let removed = client.connection().remove_node(request.clone());
        let lost = match removed.await {
            Err(status) if is_outcome_unknown(&status) => status,
            removed => return removed.map(|reply| reply.left_behind),
        };
        let known = GetNodeRequest {
            node: request.node.clone(),
        };
        let known = client.connection().get_node(known);
        match known.await {
            Ok(_) => print_error(&format!(
                "{name} is not removed yet; retrying: {}",
                lost.message()
            )),
            Err(status) if status.code() == Code::NotFound => {
                warn(&format!(
                    "the answer was lost; `minictl doctor` shows whether tasks wait for data on {name}"
                ));
                return Ok(Vec::new());
            }
            Err(status) => {
                print_error(&format!(
                    "it is unknown whether {name} was removed; see `minictl node ls`"
                ));
                return Err(status);
            }
        }
    }
}
