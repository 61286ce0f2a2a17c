//! `minictl volume promote`.

use clap::builder::NonEmptyStringValueParser;
use model::{OperationKind, VolumeRequest};

use super::cluster;
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::output::instant::{age, time};
use crate::remote::Client;

/// Start the tasks of a volume on a copy, because its node is lost
///
/// What was written after the copy was made is missing; `volume ls` shows how old it is. If the
/// lost node comes back, it keeps its data as a snapshot. No copy is used while a node that answers
/// has a newer one.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume promote shop_pgdata")]
pub(crate) struct Args {
    /// Use the volume of this node, if several nodes have one with that name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// The node whose copy is used (default: the one with the newest copy)
    #[arg(value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    to: Option<String>,
}

pub(crate) fn promote(args: Args, context: &Context) -> Outcome {
    let request = VolumeRequest {
        to: args.to.unwrap_or_default(),
        ..cluster::request(OperationKind::Promote, &args.volume, args.node.as_ref())
    };
    let done = cluster::run(&Client::of(context)?, &request)?;
    let names = done.volumes.join(", ");
    let taken_ms = done.operation.taken_ms;
    print(&format!(
        "Promoted the copy of {names} on {}. It is {} old: changes after {} are missing.\n",
        done.node,
        age(taken_ms),
        time(taken_ms)
    ))?;
    Ok(0)
}
