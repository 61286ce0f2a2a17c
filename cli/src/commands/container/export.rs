//! `minictl export`: the files of a container as a tar archive.

use crate::archive_file;
use crate::arguments::container::access::ExportArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn export(args: ExportArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    archive_file::write(args.output.as_deref(), &invocation.caller, |out| {
        Ok(engine.containers().export(&args.container, out)?)
    })?;
    Ok(0)
}
