//! `minictl manifest annotate`: changes the platform that a list has an image for.

use super::lists;
use crate::arguments::manifest::AnnotateArgs;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

pub(super) fn annotate(args: AnnotateArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let mut list = lists::get(&engine, &args.list)?;
    let mut entries = list.entries_of(&args.image).map_err(engine::Error::from)?;
    let [entry] = &mut entries[..] else {
        return Err(Failure::new(format!(
            "{} has several platforms; name one of them as NAME@DIGEST",
            args.image
        )));
    };
    let platform = &mut entry.platform;
    if let Some(architecture) = args.arch {
        platform.architecture = architecture;
    }
    if let Some(os) = args.os {
        platform.os = os;
    }
    platform.variant = args.variant.or(platform.variant.take());
    platform.os_version = args.os_version.or(platform.os_version.take());
    platform.os_features = args.os_features.or(platform.os_features.take());
    lists::put(&engine, &list)?;
    Ok(0)
}
