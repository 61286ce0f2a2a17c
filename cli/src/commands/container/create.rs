//! `minictl create`: everything but the start.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

use engine::{Container, Engine};
use spec::mode::PullPolicy;

use crate::arguments::container::lifecycle::CreateArgs;
use crate::commands::container::request::{self, Request};
use crate::commands::image::pull;
use crate::commands::network::cluster::absent;
use crate::failure::{Failure, Outcome, from_start, print_id};
use crate::invocation::Invocation;
use crate::progress::{Reporter, Target};

/// Creates the container and prints its id.
pub(crate) fn create(args: CreateArgs, invocation: &Invocation) -> Outcome {
    let request = request::read(args.options, &invocation.caller)?;
    let engine = invocation
        .engine()
        .map_err(|failure| failure.with_code(125))?;
    let id = make(&engine, &request, invocation)?;
    print_id(&id, &format!("container {id} was created"))?;
    Ok(0)
}

/// Creates the container, pulling its image if need be, and writes the id to `--cidfile`; the id.
pub(crate) fn make(
    engine: &Engine,
    request: &Request,
    invocation: &Invocation,
) -> Result<String, Failure> {
    let mut id_file = request.cidfile.as_deref().map(make_id_file).transpose()?;
    let made = with_image(engine, request);
    let container = made.map_err(|error| {
        if let Some(path) = &request.cidfile {
            // An empty file would make the next attempt fail. If it can't be removed, that attempt
            // reports it.
            let _ = std::fs::remove_file(path);
        }
        let elsewhere = error
            .absent_network()
            .and_then(|name| absent(invocation, name));
        match elsewhere {
            Some(words) => Failure::new(words).with_code(125),
            None => from_start(error),
        }
    })?;
    if let (Some(file), Some(path)) = (&mut id_file, &request.cidfile) {
        file.write_all(container.id().as_bytes()).map_err(|error| {
            Failure::new(format!(
                "write the container ID to {}: {error}",
                path.display()
            ))
            .with_code(125)
        })?;
    }
    Ok(container.record.id)
}

/// Creates the container. Pulls a missing image and shows the progress on standard error.
fn with_image(engine: &Engine, request: &Request) -> Result<Container, engine::Error> {
    let progress = if request.quiet {
        Reporter::silent()
    } else {
        Reporter::on(Target::Stderr)
    };
    // Try without pulling first: usually the image exists.
    let mut spec = request.spec.clone();
    let image = spec.container.image.clone();
    spec.pull = PullPolicy::Never;
    for name in spec
        .container
        .mounts
        .iter()
        .filter_map(|mount| mount.image())
    {
        let must_pull = match request.spec.pull {
            PullPolicy::Never => false,
            PullPolicy::Missing => engine.images().id_of(name)?.is_none(),
            PullPolicy::Always => true,
        };
        if must_pull {
            pull::fetch(engine, name, None, &progress)?;
        }
    }

    match request.spec.pull {
        PullPolicy::Never => return engine.containers().create(&spec),
        PullPolicy::Always => {}
        PullPolicy::Missing => match engine.containers().create(&spec) {
            Err(error) if error.needs_pull() => {
                progress.print_line(&format!("Unable to find image '{image}' locally"));
            }
            other => return other,
        },
    }
    pull::fetch(engine, &image, spec.platform.as_deref(), &progress)?;
    engine.containers().create(&spec)
}

fn make_id_file(path: &Path) -> Result<File, Failure> {
    File::create_new(path).map_err(|error| {
        let why = match error.kind() {
            ErrorKind::AlreadyExists => {
                "the file already exists; remove it unless another container uses it".to_owned()
            }
            _ => error.to_string(),
        };
        Failure::new(format!("create the ID file {}: {why}", path.display())).with_code(125)
    })
}
