//! The caller's side of the requests. The other host is not trusted: it reads and writes only what
//! the command line and the compose files name.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::{self, BufReader, Read};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use dockerfile::Ignore;
use registries::auth::Credentials;
use serde_json::{Value, json};
use sys::error::at;
use sys::files::if_there;
use sys::root::{Links, OFlag, Root, explain, refuse_link};

use crate::Error;
use crate::agent::Agents;
use crate::commit_files::CommitFiles;
use crate::page::{PageOffer, ShownPage};
use crate::tree::{self, Content, Listing};
use crate::unpack::unpack;
use crate::variables::is_needed;
use crate::wire::{self, CallerRequest, Login, Recording, StreamReader};
use console::file;
use console::print_error;

/// How a path is read.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// If the path itself is a symbolic link, the link is sent instead of its target.
    pub(crate) keep_link: bool,
    pub(crate) ignore: Ignore,
    /// Whether containers mount it, so that they get its files as they are.
    pub(crate) is_mounted: bool,
}

/// How a path is written.
#[derive(Debug)]
pub(crate) enum Destination {
    /// A file, which is replaced when it is complete.
    File,
    /// A directory that gets the content of a tar archive.
    Directory,
    /// The target of `cp`, for a tar archive of this path of a container.
    Copy { source: PathBuf, keep_owners: bool },
}

#[derive(Default)]
pub(crate) struct Offers {
    /// Several builds may read one directory, each with its own ignore file.
    pub(crate) sources: BTreeMap<PathBuf, Vec<Source>>,
    pub(crate) destinations: BTreeMap<PathBuf, Destination>,
    pub(crate) share_logins: bool,
    pub(crate) agents: Agents,
    pub(crate) page: Option<PageOffer>,
    /// The entries that the other host has been told about.
    pub(crate) listed: BTreeMap<PathBuf, Listing>,
    /// Set in the reader of a commit.
    pub(crate) commit: Option<CommitFiles>,
    /// The destinations that it has written, as absolute paths.
    pub(crate) written: Vec<PathBuf>,
}

pub(crate) fn serve(
    stream: UnixStream,
    recording: Recording,
    mut offers: Offers,
    mut send_input: impl FnMut(bool) -> io::Result<()>,
) {
    let mut input = BufReader::new(&stream);
    let mut output = &stream;
    let message = match complete(recording) {
        Ok(message) => message,
        Err(error) => return print_error(&format!("send the command: {error}")),
    };
    let mut shown_pages = Vec::new();
    // These end with the connection, whose state the main thread reports.
    let mut sent = wire::write_block(&mut output, &message);
    while sent.is_ok()
        && let Ok(ask) = wire::receive(&mut input)
    {
        let answer: Result<Value, Error> = match ask {
            CallerRequest::Input { raw } => {
                send_input(raw).map(|()| Value::Null).map_err(Error::from)
            }
            CallerRequest::Credentials(registry) => offers
                .credentials(&registry)
                .map(|credentials| json!(Login(credentials))),
            CallerRequest::List { root, names } => {
                offers.list(&root, &names).map(|listing| json!(listing))
            }
            CallerRequest::Inputs => match &offers.commit {
                Some(commit) => Ok(json!(commit.inputs())),
                None => Err(Error::refused("the other host takes this one for a commit")),
            },
            CallerRequest::Fingerprint { root, compared } => offers
                .list(&root, &[])
                .and_then(|listing| Ok(tree::fingerprint(&listing, compared)?.into())),
            CallerRequest::Read { root, files } => {
                offers.send(&root, &files, output).map(|()| Value::Null)
            }
            CallerRequest::ShowPage { port, token } => offers.show_page(port, &token).map(|page| {
                shown_pages.push(page);
                Value::Null
            }),
            CallerRequest::Agent {
                id,
                connection,
                message,
            } => (offers.agents)
                .pass_on(&id, connection, message.as_deref())
                .map(Value::from),
            CallerRequest::Write(path) => {
                let mut content = StreamReader::new(&mut input);
                let stored = offers.store(&path, &mut content);
                content
                    .finish()
                    .map_err(Error::from)
                    .and(stored)
                    .map(Value::from)
            }
        };
        sent = wire::send(
            &mut output,
            &answer.map_err(|error| sys::error::chain(&error)),
        );
    }
}

