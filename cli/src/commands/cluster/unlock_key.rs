//! `minictl cluster unlock-key`.

use api::v1::{GetUnlockKeyRequest, UpdateClusterRequest};

use super::init::unlock_key_message;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Show the unlock key
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl cluster unlock-key --rotate")]
pub(crate) struct Args {
    /// Replace the unlock key
    #[arg(long)]
    rotate: bool,
    /// Print only the key
    #[arg(short, long)]
    quiet: bool,
}

pub(crate) fn unlock_key(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    if args.rotate {
        let request = UpdateClusterRequest {
            rotate_unlock_key: true,
            ..UpdateClusterRequest::default()
        };
        client.update_cluster(request)?;
    }
    let key = client.get_unlock_key(GetUnlockKeyRequest {})?.key;
    if key.is_empty() {
        return Err(Failure::new(
            "the cluster is not locked and has no unlock key; lock it with `minictl cluster update --autolock=true`",
        ));
    }
    if args.quiet {
        print(&format!("{key}\n"))?;
        return Ok(0);
    }
    if args.rotate {
        print("Successfully rotated manager unlock key.\n")?;
    }
    print(&unlock_key_message(&key))?;
    Ok(0)
}
