//! `minictl volume create`: a directory that outlives containers, or something that is mounted in
//! its place.

use std::collections::BTreeMap;

use spec::volume::{VolumeOptions, VolumeSpec};

use crate::arguments::volume::local::CreateArgs;
use crate::failure::{Failure, Outcome, print_id};
use crate::invocation::Invocation;
use crate::output::pairs;

/// Creates the volume and prints its name.
pub(crate) fn create(args: CreateArgs, invocation: &Invocation) -> Outcome {
    let options: BTreeMap<String, String> = pairs(&args.options);
    let spec = VolumeSpec {
        labels: pairs(&args.labels),
        options: VolumeOptions::new(options).map_err(Failure::new)?,
    };
    let volume = invocation
        .engine()?
        .volumes()
        .create(args.name.as_deref(), &spec)?;
    print_id(&volume.name, &format!("volume {} was created", volume.name))?;
    Ok(0)
}
