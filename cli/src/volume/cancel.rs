//! `minictl volume cancel`.

use api::v1::OperationRequest;

use super::cluster;
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::remote::Client;

/// Cancel the move, promotion or restore of a volume
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume cancel shop_pgdata")]
pub(crate) struct Args {
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
}

pub(crate) fn cancel(args: &Args, context: &Context) -> Outcome {
    let client = Client::of(context)?;
    let mut busy = cluster::list(&client)?;
    busy.retain(|it| it.name == args.volume && !it.relocation.is_empty());
    if busy.is_empty() {
        return Err(format!(
            "no volume {} is being moved, promoted or restored",
            args.volume
        )
        .into());
    }
    for volume in busy {
        let request = OperationRequest {
            id: volume.relocation,
        };
        client.call(request, |channel, request| async move {
            api::control(channel).cancel_operation(request).await
        })?;
        print(&format!("{} stays on {}\n", volume.name, volume.node))?;
    }
    Ok(0)
}
