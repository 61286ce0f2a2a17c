//! Images as the engine uses them: found by name or id, pulled, listed, removed.

pub(crate) mod copy;
pub(crate) mod defaults;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod task_images;
pub(crate) mod transfer;
pub(crate) mod upkeep;

use dockerfile::Pattern;
use images::{
    Image, ImageSummary, Platform, Progress, PullOptions, Reference, Removed, StoreError,
};
use oci_spec::image::Config as ImageConfig;
use spec::mode::PullPolicy;

use crate::base::Base;
use crate::conflicts;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::record::{id, records};

/// The images of a host.
#[derive(Debug, Clone, Copy)]
pub struct Images<'a> {
    base: &'a Base,
}

impl<'a> Images<'a> {
    pub(crate) fn new(base: &'a Base) -> Self {
        Self { base }
    }

    /// Returns the image store, which is opened at the first use.
    pub fn store(&self) -> Result<&'a images::Store> {
        self.base.store()
    }
}

/// The runtime part of an image's config.
pub(crate) fn config(image: &Image) -> ImageConfig {
    image.config.config().clone().unwrap_or_default()
}

impl Images<'_> {
    /// Pulls an image.
    pub fn pull(
        &self,
        reference: &str,
        options: &PullOptions,
        progress: &dyn Progress,
    ) -> Result<Image> {
        let image = images::pull(self.base.store()?, &parse(reference)?, options, progress)?;
        events::record(
            self.base,
            Event::image("pull", &image.id.to_string(), reference),
        );
        Ok(image)
    }

    /// How to pull, with this engine's settings; `platform` is `os/arch[/variant]`.
    pub fn pull_options(&self, platform: Option<&str>) -> Result<PullOptions> {
        let mut options = PullOptions {
            credentials: self.base.credentials.clone(),
            ..self.base.config.pull_options()?
        };
        if let Some(platform) = platform {
            options.platform = platform.parse().map_err(images::Error::from)?;
        }
        Ok(options)
    }

    /// Lists all images.
    pub fn list(&self) -> Result<Vec<ImageSummary>> {
        Ok(self.base.store()?.list()?)
    }

    /// Removes a reference, and the image with its last reference. An id removes the image if it
    /// has one reference; `force` removes all of them, and a reference whose image is in use.
    ///
    /// # Errors
    /// [`NotFound`](crate::ErrorKind::NotFound) if there is no such image, and
    /// [`Conflict`](crate::ErrorKind::Conflict) if an ID has several names, or a container needs
    /// the image.
    pub fn remove(&self, name: &str, force: bool) -> Result<Vec<Removed>> {
        let store = self.base.store()?;
        if let Ok(reference) = name.parse::<Reference>()
            && let Some(image) = store.find(&reference)?
        {
            return store
                .untag(&reference, force)
                .inspect(|removed| self.record_removal(&image, removed))
                .map_err(|error| conflicts::of_image(self.base, error));
        }
        let image = self.find(name)?.ok_or_else(|| Error::NotFound {
            what: "image",
            name: name.to_owned(),
        })?;
        let names: Vec<String> = store
            .list()?
            .into_iter()
            .filter(|summary| summary.id == image.id)
            .flat_map(|summary| summary.references)
            .map(|reference| reference.to_string())
            .collect();
        if names.len() > 1 && !force {
            return Err(Error::State {
                operation: "remove",
                object: format!("image {name}"),
                why: format!(
                    "it has several names: {}; remove those, or use --force",
                    names.join(", ")
                ),
            });
        }
        let id = image.id.to_string();
        let removed = match store.remove(&image.id) {
            // Stopped containers keep the files, but the names can go.
            Err(StoreError::InUse { .. })
                if force
                    && !names.is_empty()
                    && records::list(self.base, false)?
                        .iter()
                        .all(|container| container.record.image_ids().all(|used| used != id)) =>
            {
                let each = names.iter().map(|name| self.remove(name, true));
                return Ok(each.collect::<Result<Vec<_>>>()?.concat());
            }
            removed => removed,
        };
        removed
            .inspect(|removed| self.record_removal(&image, removed))
            .map_err(|error| conflicts::of_image(self.base, error))
    }

    /// Records an event for each new name of an image.
    pub fn record_tags(&self, image: &Image, names: &[Reference]) {
        for name in names {
            events::record(
                self.base,
                Event::image("tag", &image.id.to_string(), &name.to_string()),
            );
        }
    }

    fn record_removal(&self, image: &Image, removed: &[Removed]) {
        let id = image.id.to_string();
        for part in removed {
            match part {
                Removed::Untagged(name) => {
                    events::record(self.base, Event::image("untag", &id, name))
                }
                Removed::Image(_) => events::record(self.base, Event::image("delete", &id, &id)),
                Removed::Layer(_) => {}
            }
        }
    }

    /// The image of this reference, id, or beginning of an id.
    ///
    /// # Errors
    /// [`NotFound`](crate::ErrorKind::NotFound) if this host doesn't have it.
    pub fn get(&self, name: &str) -> Result<Image> {
        self.find(name)?
            .ok_or_else(|| Error::NoImage(name.to_owned()))
    }

    /// Works like [`get`](Self::get), for an image that must fit `platform` if that is given as
    /// `os/arch[/variant]`.
    ///
    /// # Errors
    /// [`Error::NoImage`] or [`Error::OtherPlatform`] if it has to be pulled.
    pub fn get_for(&self, name: &str, platform: Option<&str>) -> Result<Image> {
        let wanted = platform.map(str::parse::<Platform>).transpose();
        let wanted = wanted.map_err(images::Error::from)?;
        let image = self.get(name)?;
        let found = Platform::of_config(&image.config);
        match wanted {
            Some(wanted) if wanted.rank(&found).is_none() => Err(Error::OtherPlatform {
                name: name.to_owned(),
                found: found.to_string(),
                wanted: wanted.to_string(),
            }),
            _ => Ok(image),
        }
    }

    /// The paths at which containers of an image get anonymous volumes.
    pub fn declared_volumes(&self, name: &str) -> Result<Vec<std::path::PathBuf>> {
        Ok(crate::image::defaults::volumes(&config(&self.get(name)?)))
    }

    /// Returns an image, and pulls it first if the policy requires that.
    pub fn provide(&self, name: &str, platform: Option<&str>, policy: PullPolicy) -> Result<Image> {
        match policy {
            PullPolicy::Missing => match self.get_for(name, platform) {
                Err(error) if error.needs_pull() => {}
                found => return found,
            },
            PullPolicy::Never => return self.get_for(name, platform),
            PullPolicy::Always => {}
        }
        self.pull(name, &self.pull_options(platform)?, &images::NoProgress)
    }

    /// The ID of the image with this reference or beginning of an ID, if there is one.
    pub fn id_of(&self, name: &str) -> Result<Option<String>> {
        Ok(self.find(name)?.map(|image| image.id.to_string()))
    }

    fn find(&self, name: &str) -> Result<Option<Image>> {
        let store = self.base.store()?;
        if let Ok(reference) = name.parse::<Reference>()
            && let Some(image) = store.find(&reference)?
        {
            return Ok(Some(image));
        }
        let hex = name.strip_prefix("sha256:").unwrap_or(name);
        if id::is_hex(hex) && hex.len() <= 64 {
            Ok(store.find_by_id(hex)?)
        } else {
            Ok(None)
        }
    }
}

