//! `minictl system install`.

use crate::arguments::system::InstallArgs;
use crate::failure::Outcome;

pub(crate) fn install(args: &InstallArgs) -> Outcome {
    let facts = args.server.facts()?;
    args.server.prepare(&facts, Some(&args.package), &[])?;
    Ok(0)
}
