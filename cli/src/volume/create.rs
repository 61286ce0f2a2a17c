//! `minictl volume create`: a directory that outlives containers, or something that is mounted in
//! its place.

use std::collections::BTreeMap;

use spec::volume::{VolumeOptions, VolumeSpec};

use crate::context::Context;
use crate::failure::{Failure, Outcome, print_id};
use crate::output::pairs;

/// Create a volume
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume create --label app=shop data
  minictl volume create -o type=nfs -o device=:/export/data -o o=addr=nas.example.org,rw,nfsvers=4 data
  minictl volume create -o type=none -o device=/srv/data -o o=bind data")]
pub(crate) struct Args {
    /// Set the driver; only 'local' is supported
    #[arg(short, long, value_name = "DRIVER", default_value = "local", value_parser = ["local"])]
    driver: String,
    /// Add a label: KEY=VALUE
    #[arg(long = "label", value_name = "LABEL")]
    labels: Vec<String>,
    /// Set a driver option: type=, device=, or o= for mount options
    #[arg(short, long = "opt", value_name = "OPTION")]
    options: Vec<String>,
    /// Name of the volume (default: a random name)
    #[arg(value_name = "VOLUME")]
    name: Option<String>,
}

/// Creates the volume and prints its name.
pub(crate) fn create(args: Args, context: &Context) -> Outcome {
    let options: BTreeMap<String, String> = pairs(&args.options);
    let spec = VolumeSpec {
        labels: pairs(&args.labels),
        options: VolumeOptions::new(options).map_err(Failure::new)?,
    };
    let volume = context
        .engine()?
        .create_volume(args.name.as_deref(), &spec)?;
    print_id(&volume.name, &format!("volume {} was created", volume.name))?;
    Ok(0)
}
