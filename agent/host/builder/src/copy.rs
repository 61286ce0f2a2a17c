//! `COPY`, `ADD` and `WORKDIR`: steps that write files without a container.

use std::cell::OnceCell;
use std::fs::{self, File, Permissions};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use dockerfile::{Copy, GitSource, Source};
use engine::BuildWorkspace;
use images::layer::Owner;
use images::{Digest, Layer};

use crate::archive::Archive;
use crate::error::{Error, Result};
use crate::files::{Query, Selected, Tree, Writer, hash_file, select};
use crate::progress::Running;
use crate::remote;
use crate::request::Request;
use crate::session::Session;

/// The sources of one instruction. Those that are not paths are fetched when they are first needed.
pub(crate) struct Sources<'a> {
    session: &'a Session<'a>,
    copy: &'a Copy,
    step: &'a Running<'a>,
    fetched: Vec<OnceCell<Fetched<'a>>>,
}

/// A temporary copy of a source.
struct Fetched<'a> {
    _workspace: BuildWorkspace<'a>,
    directory: PathBuf,
    /// The file in the directory; empty for all of it.
    name: String,
    /// The digest of a download, or the commit of a repository.
    version: String,
}

impl<'a> Sources<'a> {
    pub(crate) fn new(session: &'a Session<'a>, copy: &'a Copy, step: &'a Running<'a>) -> Self {
        Sources {
            session,
            copy,
            step,
            fetched: copy.sources.iter().map(|_| OnceCell::new()).collect(),
        }
    }

    /// Identifies the content of each source, unless the instruction itself does.
    pub(crate) fn checksums(&self) -> Result<Vec<String>> {
        let mut checksums = Vec::new();
        for (index, source) in self.copy.sources.iter().enumerate() {
            match source {
                Source::Path { pattern, .. } => {
                    let query = self.query(pattern, true);
                    let checksum = self.session.checksum(&self.copy.from, query, self.step)?;
                    checksums.push(checksum.to_string());
                }
                Source::Url { checksum: None, .. }
                | Source::Git(GitSource { checksum: None, .. }) => {
                    checksums.push(self.fetched(index)?.version.clone());
                }
                _ => {}
            }
        }
        Ok(checksums)
    }

    pub(crate) fn copy_to(&self, target: &Tree, owner: Option<(u32, u32)>) -> Result<()> {
        let writer = Writer {
            target,
            owner,
            chmod: self.copy.chmod.as_ref(),
            check: &|| self.step.check(),
        };
        for (index, source) in self.copy.sources.iter().enumerate() {
            if let Source::Path { pattern, unpack } = source {
                let query = self.query(pattern, true);
                let write = |tree: &Tree| self.write(writer, tree, query, *unpack);
                self.session.read(&self.copy.from, write)?;
            } else {
                let fetched = self.fetched(index)?;
                let tree = Tree::of_directory(&fetched.directory)?;
                let unpack = matches!(source, Source::Url { unpack: true, .. });
                self.write(writer, &tree, self.query(&fetched.name, false), unpack)?;
            }
        }
        Ok(())
    }

    fn query<'q>(&'q self, path: &'q str, wildcards: bool) -> Query<'q> {
        Query {
            path,
            wildcards,
            exclude: &self.copy.exclude,
            parents: self.copy.parents,
        }
    }

    fn write(&self, writer: Writer<'_>, tree: &Tree, query: Query<'_>, unpack: bool) -> Result<()> {
        let destination = &self.copy.destination;
        for selected in select(tree, query)? {
            if !(unpack && extract(writer, tree, &selected, destination)?) {
                writer.copy(tree, &selected, destination, self.copy.into_directory)?;
            }
        }
        Ok(())
    }

    fn fetched(&self, index: usize) -> Result<&Fetched<'a>> {
        if let Some(fetched) = self.fetched[index].get() {
            return Ok(fetched);
        }
        let workspace = self.session.engine.build_workspace()?;
        let fetched = fetch(
            &self.copy.sources[index],
            workspace,
            self.session.request,
            self.step,
        )?;
        Ok(self.fetched[index].get_or_init(|| fetched))
    }
}

