//! The bind mounts of a project that is deployed from another machine.
//!
//! A relative source is copied to `uploads/PROJECT` in the data root, so every checkout of the
//! project means the same place. Containers may keep data there. `sent.json` lists what was sent,
//! and nothing else is ever replaced or removed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use compose::{Project, Service};
use engine::Engine;
use model::MountKind;
use project::{Event, Runner};
use sys::error::at;
use sys::files::{self, Durable, if_there};
use sys::lock::{self, Lock};

use super::source::report;
use crate::caller::tree::{self, Content, Listing, Update};
use crate::caller::{self, FILES, Link, require_same_machine};
use crate::container::inputs::inline_seccomp;
use crate::context::Context;
use crate::failure::Failure;

/// The label with a checksum of what a container mounts, so that `up` replaces it after a change.
const CHECKSUM_LABEL: &str = "mini.compose.uploads";

/// The trees that the containers of a project need from the caller.
#[derive(Default)]
pub(super) struct Uploads {
    /// `uploads/PROJECT`.
    base: PathBuf,
    trees: Vec<Upload>,
}

struct Upload {
    /// Its path on the caller's machine.
    source: PathBuf,
    /// Its path below the base.
    name: PathBuf,
    wanted: Listing,
}

impl Uploads {
    /// Replaces the caller's paths in a project by those of their copies.
    pub(super) fn plan(project: &mut Project, context: &Context) -> Result<Uploads, Failure> {
        if !caller::is_remote() {
            return Ok(Uploads::default());
        }
        inline_files(project)?;
        let base = std::path::absolute(context.config()?.data_root)?
            .join("uploads")
            .join(&project.name);
        let name_of = |source: &str| {
            copy_name(
                &project.directory,
                Path::new(source),
                project
                    .bind_sources
                    .get(source)
                    .map_or(source, String::as_str),
            )
        };
        for volume in &project.volumes {
            if let Some(device) = volume.spec.options.host_directory()
                && name_of(device)?.is_some()
            {
                require_same_machine(
                    &format!("the relative `device` of volume {}", volume.key),
                    "use an absolute path of that host",
                )?;
            }
        }
        let mut trees = Vec::<Upload>::new();
        for service in &mut project.services {
            let (container, mut mounted) = (&mut service.spec.task.container, Vec::new());
            for mount in container
                .mounts
                .iter_mut()
                .filter(|it| it.kind() == MountKind::Bind)
            {
                let Some(name) = name_of(&mount.source)? else {
                    continue;
                };
                let source = PathBuf::from(std::mem::replace(
                    &mut mount.source,
                    base.join(&name).display().to_string(),
                ));
                caller::offer(&source, caller::Source::default());
                if let Some(link) = caller::link()
                    && trees.iter().all(|it| it.name != name)
                {
                    trees.push(Upload {
                        wanted: link.list(&source, Vec::new())?,
                        source,
                        name: name.clone(),
                    });
                }
                let entries = trees
                    .iter()
                    .filter(|it| it.name == name)
                    .flat_map(|it| &it.wanted);
                mounted.extend(
                    entries.map(|(path, entry)| (path.clone(), entry.content.clone(), entry.mode)),
                );
            }
            if !mounted.is_empty() {
                let text = serde_json::to_vec(&mounted).map_err(io::Error::from)?;
                container.labels.insert(
                    CHECKSUM_LABEL.to_owned(),
                    tree::checksum(&text[..], io::sink())?,
                );
            }
        }
        Ok(Uploads { base, trees })
    }

    /// Brings the copies that these services mount up to date. If one has a conflict, none changes.
    pub(super) fn send(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
    ) -> Result<(), Failure> {
        let Some(link) = caller::link().filter(|_| !self.trees.is_empty()) else {
            return Ok(());
        };
        self.refuse_moves(&Runner::new(engine, &project.name, &report), services)?;
        files::create_private_directory(&self.base).map_err(at(&self.base))?;
        let _lock = Lock::wait(lock::open(&self.base.join("lock"))?)?;
        let index = self.base.join("sent.json");
        let mut sent = match if_there(fs::read(&index)).map_err(at(&index))? {
            Some(bytes) => serde_json::from_slice(&bytes)
                .map_err(io::Error::from)
                .map_err(at(&index))?,
            None => Listing::new(),
        };
        let mounts = services
            .iter()
            .flat_map(|it| &it.spec.task.container.mounts);
        let mut changed = Vec::new();
        for upload in &self.trees {
            let copy = self.base.join(&upload.name);
            let is_current = upload.wanted.is_empty()
                || (upload.wanted == upload.part_of(&sent) && copy.try_exists()?);
            if !is_current && mounts.clone().any(|it| copy == it.source) {
                self.examine(upload, &sent)?;
                changed.push(upload);
            }
        }
        for upload in changed {
            self.update(link, upload, &sent)?;
            sent.retain(|path, _| !path.starts_with(&upload.name));
            sent.extend(
                upload
                    .wanted
                    .iter()
                    .map(|(path, entry)| (tree::below(&upload.name, path), entry.clone())),
            );
            files::replace(
                &index,
                &serde_json::to_vec(&sent).map_err(io::Error::from)?,
                Durable::Yes,
            )
            .map_err(at(&index))?;
            report(Event::Progress {
                kind: "Files",
                name: &upload.source.to_string_lossy(),
                text: "Sent",
            });
        }
        Ok(())
    }

