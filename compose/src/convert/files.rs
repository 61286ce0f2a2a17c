//! Secrets and configs: what they hold, what they are called, and where a service finds them.
//!
//! One that the stack makes is named after its content, so that another content is another secret,
//! and services that use it are updated in the usual way.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use bytes::Bytes;
use model::{ConfigSpec, FileReference, SecretSpec, StackSpec};
use sha2::{Digest, Sha256};
use spec::suggest::did_you_mean;

use super::names::full;
use crate::environment::unreadable_file;
use crate::error::Result;
use crate::file_system::PathKind;
use crate::file_system::PlainFile;
use crate::host::{BuildSecret, Project};
use crate::view::{ValueLocation, View};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Secret,
    Config,
}

impl Kind {
    fn largest(self) -> usize {
        match self {
            Kind::Secret => SecretSpec::MAX_BYTES,
            Kind::Config => ConfigSpec::MAX_BYTES,
        }
    }

    fn noun(self) -> &'static str {
        match self {
            Kind::Secret => "secret",
            Kind::Config => "config",
        }
    }
}

/// The secrets, or the configs, of a stack.
pub(super) struct Files<'a> {
    kind: Kind,
    stack: &'a str,
    known: BTreeMap<String, Definition>,
    /// What services use, by full name.
    made: BTreeMap<String, StoredFile>,
}

struct Definition {
    name: Option<String>,
    labels: BTreeMap<String, String>,
    content: Content,
    /// Why no service can be given it.
    refused: Option<(ValueLocation, &'static str)>,
}

impl Definition {
    /// Returns the definition's file or directory, if that can be mounted. A pipe can only be read
    /// once.
    fn path(&self, view: &View<'_>) -> Option<&str> {
        let Content::File(path, _) = &self.content else {
            return None;
        };
        let kind = view.notes.file_system.kind(Path::new(path));
        matches!(kind, PathKind::File | PathKind::Directory).then_some(path)
    }
}

enum Content {
    External,
    /// The content is in a file, which is read once a service uses it. An error points to the given
    /// location.
    File(String, ValueLocation),
    Variable(String, ValueLocation),
    Text(Bytes),
}

struct StoredFile {
    labels: BTreeMap<String, String>,
    data: Bytes,
}

impl<'a> Files<'a> {
    pub(super) fn read(kind: Kind, section: Option<View<'_>>, stack: &'a str) -> Result<Files<'a>> {
        let mut known = BTreeMap::new();
        let entries = match &section {
            Some(section) => section.entries()?,
            None => Vec::new(),
        };
        for (key, view) in entries {
            known.insert(key.text.clone(), definition(kind, &view, stack)?);
        }
        Ok(Files {
            kind,
            stack,
            known,
            made: BTreeMap::new(),
        })
    }

    /// The configs or secrets of a service.
    pub(super) fn references(&mut self, view: &View<'_>) -> Result<Vec<FileReference>> {
        let items = view.items()?;
        items.iter().map(|item| self.reference(item)).collect()
    }

    fn reference(&mut self, view: &View<'_>) -> Result<FileReference> {
        let fields = view.fields()?;
        let source = fields.get("source");
        let target = fields.maybe("target", View::string)?;
        let mut reference = FileReference {
            uid: fields.or_default("uid", View::string)?,
            gid: fields.or_default("gid", View::string)?,
            mode: fields.maybe("mode", View::mode)?,
            source: String::new(),
            target: String::new(),
        };
        fields.finish()?;
        let noun = self.kind.noun();
        let Some(source) = source else {
            return Err(view.fault(format!("must have `source`, the name of the {noun}")));
        };
        let short = source.text()?;
        reference.source = self.full_name(&source, short)?;
        if view.on_host()
            && reference.sets_access()
            && let Some(path) = self.definition(&source, short)?.path(view)
        {
            if view.notes.file_system.is_directory(Path::new(path)) {
                return Err(
                    view.fault("a directory is mounted as it is: remove `uid`, `gid` and `mode`")
                );
            }
            view.warn("with `uid`, `gid` or `mode`, the container gets a copy of the file: after a change, run `up`, not `restart`");
        }
        reference.target = match (target, self.kind) {
            (Some(target), _) => target,
            (None, Kind::Secret) => short.to_owned(),
            (None, Kind::Config) => format!("/{short}"),
        };
        Ok(reference)
    }

