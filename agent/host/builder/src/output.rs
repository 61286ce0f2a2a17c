//! Writes the result of a build: to the image store, a directory, or an archive.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufWriter, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use engine::Event;
use images::layer::{Extractor, Owner, write_tar};
use images::{Image, Platform, Reference};
use sys::files::{Draft, Durable};

use crate::document::Document;
use crate::error::{Error, Result};
use crate::files::Tree;
use crate::progress::Tracker;
use crate::request::{Output, Request};
use crate::session::Session;

/// Where the images of a build go.
pub(crate) struct Destination<'a> {
    outputs: &'a [Output],
    names: Vec<Reference>,
    platforms: &'a [Platform],
}

impl<'a> Destination<'a> {
    /// Checks the names and the outputs of a request.
    pub(crate) fn new(request: &'a Request, platforms: &'a [Platform]) -> Result<Destination<'a>> {
        let outputs = match request.outputs.as_slice() {
            [] => &[Output::Image],
            outputs => outputs,
        };
        let is_archive = |output: &Output| matches!(output, Output::Tar(_) | Output::Archive(_));
        if platforms.len() > 1 && outputs.iter().any(is_archive) {
            return Err(Error::Invalid(
                "an archive has one platform; build for each, or use --push or --output type=local"
                    .to_owned(),
            ));
        }
        Ok(Destination {
            outputs,
            names: request.tags.iter().map(name).collect::<Result<_>>()?,
            platforms,
        })
    }

    /// Writes the result for one platform to each output. Returns the image, if one of them is an
    /// image.
    pub(crate) fn write(
        &self,
        session: &Session<'_>,
        platform: &Platform,
        document: &Document,
        tracker: &Tracker<'_>,
    ) -> Result<Option<Image>> {
        let (layers, names) = (&document.layers, self.names_for(platform));
        let title = |path: Option<&Path>| match path {
            Some(path) => format!("write {}", path.display()),
            None => "write to standard output".to_owned(),
        };
        let mut image = None;
        for output in self.outputs {
            match output {
                Output::CacheOnly => {}
                Output::Image => {
                    image =
                        Some(tracker.step("store the image", |_| store(session, document, names))?);
                }
                Output::Archive(path) => {
                    let path = path.as_deref();
                    image = Some(
                        tracker.step(&title(path), |_| archive(session, document, names, path))?,
                    );
                }
                Output::Tar(path) => {
                    let path = path.as_deref();
                    let write =
                        |tree: &Tree| write_file(path, |out| Ok(write_tar(tree.root(), out)?));
                    tracker.step(&title(path), |_| session.read_layers(layers, write))?;
                }
                Output::Directory(path) => {
                    let path = match self.platforms {
                        [_] => path.clone(),
                        _ => path.join(platform.to_string().replace('/', "_")),
                    };
                    let write = |tree: &Tree| copy_files(tree, &path);
                    tracker.step(&title(Some(&path)), |_| session.read_layers(layers, write))?;
                }
            }
        }
        Ok(image)
    }

    /// The store has one image for each name. Of several, that is the one that fits this host best.
    fn names_for(&self, platform: &Platform) -> &[Reference] {
        let host = Platform::host();
        let best = self.platforms.iter().filter_map(|one| host.rank(one)).max();
        let is_best = best.is_some() && host.rank(platform) == best;
        match self.platforms.len() == 1 || is_best {
            true => &self.names,
            false => &[],
        }
    }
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
    let directory = fs::create_dir_all(path).and_then(|()| File::open(path));
    let directory = directory.map_err(Error::io("create", path))?;
    let extractor = Extractor::new(directory.as_fd(), Path::new("/"), Owner::Caller).durable();
    let all = OsStr::new(".");
    Ok(extractor.copy(tree.root(), all, all).map(drop)?)
}

fn store(session: &Session<'_>, document: &Document, names: &[Reference]) -> Result<Image> {
    let store = session.store;
    let image = store.create_image(document.to_json(), &document.layers, names)?;
    for name in names {
        let event = Event::image("tag", &image.id.to_string(), &name.to_string());
        session.engine.record_event(event);
    }
    Ok(image)
}

/// Only the archive gets the image and its names.
fn archive(
    session: &Session<'_>,
    document: &Document,
    names: &[Reference],
    path: Option<&Path>,
) -> Result<Image> {
    let save = |image: Image| {
        let named = |name: &Reference| Image {
            reference: Some(name.clone()),
            ..image.clone()
        };
        let mut saved: Vec<Image> = names.iter().map(named).collect();
        if saved.is_empty() {
            saved.push(image.clone());
        }
        write_file(path, |out| Ok(images::save(session.store, &saved, out)?)).map(|()| image)
    };
    session
        .store
        .with_temporary_image(document.to_json(), &document.layers, save)?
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
