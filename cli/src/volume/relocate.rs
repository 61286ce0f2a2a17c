//! `minictl volume move`.

use clap::builder::NonEmptyStringValueParser;
use model::{OperationKind, VolumeRequest};

use super::cluster;
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::remote::Client;

/// Move a volume and its tasks to another node
///
/// The volume is copied while its tasks run. Then they stop, the last changes are sent, and they
/// start on the new node. Other volumes of these tasks go too. If the tasks don't start there,
/// everything moves back. Interrupting this command doesn't end the move; `volume cancel` does.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume move shop_pgdata node3")]
pub(crate) struct Args {
    /// Use the volume of this node, if several nodes have one with that name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// The new node (default: one that the managers choose)
    #[arg(value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    to: Option<String>,
}

pub(crate) fn relocate(args: Args, context: &Context) -> Outcome {
    let request = VolumeRequest {
        to: args.to.unwrap_or_default(),
        ..cluster::request(OperationKind::Move, &args.volume, args.node.as_ref())
    };
    let done = cluster::run(&Client::of(context)?, &request)?;
    print(&format!(
        "Moved {} to {}\n",
        done.volumes.join(", "),
        done.node
    ))?;
    Ok(0)
}
