//! Opens build contexts, and finds the Dockerfile and the ignore file.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use dockerfile::{CacheSharing, GitSource, Ignore, Lines};
use dockerfile::{DOCKERFILES, IGNORE_FILES};
use engine::{BuildWorkspace, Engine};
use images::layer::Owner;
use sys::files::if_there;
use sys::root;

use crate::archive::Archive;
use crate::cache::{self, Cache};
use crate::client::Client;
use crate::error::{Error, Result};
use crate::files::{Checksums, Tree};
use crate::progress::Running;
use crate::request::{Dockerfile, Request, Source};
use crate::{cache_directory, remote};

/// The files of a context. A directory of the host is read where it is.
pub(crate) struct Context<'a> {
    pub(crate) tree: Tree,
    pub(crate) checksums: Checksums,
    /// The time of its commit or of `Last-Modified`, in seconds since 1970.
    pub(crate) time: Option<String>,
    origin: Origin<'a>,
}

enum Origin<'a> {
    Directory(PathBuf),
    /// The files are a client's, copied to a directory of the cache.
    Client {
        _lock: File,
    },
    /// The files are a temporary copy. If the source was a Dockerfile rather than an archive, there
    /// are none.
    Fetched {
        _workspace: BuildWorkspace<'a>,
        dockerfile: Option<String>,
    },
}

/// The text of a Dockerfile.
pub(crate) struct Instructions {
    /// Its name in messages.
    name: String,
    pub(crate) text: String,
}

