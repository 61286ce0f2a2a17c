//! Images that the cluster keeps itself, without a registry: lists and removes them, and waits
//! for them.

use std::thread;
use std::time::{Duration, Instant};

use api::v1::{ImageRequest, ImageView, RemoveImageReply};
use client::Client;
use registries::reference::Reference;

use crate::failure::Failure;

/// How often to ask which managers have a pushed image.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long to wait for a majority while no manager is fetching the image. They may be connecting
/// to a new leader, or about to retry.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(15);

/// The image that `name` refers to in the cluster, or all images if it is empty.
pub(crate) fn list(client: &Client, name: &str) -> Result<Vec<ImageView>, Failure> {
    let name = name.to_owned();
    let reply = client.list_images(ImageRequest { name })?;
    Ok(reply.images)
}

/// Removes a name from the cluster, with all images that it has referred to.
pub(crate) fn remove(client: &Client, name: &Reference) -> Result<RemoveImageReply, Failure> {
    let name = name.in_cluster().to_string();
    Ok(client.remove_image(ImageRequest { name })?)
}

/// Waits until every manager has an image or can't get it now. Fails unless most of them have it.
pub(crate) fn wait_for_managers(client: &Client, id: &str) -> Result<ImageView, Failure> {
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
