//! `minictl pull`: an image, from its registry.

use engine::{Engine, Image, PullOptions};

use crate::arguments::image::store::PullArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::progress::{Reporter, Target};

pub(crate) fn pull(args: PullArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let progress = if args.quiet {
        Reporter::silent()
    } else {
        Reporter::on(Target::Stdout)
    };
    let before = engine
        .images()
        .get(&args.image)
        .ok()
        .map(|image| image.digest.to_string());
    let image = fetch(&engine, &args.image, args.platform.as_deref(), &progress)?;
    let reference = image.reference.as_ref();
    let canonical = reference.map_or_else(|| args.image.clone(), |reference| reference.canonical());
    if args.quiet {
        print(&format!("{canonical}\n"))?;
        return Ok(0);
    }
    let digest = image.digest.to_string();
    let familiar = reference.map_or_else(|| args.image.clone(), ToString::to_string);
    let status = if before.as_ref() == Some(&digest) {
        format!("Image is up to date for {familiar}")
    } else {
        format!("Downloaded newer image for {familiar}")
    };
    print(&format!(
        "Digest: {digest}\nStatus: {status}\n{canonical}\n"
    ))?;
    Ok(0)
}

/// Pulls an image and shows the progress.
pub(crate) fn fetch(
    engine: &Engine,
    name: &str,
    platform: Option<&str>,
    progress: &Reporter,
) -> Result<Image, engine::Error> {
    let options: PullOptions = engine.images().pull_options(platform)?;
    let image = engine.images().pull(name, &options, progress);
    progress.finish();
    image
}
