//! `minictl manifest inspect`: shows a list on this host, or what a name refers to at its registry.

use engine::ListEntry;
use serde_json::{Value, json};

use super::lists;
use crate::arguments::manifest::InspectArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::pretty;

pub(super) fn inspect(args: &InspectArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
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
