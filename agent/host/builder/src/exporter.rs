//! The values of `--output`, `--cache-from`, `--cache-to` and `--annotation`, as buildx has them.
//! Pure.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use images::{Annotation, AnnotationLevel, Layout, LayoutDirectory, Reference};
use spec::fields::{fields, flag};

use crate::error::{Error, Result};

/// One copy of a build's result.
#[derive(Debug, Clone, Default)]
pub struct Output {
    /// The place where the result goes.
    pub target: Target,
    /// Names for the image, in addition to those of the request.
    pub names: Vec<String>,
    /// The annotations for the image's manifests and its index.
    pub annotations: Vec<Annotation>,
    /// Whether files keep modification times that are later than `SOURCE_DATE_EPOCH`. That affects
    /// all outputs of the build.
    pub(crate) keep_file_times: bool,
    pub(crate) zstd: Option<Zstd>,
}

/// The places for an [`Output`].
#[derive(Debug, Clone, Default)]
pub enum Target {
    /// The image, in the store.
    #[default]
    Image,
    /// The image goes into this host's store, and into the registries of its names.
    Registry,
    /// The image, in the repositories of its names, without a tag.
    RegistryByDigest,
    /// Its files, in a directory; and whether each platform gets a subdirectory, which by default
    /// depends on their number.
    Directory(PathBuf, Option<bool>),
    /// Its files, as a tar archive; `None` is standard output.
    Tar(Option<PathBuf>),
    /// The image, as an archive in both Docker's and OCI's format; `None` is standard output.
    Archive(Option<PathBuf>),
    /// The image, in an OCI layout.
    Layout(Arc<dyn Layout>),
    /// The result stays only in the build cache.
    CacheOnly,
}

/// Layers are compressed with zstd instead of gzip.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Zstd {
    pub(crate) level: i32,
    /// Whether the layers of the base image are compressed with zstd too.
    pub(crate) is_forced: bool,
}

/// A build cache outside this host's store.
#[derive(Debug, Clone)]
pub struct ExternalCache {
    /// The place where the cache is kept.
    pub place: CachePlace,
    /// An export has the steps of all stages, not only those of the image.
    pub(crate) all_stages: bool,
    /// A failed export is only a warning.
    pub(crate) ignore_error: bool,
    pub(crate) zstd: Option<Zstd>,
}

/// The places for an [`ExternalCache`].
#[derive(Debug, Clone)]
pub enum CachePlace {
    /// A name in a registry.
    Registry(Reference),
    /// An OCI layout.
    Layout(Arc<dyn Layout>),
    /// The configuration of the image itself.
    Inline,
    /// A service that only BuildKit speaks to. The build warns, and goes on without it.
    Unsupported(String),
}

/// The `KEY=VALUE` pairs that have not been read yet.
struct Attributes(BTreeMap<String, String>);

