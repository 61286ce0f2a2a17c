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
    let mut options: BTreeMap<String, String> = pairs(&args.options);
    if let Some(path) = options.get("o").and_then(|value| value.strip_prefix('@')) {
        let text = invocation.caller.files().read_to_string(path.as_ref());
        let text = text.map_err(|error| format!("read {path}: {error}"))?;
        options.insert(
            "o".to_owned(),
            text.trim_end_matches(['\r', '\n']).to_owned(),
        );
    }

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
