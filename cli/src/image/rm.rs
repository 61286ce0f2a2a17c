//! `minictl rmi`: removes a reference, and the image with its last one.

use engine::{Reference, Removed};

use crate::cluster_images;
use crate::context::Context;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::remote::Client;

/// Remove images
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl rmi redis:7")]
pub(crate) struct Args {
    /// Remove an image even if stopped containers use it or it has several names
    #[arg(short, long)]
    force: bool,
    /// Remove images that were pushed to the cluster, from all nodes
    #[arg(long, conflicts_with = "force")]
    cluster: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<String>,
}

pub(crate) fn remove(args: Args, context: &Context) -> Outcome {
    if args.cluster {
        return remove_from_cluster(&args.images, &Client::of(context)?);
    }
    let engine = context.engine()?;
    for_each(&args.images, |name| {
        let removed = engine.remove_image(name, args.force)?;
        print(&removed.iter().map(line).collect::<String>())
    })
}

fn remove_from_cluster(names: &[String], client: &Client) -> Outcome {
    for_each(names, |name| {
        let name: Reference = name.parse().map_err(|error| Failure::of(&error))?;
        let reply = cluster_images::remove(client, &name)?;
        let kept = reply.kept.iter();
        let kept = kept.map(|id| format!("Untagged: {id} (kept while a rollback may need it)\n"));
        let removed = reply.removed.iter().map(|id| format!("Deleted: {id}\n"));
        print(&kept.chain(removed).collect::<String>())
    })
}

fn line(removed: &Removed) -> String {
    match removed {
        Removed::Untagged(name) => format!("Untagged: {name}\n"),
        Removed::Image(digest) | Removed::Layer(digest) => format!("Deleted: {digest}\n"),
    }
}
