//! `minictl load`: reads images from an archive.

use engine::Loaded;

use crate::archive_file;
use crate::arguments::image::store::LoadArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::short_id;

pub(crate) fn load(args: &LoadArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let input = archive_file::open(args.input.as_deref(), &engine, &invocation.caller)?;
    let mut printed = Ok(());
    engine
        .images()
        .load(input, args.platform.as_deref(), &mut |loaded| {
            if printed.is_ok() {
                printed = print(&lines(&loaded, args.quiet));
            }
        })?;
    printed.map(|()| 0)
}

/// Scripts read these lines, so they are Docker's.
fn lines(loaded: &Loaded, quiet: bool) -> String {
    match (&loaded.reference, &loaded.replaced) {
        (None, _) => format!("Loaded image ID: {}\n", loaded.id),
        (Some(name), Some(old)) if !quiet => format!(
            "The name {name} was taken from the image {}\nLoaded image: {name}\n",
            short_id(&old.to_string(), false)
        ),
        (Some(name), _) => format!("Loaded image: {name}\n"),
    }
}