pub(crate) fn parse(reference: &str) -> Result<Reference> {
    Ok(reference
        .parse::<Reference>()
        .map_err(images::Error::from)?)
}

/// Parses the name for a new image, which can't have a digest.
pub(crate) fn parse_tag(name: &str) -> Result<Reference> {
    let reference = parse(name)?;
    match reference.digest() {
        None => Ok(reference),
        Some(_) => Err(Error::Invalid(format!(
            "invalid name {name}: a digest can't be chosen; use REPOSITORY[:TAG]"
        ))),
    }
}

/// Whether an image name matches a pattern such as `redis`, `redis:7` or `team/*:7.*`. As in
/// Docker, `*` does not match a slash.
pub fn matches_reference(repository: &str, tag: &str, pattern: &str) -> bool {
    // In paths, `**` would match slashes.
    let mut letters: Vec<char> = pattern.chars().collect();
    letters.dedup_by(|one, other| (*one, *other) == ('*', '*'));
    Pattern::for_paths(&String::from_iter(letters)).is_ok_and(|pattern| {
        pattern.matches(repository) || pattern.matches(&format!("{repository}:{tag}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_names_with_and_without_the_tag() {
        for (pattern, expected) in [
            ("host:5000/shop", true),
            ("host:5000/shop:2.1", true),
            ("host:5000/shop:2", false),
            ("host:5000/*", true),
            ("*/s*p:2.*", true),
            ("shop", false),
        ] {
            let matches = matches_reference("host:5000/shop", "2.1", pattern);
            assert_eq!(matches, expected, "{pattern}");
        }
    }
}