/// The variables of this process that are valid text.
pub(crate) fn environment() -> BTreeMap<String, String> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

fn complete(mut recording: Recording) -> io::Result<Vec<u8>> {
    recording.words = std::env::args_os().collect();
    recording.directory = std::env::current_dir()?;

    let mut variables = environment();
    variables.retain(|name, _| is_needed(name, &recording));
    // The reader of a commit has no environment, and was given its variables.
    recording.variables.extend(variables);
    Ok(serde_json::to_vec(&recording)?)
}

impl Offers {
    fn credentials(&self, registry: &str) -> Result<Credentials, Error> {
        if self.share_logins {
            crate::link::stored_credentials(registry)
        } else {
            Ok(Credentials::Anonymous)
        }
    }

    fn show_page(&mut self, port: u16, token: &str) -> Result<ShownPage, Error> {
        let offer = self.page.take().ok_or_else(|| {
            Error::refused("the other host wants to show a page, but this command has none")
        })?;
        offer.accept(port, token)
    }

    fn list(&mut self, root: &Path, names: &[String]) -> Result<Listing, Error> {
        self.refuse_after_write()?;
        let (root, sources) = self
            .sources
            .get_key_value(root)
            .ok_or_else(|| not_offered(root))?;
        let is_offered = |path: &Path, metadata: &Metadata| {
            let path = path.to_string_lossy();
            sources.iter().any(|Source { ignore, .. }| {
                !ignore.excludes(&path) || (metadata.is_dir() && ignore.has_exceptions_below(&path))
            })
        };
        let follow = sources.iter().any(|source| !source.keep_link);
        let named = Ignore::all_but(names).unwrap_or_default();
        let listing = tree::list(root, follow, |path, metadata| {
            named.may_include(&path.to_string_lossy()) && is_offered(path, metadata)
        })?;
        // A link may lead to an entry that was not named.
        if !names.is_empty()
            && listing
                .values()
                .any(|entry| matches!(entry.content, Content::Link(_)))
        {
            return self.list(&root.clone(), &[]);
        }

        if let Some(commit) = &mut self.commit {
            let ignores: Vec<&Ignore> = sources.iter().map(|source| &source.ignore).collect();
            let is_mounted = sources.iter().any(|source| source.is_mounted);
            commit.note_tree(root, names, &ignores, is_mounted, &listing)?;
        }
        self.listed
            .entry(root.clone())
            .or_default()
            .extend(listing.clone());
        Ok(listing)
    }

    /// Sends a stream for each file, which is cut short after an error.
    fn send(&self, root: &Path, files: &[PathBuf], mut output: &UnixStream) -> Result<(), Error> {
        let mut result = self.refuse_after_write();
        for name in files {
            let path = tree::below(root, name);
            let entry = self.listed.get(root).and_then(|listing| listing.get(name));
            wire::send_stream(&mut output, |out| {
                result = std::mem::replace(&mut result, Ok(())).and_then(|()| {
                    match entry.map(|entry| &entry.content) {
                        Some(Content::File(_)) => Ok(tree::open(root, name)
                            .and_then(|mut file| io::copy(&mut file, out))
                            .map(drop)
                            .map_err(at(&path))?),
                        _ => Err(not_offered(&path)),
                    }
                });
                io::Result::Ok(())
            })?;
        }
        result
    }

    /// What the other host has written may contain links, and no command needs to read after that.
    fn refuse_after_write(&self) -> Result<(), Error> {
        if self.written.is_empty() {
            return Ok(());
        }
        Err(Error::refused(
            "the other host has asked for files after it has sent its results",
        ))
    }

