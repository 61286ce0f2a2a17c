//! Writes the result of a build: to the image store, registries, files, and external caches.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufWriter, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use engine::Engine;
use images::layer::{Extractor, Owner, write_tar};
use images::{
    Artifact, Blob, Digest, Image, ImageDraft, Lease, Platform, PushEvent, Reference, UploadState,
};
use serde_json::{Map, Value, json};
use sys::files::{Draft, Durable};

use crate::built::BuiltImages;
use crate::document::{Document, Steps};
use crate::error::{Error, Result};
use crate::exporter::{CachePlace, ExternalCache, Output, Target, Zstd};
use crate::external_cache;
use crate::files::Tree;
use crate::progress::{Progress, Running, Tracker};
use crate::request::Request;

/// What a build has written. Of several outputs with an image, it describes one that was pushed.
#[derive(Debug, Default)]
pub struct Exported {
    /// The images that the store has got, one for each platform.
    pub images: Vec<Image>,
    /// The ID of the image, or the digest of the index if there are several.
    pub id: Option<Digest>,
    /// Its manifest or index.
    pub root: Option<Blob>,
    /// The names of the image.
    pub names: Vec<Reference>,
    /// Whether a registry has got it.
    pub is_pushed: bool,
    /// The manifest of the cache that was written to a layout.
    pub cache: Option<Blob>,
    /// The image that the last stage descends from, as `NAME:TAG@DIGEST`, unless its name has no
    /// tag that can move. Only the build of a tenant knows it, because that always asks the
    /// registry.
    pub base_image: Option<String>,
}

impl Exported {
    /// The content of `--metadata-file`, with BuildKit's keys.
    pub fn metadata(&self) -> Map<String, Value> {
        let Some(root) = &self.root else {
            return Map::new();
        };
        let names = self
            .names
            .iter()
            .map(Reference::canonical)
            .collect::<Vec<_>>()
            .join(",");
        let entries = [
            ("containerimage.digest", json!(root.digest)),
            ("containerimage.descriptor", json!(root)),
            (
                "containerimage.config.digest",
                json!(self.id.as_ref().filter(|id| **id != root.digest)),
            ),
            (
                "image.name",
                json!(Some(names).filter(|names| !names.is_empty())),
            ),
        ];
        entries
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }
}

/// Refuses outputs that can't be written, before anything is built.
pub(crate) fn check(request: &Request, platforms: &[Platform]) -> Result<()> {
    for output in outputs(request) {
        let names = names(request, &output)?;
        let is_cache = |name: &Reference| {
            request
                .cache_to
                .iter()
                .any(|export| matches!(&export.place, CachePlace::Registry(cache) if cache == name))
        };
        let why = match output.target {
            Target::Registry | Target::RegistryByDigest if names.is_empty() => {
                "--push needs a name for the image; add -t REGISTRY/NAME:TAG"
            }
            _ if names.iter().any(is_cache) => {
                "the cache would replace the image in its registry; give it another tag, or use --cache-to type=inline"
            }
            Target::Tar(_) if platforms.len() > 1 => {
                "an archive of files has one platform; build for each, or use --output type=local"
            }
            Target::Directory(_, Some(false)) if platforms.len() > 1 => {
                "the files of several platforms could replace each other; remove platform-split=false"
            }
            Target::Image if named_platform(platforms).is_none() => {
                "an image on this host has one platform; add --push, or build for one platform"
            }
            _ => continue,
        };
        return Err(Error::Invalid(why.to_owned()));
    }
    Ok(())
}

