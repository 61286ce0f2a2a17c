//! Copies an image from one host to another, as an archive without the layers that the receiver has.

use std::io::{Read, Write};

use images::{Image, Reference};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::image::parse;

impl Engine {
    /// The chain IDs of the layers that this host does not need to be sent.
    pub fn layers(&self) -> Result<Vec<String>> {
        let ids = self.store()?.complete_layer_ids()?;
        Ok(ids.iter().map(ToString::to_string).collect())
    }

    /// The image with a name such as `cluster.local/web:2`, and when it got the name, in seconds since the epoch. If the name has a digest,
    /// that is the image's ID, and the tag may have moved on.
    pub fn cluster_image(&self, name: &str) -> Result<Option<(Image, u64)>> {
        let (store, reference) = (self.store()?, parse(name)?);
        let image = match reference.digest() {
            _ if !reference.is_in_cluster() => None,
            Some(id) => store.find_by_id(&id.hex())?,
            None => store.find(&reference)?,
        };
        let stored = store.tagged_at(&reference)?.unwrap_or(0);
        Ok(image.map(|image| (image, stored)))
    }

    /// Writes an archive of an image with the name `name`, for a host that has `known` of its [`Engine::layers`].
    pub fn send_image(
        &self,
        image: Image,
        name: Option<Reference>,
        known: &[String],
        output: impl Write,
    ) -> Result<()> {
        let image = Image {
            reference: name,
            ..image
        };
        let known: Vec<_> = known
            .iter()
            .filter_map(|layer| layer.parse().ok())
            .collect();
        Ok(images::save_without(
            self.store()?,
            &[image],
            &known,
            output,
        )?)
    }

    /// Loads what [`Engine::send_image`] has written, and gives the image the name `name`. If that has a digest, it must be the image's ID.
    pub fn receive_image(&self, input: impl Read + Send, name: Option<&Reference>) -> Result<()> {
        let mut received = None;
        self.load_images(input, None, &mut |loaded| received = Some(loaded.id))?;
        let (Some(name), Some(id)) = (name, received) else {
            return Ok(());
        };
        if name.digest().is_some_and(|expected| *expected != id) {
            return Err(Error::Invalid(format!(
                "expected image {name}, but received {id}"
            )));
        }
        Ok(self.store()?.tag(&self.image(&id.to_string())?, name)?)
    }
}
