//! `minictl down`, also `minictl compose down`.

use project::{DownOptions, RemoveImages};

use super::source::{ProjectArgs, Timeout};
use crate::context::Context;
use crate::failure::{Outcome, warn};

/// Stop and remove the containers and networks of a compose file
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct AtTop {
    #[command(flatten)]
    pub(crate) args: Args,
    #[command(flatten, next_help_heading = "Project options")]
    pub(crate) project: ProjectArgs,
}

/// Stop and remove the containers and networks of a compose file
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Volumes stay unless you use -v. External networks and volumes always stay.\n\n\
    Examples:\n  minictl down\n  minictl down -v --remove-orphans"
)]
pub(crate) struct Args {
    /// Also remove the volumes of the services, with their data
    #[arg(short, long, alias = "volume")]
    volumes: bool,
    /// Also remove images: local for those that were built for a service without `image`, or all
    #[arg(long, value_name = "WHICH", value_parser = which_images)]
    rmi: Option<RemoveImages>,
    /// Also remove containers of services that are not in the files, and those of compose run
    #[arg(long)]
    remove_orphans: bool,
    #[command(flatten)]
    timeout: Timeout,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

fn which_images(text: &str) -> Result<RemoveImages, &'static str> {
    match text {
        "local" => Ok(RemoveImages::Local),
        "all" => Ok(RemoveImages::All),
        _ => Err("use local or all"),
    }
}

pub(crate) fn down(args: Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let opened = project.open(context)?;
    let mut selection = project.selection(&args.services)?;
    selection.orphans |= args.remove_orphans;
    let external = match project.external_names() {
        Ok(names) => names,
        Err(failure) if args.volumes => {
            warn(
                "the compose file here may have external volumes; to ignore it, run this in another directory",
            );
            return Err(failure);
        }
        // No data is at stake, and `-p` is the way to remove a project whose file is broken.
        Err(_) => Vec::new(),
    };
    let options = DownOptions {
        volumes: args.volumes,
        images: args.rmi,
        external,
        stop_timeout: args.timeout.seconds,
    };
    let runner = opened.runner();
    if project.dry_run {
        runner.dry_down(&selection, &options)?
    } else {
        runner.down(&selection, &options)?
    }
    runner.check_stop_hooks()?;
    Ok(0)
}