/// The second half of [`build`](crate::build()): writes the outputs, and then the caches.
///
/// # Errors
/// The first that can't be written.
pub fn export(
    engine: &Engine,
    request: &Request,
    built: &BuiltImages,
    progress: &dyn Progress,
) -> Result<Exported> {
    let exporter = Exporter {
        engine,
        request,
        built,
        tracker: Tracker::new(progress, built.reported),
        lease: engine.images().store()?.lease("a running build")?,
    };
    let outputs = outputs(request);
    let first = built.documents.first();
    let mut exported = Exported {
        base_image: first.and_then(|(_, document)| document.base_image.clone()),
        ..Exported::default()
    };
    let written = outputs
        .iter()
        .try_for_each(|output| exporter.output(output, &mut exported));
    let written = written.and_then(|()| {
        request
            .cache_to
            .iter()
            .try_for_each(|cache| exporter.cache(cache, &mut exported))
    });
    // Looking for unused blobs takes time, and a stored image leaves none.
    let is_all_stored = request.cache_to.is_empty()
        && outputs
            .iter()
            .all(|output| matches!(output.target, Target::Image));
    let released = if is_all_stored {
        Ok(())
    } else {
        exporter.lease.release()
    };
    written?;
    Ok(released.map(|()| exported)?)
}

struct Exporter<'a> {
    engine: &'a Engine,
    request: &'a Request,
    built: &'a BuiltImages,
    tracker: Tracker<'a>,
    /// The lease that keeps the documents and the blobs that the export makes.
    lease: Lease,
}

