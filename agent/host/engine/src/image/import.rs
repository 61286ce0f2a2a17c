//! Creates an image from a tar archive, and describes new images.

use std::io::Read;

use images::{Image, Layer, Platform, Reference};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::image::{self, Images};

/// How a new image is named and described.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewImage {
    /// The name of the image, as `REPOSITORY[:TAG]`. Without a name, the image is untagged.
    pub name: Option<String>,
    /// The author of the image.
    pub author: Option<String>,
    /// The comment in its history.
    pub message: Option<String>,
    /// Dockerfile instructions that change its configuration, such as `CMD ["sh"]`.
    pub changes: Vec<String>,
}

impl Images<'_> {
    /// Creates an image with one layer from a tar archive of a root file system. `platform` is
    /// `os/arch[/variant]`; the default is this host's.
    ///
    /// # Errors
    /// An invalid name, platform or instruction, a damaged archive, or I/O errors such as a full
    /// disk.
    pub fn import(
        &self,
        archive: impl Read + Send,
        new: &NewImage,
        platform: Option<&str>,
    ) -> Result<Image> {
        let names = names(new)?;
        let platform = match platform {
            Some(platform) => platform.parse().map_err(images::Error::from)?,
            None => Platform::host(),
        };
        let mut config = json!({"os": platform.os, "architecture": platform.architecture});
        if let Some(variant) = platform.variant {
            config["variant"] = json!(variant);
        }
        describe(&mut config, &[], "", new, Timestamp::now())?;
        let store = self.base.store()?;
        let lease = store.lease("import")?;
        let layer = store.import_layer(archive, &lease)?;
        let image = store.create_image(config, &[layer], &names)?;
        let id = image.id.to_string();
        events::record(self.base, Event::image("import", &id, &id));
        self.record_tags(&image, &names);
        Ok(image)
    }
}

/// Parses the name of a new image; the result has one entry or none.
pub(crate) fn names(new: &NewImage) -> Result<Vec<Reference>> {
    new.name.iter().map(|name| image::parse_tag(name)).collect()
}

/// Applies the changes to an image's configuration, and adds the history of one layer on top of
/// `parents`.
pub(crate) fn describe(
    config: &mut Value,
    parents: &[Layer],
    created_by: &str,
    new: &NewImage,
    now: Timestamp,
) -> Result<()> {
    let changed: Option<dockerfile::Config> =
        serde_json::from_value(config["config"].take()).map_err(invalid_config)?;
    let mut changed = changed.unwrap_or_default();
    dockerfile::apply_changes(&mut changed, &new.changes)
        .map_err(|error| Error::Invalid(error.to_string()))?;
    config["config"] = json!(changed);
    config["created"] = json!(now);

    let mut step = json!({"created": now, "created_by": created_by});
    if let Some(author) = &new.author {
        step["author"] = json!(author);
        config["author"] = json!(author);
    }
    if let Some(message) = &new.message {
        step["comment"] = json!(message);
    }
    let mut history = match config["history"].take() {
        Value::Array(history) if !history.is_empty() => history,
        // Other tools match steps and layers by their position.
        _ => vec![json!({}); parents.len()],
    };
    history.push(step);
    config["history"] = json!(history);
    Ok(())
}

fn invalid_config(error: serde_json::Error) -> Error {
    Error::Invalid(format!(
        "the configuration of the image is invalid: {error}"
    ))
}
