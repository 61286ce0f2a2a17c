//! Pushes images of this host to the cluster.

use std::thread;

use api::v1::{Layers, UploadRequest};
use console::warn;
use engine::{Engine, Image, Reference};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use crate::cluster_images::wait_for_managers;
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
    let name = reference.in_cluster();
    let count = image.layers.len();
    let id = format!("{name}@{}", image.id);
    let uploaded = upload(engine, image, &name, invocation)?;
    if uploaded > 0 && !quiet {
        print(&format!("Uploaded {uploaded} of {count} layers\n"))?;
    }
    let stored = wait_for_managers(&invocation.client()?, &id)?;
    for problem in &stored.problems {
        warn(&format!("a manager will get the image later: {problem}"));
    }
    print(&if quiet {
        format!("{name}\n")
    } else {
        format!("Stored on {}\n{id}\n", stored.managers.join(", "))
    })
}

/// Sends an image to the manager that we talk to. Returns how many layers it lacked: none if it
/// runs on this host.
fn upload(
    engine: &Engine,
    image: Image,
    name: &Reference,
    invocation: &Invocation,
) -> Result<usize, Failure> {
    let client = invocation.client()?;
    let chain_ids: Vec<String> = image.layers.iter().map(ToString::to_string).collect();
    let count = chain_ids.len();
    let known = client.find_layers(Layers { chain_ids })?;
    let first = UploadRequest {
        name: name.to_string(),
        ..UploadRequest::default()
    };
    let (writer, written) = api::chunks::writer();
    let (reply, saved) = thread::scope(|scope| {
        let saving = scope.spawn(|| engine.images().send(image, &known.chain_ids, writer));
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
    Ok(count.saturating_sub(known.chain_ids.len()))
}

fn is_broken_pipe(error: &engine::Error) -> bool {
    let cause = sys::error::root(error).downcast_ref::<std::io::Error>();
    cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::BrokenPipe)
}
