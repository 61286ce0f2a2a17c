//! `minictl node rm`.

use std::time::Duration;

use api::refusal::{Reason, reason};
use api::retry::is_outcome_unknown;
use api::v1::{GetNodeRequest, RemoveNodeRequest};
use tonic::{Code, Status};

use crate::context::Context;
use crate::failure::{Outcome, for_each, print, print_error, warn};
use crate::remote::Client;
use crate::terminal::confirmed;
use crate::terminal::raw::stdin_is_terminal;

/// After this time, a message says what the command waits for.
const MESSAGE_DELAY: Duration = Duration::from_secs(2);

/// Remove nodes from the cluster
///
/// A removed node ends its tasks before others take their place, and its certificates are revoked.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl node rm node2
  minictl node rm --force node2
  minictl node rm --allow-duplicate-tasks node2")]
pub(crate) struct Args {
    /// Remove nodes that are up, after stopping their tasks
    #[arg(short, long)]
    force: bool,
    /// Remove nodes that do not answer, although their tasks may still run next to their
    /// replacements
    #[arg(long)]
    allow_duplicate_tasks: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

pub(crate) fn remove(args: &Args, context: &Context) -> Outcome {
    let client = Client::of(context)?;
    for_each(&args.nodes, |name| {
        // By its id: another one of that name may join meanwhile.
        let (node, view) = super::requests::get(&client, name)?;
        let mut request = RemoveNodeRequest {
            node: node.id,
            force: args.force,
            allow_duplicate_tasks: args.allow_duplicate_tasks,
        };
        if let Err(status) = remove_node(&client, name, &request) {
            let in_doubt = reason(&status) == Reason::MayRunTwice;
            if !in_doubt || !stdin_is_terminal() || !confirmed(status.message())? {
                return Err(client.failure(&status));
            }
            request.allow_duplicate_tasks = true;
            remove_node(&client, name, &request).map_err(|status| client.failure(&status))?;
        }
        if !view.data.is_empty() {
            warn(&format!(
                "{name} has data: {}. Tasks that need it wait until the host joins again, a copy is promoted, or they are moved with `minictl service move`",
                view.data.join(", ")
            ));
        }
        print(&format!("{name}\n"))
    })
}

fn remove_node(client: &Client, name: &str, request: &RemoveNodeRequest) -> Result<(), Status> {
    client.run(async {
        let removing = until_removed(client, name, request);
        tokio::pin!(removing);
        if let Ok(removed) = tokio::time::timeout(MESSAGE_DELAY, &mut removing).await {
            return removed;
        }
        print_error(&format!("waiting for the tasks on {name} to stop"));
        removing.await
    })
}

/// Repeats the request until the node is removed or a manager refuses. Tasks may take minutes to
/// stop. If the managers lose their leader meanwhile, the next one continues the removal.
async fn until_removed(
    client: &Client,
    name: &str,
    request: &RemoveNodeRequest,
) -> Result<(), Status> {
    loop {
        let removed = client.call_async(request.clone(), |channel, request| async move {
            api::control(channel).remove_node(request).await
        });
        let lost = match removed.await {
            Err(status) if is_outcome_unknown(&status) => status,
            removed => return removed.map(drop),
        };
        let known = GetNodeRequest {
            node: request.node.clone(),
        };
        let known = client.call_async(known, |channel, request| async move {
            api::control(channel).get_node(request).await
        });
        match known.await {
            Ok(_) => print_error(&format!(
                "{name} is not removed yet; retrying: {}",
                lost.message()
            )),
            Err(status) if status.code() == Code::NotFound => return Ok(()),
            Err(status) => {
                print_error(&format!(
                    "it is unknown whether {name} was removed; see `minictl node ls`"
                ));
                return Err(status);
            }
        }
    }
}
