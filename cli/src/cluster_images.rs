//! Images that the cluster keeps itself, without a registry: lists and removes them.

use api::v1::{ImageRequest, ImageView, RemoveImageReply};
use client::Client;
use registries::reference::Reference;

use crate::failure::Failure;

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
