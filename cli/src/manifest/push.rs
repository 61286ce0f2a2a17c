//! `minictl manifest push`: uploads a list to its registry.

use engine::Reference;

use super::lists::{self, Insecure};
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::progress::{Reporter, Target};

/// Push a manifest list to its registry, and print its digest
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl manifest push --purge example.com/web:2")]
pub(crate) struct Args {
    /// Remove the list from this host after the push
    #[arg(short, long)]
    purge: bool,
    #[command(flatten)]
    insecure: Insecure,
    /// Name of the list
    #[arg(value_name = "LIST")]
    list: Reference,
}

pub(super) fn push(args: &Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    let list = lists::get(&engine, &args.list)?;
    let options = args.insecure.options(&engine, &args.list)?;
    let progress = Reporter::on(Target::Stderr);
    let pushed = engine.push_list(&list, &options, &|event| progress.push_event(event));
    progress.finish();
    print(&format!("{}\n", pushed?.digest))?;
    if args.purge {
        lists::remove(&engine, &args.list)?;
    }
    Ok(0)
}