    /// The full name of the object that the file calls `short`; `None` if there is none.
    pub(super) fn translate(&mut self, view: &View<'_>, short: &str) -> Result<Option<String>> {
        if self.known.contains_key(short) {
            self.full_name(view, short).map(Some)
        } else {
            Ok(None)
        }
    }

    /// Adds an object that no file defines, and returns its full name.
    pub(super) fn generate(
        &mut self,
        view: &View<'_>,
        short: &str,
        text: String,
    ) -> Result<String> {
        // No name in a file can have a space, so this one hides none.
        let key = format!("generated {short}");
        let definition = Definition {
            name: Some(full(self.stack, short)),
            labels: StackSpec::labels(self.stack),
            content: Content::Text(Bytes::from(text)),
            refused: None,
        };
        self.known.insert(key.clone(), definition);
        self.full_name(view, &key)
    }

    /// Where a build finds the secret that `source` names.
    pub(super) fn for_build(&self, source: &View<'_>) -> Result<BuildSecret> {
        match &self.definition(source, source.text()?)?.content {
            Content::File(path, _) => Ok(BuildSecret::File(path.into())),
            Content::Variable(name, location) => {
                Ok(match source.notes.variable(location.at, name) {
                    Some(value) => BuildSecret::Value(value),
                    None => BuildSecret::Variable(name.clone()),
                })
            }
            _ => Err(source.fault("a secret of a build must have `file` or `environment`")),
        }
    }

    fn definition(&self, view: &View<'_>, short: &str) -> Result<&Definition> {
        let noun = self.kind.noun();
        let Some(definition) = self.known.get(short) else {
            let hint = did_you_mean(short, self.known.keys().map(String::as_str));
            let why = format!(
                "{noun} `{short}` does not exist: add it to `{noun}s` at the top level{hint}"
            );
            return Err(view.fault(why));
        };
        if let Some((location, why)) = &definition.refused {
            return Err(location.fault(*why));
        }
        Ok(definition)
    }

    /// The content of an object that is used, by its full name; `None` for an external one.
    pub(super) fn content(&self, name: &str) -> Option<&[u8]> {
        self.made.get(name).map(|file| &*file.data)
    }

    pub(super) fn full_name(&mut self, view: &View<'_>, short: &str) -> Result<String> {
        let noun = self.kind.noun();
        let largest = if view.on_host() {
            usize::MAX
        } else {
            self.kind.largest()
        };
        let definition = self.definition(view, short)?;
        let mut is_decrypted = false;
        let data = match &definition.content {
            Content::External if view.on_host() => {
                return Err(view.fault(format!(
                    "only a cluster has external {noun}s: give `{short}` a `file`, or use `stack up`"
                )));
            }
            Content::External => {
                return Ok(definition.name.clone().unwrap_or_else(|| short.to_owned()));
            }
            Content::Text(data) => data.clone(),
            Content::Variable(name, location) => match view.notes.variable(location.at, name) {
                Some(value) => Bytes::from(value),
                None if view.notes.only_printed => {
                    let why = format!("{name} is not set; set it before you deploy");
                    view.notes.warn(location.at, &location.path, why);
                    Bytes::new()
                }
                None => {
                    return Err(
                        location.fault(format!("{name} must be set: it contains the {noun}"))
                    );
                }
            },
            Content::File(path, _)
                if view.on_host() && view.notes.file_system.is_directory(Path::new(path)) =>
            {
                Bytes::new()
            }
            Content::File(path, location) => {
                let path = Path::new(path);
                let named = Some((location.at, &location.path));
                let file = match self.read_file(view, path) {
                    Err(error)
                        if error.kind() == ErrorKind::NotFound && view.notes.only_printed =>
                    {
                        let why = format!(
                            "{} does not exist; create it before you deploy",
                            path.display()
                        );
                        view.notes.warn(location.at, &location.path, why);
                        PlainFile::default()
                    }
                    read => read.map_err(|error| unreadable_file(path, named, error))?,
                };
                is_decrypted = file.is_decrypted;
                let data = file.content;
                if data.len() > largest {
                    return Err(location.fault(format!(
                        "{} is too large for a {noun}: the maximum is {} KiB",
                        path.display(),
                        largest >> 10
                    )));
                }
                Bytes::from(data)
            }
        };
        if data.len() > largest {
            return Err(view.fault(format!(
                "is too large for a {noun}: the maximum is {} KiB",
                largest >> 10
            )));
        }
        let name = definition
            .name
            .clone()
            .unwrap_or_else(|| full(self.stack, short));
        let digest = Sha256::digest(&data);
        let hex: String = digest[..5]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let name = format!("{name}-{hex}");
        let mut labels = definition.labels.clone();
        if view.on_host() {
            labels.remove(Project::FILE_LABEL);
            // A container can't mount the encrypted file itself.
            labels.extend(
                definition
                    .path(view)
                    .filter(|_| !is_decrypted)
                    .map(|path| (Project::FILE_LABEL.to_owned(), path.to_owned())),
            );
        }
        self.made.insert(name.clone(), StoredFile { labels, data });
        Ok(name)
    }