    /// Refuses a destination that is reached through a link in an earlier one.
    fn begin_write(&mut self, path: &Path) -> io::Result<()> {
        refuse_link(path)?;
        let path = std::path::absolute(path)?;
        for earlier in self.written.iter().filter(|earlier| earlier.is_dir()) {
            if let Ok(inside) = path.strip_prefix(earlier) {
                let root = Root::at(earlier, Links::Refuse)?;
                let found = root.open(inside, OFlag::O_NONBLOCK);
                if_there(found.map_err(|errno| explain(errno.into())))?;
            }
        }
        self.written.push(path);
        Ok(())
    }

    /// Returns the bytes of a copy.
    fn store(&mut self, path: &Path, mut content: impl Read) -> Result<u64, Error> {
        let (path, destination) = self
            .destinations
            .remove_entry(path)
            .ok_or_else(|| not_offered(path))?;
        self.begin_write(&path).map_err(at(&path))?;
        let (source, keep_owners) = match destination {
            Destination::File => {
                return file::replace(&path, |out| {
                    Ok(io::copy(&mut content, out).map(drop).map_err(at(&path))?)
                })
                .map(|()| 0);
            }
            Destination::Copy {
                source,
                keep_owners,
            } => (source, keep_owners),
            Destination::Directory => {
                fs::create_dir_all(&path).map_err(at(&path))?;
                (".".into(), false)
            }
        };
        unpack(content, &source, &path, keep_owners).map_err(|error| {
            format!(
                "can't copy to {}: {}",
                path.display(),
                sys::error::chain(&error)
            )
            .into()
        })
    }
}

fn not_offered(path: &Path) -> Error {
    format!(
        "the other host has asked for {}, which this command doesn't name",
        path.display()
    )
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_host_gets_only_what_was_offered() {
        let directory = tempfile::tempdir().unwrap();
        let outside = directory.path().join("key");
        let root = directory.path().join("context");
        fs::create_dir(&root).unwrap();
        for path in [&outside, &root.join("ignored"), &root.join("source")] {
            fs::write(path, "x").unwrap();
        }
        std::os::unix::fs::symlink(&outside, root.join("link")).unwrap();
        let source = Source {
            ignore: Ignore::parse("ignored").unwrap(),
            ..Source::default()
        };
        let mut offers = Offers {
            sources: [(root.clone(), vec![source])].into(),
            ..Offers::default()
        };

        assert!(offers.list(directory.path(), &[]).is_err());
        assert!(offers.store(&outside, &b"new"[..]).is_err());
        offers.list(&root, &[]).unwrap();
        let (output, _input) = UnixStream::pair().unwrap();
        for name in ["source", "ignored", "link", "../key"] {
            assert_eq!(
                offers.send(&root, &[name.into()], &output).is_ok(),
                name == "source",
                "{name}"
            );
        }
    }

    #[test]
    fn links_that_appear_later_are_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        fs::create_dir_all(path("context/dist")).unwrap();
        for name in ["key", "context/source", "context/dist/app"] {
            fs::write(path(name), "mine").unwrap();
        }
        let mut offers = Offers {
            sources: [(path("context"), vec![Source::default()])].into(),
            destinations: [
                (path("context/dist"), Destination::Directory),
                (path("context/dist/up/key"), Destination::File),
            ]
            .into(),
            ..Offers::default()
        };
        offers.list(&path("context"), &[]).unwrap();
        let (output, _input) = UnixStream::pair().unwrap();
        let is_sent = |offers: &Offers, name: &str| {
            offers
                .send(&path("context"), &[name.into()], &output)
                .is_ok()
        };

        fs::remove_file(path("context/dist/app")).unwrap();
        std::os::unix::fs::symlink(path("key"), path("context/dist/app")).unwrap();
        assert!(!is_sent(&offers, "dist/app"));
        assert!(is_sent(&offers, "source"));

        offers.store(&path("context/dist"), &[0; 1024][..]).unwrap();
        assert!(!is_sent(&offers, "source"));
        assert!(offers.list(&path("context"), &[]).is_err());

        std::os::unix::fs::symlink("../..", path("context/dist/up")).unwrap();
        assert!(
            offers
                .store(&path("context/dist/up/key"), &b"new"[..])
                .is_err()
        );
        assert_eq!(fs::read(path("key")).unwrap(), b"mine");
    }
}
