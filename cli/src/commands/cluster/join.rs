//! `minictl cluster join`.

use std::fs;

use api::v1::{JoinReply, JoinRequest};
use client::Client;
use console::warn;
use model::NodeRole;

use super::init::AddressArgs;
use super::messages::even_managers_warning;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::terminal::prompt::hidden;

/// Join this host to a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster join --token-file - 192.0.2.1:2377
  minictl cluster join --token-file worker.token 192.0.2.1:2377

Run 'minictl cluster join-token worker' (or manager) on a manager to get the token and the address.")]
pub(crate) struct Args {
    /// Join with this token; prefer --token-file, because other users of this host can see the
    /// command line
    #[arg(long, value_name = "TOKEN", required_unless_present = "token_file")]
    token: Option<String>,
    /// Read the join token from this file, or - for standard input
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    token_file: Option<String>,
    /// Join as a witness: a manager that only votes (needs the token of managers)
    #[arg(long, conflicts_with = "availability")]
    witness: bool,
    #[command(flatten)]
    addresses: AddressArgs,
    /// Addresses of managers; the first that answers is used
    #[arg(required = true, value_name = "HOST:PORT")]
    managers: Vec<String>,
}

/// Joins a cluster and prints the role of the node.
pub(crate) fn join(args: Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let token = match (args.token, args.token_file.as_deref()) {
        (Some(token), _) => token,
        (None, None | Some("-")) => hidden("Join token: ")?,
        (None, Some(path)) if path.parse::<identity::JoinToken>().is_ok() => {
            return Err(Failure::new(
                "--token-file takes a file, not the token itself: use `--token-file -` and paste the token",
            ));
        }
        (None, Some(path)) => fs::read_to_string(path)
            .map_err(|error| Failure::new(format!("read {path}: {error}")))?,
    };
    let joined = join_cluster(&client, &args.addresses, token, args.managers, args.witness)?;
    let role = if args.witness {
        "witness".to_owned()
    } else {
        joined.role().to_string()
    };
    if joined.returned {
        print("This node is back in its cluster, with its settings and its volumes.\n")?;
    } else {
        print(&format!("This node joined a cluster as a {role}.\n"))?;
    }
    if joined.pending {
        print(&format!(
            "It gets no tasks until it is approved. To approve it, run the following command on a manager:\n\n    minictl node approve {}\n\n",
            joined.node_id
        ))?;
    }
    if joined.role() == NodeRole::Manager
        && !joined.returned
        && let Some(cost) = even_managers_warning(joined.managers as usize)
    {
        warn(&cost);
    }
    Ok(0)
}

/// Joins the daemon to a cluster.
pub(crate) fn join_cluster(
    client: &Client,
    addresses: &AddressArgs,
    token: String,
    managers: Vec<String>,
    witness: bool,
) -> Result<JoinReply, Failure> {
    let request = JoinRequest {
        token,
        manager_addresses: managers,
        advertise_address: addresses.advertise_addr.clone(),
        listen_address: addresses.listen_addr.clone(),
        availability: addresses.availability.into(),
        witness,
    };
    Ok(client.join(request)?)
}