    /// Only secrets are decrypted, because anybody who may inspect a stack can read its configs.
    fn read_file(&self, view: &View<'_>, path: &Path) -> std::io::Result<PlainFile> {
        let files = &view.notes.file_system;
        match self.kind {
            Kind::Secret => files.read_plain(path),
            Kind::Config => Ok(PlainFile {
                content: files.read(path)?,
                is_decrypted: false,
            }),
        }
    }

    pub(super) fn secrets(self) -> Vec<SecretSpec> {
        let secret = |(name, StoredFile { labels, data })| SecretSpec { name, labels, data };
        self.made.into_iter().map(secret).collect()
    }

    pub(super) fn configs(self) -> Vec<ConfigSpec> {
        let config = |(name, StoredFile { labels, data })| ConfigSpec { name, labels, data };
        self.made.into_iter().map(config).collect()
    }
}

fn definition(kind: Kind, view: &View<'_>, stack: &str) -> Result<Definition> {
    let noun = kind.noun();
    let nothing = || {
        format!(
            "must have a source for the {noun}: `file`, `environment`, `content` or `external: true`"
        )
    };
    if view.node.is_null() {
        return Err(view.fault(nothing()));
    }
    let fields = view.fields()?;
    let external = fields.or_default("external", View::boolean)?;
    let name = fields.maybe("name", View::string)?;
    let mut labels = fields.or_default("labels", View::pairs)?;
    let sources = [
        fields.get("file"),
        fields.get("environment"),
        fields.get("content"),
    ];
    let unable = [
        (
            "driver",
            "external secret stores are not supported: remove `driver`, and set the content",
        ),
        (
            "template_driver",
            "templates are not supported: remove `template_driver`, and use variables in `content`",
        ),
    ];
    let refused = unable
        .into_iter()
        .find_map(|(key, why)| Some((fields.get(key)?.location(), why)));
    if refused.is_some() {
        fields.get("driver_opts");
    } else {
        fields.unsupported(&[("driver_opts", "has no effect without a `driver`")]);
    }
    fields.finish()?;
    let [file, variable, text] = &sources;
    let given = sources.iter().flatten().count() + usize::from(external);
    if given > 1 {
        let why = "must have only one of `file`, `environment`, `content` and `external`";
        return Err(view.fault(why));
    }
    let content = match (file, variable, text) {
        (Some(view), _, _) => Content::File(view.string()?, view.location()),
        (_, Some(view), _) => Content::Variable(view.string()?, view.location()),
        (_, _, Some(view)) => Content::Text(Bytes::from(view.string()?)),
        _ if external => Content::External,
        _ => return Err(view.fault(nothing())),
    };
    labels.extend(StackSpec::labels(stack));
    Ok(Definition {
        name,
        labels,
        content,
        refused,
    })
}
