//! `minictl rmi`: removes a reference, and the image with its last one.

use client::Client;
use engine::{Reference, Removed};

use crate::arguments::image::store::RmArgs;
use crate::cluster_images;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn remove(args: RmArgs, invocation: &Invocation) -> Outcome {
    if args.cluster {
        return remove_from_cluster(&args.images, &invocation.client()?);
    }
    let engine = invocation.engine()?;
    for_each(&args.images, |name| {
        let removed = engine.images().remove(name, args.force)?;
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