fn fetch<'a>(
    source: &Source,
    workspace: BuildWorkspace<'a>,
    request: &Request,
    step: &Running<'_>,
) -> Result<Fetched<'a>> {
    let mut fetched = Fetched {
        directory: workspace.directory().to_owned(),
        _workspace: workspace,
        name: String::new(),
        version: String::new(),
    };
    match source {
        Source::Path { .. } => {}
        Source::Text { name, content } => {
            fetched.name = name.rsplit('/').next().unwrap_or(name).to_owned();
            let path = fetched.directory.join(&fetched.name);
            fs::write(&path, content)
                .and_then(|()| fs::set_permissions(&path, Permissions::from_mode(0o644)))
                .map_err(Error::io("write", &path))?;
        }
        Source::Url { .. } | Source::Git(_) if request.tenant.is_some() => {
            return Err(Error::Invalid(
                "the build of a followed stack can't ADD from a URL; download it with RUN".into(),
            ));
        }
        Source::Url { url, checksum, .. } => {
            fetched.name = remote::file_name(url);
            let path = fetched.directory.join(&fetched.name);
            remote::download_for(Some(step), request, url, &path)?;
            let hash = File::open(&path).and_then(hash_file);
            let hash = hash.map_err(Error::io("read", &path))?;
            fetched.version = Digest::from_sha256(hash).to_string();
            remote::verify(url, &fetched.version, checksum.as_deref())?;
        }
        Source::Git(source) => {
            let checkout = remote::check_out(source, &fetched.directory.join("git"), request)?;
            (fetched.directory, fetched.version) = (checkout.directory, checkout.commit);
        }
    }
    Ok(fetched)
}

/// Extracts a file if it is a tar archive, and returns whether it is. `--chown` applies to its
/// members, but `--chmod` doesn't.
fn extract(
    writer: Writer<'_>,
    tree: &Tree,
    selected: &Selected,
    destination: &str,
) -> Result<bool> {
    let entry = match selected {
        Selected::File(entry) if entry.stat.kind() == libc::S_IFREG => entry,
        _ => return Ok(false),
    };
    let Some(archive) = Archive::open(&entry.path, || tree.content(&entry.path))? else {
        return Ok(false);
    };
    let directory = writer.target.resolve(destination)?;
    let parents = Writer {
        chmod: None,
        ..writer
    };
    parents.create_directories(&directory)?;
    let owner = writer.owner.map(|(uid, gid)| Owner::Fixed(uid, gid));
    let opened = writer
        .target
        .directory(&directory)
        .map_err(Error::io("open", &directory))?;
    archive.extract(opened.as_fd(), owner.unwrap_or(Owner::Original))?;
    Ok(true)
}

/// The layer of `WORKDIR`.
pub(crate) fn make_directory(
    session: &Session<'_>,
    layers: &[Layer],
    path: &str,
    user: Option<&str>,
) -> Result<Layer> {
    session.write_layer(layers, |target| {
        let path = target.resolve(path)?;
        if target.is_directory(&path)? {
            return Ok(());
        }
        let writer = Writer {
            target,
            owner: owner(session, layers, user)?,
            chmod: None,
            check: &|| Ok(()),
        };
        writer.create_directories(&path)
    })
}

/// Resolves `USER[:GROUP]` in an image. A name has its group from /etc/passwd; a number is also the
/// group.
pub(crate) fn owner(
    session: &Session<'_>,
    layers: &[Layer],
    text: Option<&str>,
) -> Result<Option<(u32, u32)>> {
    let Some(text) = text else { return Ok(None) };
    let (user, group) = text.split_once(':').unwrap_or((text, text));
    // Images without /etc/passwd have root too.
    let number = |name: &str| {
        spec::user::numeric_id(name)
            .ok()?
            .or((name == "root").then_some(0))
    };
    if let (Some(uid), Some(gid)) = (number(user), number(group)) {
        return Ok(Some((uid, gid)));
    }
    session.read_layers(layers, |tree| Ok(Some(engine::user_in(tree.root(), text)?)))
}
