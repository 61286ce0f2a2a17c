//! Pushes images of this host to the cluster.

use std::thread;
use std::time::{Duration, Instant};

use api::v1::{ImageView, Layers, UploadRequest};
use client::Client;
use console::warn;
use engine::{Engine, Image, Reference};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use crate::cluster_images::list;
use crate::failure::{Failure, print};
use crate::invocation::Invocation;

/// How often to ask which managers have a pushed image.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long to wait for a majority while no manager is fetching the image. They may be connecting
/// to a new leader, or about to retry.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(15);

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

/// Waits until every manager has an image or can't get it now. Fails unless most of them have it.
fn wait_for_managers(client: &Client, id: &str) -> Result<ImageView, Failure> {
    let mut last_progress = Instant::now();
    loop {
        let found = list(client, id)?.pop();
        let found = found.ok_or_else(|| format!("image {id} was removed during the push"))?;
        if found.is_spreading {
            last_progress = Instant::now();
        } else if found.has_majority {
            return Ok(found);
        } else if last_progress.elapsed() > MAJORITY_TIMEOUT {
            return Err(Failure::new(format!(
                "most managers don't have image {id} yet, and keep trying to get it: {}",
                found.problems.join("; ")
            )));
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn is_broken_pipe(error: &engine::Error) -> bool {
    let cause = sys::error::root(error).downcast_ref::<std::io::Error>();
    cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::BrokenPipe)
}