impl Exporter<'_> {
    fn output(&self, output: &Output, exported: &mut Exported) -> Result<()> {
        let store = self.engine.images().store()?;
        let tracker = &self.tracker;
        let documents = &self.built.documents;
        let names = names(self.request, output)?;
        let title = |path: Option<&Path>| match path {
            _ if self.request.client.is_some() => "prepare the output".to_owned(),
            Some(path) => format!("write {}", path.display()),
            None => "write to standard output".to_owned(),
        };
        let write_image = |title: &str, write: &mut dyn FnMut(&Artifact) -> Result<()>| {
            tracker.step(title, |step| {
                self.artifact(output, step)
                    .and_then(|image| write(&image).map(|()| image))
            })
        };
        let artifact = match &output.target {
            Target::CacheOnly => return Ok(()),
            Target::Tar(path) => {
                let write = |tree: &Tree| {
                    write_file(path.as_deref(), |out| Ok(write_tar(tree.root(), out)?))
                };
                return self.files(&title(path.as_deref()), &documents[0].1, write);
            }
            Target::Directory(path, is_split) => {
                return documents.iter().try_for_each(|(platform, document)| {
                    let path = if is_split.unwrap_or(documents.len() > 1) {
                        path.join(platform.to_string().replace('/', "_"))
                    } else {
                        path.clone()
                    };
                    self.files(&title(Some(&path)), document, |tree| {
                        copy_files(tree, &path)
                    })
                });
            }
            Target::Archive(path) => write_image(&title(path.as_deref()), &mut |image| {
                write_file(path.as_deref(), |out| Ok(image.save(store, &names, out)?))
            })?,
            Target::Layout(layout) => write_image(&format!("write {layout}"), &mut |image| {
                Ok(image.copy_to(store, &**layout, &names)?)
            })?,
            Target::RegistryByDigest => {
                tracker.step("make the image", |step| self.artifact(output, step))?
            }
            Target::Image | Target::Registry => write_image("store the image", &mut |image| {
                self.store(image, &names)
                    .map(|images| exported.images = images)
            })?,
        };
        let by_digest = matches!(output.target, Target::RegistryByDigest);
        let is_pushed = by_digest || matches!(output.target, Target::Registry);
        for name in names.iter().filter(|_| is_pushed) {
            let shown = if by_digest {
                name.familiar_name()
            } else {
                name.to_string()
            };
            tracker.step(&format!("push {shown}"), |step| {
                self.push(&artifact, name, by_digest, step)
            })?;
            self.engine.images().record_push(name);
        }
        if matches!(output.target, Target::Image) && documents.len() > 1 && !names.is_empty() {
            tracker.warn("only the image for this host's platform has the name here; to publish all, build with --push");
        }
        if is_pushed || !exported.is_pushed {
            exported.id = Some(artifact.id().unwrap_or(&artifact.root.digest).clone());
            (exported.root, exported.names, exported.is_pushed) =
                (Some(artifact.root), names, is_pushed);
        }
        Ok(())
    }

    fn files(
        &self,
        title: &str,
        document: &Document,
        write: impl FnOnce(&Tree) -> Result<()>,
    ) -> Result<()> {
        self.tracker.step(title, |_| {
            let draft = self
                .engine
                .images()
                .store()?
                .draft_layer(&document.layers, &self.built.lease)?;
            write(&Tree::of_mount(draft.snapshot().mount_detached(true)?))
        })
    }

    fn artifact(&self, output: &Output, step: &Running<'_>) -> Result<Artifact> {
        let by_argument = self
            .request
            .args
            .get("BUILDKIT_INLINE_CACHE")
            .is_some_and(|value| value == "1" || value == "true");
        let has_cache = by_argument
            || self
                .request
                .cache_to
                .iter()
                .any(|cache| matches!(cache.place, CachePlace::Inline));
        let mut drafts = Vec::new();
        for (_, document) in &self.built.documents {
            let mut draft = ImageDraft {
                platform: document.platform.clone(),
                config: document.to_json(),
                layers: document.layers.clone(),
            };
            if has_cache {
                external_cache::record(&mut draft.config, &document.steps);
            }
            drafts.push(self.compressed(draft, output.zstd, step)?);
        }
        Ok(Artifact::new(drafts, &output.annotations, &self.lease)?)
    }

    fn compressed(
        &self,
        mut draft: ImageDraft,
        zstd: Option<Zstd>,
        step: &Running<'_>,
    ) -> Result<ImageDraft> {
        let Some(zstd) = zstd else { return Ok(draft) };
        for layer in &mut draft.layers {
            if zstd.is_forced
                || self
                    .built
                    .steps
                    .values()
                    .any(|step| step.layer.blob == layer.blob)
            {
                step.check()?;
                *layer = layer.with_zstd(zstd.level, &self.lease)?;
            }
        }
        Ok(draft)
    }

    fn store(&self, artifact: &Artifact, names: &[Reference]) -> Result<Vec<Image>> {
        let platforms: Vec<_> = self
            .built
            .documents
            .iter()
            .map(|(platform, _)| platform.clone())
            .collect();
        let store = |position| {
            let names = if named_platform(&platforms) == Some(position) {
                names
            } else {
                &[]
            };
            let image = artifact.commit(self.engine.images().store()?, position, names)?;
            self.engine.images().record_tags(&image, names);
            Ok(image)
        };
        (0..platforms.len()).map(store).collect()
    }

    fn push(
        &self,
        artifact: &Artifact,
        name: &Reference,
        by_digest: bool,
        step: &Running<'_>,
    ) -> Result<()> {
        let report = |event| {
            let line = match event {
                PushEvent::Layer {
                    digest,
                    state: UploadState::Pushed,
                } => format!("pushed layer {:.12}\n", digest.hex()),
                PushEvent::Retrying { why, .. }
                | PushEvent::Layer {
                    state: UploadState::Retrying { why, .. },
                    ..
                } => format!("trying again: {why}\n"),
                PushEvent::Layer { .. } => return,
            };
            step.output(line.as_bytes());
        };
        let store = self.engine.images().store()?;
        let options = self.engine.images().pull_options(None)?;
        let pushed =
            images::push_artifact(store, artifact, name, by_digest, &options, &report, &|| {
                step.check().is_err()
            });
        let pushed = pushed.or_else(|error| step.check().and(Err(error.into())))?;
        step.output(format!("digest: {}\n", pushed.digest).as_bytes());
        Ok(())
    }

    fn cache(&self, cache: &ExternalCache, exported: &mut Exported) -> Result<()> {
        let place = &cache.place;
        if matches!(place, CachePlace::Inline) {
            return Ok(());
        }
        let of_images = || {
            self.built
                .documents
                .iter()
                .flat_map(|(_, document)| document.steps.clone())
                .collect::<Steps>()
        };
        let steps = if cache.all_stages {
            &self.built.steps
        } else {
            &of_images()
        };
        let mut write = |step: &Running<'_>| {
            let draft = self.compressed(external_cache::draft(steps), cache.zstd, step)?;
            let artifact = Artifact::new(vec![draft], &[], &self.lease)?;
            match place {
                CachePlace::Registry(name) => self.push(&artifact, name, false, step),
                CachePlace::Layout(layout) => {
                    artifact.copy_to(self.engine.images().store()?, &**layout, &[])?;
                    exported.cache = Some(artifact.root);
                    Ok(())
                }
                _ => Err(external_cache::unsupported()),
            }
        };
        self.tracker
            .step(&format!("write the cache {place}"), |step| {
                match write(step) {
                    Err(error)
                        if cache.ignore_error || matches!(place, CachePlace::Unsupported(_)) =>
                    {
                        step.warn(&format!(
                            "the cache {place} was not written: {}",
                            sys::error::chain(&error)
                        ));
                        step.check()
                    }
                    other => other,
                }
            })
    }
}

