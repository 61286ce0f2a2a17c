//! Pushes images of this host to the cluster.

use std::thread;

use api::v1::{Layers, UploadRequest};
use client::Client;
use console::warn;
use engine::{Digest, Engine, Image, LayerPatch, Reference};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use crate::cluster_images::wait_for_managers;
use crate::commands::cluster::single;
use crate::failure::{Failure, print};
use crate::invocation::Invocation;

/// Adds an image of this host to the cluster, and waits until the managers have it.
pub(crate) fn push(
    engine: &Engine,
    reference: &Reference,
    quiet: bool,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let image = engine.images().get(&reference.canonical())?;
    single::ensure(invocation)?;
    let summary = push_as(engine, &image, reference, invocation)?;

    print(&if quiet {
        format!("{}\n", reference.in_cluster())
    } else {
        summary
    })
}

/// Works like [`push`], for an image that need not have that name on this host. Returns the lines
/// that say what was sent and stored.
pub(crate) fn push_as(
    engine: &Engine,
    image: &Image,
    reference: &Reference,
    invocation: &Invocation,
) -> Result<String, Failure> {
    let name = reference.in_cluster();
    let id = format!("{name}@{}", image.id);
    let sent = upload(engine, image, &name, invocation)?.unwrap_or_default();

    let stored = wait_for_managers(&invocation.client()?, &id)?;
    for problem in &stored.problems {
        warn(&format!("a manager will get the image later: {problem}"));
    }

    let managers = stored.managers.join(", ");
    Ok(format!("{sent}Stored on {managers}\n{id}\n"))
}

/// Sends an image to the manager that we talk to. Returns a line about the layers that it lacked;
/// `None` if it had all, as it does if it runs on this host.
fn upload(
    engine: &Engine,
    image: &Image,
    name: &Reference,
    invocation: &Invocation,
) -> Result<Option<String>, Failure> {
    let client = invocation.client()?;
    let reply = client.find_layers(Layers {
        chain_ids: image.layers.iter().map(ToString::to_string).collect(),
        name: name.to_string(),
        bases: Vec::new(),
    })?;
    let known = digests(&reply.chain_ids)?;
    let count = image.layers.len();
    let missing = count.saturating_sub(known.len());
    let summary = format!("Uploaded {missing} of {count} layers");

    let store = engine.images().store()?;
    let patches = store.patches_for(image, &known, &digests(&reply.bases)?);
    let patched = match patches {
        Ok(patches) if patches.is_empty() => {
            send(engine, image, name, &known, &[], client)?;
            return Ok((missing > 0).then(|| format!("{summary}\n")));
        }
        Ok(patches) => send(engine, image, name, &known, &patches, client).map(|()| patches),
        Err(error) => Err(Failure::of(&error)),
    };

    match patched {
        Ok(patches) => {
            let size = spec::units::decimal(patches.iter().map(|patch| patch.size).sum());
            Ok(Some(format!(
                "{summary}, {} of them patched with {size}\n",
                patches.len()
            )))
        }
        Err(failure) => {
            warn(&format!(
                "whole layers are sent, because a patch has failed: {failure}"
            ));
            send(engine, image, name, &known, &[], invocation.client()?)?;
            Ok(Some(format!("{summary}\n")))
        }
    }
}

fn digests(chain_ids: &[String]) -> Result<Vec<Digest>, Failure> {
    let parsed: Result<_, _> = chain_ids.iter().map(|id| id.parse::<Digest>()).collect();
    parsed.map_err(|error| Failure::of(&error))
}

fn send(
    engine: &Engine,
    image: &Image,
    name: &Reference,
    known: &[Digest],
    patches: &[LayerPatch],
    client: Client,
) -> Result<(), Failure> {
    let first = UploadRequest {
        name: name.to_string(),
        ..UploadRequest::default()
    };
    let (writer, written) = api::chunks::writer();
    let (reply, saved) = thread::scope(|scope| {
        let saving = scope.spawn(|| engine.images().send(image.clone(), known, patches, writer));
        let archive = ReceiverStream::new(written).map(|data| UploadRequest {
            name: String::new(),
            data,
        });
        let requests = tokio_stream::once(first).chain(archive);
        let reply = client.upload(requests);
        // If the call has failed early, this drops its stream, which the other thread may be
        // waiting for.
        drop(client);
        (reply, saving.join())
    });
    // Without a complete archive the manager fails too, and without the manager the archive can't
    // be written. Report the cause.
    if let Ok(Err(error)) = saved
        && !is_broken_pipe(&error)
    {
        return Err(error.into());
    }
    reply?;
    Ok(())
}

fn is_broken_pipe(error: &engine::Error) -> bool {
    let cause = sys::error::root(error).downcast_ref::<std::io::Error>();
    cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::BrokenPipe)
}
