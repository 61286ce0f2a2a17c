//! Refuses to give a container the caller's files in place of data that the server has. The compose
//! files of one command don't tell where that is, so these checks look at the server's disk.

use std::io;
use std::path::{Path, PathBuf};

use compose::{Project, Service};
use console::warn;
use engine::Engine;
use project::Runner;
use remote::binds::{binds, is_relative, overlap};
use remote::tree;
use safeguards::merge::{Entry, Files, same_content};
use sys::files;

use super::{Access, Uploads};
use crate::commands::compose::source::report;
use crate::failure::Failure;

impl Uploads {
    /// Fails if these services can't get their files without losing sight of data.
    pub(in crate::commands::compose) fn check(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
    ) -> Result<(), Failure> {
        if self.trees.is_empty() && !self.base.try_exists()? {
            return Ok(());
        }
        self.refuse_moves(engine, project, services)?;
        let sent = self.copy(Path::new("")).sent()?;
        for upload in self.needed(services) {
            let source = upload.source.display();
            let place = self.base.join(&upload.writable_name);
            let hidden = match upload.access {
                Access::Read => self
                    .has_data(&upload.writable_name, &sent)?
                    .then_some(place),
                Access::Write if !place.try_exists()? => self.unmounted_data(&sent)?,
                Access::Write if upload.wanted.is_empty() => None,
                Access::Write => {
                    for warning in self.compare(upload)?.warnings(&upload.source) {
                        warn(&warning);
                    }
                    None
                }
            };
            if let Some(data) = hidden {
                return Err(Failure::new(format!(
                    "a container has written to {} on the server, and the mount of {source} would not show that\n\
                     If it should, write that path as its source. If not, move that data out of {}.",
                    data.display(),
                    self.base.display()
                )));
            }
            if upload.access == Access::Read && upload.wanted.is_empty() {
                return Err(format!("the source of the read-only mount {source} doesn't exist on your machine; create it").into());
            }
        }
        Ok(())
    }

    /// Whether a writable copy has files that were not sent like this.
    fn has_data(&self, name: &Path, sent: &Files) -> io::Result<bool> {
        let mut has_new = false;
        // New files are not read, because they may be a whole database.
        let found = tree::list(&self.base.join(name), false, |path, status| {
            has_new |= !status.is_dir() && !sent.contains_key(&name.join(path));
            !has_new
        })?;
        let is_changed = |(path, now): (&PathBuf, &Entry)| {
            *now != Entry::Directory && !same_content(sent.get(&tree::below(name, path)), Some(now))
        };
        Ok(has_new || tree::for_merge(&found).iter().any(is_changed))
    }

    /// Data that no service mounts any more. A new mount may be the same under another name.
    fn unmounted_data(&self, sent: &Files) -> io::Result<Option<PathBuf>> {
        let tops = files::names(&self.base)?
            .into_iter()
            .filter(|name| engine::uploads::is_writable(name));
        let mut pending: Vec<_> = tops.map(PathBuf::from).collect();
        while let Some(name) = pending.pop() {
            let path = self.base.join(&name);
            if self.places.contains(&path) {
                continue;
            } else if self.places.iter().any(|place| overlap(place, &path)) {
                pending.extend(files::names(&path)?.iter().map(|child| name.join(child)));
            } else if self.has_data(&name, sent)? {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    /// A relative path means another place if the project was last started on the server itself, or
    /// from another directory. Its container would find its data gone.
    fn refuse_moves(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
    ) -> Result<(), Failure> {
        for container in Runner::new(engine, &project.name, &report).replicas(&[])? {
            let name = project::labels::service(&container);
            let new = binds(
                services
                    .iter()
                    .copied()
                    .filter(|service| service.name == name),
            );
            for new in new.filter(|mount| !mount.read_only && is_relative(project, &mount.source)) {
                if let Some(old) = container
                    .record
                    .mounts
                    .iter()
                    .find(|mount| mount.target == new.target && !mount.read_only)
                    && let engine::MountKind::Bind { source, .. } = &old.kind
                    && *source != new.source
                    && (source.starts_with(&self.base)
                        || Path::new(&new.source).starts_with(&self.base))
                {
                    return Err(Failure::new(format!(
                        "service {name} has its data in {}, and would get {} instead; write the path that you want in the compose file",
                        source.display(),
                        new.source
                    )));
                }
            }
        }
        Ok(())
    }
}
