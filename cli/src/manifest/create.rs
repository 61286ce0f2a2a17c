//! `minictl manifest create`: puts a list together on this host.

use engine::{ManifestList, Reference};

use super::lists::{self, Insecure};
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};

/// Create a manifest list on this host, from images in a registry
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example: minictl manifest create example.com/web:2 example.com/web:2-amd64 example.com/web:2-arm64"
)]
pub(crate) struct Args {
    /// Add to the list if it exists
    #[arg(short, long)]
    amend: bool,
    #[command(flatten)]
    insecure: Insecure,
    /// Name of the list
    #[arg(value_name = "LIST")]
    list: Reference,
    /// Images that were pushed to the registry of the list
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<Reference>,
}

/// Stores the list only if all images were found.
pub(super) fn create(args: &Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    let mut list = match lists::find(&engine, &args.list)? {
        Some(list) if args.amend => list,
        Some(_) => {
            return Err(Failure::new(format!(
                "manifest list {} exists already; use --amend to add to it, or remove it with `minictl manifest rm`",
                args.list
            )));
        }
        None => ManifestList::new(args.list.clone()).map_err(engine::Error::from)?,
    };
    let options = args.insecure.options(&engine, &args.list)?;
    for image in &args.images {
        list.add(image, &options).map_err(engine::Error::from)?;
    }
    lists::put(&engine, &list)?;
    print(&format!(
        "Created manifest list {}\n",
        args.list.canonical()
    ))?;
    Ok(0)
}