impl Output {
    /// Parses `DIRECTORY`, `-`, or `type=TYPE,KEY=VALUE,...`. `push` is `--push`, which affects
    /// `type=image`.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn parse(text: &str, push: bool) -> Result<Output> {
        let (kind, mut attributes) =
            split(text, if text == "-" { "tar" } else { "local" }, "dest")?;
        if push && kind == "image" {
            attributes.insert("push".to_owned(), "true".to_owned());
        }
        Output::new(&kind, attributes)
    }

    /// Creates an output from a type and its attributes.
    ///
    /// # Errors
    /// [`Error::Invalid`], also for an attribute that would have no effect.
    pub fn new(kind: &str, attributes: BTreeMap<String, String>) -> Result<Output> {
        let mut given = Attributes(attributes);
        let destination = given.take("dest").map(PathBuf::from);
        let file = destination.clone().filter(|path| path != "-");
        let directory = file.clone().ok_or_else(|| invalid("add dest=DIRECTORY"));
        let target = match (kind, destination) {
            ("local", _) => Target::Directory(directory?, given.flag("platform-split")?),
            ("tar", _) => Target::Tar(file),
            ("image" | "registry" | "docker", None) => {
                match (
                    given.flag("push")?.unwrap_or(kind == "registry"),
                    given.flag("push-by-digest")?,
                ) {
                    (false, _) => Target::Image,
                    (true, Some(true)) => Target::RegistryByDigest,
                    (true, _) => Target::Registry,
                }
            }
            ("oci" | "docker", _) => match given.flag("tar")? {
                Some(false) => Target::Layout(Arc::new(LayoutDirectory {
                    path: directory?,
                    entry: None,
                })),
                _ => Target::Archive(file),
            },
            ("cacheonly", None) => Target::CacheOnly,
            _ => {
                return Err(invalid(
                    "use type=local, tar, oci or docker with dest=PATH, or type=image, registry or cacheonly",
                ));
            }
        };
        let names = given.take("name").unwrap_or_default();
        let mut output = Output {
            target,
            names: names.split_terminator(',').map(str::to_owned).collect(),
            annotations: Vec::new(),
            keep_file_times: given.flag("rewrite-timestamp")? == Some(false),
            zstd: given.compression()?,
        };
        for (key, value) in given
            .0
            .extract_if(.., |key, _| key.starts_with("annotation"))
        {
            let (level, key) = key["annotation".len()..]
                .split_once('.')
                .unwrap_or_default();
            output
                .annotations
                .push(annotation(level.trim_start_matches('-'), key, &value)?);
        }
        // A stored image is always unpacked and found by its digest, and has no attestations.
        // Compose 2 adds `load`, which repeats what the type says.
        for key in ["load", "unpack", "name-canonical", "oci-artifact"] {
            given.flag(key)?;
        }
        given.finish().map(|()| output)
    }

    /// An output with default settings.
    pub fn to(target: Target) -> Output {
        Output {
            target,
            ..Output::default()
        }
    }

    /// Adds `[LEVEL[,LEVEL]:]KEY=VALUE`.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn annotate(&mut self, text: &str) -> Result<()> {
        let (key, value) = text
            .split_once('=')
            .ok_or_else(|| invalid("use KEY=VALUE"))?;
        let (levels, key) = key.split_once(':').unwrap_or(("", key));
        for level in levels.split(',') {
            self.annotations.push(annotation(level, key, value)?);
        }
        Ok(())
    }
}

/// `level` may end with `[PLATFORM]`.
fn annotation(level: &str, key: &str, value: &str) -> Result<Annotation> {
    let (level, platform) = match level
        .strip_suffix(']')
        .and_then(|rest| rest.split_once('['))
    {
        Some((level, platform)) => (level, Some(platform.parse().map_err(invalid)?)),
        None => (level, None),
    };
    let level = match level {
        _ if key.is_empty() => return Err(invalid("an annotation needs a key")),
        "" | "manifest" => AnnotationLevel::Manifest,
        "manifest-descriptor" => AnnotationLevel::ManifestDescriptor,
        "index" if platform.is_none() => AnnotationLevel::Index,
        _ => {
            return Err(invalid(format!(
                "the annotation {key} must be for manifest[PLATFORM], manifest-descriptor[PLATFORM] or index"
            )));
        }
    };
    Ok(Annotation {
        level,
        platform,
        key: key.to_owned(),
        value: value.to_owned(),
    })
}

impl ExternalCache {
    /// Parses `IMAGE` or `type=TYPE,KEY=VALUE,...`. A relative path starts at `directory`.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn parse(text: &str, directory: &Path) -> Result<ExternalCache> {
        let (kind, attributes) = split(text, "registry", "ref")?;
        ExternalCache::new(&kind, attributes, |path, entry| {
            Arc::new(LayoutDirectory {
                path: directory.join(path),
                entry,
            })
        })
    }

    /// Creates an external cache from a type and its attributes. `layout` gets a directory, and a
    /// digest or a tag.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn new(
        kind: &str,
        attributes: BTreeMap<String, String>,
        layout: impl FnOnce(String, Option<String>) -> Arc<dyn Layout>,
    ) -> Result<ExternalCache> {
        let mut given = Attributes(attributes);
        let place = match kind {
            "registry" => {
                let name = given.take("ref").ok_or_else(|| invalid("add ref=IMAGE"))?;
                CachePlace::Registry(name.parse().map_err(invalid)?)
            }
            "local" => {
                let path = given.take("src").or_else(|| given.take("dest"));
                let path = path.ok_or_else(|| invalid("add src=DIRECTORY or dest=DIRECTORY"))?;
                CachePlace::Layout(layout(path, given.take("digest").or(given.take("tag"))))
            }
            "inline" => CachePlace::Inline,
            "gha" | "s3" | "azblob" => {
                given.0.clear();
                CachePlace::Unsupported(kind.to_owned())
            }
            _ => return Err(invalid("use type=registry, local or inline")),
        };
        let cache = ExternalCache {
            place,
            all_stages: match given.take("mode").as_deref() {
                None | Some("min") => false,
                Some("max") => true,
                Some(_) => return Err(invalid("use mode=min or mode=max")),
            },
            ignore_error: given.flag("ignore-error")? == Some(true),
            zstd: given.compression()?,
        };
        given.finish().map(|()| cache)
    }
}

