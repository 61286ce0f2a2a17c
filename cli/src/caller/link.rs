//! A forwarded command's side of the requests.

use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::{CredentialProvider, CredentialSource, Credentials, Reference};
use serde::de::DeserializeOwned;

use super::tree::{self, Content, Listing, Update};
use super::wire::{self, Ask, Login, StreamReader};
use crate::failure::Failure;

/// The connection to the machine where the command was typed.
#[derive(Debug)]
pub(crate) struct Link(Mutex<BufReader<UnixStream>>);

impl Link {
    pub(super) fn new(stream: UnixStream) -> Link {
        Link(Mutex::new(BufReader::new(stream)))
    }

    pub(super) fn ask<T: DeserializeOwned>(&self, ask: &Ask) -> io::Result<T> {
        answer(&mut *self.begin(ask)?)
    }

    fn begin(&self, ask: &Ask) -> io::Result<MutexGuard<'_, BufReader<UnixStream>>> {
        let mut stream = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        wire::send(stream.get_mut(), ask)?;
        Ok(stream)
    }

    /// Lists a tree that the caller has offered. If there are `names`, other entries of its top
    /// directory may be left out.
    pub(crate) fn list(&self, root: &Path, names: Vec<String>) -> io::Result<Listing> {
        self.ask(&Ask::List {
            root: root.to_owned(),
            names,
        })
    }

    /// Receives the files that an update needs, from the caller's tree at `root`.
    pub(crate) fn stage(&self, root: &Path, update: &Update<'_>) -> io::Result<()> {
        sys::files::remove_tree(&update.staging())?;
        fs::create_dir(update.staging())?;
        let wanted = Vec::from_iter(
            update
                .changed()
                .filter(|(_, entry, _)| matches!(entry.content, Content::File(_))),
        );
        if wanted.is_empty() {
            return Ok(());
        }
        let files = wanted.iter().map(|(name, ..)| name.to_path_buf()).collect();
        let mut stream = self.begin(&Ask::Read {
            root: root.to_owned(),
            files,
        })?;
        let mut result = Ok(());
        for (name, entry, staged) in wanted {
            let mut content = StreamReader::new(&mut *stream);
            result = result.and_then(|()| {
                match tree::copy(&mut content, File::create_new(staged)?)? == entry.content {
                    true => Ok(()),
                    false => Err(io::Error::other(format!(
                        "{} has changed while it was sent; try again",
                        tree::below(root, name).display()
                    ))),
                }
            });
            content.finish()?;
        }
        answer::<()>(&mut stream).and(result)
    }

    /// Makes `name` in the private directory `base` an exact copy of the caller's tree at `root`,
    /// and returns its path. `names` are as for [`Link::list`].
    pub(crate) fn fetch(
        &self,
        root: &Path,
        names: Vec<String>,
        base: &Path,
        name: &Path,
    ) -> io::Result<PathBuf> {
        let (wanted, copy) = (self.list(root, names)?, base.join(name));
        if wanted.is_empty() {
            return Err(io::Error::other(format!(
                "{}: no such file or directory",
                root.display()
            )));
        }
        let update = Update {
            base,
            name,
            found: &tree::list(&copy, false, |_, _| true)?,
            wanted: &wanted,
        };
        self.stage(root, &update)?;
        update.apply().map(|()| copy)
    }

    /// Writes to a path that the caller expects. Returns the bytes of a copy.
    pub(crate) fn write(
        &self,
        path: &Path,
        write: impl FnOnce(&mut dyn Write) -> Result<(), Failure>,
    ) -> Result<u64, Failure> {
        let mut stream = self.begin(&Ask::Write(path.to_owned()))?;
        if let Err(failure) = wire::send_stream(stream.get_mut(), write) {
            // Nothing that follows may look like the rest of the stream.
            stream.get_ref().shutdown(Shutdown::Write)?;
            return Err(failure);
        }
        Ok(answer(&mut stream)?)
    }
}

fn answer<T: DeserializeOwned>(stream: &mut BufReader<UnixStream>) -> io::Result<T> {
    wire::receive::<Result<T, String>>(stream)?.map_err(io::Error::other)
}

/// The caller's credentials, or else those of this host.
impl CredentialProvider for &Link {
    fn credentials(&self, registry: &str) -> io::Result<Credentials> {
        match self.ask(&Ask::Credentials(registry.to_owned()))? {
            Login(Credentials::Anonymous) => stored_credentials(registry)
                .map_err(|failure| io::Error::other(failure.into_message())),
            Login(credentials) => Ok(credentials),
        }
    }
}

/// What `minictl login` has stored on this machine.
pub(super) fn stored_credentials(registry: &str) -> Result<Credentials, Failure> {
    let any_image: Reference = format!("{registry}/image")
        .parse()
        .map_err(|error| Failure::of(&error))?;
    engine::credentials(&any_image, &CredentialSource::DockerConfig)
        .map_err(|error| Failure::of(&error))
}
