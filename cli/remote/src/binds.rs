//! The bind mounts of a project whose sources are on the caller's machine.

use std::path::{Path, PathBuf};

use compose::{Project, Request, Service};
use model::{MountKind, MountSpec, StackSpec};
use sys::error::at;
use sys::files::if_there;

use crate::answer::Source;
use crate::{Caller, Error, tree};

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

/// Returns the place of a source's copy among those of its project: `files/PATH`, or
/// `parent-N/PATH` above the project's directory. It is the same for every checkout.
pub fn copy_name(project: &Path, source: &Path) -> Option<PathBuf> {
    project.ancestors().enumerate().find_map(|(levels, top)| {
        let name = if levels == 0 {
            "files".to_owned()
        } else {
            format!("parent-{levels}")
        };
        Some(tree::below(
            Path::new(&name),
            source.strip_prefix(top).ok()?,
        ))
    })
}

/// Lets another host read the sources of these mounts.
pub(crate) fn offer(mounts: &[&MountSpec], caller: &Caller) -> Result<(), Error> {
    for mount in mounts {
        let source = Source {
            is_mounted: true,
            ..Source::default()
        };
        caller.offer(Path::new(&mount.source), source);
    }
    check_links(mounts)
}

/// Returns the bind mounts of a stack whose sources are relative. `sources` was loaded with it.
pub fn of_stack<'a>(stack: &'a StackSpec, sources: &Project) -> Vec<&'a MountSpec> {
    let services = stack.services.iter();
    services
        .flat_map(|service| &service.task.container.mounts)
        .filter(|mount| mount.kind() == MountKind::Bind && is_relative(sources, &mount.source))
        .collect()
}

/// Returns the relative bind mounts of the services of all profiles; none if the files can't be
/// loaded like that.
pub fn of_all_profiles(request: &Request) -> Vec<MountSpec> {
    let loaded = compose::load_project(&Request {
        profiles: vec!["*".to_owned()],
        services: Vec::new(),
        only_printed: true,
        only_outline: true,
        ..request.clone()
    });
    let Ok((project, _)) = loaded else {
        return Vec::new();
    };
    let relative = binds(&project.services).filter(|mount| is_relative(&project, &mount.source));
    relative.cloned().collect()
}

/// Fails if a symbolic link on this machine joins or separates the sources of writable mounts,
/// which their copies would not show.
pub fn check_links(mounts: &[&MountSpec]) -> Result<(), Error> {
    let mut earlier: Vec<(&MountSpec, PathBuf)> = Vec::new();
    for &mount in mounts {
        let source = Path::new(&mount.source);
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