impl Display for CachePlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CachePlace::Registry(name) => write!(f, "{name}"),
            CachePlace::Layout(layout) => write!(f, "{layout}"),
            CachePlace::Inline => f.write_str("type=inline"),
            CachePlace::Unsupported(kind) => write!(f, "type={kind}"),
        }
    }
}

/// The type and the attributes. A text without `=` has the type `kind`, and is the value of `key`.
fn split(text: &str, kind: &str, key: &str) -> Result<(String, BTreeMap<String, String>)> {
    if !text.contains('=') {
        return Ok((kind.to_owned(), [(key.to_owned(), text.to_owned())].into()));
    }
    let pairs = fields(text).map_err(invalid)?.into_iter();
    let mut pairs: BTreeMap<_, _> = pairs
        .map(|(key, value)| (key, value.unwrap_or_default()))
        .collect();
    Ok((pairs.remove("type").unwrap_or_default(), pairs))
}

impl Attributes {
    fn take(&mut self, key: &str) -> Option<String> {
        self.0.remove(key).filter(|value| !value.is_empty())
    }

    fn flag(&mut self, key: &str) -> Result<Option<bool>> {
        let parse = |value: String| {
            flag(key, Some(&*value).filter(|text| !text.is_empty())).map_err(invalid)
        };
        self.0.remove(key).map(parse).transpose()
    }

    fn compression(&mut self) -> Result<Option<Zstd>> {
        let is_forced = self.flag("force-compression")? == Some(true);
        match (
            self.take("compression").as_deref(),
            self.take("compression-level"),
        ) {
            (None | Some("gzip"), None) if !is_forced => Ok(None),
            (None | Some("gzip"), _) => Err(invalid(
                "compression-level and force-compression need compression=zstd",
            )),
            (Some("zstd"), level) => match level.as_deref().unwrap_or("0").parse() {
                Ok(level @ 0..=22) => Ok(Some(Zstd { level, is_forced })),
                _ => Err(invalid("use a compression-level from 0 to 22")),
            },
            (Some(other), _) => Err(invalid(format!(
                "compression={other} is not supported; use gzip or zstd"
            ))),
        }
    }

    fn finish(mut self) -> Result<()> {
        for key in ["oci-mediatypes", "image-manifest"] {
            if self.flag(key)? == Some(false) {
                return Err(invalid(format!(
                    "only OCI manifests are written; remove {key}=false"
                )));
            }
        }
        match self.0.keys().next() {
            Some(key) => Err(invalid(format!(
                "the option {key} is not supported for this type; remove it"
            ))),
            None => Ok(()),
        }
    }
}

fn invalid(why: impl ToString) -> Error {
    Error::Invalid(why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outputs_are_written_as_for_docker() {
        for (text, expected) in [
            ("out", "Directory(\"out\", None)"),
            ("-", "Tar(None)"),
            ("type=tar,dest=a", "Tar(Some(\"a\"))"),
            ("type=oci", "Archive(None)"),
            ("type=oci,dest=a,tar=false", "Layout("),
            ("type=docker", "Image"),
            ("type=docker,dest=-", "Archive(None)"),
            ("type=registry,push=false", "Image"),
            (
                "type=image,push-by-digest=true,name-canonical=true,push=true",
                "RegistryByDigest",
            ),
            ("type=local", "add dest="),
            ("dest=out", "use type="),
            ("type=tar,push=true", "the option push"),
            ("type=image,compression=estargz", "compression=estargz"),
            ("type=image,annotation-x.a=b", "the annotation a"),
        ] {
            let found = Output::parse(text, false).map_or_else(
                |error| error.to_string(),
                |output| format!("{:?}", output.target),
            );
            assert!(found.starts_with(expected), "{text}: {found}");
        }
    }
}
