//! `minictl cluster join-token`.

use api::v1::{GetJoinTokensRequest, RotateJoinTokenRequest};
use model::NodeRole;

use super::messages::join_command;
use super::single;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Show the join token for workers or managers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl cluster join-token worker")]
pub(crate) struct Args {
    /// Replace the join token
    #[arg(long)]
    rotate: bool,
    /// Print only the token
    #[arg(short, long)]
    quiet: bool,
    /// Role of the new node: worker or manager
    #[arg(value_name = "worker|manager", value_parser = role)]
    role: NodeRole,
}

fn role(word: &str) -> Result<NodeRole, Failure> {
    word.parse()
        .map_err(|error: model::node::UnknownName| Failure::of(&error))
}

/// Prints the token, or the whole command.
pub(crate) fn join_token(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    single::open(&client, None, invocation)?;

    let reply = if args.rotate {
        let request = RotateJoinTokenRequest {
            role: args.role.into(),
        };
        client.rotate_join_token(request)?
    } else {
        client.get_join_tokens(GetJoinTokensRequest {})?
    };
    let tokens = reply.tokens.unwrap_or_default();
    let token = match args.role {
        NodeRole::Worker => tokens.worker,
        NodeRole::Manager => tokens.manager,
    };
    if args.quiet {
        print(&format!("{token}\n"))?;
        return Ok(0);
    }
    if args.rotate {
        print(&format!(
            "Successfully rotated {} join token.\n\n",
            args.role
        ))?;
    }
    let address = reply.manager_addresses.first().map_or("", String::as_str);
    print(&format!(
        "To add a {} to this cluster, run the following command:\n\n{}\n",
        args.role,
        join_command(&token, address)
    ))?;
    Ok(0)
}