    fn update(&self, link: &Link, upload: &Upload, sent: &Listing) -> Result<(), Failure> {
        let found = self.examine(upload, sent)?;
        let update = Update {
            base: &self.base,
            name: &upload.name,
            found: &found,
            wanted: &upload.wanted,
        };
        let sync = || io::Result::Ok(nix::unistd::syncfs(File::open(&self.base)?)?);
        link.stage(&upload.source, &update).and_then(|()| sync())?;
        // A container may have written during the transfer.
        self.examine(upload, sent)?;
        Ok(update.apply().and_then(|()| sync())?)
    }

    /// Lists the entries of a copy that were sent or are to be sent. Fails if there is a conflict.
    fn examine(&self, upload: &Upload, sent: &Listing) -> Result<Listing, Failure> {
        let (copy, sent, wanted) = (
            self.base.join(&upload.name),
            upload.part_of(sent),
            &upload.wanted,
        );
        let (known, mut added) = (
            |path: &Path| sent.get(path).or(wanted.get(path)),
            Vec::new(),
        );
        let mut found = tree::list(&copy, false, |path, metadata| {
            if known(path).is_none() && metadata.is_file() && metadata.len() > 0 {
                added.push(path.to_owned());
            }
            known(path).is_some()
        })?;
        // Modes that a container has set stay, unless the caller has changed them too.
        for (path, entry) in &mut found {
            entry.mode = known(path).map_or(entry.mode, |it| it.mode);
        }
        match conflict(&sent, wanted, &found, &added) {
            None => Ok(found),
            Some(path) => Err(Failure::new(format!(
                "{} has changed, but was not sent, because {} was written on the server\n\
                 To keep the server's data, write the source of the mount as {}. To replace it, remove it there.",
                upload.source.display(),
                tree::below(&copy, path).display(),
                copy.display()
            ))),
        }
    }

    /// A project that was started on the server itself has its data beside its compose file.
    fn refuse_moves(&self, runner: &Runner<'_>, services: &[&Service]) -> Result<(), Failure> {
        for service in services {
            let containers = runner.replicas(std::slice::from_ref(&service.name))?;
            for old in containers.iter().flat_map(|it| &it.record.mounts) {
                let mut new = service.spec.task.container.mounts.iter();
                if let engine::MountKind::Bind { source, .. } = &old.kind
                    && !old.read_only
                    && !source.starts_with(&self.base)
                    && new.any(|it| {
                        old.target == it.target && Path::new(&it.source).starts_with(&self.base)
                    })
                {
                    return Err(Failure::new(format!(
                        "service {} mounts {} of the server, and would get a copy from your machine instead; write that absolute path in the compose file, or run `down` first",
                        service.name,
                        source.display()
                    )));
                }
            }
        }
        Ok(())
    }
}

impl Upload {
    fn part_of(&self, all: &Listing) -> Listing {
        all.iter()
            .filter_map(|(path, entry)| {
                Some((
                    path.strip_prefix(&self.name).ok()?.to_owned(),
                    entry.clone(),
                ))
            })
            .collect()
    }
}

/// Has secrets, configs and seccomp filters written from their content, which is known.
fn inline_files(project: &mut Project) -> Result<(), Failure> {
    let secrets = project.secrets.iter_mut().map(|it| &mut it.labels);
    for labels in secrets.chain(project.configs.iter_mut().map(|it| &mut it.labels)) {
        if let Some(path) = labels.remove(Project::FILE_LABEL)
            && FILES.is_directory(Path::new(&path))
        {
            require_same_machine(
                &format!("the directory {path} as a secret or config"),
                "mount it with `volumes`",
            )?;
        }
    }
    project
        .services
        .iter_mut()
        .try_for_each(|it| inline_seccomp(&mut it.spec.task.container.security_opt))
}

