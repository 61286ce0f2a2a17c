//! Finds the paths of a container that are the watched files themselves. Copying a file there would
//! replace the original, which is another change, and so on without end.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use compose::Project;
use engine::{Container, MountKind};

/// For each mount point of a container, whether its source contains the watched path or is in it.
pub(super) struct Mounted(BTreeMap<PathBuf, bool>);

impl Mounted {
    pub(super) fn new(project: &Project, container: &Container, watched: &Path) -> Mounted {
        let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let source = |kind: &MountKind| match kind {
            MountKind::Bind { source, .. } => Some(real(source)),
            MountKind::Volume { name, .. } => {
                let volume = project.volumes.iter().find(|one| one.name == *name)?;
                Some(real(Path::new(volume.spec.options.as_map().get("device")?)))
            }
            MountKind::Tmpfs { .. } | MountKind::Image { .. } => None,
        };
        let watched = real(watched);
        let overlaps =
            |source: PathBuf| source.starts_with(&watched) || watched.starts_with(source);
        let mounts = container.record.mounts.iter();
        let mounts =
            mounts.map(|one| (one.target.clone(), source(&one.kind).is_some_and(overlaps)));
        Mounted(mounts.collect())
    }

    /// Whether this path of the container is on such a mount, and not on another one inside it.
    pub(super) fn leads_back(&self, path: &Path) -> bool {
        path.ancestors().find_map(|above| self.0.get(above)) == Some(&true)
    }
}
