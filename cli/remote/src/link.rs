//! A forwarded command's side of the requests.

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use registries::auth::{CredentialProvider, CredentialSource, Credentials};
use registries::config_file;
use registries::reference::Reference;
use serde::de::DeserializeOwned;
use sys::error::at;

use crate::Error;
use crate::tree::{self, Listing};
use crate::wire::{self, CallerRequest, Login, StreamReader};

/// The connection to the machine where the command was typed.
#[derive(Debug)]
pub struct Link {
    stream: Mutex<BufReader<UnixStream>>,
    peer: Peer,
}

#[derive(Debug)]
enum Peer {
    /// A user who has logged in with ssh.
    Client,
    /// The [reader](crate::reader) of a commit.
    #[cfg(target_os = "linux")]
    Reader {
        /// The authors of the commit.
        tenant: std::sync::Arc<dyn builder::Tenant>,
        /// The logins that their application was given, by registry.
        logins: std::collections::BTreeMap<String, Credentials>,
    },
}

impl Link {
    pub(crate) fn new(stream: UnixStream) -> Link {
        Link {
            stream: Mutex::new(BufReader::new(stream)),
            peer: Peer::Client,
        }
    }

    #[cfg(target_os = "linux")]
    pub(crate) fn to_reader(
        stream: UnixStream,
        tenant: std::sync::Arc<dyn builder::Tenant>,
        logins: std::collections::BTreeMap<String, Credentials>,
    ) -> Link {
        Link {
            peer: Peer::Reader { tenant, logins },
            ..Link::new(stream)
        }
    }

    /// Whether the other end is the reader of a commit, which has no rights on this host.
    pub(crate) fn is_to_reader(&self) -> bool {
        !matches!(self.peer, Peer::Client)
    }

    /// Returns the authors of the commit that the other end reads.
    #[cfg(target_os = "linux")]
    pub(crate) fn tenant(&self) -> Option<&std::sync::Arc<dyn builder::Tenant>> {
        match &self.peer {
            Peer::Client => None,
            Peer::Reader { tenant, .. } => Some(tenant),
        }
    }

    pub(crate) fn ask<T: DeserializeOwned>(&self, ask: &CallerRequest) -> io::Result<T> {
        answer(&mut *self.begin(ask)?)
    }

    fn begin(&self, ask: &CallerRequest) -> io::Result<MutexGuard<'_, BufReader<UnixStream>>> {
        let mut stream = self.stream.lock().unwrap_or_else(PoisonError::into_inner);
        wire::send(stream.get_mut(), ask)?;
        Ok(stream)
    }

    /// Lists a tree that the caller has offered. If there are `names`, which are patterns of
    /// relative paths, entries that are neither above nor below a match may be left out.
    pub fn list(&self, root: &Path, names: Vec<String>) -> io::Result<Listing> {
        let mut listing: Listing = self.ask(&CallerRequest::List {
            root: root.to_owned(),
            names,
        })?;
        tree::check(&listing).map_err(at(root))?;

        if self.is_to_reader() {
            tree::make_plain(&mut listing).map_err(at(root))?;
        }
        Ok(listing)
    }

    /// Returns the [fingerprint](tree::fingerprint) of a tree that the caller has offered. Unlike
    /// its listing, that is short however many files it has.
    pub fn fingerprint(&self, root: &Path, compared: tree::CompareBy) -> io::Result<String> {
        let root = root.to_owned();
        self.ask(&CallerRequest::Fingerprint { root, compared })
    }

    /// Makes `copy` like the caller's tree at `root`, whose listing is `wanted`. Only the files
    /// that differ are sent.
    pub fn update(&self, root: &Path, wanted: &Listing, copy: &Path) -> io::Result<()> {
        tree::update(copy, wanted, |names| {
            let files = names.iter().map(|name| (*name).clone()).collect();
            let mut stream = self.begin(&CallerRequest::Read {
                root: root.to_owned(),
                files,
            })?;
            let mut result = Ok(());
            for &name in names {
                let path = tree::below(copy, name);
                let mut content = StreamReader::new(&mut *stream);
                result = result.and_then(|()| {
                    let received =
                        File::create_new(&path).and_then(|file| tree::copy(&mut content, file));
                    if received.map_err(at(&path))? == wanted[name].content {
                        Ok(())
                    } else {
                        Err(io::Error::other(format!(
                            "{} has changed while it was sent; try again",
                            tree::below(root, name).display()
                        )))
                    }
                });
                content.finish()?;
            }
            answer::<()>(&mut stream).and(result)
        })
        // Half a copy may have filled the disk.
        .or_else(|error| sys::files::remove_tree(copy).and(Err(error)))
    }

    /// Lists the caller's tree at `root`, which must exist, and makes `copy` like it.
    pub fn fetch(&self, root: &Path, names: Vec<String>, copy: &Path) -> io::Result<()> {
        match self.list(root, names)? {
            wanted if wanted.is_empty() => Err(io::Error::other(format!(
                "{}: no such file or directory",
                root.display()
            ))),
            wanted => self.update(root, &wanted, copy),
        }
    }

    /// Writes to a path that the caller expects. Returns the bytes of a copy.
    pub fn write<E: From<io::Error>>(
        &self,
        path: &Path,
        write: impl FnOnce(&mut dyn Write) -> Result<(), E>,
    ) -> Result<u64, E> {
        let mut stream = self.begin(&CallerRequest::Write(path.to_owned()))?;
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

/// The caller's credentials, or else those of this host. A commit has only its application's.
impl CredentialProvider for Link {
    fn credentials(&self, registry: &str) -> io::Result<Credentials> {
        #[cfg(target_os = "linux")]
        if let Peer::Reader { logins, .. } = &self.peer {
            return Ok(logins
                .get(registry)
                .cloned()
                .unwrap_or(Credentials::Anonymous));
        }

        match self.ask(&CallerRequest::Credentials(registry.to_owned()))? {
            Login(Credentials::Anonymous) => stored_credentials(registry).map_err(io::Error::other),
            Login(credentials) => Ok(credentials),
        }
    }
}

/// What `minictl login` has stored on this machine.
pub(crate) fn stored_credentials(registry: &str) -> Result<Credentials, Error> {
    let any_image: Reference = format!("{registry}/image")
        .parse()
        .map_err(|error| Error::of(&error))?;
    config_file::find(any_image.registry(), &CredentialSource::DockerConfig)
        .map_err(|error| Error::of(&error))
}
