//! Images leave and enter the host: `tag`, `push`, `save`, `load`, and manifest lists.

use std::io::{Read, Write};

use images::{Image, LoadOptions, Loaded, ManifestList, PullOptions, PushEvent, Pushed, Reference};

use crate::error::Result;
use crate::events::{self, Event};
use crate::image::{Images, parse_tag};

impl Images<'_> {
    /// Gives the image `source`, a name or an ID, the further name `target`. Another image that had
    /// this name loses it.
    pub fn tag(&self, source: &str, target: &str) -> Result<()> {
        let reference = parse_tag(target)?;
        let image = self.get(source)?;
        self.base.store()?.tag(&image, &reference)?;
        events::record(
            self.base,
            Event::image("tag", &image.id.to_string(), &reference.to_string()),
        );
        Ok(())
    }

    /// The tags that this host has in the repository of `reference`, sorted.
    pub fn tags_in(&self, reference: &Reference) -> Result<Vec<Reference>> {
        let names = self.list()?.into_iter().flat_map(|image| image.references);
        let mut tags: Vec<Reference> = names
            .filter(|name| name.is_in_repository_of(reference) && name.digest().is_none())
            .collect();
        tags.sort();
        Ok(tags)
    }

    /// Pushes the image with this name to its registry.
    pub fn push(&self, reference: &Reference, progress: &dyn Fn(PushEvent)) -> Result<Pushed> {
        let options = self.pull_options(None)?;
        let pushed = images::push(self.base.store()?, reference, &options, progress)?;
        self.record_push(reference);
        Ok(pushed)
    }

    /// Records the event of a push.
    pub fn record_push(&self, reference: &Reference) {
        let name = reference.to_string();
        events::record(self.base, Event::image("push", &name, &name));
    }

    /// Pushes a manifest list to its registry.
    pub fn push_list(
        &self,
        list: &ManifestList,
        options: &PullOptions,
        progress: &dyn Fn(PushEvent),
    ) -> Result<Pushed> {
        Ok(images::push_list(
            self.base.store()?,
            list,
            options,
            progress,
        )?)
    }

    /// The images that `save` writes for an argument: a repository without a tag stands for all its
    /// tags, and an ID for the image without a name.
    pub fn select_to_save(&self, name: &str) -> Result<Vec<Image>> {
        let tags = match Reference::parse_repository(name) {
            Some(repository) => self.tags_in(&repository)?,
            None => Vec::new(),
        };
        if !tags.is_empty() {
            return tags.iter().map(|tag| self.get(&tag.canonical())).collect();
        }
        let mut image = self.get(name)?;
        image
            .reference
            .take_if(|known| name.parse().as_ref() != Ok(known));
        Ok(vec![image])
    }

    /// Writes images to an archive, in the formats of both Docker and OCI.
    pub fn save(&self, images: &[Image], output: impl Write) -> Result<()> {
        images::save(self.base.store()?, images, output)?;
        for image in images {
            events::record(
                self.base,
                Event::image("save", &image.id.to_string(), &image.name()),
            );
        }
        Ok(())
    }

    /// Loads the images of an archive, and calls `report` for each name. `platform` is
    /// `os/arch[/variant]`.
    pub fn load(
        &self,
        input: impl Read + Send,
        platform: Option<&str>,
        report: &mut dyn FnMut(Loaded),
    ) -> Result<()> {
        let options = LoadOptions {
            platform: platform
                .map(str::parse)
                .transpose()
                .map_err(images::Error::from)?,
            ..LoadOptions::default()
        };
        Ok(images::load(
            self.base.store()?,
            input,
            &options,
            &mut |loaded| {
                let id = loaded.id.to_string();
                let name = loaded
                    .reference
                    .as_ref()
                    .map_or_else(|| id.clone(), ToString::to_string);
                events::record(self.base, Event::image("load", &id, &name));
                report(loaded);
            },
        )?)
    }
}
