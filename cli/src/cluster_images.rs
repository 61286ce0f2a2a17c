//! Images that the cluster keeps itself, without a registry: pushes them, and looks up their names.

use std::thread;

use api::v1::{ImageChunk, ImageRequest, ImageView};
use engine::{Engine, Reference};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use crate::context::Context;
use crate::failure::{Failure, print, warn};
use crate::remote::Client;

/// Sends an image of this host to the managers, without the layers that they have.
pub(crate) fn push(
    engine: &Engine,
    reference: &Reference,
    quiet: bool,
    context: &Context,
) -> Result<(), Failure> {
    let image = engine.image(&reference.canonical())?;
    let (id, name) = (image.id.clone(), reference.in_cluster());
    let client = Client::of(context)?;
    let layers: Vec<String> = image.layers.iter().map(ToString::to_string).collect();
    let count = layers.len();
    let known = look_up(&client, &name, layers)?.layers;
    let (writer, written) = api::chunks::writer();
    let (reply, saved) = thread::scope(|scope| {
        let saving = scope.spawn(|| engine.send_image(image, Some(name.clone()), &known, writer));
        let archive = ReceiverStream::new(written).map(|data| ImageChunk { data });
        let reply =
            client.call_once(async |channel| api::control(channel).push_image(archive).await);
        // If the call has failed early, this drops its stream, which the other thread may be waiting for.
        drop(client);
        (reply, saving.join())
    });
    // Without a complete archive the managers fail too, and without the managers the archive can't be written. Report the cause.
    if let Ok(Err(error)) = saved
        && !is_broken_pipe(&error)
    {
        return Err(error.into());
    }
    let reply = reply?.into_inner();
    for problem in &reply.problems {
        warn(&format!("a manager does not have the image: {problem}"));
    }
    print(&match quiet {
        true => format!("{name}\n"),
        false => format!(
            "Sent {} of {count} layers to {}\n{name}@{id}\n",
            count.saturating_sub(known.len()),
            reply.managers.join(", ")
        ),
    })
}

/// What `name` refers to in the cluster, and which of `layers` all managers have. The ID is empty if the name is unknown.
pub(crate) fn look_up(
    client: &Client,
    name: &Reference,
    layers: Vec<String>,
) -> Result<ImageView, Failure> {
    let request = ImageRequest {
        name: name.to_string(),
        layers,
    };
    client.call(request, |channel, request| async move {
        api::control(channel).get_image(request).await
    })
}

fn is_broken_pipe(error: &engine::Error) -> bool {
    let cause = sys::error::root(error).downcast_ref::<std::io::Error>();
    cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::BrokenPipe)
}
