//! `minictl manifest create`: puts a list together on this host.

use engine::ManifestList;

use super::lists;
use crate::arguments::manifest::CreateArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Stores the list only if all images were found.
pub(super) fn create(args: &CreateArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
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
