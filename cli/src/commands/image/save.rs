//! `minictl save`: writes images to an archive.

use crate::archive_file;
use crate::arguments::image::store::SaveArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn save(args: &SaveArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let mut images = Vec::new();
    for name in &args.images {
        images.extend(engine.images().select_to_save(name)?);
    }
    archive_file::write(args.output.as_deref(), &invocation.caller, |output| {
        Ok(engine.images().save(&images, output)?)
    })?;
    Ok(0)
}
