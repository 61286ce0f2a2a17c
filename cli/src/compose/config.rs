//! `minictl compose config`.

use super::source::{ProjectArgs, load};
use crate::failure::{Failure, Outcome, print};

/// Check the compose files, and print them merged, with all variables replaced
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose config --services")]
#[group(multiple = false)]
pub(crate) struct Args {
    /// Only check the files
    #[arg(short, long)]
    quiet: bool,
    /// Print the names of the services
    #[arg(long)]
    services: bool,
    /// Print the names of the images
    #[arg(long)]
    images: bool,
    /// Print the names of the volumes
    #[arg(long)]
    volumes: bool,
    /// Print the names of the networks
    #[arg(long)]
    networks: bool,
}

pub(super) fn config(args: &Args, source: &ProjectArgs) -> Outcome {
    let mut request = source.request(&[])?;
    request.only_printed = true;
    let project = load(&request)?;
    let services = project.services.iter();
    let names: Vec<&String> = if args.services {
        services.map(|service| &service.name).collect()
    } else if args.images {
        services.map(|one| &one.spec.task.container.image).collect()
    } else if args.volumes {
        project.volumes.iter().map(|volume| &volume.key).collect()
    } else if args.networks {
        project
            .networks
            .iter()
            .map(|network| &network.key)
            .collect()
    } else if args.quiet {
        Vec::new()
    } else {
        let text = compose::render_project(&request);
        print(&text.map_err(|error| Failure::of(&error))?)?;
        return Ok(0);
    };
    print(
        &names
            .iter()
            .map(|name| format!("{name}\n"))
            .collect::<String>(),
    )?;
    Ok(0)
}
