//! `minictl down`, also `minictl compose down`.

use project::{DownOptions, RemoveImages};

use super::source::{ProjectArgs, Timeout};
use crate::context::Context;
use crate::failure::Outcome;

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
    /// Also remove the volumes of the project, with their data
    #[arg(short, long)]
    volumes: bool,
    /// Also remove images: local for those that were built for a service without `image`, or all
    #[arg(long, value_name = "WHICH", value_parser = which_images)]
    rmi: Option<RemoveImages>,
    /// Also remove containers of services that are not in the files
    #[arg(long)]
    remove_orphans: bool,
    #[command(flatten)]
    timeout: Timeout,
    /// Services (default: all, of all profiles)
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
    let (opened, _) = project.replicas(&args.services, context)?;
    let options = DownOptions {
        services: args.services,
        volumes: args.volumes,
        images: args.rmi,
        external: project.external_names(),
        remove_orphans: args.remove_orphans,
        stop_timeout: args.timeout.seconds,
    };
    let files = project.load_if_possible();
    opened.runner().down(files.as_ref(), &options)?;
    Ok(0)
}
