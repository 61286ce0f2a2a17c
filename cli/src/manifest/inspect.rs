//! `minictl manifest inspect`: shows a list on this host, or what a name refers to at its registry.

use engine::{ListEntry, Reference};
use serde_json::{Value, json};

use super::lists::{self, Insecure};
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::output::format::pretty;

/// Show a manifest list on this host, or a manifest or list in a registry
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl manifest inspect redis:7")]
pub(crate) struct Args {
    /// Show the name, digest and platform of each image
    #[arg(short, long)]
    verbose: bool,
    #[command(flatten)]
    insecure: Insecure,
    /// Name of a list or an image
    #[arg(value_name = "NAME")]
    name: Reference,
}

pub(super) fn inspect(args: &Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    let (document, entries) = match lists::find(&engine, &args.name)? {
        Some(list) => (list.document(), list.entries().to_vec()),
        None => {
            let options = args.insecure.options(&engine, &args.name)?;
            let remote = engine::remote_manifest(&args.name, args.verbose, &options);
            let remote = remote.map_err(engine::Error::from)?;
            (remote.document, remote.entries)
        }
    };
    let shown = match &entries[..] {
        _ if !args.verbose => document,
        [entry] if document.get("manifests").is_none() => details(entry),
        entries => entries.iter().map(details).collect(),
    };
    print(&format!("{}\n", pretty(&shown)))?;
    Ok(0)
}

fn details(entry: &ListEntry) -> Value {
    json!({"Ref": entry.image(), "Descriptor": entry.descriptor()})
}