fn outputs(request: &Request) -> Vec<Output> {
    match &request.outputs[..] {
        [] => vec![Output::default()],
        outputs => outputs.to_vec(),
    }
}

/// The store has one image for each name. Of several, that is the one that fits this host best.
fn named_platform(platforms: &[Platform]) -> Option<usize> {
    let ranked = platforms
        .iter()
        .enumerate()
        .filter_map(|(position, candidate)| Some((Platform::host().rank(candidate)?, position)));
    ranked
        .max()
        .map(|(_, position)| position)
        .or((platforms.len() == 1).then_some(0))
}

fn names(request: &Request, output: &Output) -> Result<Vec<Reference>> {
    request.tags.iter().chain(&output.names).map(name).collect()
}

fn name(tag: impl AsRef<str>) -> Result<Reference> {
    let tag = tag.as_ref();
    let name: Reference = tag.parse().map_err(images::Error::from)?;
    match name.digest() {
        Some(_) => Err(Error::Invalid(format!(
            "invalid tag {tag}: it has a digest; use NAME or NAME:TAG"
        ))),
        None => Ok(name),
    }
}

fn copy_files(tree: &Tree, path: &Path) -> Result<()> {
    let directory = sys::root::refuse_link(path)
        .and_then(|()| fs::create_dir_all(path))
        .and_then(|()| File::open(path));
    let directory = directory.map_err(Error::io("create", path))?;
    let extractor = Extractor::new(directory.as_fd(), Path::new("/"), Owner::Caller)
        .without_devices()
        .durable();
    let all = OsStr::new(".");
    Ok(extractor.copy(tree.root(), all, all).map(drop)?)
}

/// Writes to standard output, or to a file that gets its name when it is complete.
fn write_file(path: Option<&Path>, write: impl FnOnce(&mut dyn Write) -> Result<()>) -> Result<()> {
    let buffered = |out: &mut dyn Write, name: &Path| {
        let mut out = BufWriter::with_capacity(256 << 10, out);
        write(&mut out)?;
        out.flush().map_err(Error::io("write", name))
    };
    let Some(path) = path else {
        return buffered(&mut io::stdout().lock(), Path::new("to standard output"));
    };
    sys::root::refuse_link(path).map_err(Error::io("write", path))?;
    // A device or a pipe must not be replaced.
    if path.metadata().is_ok_and(|found| !found.is_file()) {
        let mut file = File::create(path).map_err(Error::io("open", path))?;
        return buffered(&mut file, path);
    }
    let mut draft = Draft::new(path).map_err(Error::io("create", path))?;
    buffered(&mut *draft, path)?;
    draft
        .set_permissions(Permissions::from_mode(0o644))
        .and_then(|()| draft.publish(Durable::Yes))
        .map_err(Error::io("write", path))
}