impl<'a> Context<'a> {
    pub(crate) fn open(
        engine: &'a Engine,
        cache: &Cache,
        source: &Source,
        request: &Request,
        step: &Running<'_>,
    ) -> Result<Context<'a>> {
        let mut context = match source {
            Source::Path(path) if path.is_dir() => {
                let canonical = path.canonicalize().map_err(Error::io("open", path))?;
                Context {
                    tree: Tree::of_directory(path)?,
                    checksums: Checksums::load(cache.checksum_file(&canonical.to_string_lossy())),
                    time: None,
                    origin: Origin::Directory(canonical),
                }
            }
            Source::Path(path) if !path.exists() => {
                return Err(Error::Invalid(format!(
                    "the build context {} doesn't exist; use . for the current directory",
                    path.display()
                )));
            }
            _ => Context::fetch(engine.build_workspace()?, source, request, step)?,
        };
        for name in IGNORE_FILES {
            if let Some(text) = context.read_inside(Path::new(name))? {
                context.ignore(name, &text)?;
                break;
            }
        }
        Ok(context)
    }

    /// Brings the copy of some paths of a client's directory up to date.
    pub(crate) fn of_client(
        engine: &Engine,
        cache: &Cache,
        request: &Request,
        client: &dyn Client,
        name: &str,
        paths: &[String],
        step: &Running<'_>,
    ) -> Result<Context<'a>> {
        let key = request.scoped(cache::key(&(client.key(name), paths))).hex();
        let create = |path: &Path| fs::create_dir(path).map_err(Error::io("create", path));
        let (place, _lock) = cache_directory::lock(
            engine,
            &cache.contexts(),
            &key,
            name,
            CacheSharing::Private,
            create,
            step,
        )?;
        let (directory, ignore) = client
            .fetch(name, paths, &place)
            .map_err(Error::io("receive the client's directory", name))?;
        let mut tree = Tree::of_directory(&directory)?;
        tree.ignore = ignore;
        Ok(Context {
            tree,
            checksums: Checksums::load(cache.checksum_file(&place.to_string_lossy())),
            time: None,
            origin: Origin::Client { _lock },
        })
    }

    fn fetch(
        workspace: BuildWorkspace<'a>,
        source: &Source,
        request: &Request,
        step: &Running<'_>,
    ) -> Result<Context<'a>> {
        let mut directory = workspace.directory().join("files");
        let saved = workspace.directory().join("context");
        let mut time = None;
        let file = match source {
            Source::Git(url) => {
                let source =
                    GitSource::parse(url, None).map_err(|why| Error::Invalid(why.to_string()))?;
                let checkout = remote::check_out(&source, &directory, request)?;
                (directory, time) = (checkout.directory, Some(checkout.time));
                None
            }
            Source::Path(path) => Some(path),
            Source::Url(url) => {
                remote::download_for(Some(step), request, url, &saved)?;
                let modified = saved.metadata().map_err(Error::io("read", &saved))?.mtime();
                time = (modified > 0).then(|| modified.to_string());
                Some(&saved)
            }
            Source::Stdin => File::create(&saved)
                .and_then(|mut file| io::copy(&mut io::stdin(), &mut file))
                .map(|_| Some(&saved))
                .map_err(Error::io("read", "standard input"))?,
            _ => {
                return Err(Error::Invalid(
                    "an image can't be the build context; use it with --build-context".to_owned(),
                ));
            }
        };
        fs::create_dir_all(&directory).map_err(Error::io("create", &directory))?;
        let tree = Tree::of_directory(&directory)?;
        let mut dockerfile = None;
        if let Some(path) = file {
            match Archive::open(path, || File::open(path))? {
                Some(archive) => archive.extract(tree.root(), Owner::Fixed(0, 0))?,
                None if matches!(source, Source::Path(_)) => {
                    return Err(Error::Invalid(format!(
                        "the build context {0} is neither a directory nor a tar archive; if it is a Dockerfile, use -f {0} .",
                        path.display()
                    )));
                }
                None => {
                    let text = fs::read(path).map_err(Error::io("read", path))?;
                    dockerfile = Some(String::from_utf8_lossy(&text).into_owned());
                }
            }
        }
        Ok(Context {
            tree,
            checksums: Checksums::default(),
            time,
            origin: Origin::Fetched {
                _workspace: workspace,
                dockerfile,
            },
        })
    }

    /// Reads the Dockerfile. If `NAME.dockerignore` is beside it, that replaces the context's
    /// ignore file.
    pub(crate) fn instructions(&mut self, dockerfile: &Dockerfile) -> Result<Instructions> {
        let given = match &self.origin {
            Origin::Fetched { dockerfile, .. } => dockerfile.as_ref(),
            _ => None,
        };
        let candidates = match (dockerfile, given) {
            (Dockerfile::Text(text), _) | (Dockerfile::Default, Some(text)) => {
                return Ok(Instructions::new(DOCKERFILES[0], text));
            }
            (Dockerfile::Read(name, text), _) => return Ok(Instructions::new(name, text)),
            (Dockerfile::Default, None) => DOCKERFILES.map(Path::new).to_vec(),
            (Dockerfile::Path(path), _) => vec![path.as_path()],
        };
        for path in &candidates {
            let Some(text) = self.read(path)? else {
                continue;
            };
            let own = path.with_added_extension("dockerignore");
            if let Some(patterns) = self.read(&own)? {
                self.ignore(&own.to_string_lossy(), &patterns)?;
            }
            let name = path.file_name().unwrap_or_default().display().to_string();
            return Ok(Instructions { name, text });
        }
        Err(Error::Invalid(match dockerfile {
            Dockerfile::Path(path) => format!("the Dockerfile {} doesn't exist", path.display()),
            _ => "the build context has no Dockerfile; create one, or name one with -f".to_owned(),
        }))
    }

    /// Reads a file that the request names. It may be outside a directory of the host, but not
    /// outside fetched files.
    fn read(&self, path: &Path) -> Result<Option<String>> {
        let directory = match &self.origin {
            Origin::Directory(directory) => directory,
            _ if path.is_absolute() => Path::new("/"),
            _ => return self.read_inside(path),
        };
        let bytes = root::read_named(directory, &directory.join(path), dockerfile::MAX_BYTES);
        let bytes = if_there(bytes.map_err(root::explain)).map_err(Error::io("read", path))?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub(crate) fn read_inside(&self, path: &Path) -> Result<Option<String>> {
        let file = self.tree.content(&self.tree.resolve(path)?);
        let bytes = file.and_then(|file| root::read_at_most(file, dockerfile::MAX_BYTES));
        let text = bytes.and_then(|bytes| io::read_to_string(&bytes[..]));
        if_there(text).map_err(Error::io("read", path))
    }

    fn ignore(&mut self, name: &str, text: &str) -> Result<()> {
        self.tree.ignore =
            Ignore::parse(text).map_err(|why| Error::Invalid(format!("{name}: {why}")))?;
        Ok(())
    }
}

impl Instructions {
    pub(crate) fn new(name: &str, text: &str) -> Instructions {
        Instructions {
            name: name.to_owned(),
            text: text.to_owned(),
        }
    }

    /// Returns a place in the Dockerfile for messages, such as `Dockerfile:7`.
    pub(crate) fn place(&self, lines: Option<Lines>) -> String {
        match lines {
            Some(lines) => format!("{}:{}", self.name, lines.first),
            None => self.name.clone(),
        }
    }

    /// Adds the instruction to its error.
    pub(crate) fn blame(&self, lines: Option<Lines>, error: Error) -> Error {
        match error {
            Error::Cancelled => error,
            _ => Error::Instruction {
                place: self.place(lines),
                excerpt: lines.map_or_else(String::new, |lines| lines.excerpt(&self.text)),
                source: Box::new(error),
            },
        }
    }

    pub(crate) fn mistake(&self, mistake: dockerfile::Error) -> Error {
        self.blame(mistake.lines, Error::Invalid(mistake.message))
    }
}
