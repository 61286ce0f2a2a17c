//! The bind mounts of a project whose sources are on the caller's machine.

use std::path::{Path, PathBuf};

use compose::{Project, Service};
use model::{MountKind, MountSpec};
use sys::error::at;
use sys::files::if_there;

use crate::answer::Source;
use crate::{Caller, Error};

/// Returns the bind mounts of these services.
pub fn binds<'a>(
    services: impl IntoIterator<Item = &'a Service>,
) -> impl Iterator<Item = &'a MountSpec> {
    services
        .into_iter()
        .flat_map(|service| &service.spec.task.container.mounts)
        .filter(|mount| mount.kind() == MountKind::Bind)
}

/// Whether the files have written the source of a bind mount as a relative path.
pub fn is_relative(project: &Project, source: &str) -> bool {
    !project
        .bind_sources
        .get(source)
        .is_some_and(|written| written.starts_with(['/', '~']))
}

/// Whether two paths are the same, or one is below the other.
pub fn overlap(one: impl AsRef<Path>, other: impl AsRef<Path>) -> bool {
    one.as_ref().starts_with(&other) || other.as_ref().starts_with(one)
}

/// Lets another host read the relative sources. Fails if a symbolic link joins or separates
/// writable ones, which their copies would not show.
pub(crate) fn offer(project: &Project, caller: &Caller) -> Result<(), Error> {
    let mut earlier: Vec<(&MountSpec, PathBuf)> = Vec::new();
    for mount in binds(&project.services).filter(|mount| is_relative(project, &mount.source)) {
        let source = Path::new(&mount.source);
        caller.offer(source, Source::default());
        let Some(real) = if_there(source.canonicalize()).map_err(at(source))? else {
            continue;
        };
        for (other, other_real) in &earlier {
            if !(mount.read_only && other.read_only)
                && overlap(source, &other.source) != overlap(&real, other_real)
            {
                return Err(Error::refused(format!(
                    "the bind mounts {} and {} are connected by a symbolic link, which their copies on the server would not be; use their real paths",
                    other.source, mount.source
                )));
            }
        }
        earlier.push((mount, real));
    }
    Ok(())
}
