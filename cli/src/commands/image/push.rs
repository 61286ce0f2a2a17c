//! `minictl push`: uploads images to their registries.

use engine::{Engine, PushEvent, Pushed, Reference};

use crate::arguments::image::store::PushArgs;
use crate::commands::image::upload;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::progress::{Reporter, Target};

/// Checks that all names exist, then pushes one after another.
pub(crate) fn push(args: &PushArgs, invocation: &Invocation) -> Outcome {
    let engine = if args.is_for_cluster() {
        invocation.engine_for_upload()?
    } else {
        invocation.engine()?
    };
    let mut references = Vec::new();
    for name in &args.images {
        if args.all_tags {
            references.extend(all_tags(&engine, name)?)
        } else {
            references.push(local_name(&engine, name)?)
        }
    }
    for reference in &references {
        if args.cluster {
            upload::push(&engine, reference, args.quiet, invocation)?
        } else {
            send(&engine, reference, args.quiet, invocation)?
        }
    }
    Ok(0)
}

/// Pushes one image to where its name says: a registry, or the cluster.
pub(crate) fn send(
    engine: &Engine,
    reference: &Reference,
    quiet: bool,
    invocation: &Invocation,
) -> Result<(), Failure> {
    if reference.is_in_cluster() {
        upload::push(engine, reference, quiet, invocation)
    } else {
        upload(engine, reference, quiet)
    }
}

/// Pushes one image, and shows the progress and the result.
pub(crate) fn upload(engine: &Engine, reference: &Reference, quiet: bool) -> Result<(), Failure> {
    show(reference, quiet, |progress| {
        engine.images().push(reference, progress)
    })
    .map(drop)
}

/// Shows the progress and the result of `push`.
pub(super) fn show(
    reference: &Reference,
    quiet: bool,
    push: impl FnOnce(&dyn Fn(PushEvent)) -> engine::Result<Pushed>,
) -> Result<Pushed, Failure> {
    let progress = if quiet {
        Reporter::silent()
    } else {
        Reporter::on(Target::Stdout)
    };
    progress.print_line(&format!(
        "The push refers to repository [{}/{}]",
        reference.registry(),
        reference.repository()
    ));
    let pushed = push(&|event| progress.push_event(event));
    progress.finish();
    let pushed = pushed?;
    let tag = reference.tag().unwrap_or_default();
    print(&if quiet {
        format!("{}\n", reference.canonical())
    } else {
        format!("{tag}: digest: {} size: {}\n", pushed.digest, pushed.size)
    })?;
    Ok(pushed)
}

/// The reference for a name that an image of this host has.
pub(crate) fn local_name(engine: &Engine, name: &str) -> Result<Reference, Failure> {
    let reference: Reference = name.parse().map_err(|error| Failure::of(&error))?;
    let tags = engine.images().tags_in(&reference)?;
    if reference.digest().is_some() {
        return Err(Failure::new(format!(
            "{reference} can't be pushed; use a name without a digest"
        )));
    }
    if tags.contains(&reference) {
        return Ok(reference);
    }
    let tags: Vec<&str> = tags.iter().filter_map(Reference::tag).collect();
    let advice = if tags.is_empty() {
        format!("give an image this name with `minictl tag IMAGE {reference}`")
    } else {
        format!("its tags are: {}", tags.join(", "))
    };
    Err(Failure::new(format!(
        "image {reference} not found on this host; {advice}"
    )))
}

fn all_tags(engine: &Engine, name: &str) -> Result<Vec<Reference>, Failure> {
    let reference: Reference = name.parse().map_err(|error| Failure::of(&error))?;
    let repository = reference.familiar_name();
    if Reference::parse_repository(name).is_none() {
        return Err(Failure::new(format!(
            "--all-tags needs a name without a tag or digest, such as {repository}"
        )));
    }
    match engine.images().tags_in(&reference)? {
        tags if tags.is_empty() => Err(Failure::new(format!(
            "repository {repository} has no tags on this host"
        ))),
        tags => Ok(tags),
    }
}
