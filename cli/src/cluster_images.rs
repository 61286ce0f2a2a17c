//! Images that the cluster keeps itself, without a registry: lists and removes them.

use api::v1::{ImageRequest, ImageView, RemoveImageReply};
use registries::reference::Reference;

use crate::failure::Failure;
use crate::remote::Client;

/// The image that `name` refers to in the cluster, or all images if it is empty.
pub(crate) fn list(client: &Client, name: &str) -> Result<Vec<ImageView>, Failure> {
    let name = name.to_owned();
    let reply = client.call(ImageRequest { name }, |channel, request| async move {
        api::control(channel).list_images(request).await
    })?;
    Ok(reply.images)
}

/// Removes a name from the cluster, with all images that it has referred to.
pub(crate) fn remove(client: &Client, name: &Reference) -> Result<RemoveImageReply, Failure> {
    let name = name.in_cluster().to_string();
    client.call(ImageRequest { name }, |channel, request| async move {
        api::control(channel).remove_image(request).await
    })
}
