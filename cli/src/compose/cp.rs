//! `minictl compose cp`.

use std::path::PathBuf;

use project::labels;

use super::source::ProjectArgs;
use crate::container::cp::{CopyArgs, Place};
use crate::context::Context;
use crate::failure::{Failure, Outcome};

/// Copy files between the containers of a service and this host
#[derive(Debug, clap::Args)]
#[command(after_help = "\
It copies into all containers of the service, and out of the first one. Paths are as for 'minictl cp'.

Examples:
  minictl compose cp ./site/. web:/usr/share/nginx/html
  minictl compose cp --index 2 web:/var/log/app.log .")]
pub(crate) struct Args {
    #[command(flatten)]
    options: CopyArgs,
    /// Use only the container with this number
    #[arg(long, value_name = "NUMBER")]
    index: Option<u64>,
    /// Include the containers of compose run
    #[arg(long)]
    all: bool,
    /// SERVICE:PATH, a path on this host, or -
    source: PathBuf,
    /// SERVICE:PATH, a path on this host, or -
    target: PathBuf,
}

pub(super) fn copy(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let source = Place::of(&args.source);
    let target = Place::of(&args.target);
    let ((Place::Container(service, path), _) | (_, Place::Container(service, path))) =
        (source, target)
    else {
        return Err(Failure::new(
            "either the source or the target must be in a service; write it as SERVICE:PATH",
        ));
    };
    args.options.announce(source, target);
    let opened = project.open(context)?;
    let mut containers = opened.runner().containers()?;
    project.check(&[service.to_owned()], &containers)?;
    containers
        .retain(|one| labels::service(one) == service && (args.all || !labels::is_one_off(one)));
    containers.sort_by_key(labels::is_one_off);
    containers.retain(|one| args.index.is_none_or(|index| labels::number(one) == index));
    let Some(first) = containers.first() else {
        let number = args.index.map(|index| format!(" number {index}"));
        return Err(format!(
            "service {service} has no container{}",
            number.unwrap_or_default()
        )
        .into());
    };
    match source {
        Place::Container(..) => {
            let source = Place::Container(first.name(), path);
            args.options.copy(&opened.engine, source, target)?;
        }
        Place::Stream if containers.len() > 1 => {
            return Err(format!(
                "service {service} has several containers, and standard input can be read only once; choose one with --index"
            ).into());
        }
        _ => {
            for container in &containers {
                let target = Place::Container(container.name(), path);
                args.options.copy(&opened.engine, source, target)?;
            }
        }
    }
    Ok(0)
}
