//! Writes the result of a build: to the image store, a directory, or an archive.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufWriter, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use engine::Event;
use images::layer::{Extractor, Owner, write_tar};
use images::{Image, Reference};
use sys::files::{Draft, Durable};

use crate::document::Document;
use crate::error::{Error, Result};
use crate::progress::Tracker;
use crate::request::Output;
use crate::session::Session;

/// Parses the names for the image.
pub(crate) fn names(tags: &[String]) -> Result<Vec<Reference>> {
    let parse = |tag: &String| {
        let name: Reference = tag.parse().map_err(images::Error::from)?;
        match name.digest() {
            Some(_) => Err(Error::Invalid(format!(
                "invalid tag {tag}: it has a digest; use NAME or NAME:TAG"
            ))),
            None => Ok(name),
        }
    };
    tags.iter().map(parse).collect()
}

/// Writes each output of the request. Returns the image, if one of them is an image.
pub(crate) fn write(
    session: &Session<'_>,
    document: &Document,
    names: &[Reference],
    tracker: &Tracker<'_>,
) -> Result<Option<Image>> {
    let layers = &document.layers;
    let outputs = match session.request.outputs.as_slice() {
        [] => &[Output::Image],
        outputs => outputs,
    };
    let mut image = None;
    for output in outputs {
        let title = match output {
            Output::CacheOnly => continue,
            Output::Image => "store the image".to_owned(),
            Output::Tar(None) | Output::Archive(None) => "write to standard output".to_owned(),
            Output::Directory(path) | Output::Tar(Some(path)) | Output::Archive(Some(path)) => {
                format!("write {}", path.display())
            }
        };
        tracker.step(&title, |_| {
            match output {
                Output::CacheOnly => {}
                Output::Image => image = Some(store(session, document, names)?),
                Output::Archive(path) => {
                    image = Some(archive(session, document, names, path.as_deref())?);
                }
                Output::Tar(path) => session.read_layers(layers, |tree| {
                    write_file(path.as_deref(), |out| Ok(write_tar(tree.root(), out)?))
                })?,
                Output::Directory(path) => session.read_layers(layers, |tree| {
                    let directory = fs::create_dir_all(path).and_then(|()| File::open(path));
                    let directory = directory.map_err(Error::io("create", path))?;
                    let extractor =
                        Extractor::new(directory.as_fd(), Path::new("/"), Owner::Caller);
                    let all = OsStr::new(".");
                    Ok(extractor.copy(tree.root(), all, all).map(drop)?)
                })?,
            }
            Ok(())
        })?;
    }
    Ok(image)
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

/// The image is in the store only while the archive is written, and without its names.
fn archive(
    session: &Session<'_>,
    document: &Document,
    names: &[Reference],
    path: Option<&Path>,
) -> Result<Image> {
    let before = session.store.list()?;
    let image = store(session, document, &[])?;
    let named = |name: &Reference| Image {
        reference: Some(name.clone()),
        ..image.clone()
    };
    let mut saved: Vec<Image> = names.iter().map(named).collect();
    if saved.is_empty() {
        saved.push(image.clone());
    }
    let written = write_file(path, |out| Ok(images::save(session.store, &saved, out)?));
    if before.iter().all(|known| known.id != image.id) {
        session.store.remove(&image.id)?;
    }
    written.map(|()| image)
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
        .and_then(|()| draft.publish(Durable::Content))
        .map_err(Error::io("write", path))
}
