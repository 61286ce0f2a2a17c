//! `minictl manifest annotate`: changes the platform that a list has an image for.

use engine::Reference;

use super::lists;
use crate::context::Context;
use crate::failure::{Failure, Outcome};

/// Set the platform of an image in a manifest list
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example: minictl manifest annotate --arch arm --variant v7 example.com/web:2 example.com/web:2-arm"
)]
pub(crate) struct Args {
    /// Set the architecture, such as arm64
    #[arg(long, value_name = "NAME")]
    arch: Option<String>,
    /// Set the variant of the architecture, such as v7
    #[arg(long, value_name = "NAME")]
    variant: Option<String>,
    /// Set the operating system, such as linux
    #[arg(long, value_name = "NAME")]
    os: Option<String>,
    /// Set the version of the operating system
    #[arg(long, value_name = "VERSION")]
    os_version: Option<String>,
    /// Set the features that the operating system must have
    #[arg(long, value_name = "FEATURE", value_delimiter = ',')]
    os_features: Option<Vec<String>>,
    /// Name of the list
    #[arg(value_name = "LIST")]
    list: Reference,
    /// Image, as it was added to the list, or NAME@DIGEST
    #[arg(value_name = "IMAGE")]
    image: Reference,
}

pub(super) fn annotate(args: Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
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
