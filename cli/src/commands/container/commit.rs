//! `minictl commit`: a new image from a container.

use engine::NewImage;

use crate::arguments::container::access::CommitArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn commit(args: CommitArgs, invocation: &Invocation) -> Outcome {
    let new = NewImage {
        name: args.name,
        author: args.author,
        message: args.message,
        changes: args.changes,
    };
    let pause = args.pause && !args.no_pause;
    let image = invocation
        .engine()?
        .containers()
        .commit(&args.container, &new, pause)?;
    print(&format!("{}\n", image.id))?;
    Ok(0)
}
