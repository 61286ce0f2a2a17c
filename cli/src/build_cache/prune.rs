//! `minictl builder prune`: removes items from the build cache.

use builder::PruneSpec;
use jiff::Timestamp;
use spec::size::ByteSize;
use spec::units::decimal;

use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::output::{age, filter};
use crate::terminal::confirmed;

/// Remove the build cache, and show why the rest is kept
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl builder prune -f --filter until=7d --keep-storage 10g")]
pub(crate) struct Args {
    /// Also forget the steps of existing images
    #[arg(short, long)]
    all: bool,
    /// Remove only what was last used before this: until=24h
    #[arg(long, value_name = "KEY=VALUE")]
    filter: Vec<String>,
    /// Keep the most recently used cache, up to this size
    #[arg(long, alias = "reserved-space", value_name = "SIZE")]
    keep_storage: Option<ByteSize>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    force: bool,
}

pub(crate) fn prune(args: Args, context: &Context) -> Outcome {
    let mut spec = PruneSpec {
        all: args.all,
        until: None,
        keep_storage: args.keep_storage.map_or(0, |size| size.0),
    };
    let keys = ["until", "unused-for"];
    if let Some(until) = filter::only(&filter::parse_all(&args.filter, &keys)?, &keys)? {
        let until = age::parse_moment(until, Timestamp::now())?;
        spec.until = Some(until.try_into().map_err(|error| Failure::of(&error))?);
    }
    let warning = if args.all {
        "This will remove all build cache."
    } else {
        "This will remove the build cache that no image uses."
    };
    if !args.force && !confirmed(warning)? {
        return Ok(0);
    }
    let report = builder::prune(&context.engine()?, &spec).map_err(|error| Failure::of(&error))?;
    let removed = report
        .removed
        .iter()
        .map(|item| (item, "removed".to_owned()));
    let kept = report
        .kept
        .iter()
        .map(|(item, why)| (item, format!("kept: {why}")));
    if !report.removed.is_empty() || !report.kept.is_empty() {
        print(&super::table("RESULT", removed.chain(kept)))?;
    }
    print(&format!(
        "Total reclaimed space: {}\n",
        decimal(report.space)
    ))?;
    Ok(0)
}
