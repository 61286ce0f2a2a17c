//! `minictl builder`: builds and the build cache, one file per verb.

mod du;
mod prune;

use builder::{CacheItem, CacheKind};
use jiff::Timestamp;
use spec::units::decimal;

use crate::arguments::builder::BuilderCommand;
use crate::commands::image::build;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::output::table::Table;
use crate::output::{age, ellipsis, short_id};

pub(crate) fn perform(command: BuilderCommand, invocation: &Invocation) -> Outcome {
    match command {
        BuilderCommand::Build(args) => build::build(*args, invocation),
        BuilderCommand::Du(_) => du::usage(invocation),
        BuilderCommand::Prune(args) => prune::prune(args, invocation),
    }
}

/// A table of items, each with a remark in the column `heading`.
fn table<'a>(heading: &str, items: impl Iterator<Item = (&'a CacheItem, String)>) -> String {
    let now = Timestamp::now();
    let mut table = Table::new(["ID", "DESCRIPTION", "SIZE", "LAST USED", heading]);
    for (item, remark) in items {
        let description = match item.kind {
            CacheKind::Step => item.description.clone(),
            CacheKind::Mount => format!("cache mount {}", item.description),
            CacheKind::Context => format!("copy of a client's {}", item.description),
        };
        let words: Vec<&str> = description.split_whitespace().collect();
        table.row([
            short_id(&item.id, false).to_owned(),
            ellipsis(&words.join(" "), 50),
            decimal(item.size),
            age::ago(item.last_used.try_into().unwrap_or(now), now),
            remark,
        ]);
    }
    table.to_string()
}
