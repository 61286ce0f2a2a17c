//! `minictl tag`: gives an image another name.

use crate::arguments::image::store::TagArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn tag(args: &TagArgs, invocation: &Invocation) -> Outcome {
    invocation
        .engine()?
        .images()
        .tag(&args.source, &args.target)?;
    Ok(0)
}
