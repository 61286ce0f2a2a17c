//! `minictl volume rm`: a volume and all that is in it.

use clap::builder::NonEmptyStringValueParser;
use model::OperationKind;

use super::cluster;
use crate::context::Context;
use crate::failure::{Failure, Outcome, for_each, print, warn};
use crate::remote::Client;

/// Remove volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume rm data")]
pub(crate) struct Args {
    /// Ignore missing volumes, and remove those that a service without tasks still needs
    #[arg(short, long)]
    force: bool,
    /// Remove the volume from this node of the cluster, or the copy that this node has of it
    #[arg(long, value_name = "NODE", conflicts_with = "force", value_parser = NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// Names
    #[arg(required = true, value_name = "VOLUME")]
    volumes: Vec<String>,
}

pub(crate) fn remove(args: Args, context: &Context) -> Outcome {
    if args.node.is_some() {
        let client = Client::of(context)?;
        return for_each(&args.volumes, |name| {
            cluster::run(
                &client,
                &cluster::request(OperationKind::Remove, name, args.node.as_ref()),
            )?;
            print(&format!("{name}\n"))
        });
    }
    let engine = context.engine()?;
    for_each(&args.volumes, |name| {
        if let Some(place) = cluster::elsewhere(&engine, name, context) {
            let message = format!("{place}; to remove it there, add --node");
            if args.force {
                warn(&message)
            } else {
                return Err(Failure::new(message));
            }
        }
        engine.remove_volume(name, args.force)?;
        if engine
            .volume_copies()?
            .iter()
            .any(|copy| copy.volume.name == name)
        {
            warn(&format!(
                "this host still has copies of {name}; see `minictl volume snapshots --local`"
            ));
        }
        print(&format!("{name}\n"))
    })
}