/// Where the copy of a bind mount's source is; `None` if the source is a path of the server.
fn copy_name(project: &Path, source: &Path, written: &str) -> Result<Option<PathBuf>, Failure> {
    if written.starts_with('~')
        || (written.starts_with('/') && source.starts_with(project) && project != "/")
    {
        return Err(Failure::new(format!(
            "the bind mount {written} could mean this machine or the server; use a relative path for files to send, or an absolute path outside {} for the server's",
            project.display()
        )));
    }
    let mut places = project
        .ancestors()
        .enumerate()
        .filter(|_| !written.starts_with('/'));
    Ok(places.find_map(|(levels, top)| {
        let name = if levels == 0 {
            "files".to_owned()
        } else {
            format!("parent-{levels}")
        };
        Some(tree::below(
            Path::new(&name),
            source.strip_prefix(top).ok()?,
        ))
    }))
}

/// A file of the server that an update from `sent` to `wanted` could destroy: one that was changed
/// there, or one that was `added` beside a file that would go, like the journal of a database.
fn conflict<'a>(
    sent: &Listing,
    wanted: &Listing,
    found: &'a Listing,
    added: &'a [PathBuf],
) -> Option<&'a Path> {
    let has = |listing: &Listing, path: &Path, content: &Content| {
        listing.get(path).is_some_and(|it| it.content == *content)
    };
    let mut replaced = found
        .iter()
        .filter(|(path, entry)| !has(wanted, path, &entry.content));
    let touched = BTreeSet::from_iter(replaced.clone().map(|(path, _)| path.parent()));
    let changed = replaced
        .find(|(path, entry)| !has(sent, path, &entry.content))
        .map(|(path, _)| path);
    changed
        .or(added.iter().find(|path| touched.contains(&path.parent())))
        .map(PathBuf::as_path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(text: &str) -> Listing {
        let entry = |content: &str| tree::Entry {
            content: Content::File(content.to_owned()),
            mode: 0o644,
            owner: (0, 0),
            modified: 0,
        };
        text.split(' ')
            .filter_map(|it| it.split_once('='))
            .map(|(path, content)| (path.into(), entry(content)))
            .collect()
    }

    #[test]
    fn what_was_written_on_the_server_is_never_replaced_or_mixed() {
        for (sent, wanted, found, added, expected) in [
            ("a=1", "a=2", "a=1", None, None),
            ("a=1 b=1", "a=1", "a=1 b=1", None, None),
            // An interrupted update, and a file that was removed to resolve a conflict.
            ("a=1 b=1", "a=2 b=2", "a=2 b=1", None, None),
            ("a=1", "a=2", "", None, None),
            ("a=1", "a=2", "a=1", Some("cache/x"), None),
            ("a=1", "a=1 b=1", "a=1", Some("upload"), None),
            ("a=1", "a=2", "a=3", None, Some("a")),
            ("a=1 b=1", "b=1", "a=3 b=1", None, Some("a")),
            ("", "a=2", "a=3", None, Some("a")),
            ("a=1 b=1", "a=1 b=2", "a=3 b=1", None, Some("a")),
            ("db=1", "db=2", "db=1", Some("db-wal"), Some("db-wal")),
        ] {
            let (on_server, added) = (listing(found), Vec::from_iter(added.map(PathBuf::from)));
            assert_eq!(
                conflict(&listing(sent), &listing(wanted), &on_server, &added),
                expected.map(Path::new),
                "{sent}; {wanted}; {found}"
            );
        }
    }

    #[test]
    fn only_relative_sources_are_the_callers() {
        for (written, source, expected) in [
            (".", "/me/shop", Some(Some("files"))),
            ("./conf/a", "/me/shop/conf/a", Some(Some("files/conf/a"))),
            ("../conf", "/me/conf", Some(Some("parent-1/conf"))),
            ("/srv/data", "/srv/data", Some(None)),
            ("/me/shop/data", "/me/shop/data", None),
            ("~/data", "/me/data", None),
        ] {
            let name = copy_name(Path::new("/me/shop"), Path::new(source), written);
            assert_eq!(
                name.ok(),
                expected.map(|it| it.map(PathBuf::from)),
                "{written}"
            );
        }
    }
}
