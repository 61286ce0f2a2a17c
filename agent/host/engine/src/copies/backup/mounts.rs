//! Finds out from the containers of this host what belongs into the backups of a volume.

use safeguards::backup::{Content, WrittenMount, nested};
use spec::mount::is_system_path;
use spec::volume::TARGET_LABEL;

use super::job::NestedVolume;
use crate::copies::handle::Backups;
use crate::error::Result;
use crate::record::{Container, MountKind, Record, records};
use crate::volume::{self, Volume, Volumes};

impl Backups<'_> {
    /// Returns the anonymous volumes that containers mount below a volume, except those at the
    /// paths that its backups do `without`.
    pub fn nested_volumes(&self, volume: &Volume, without: &[String]) -> Result<Vec<NestedVolume>> {
        let mut found: Vec<NestedVolume> = Vec::new();
        for container in self.writers_of(volume)? {
            let mounts = self.written_mounts(&container.record)?;
            for one in nested(&mounts, &volume.name, without) {
                if found.iter().all(|known| known.path != one.path) {
                    found.push(NestedVolume {
                        path: one.path,
                        volume: Volumes::new(self.base).get(&one.volume)?,
                    });
                }
            }
        }
        Ok(found)
    }

    /// Returns the containers that can write to a volume, those that stand best for its service
    /// first: a service's own before a one-off, running before stopped, and then the newest.
    pub(super) fn writers_of(&self, volume: &Volume) -> Result<Vec<Container>> {
        let mut containers = records::list_without_doubt(self.base, true)?;
        containers.retain(|container| volume.is_written_by(&container.record));
        containers.sort_by_key(|container| {
            let spec = &container.record.spec;
            let is_by_hand = spec.remove || spec.write_access.is_empty();
            (
                is_by_hand,
                !container.is_alive(),
                container.record.health.is_none(),
            )
        });
        Ok(containers)
    }

    fn written_mounts(&self, record: &Record) -> Result<Vec<WrittenMount>> {
        let mut mounts = Vec::new();
        let mut directories = Volumes::new(self.base).directory_volumes_of(record)?;
        // The deepest directory comes first.
        directories.sort_by(|one, other| other.path.cmp(&one.path));
        for mount in record.mounts.iter().filter(|mount| !mount.read_only) {
            let mut candidates = directories.iter();
            if let Some((volume, subpath)) =
                candidates.find_map(|volume| Some((volume, volume.part_in(mount)?)))
            {
                mounts.push(WrittenMount {
                    target: mount.target.clone(),
                    content: Content::Named(volume.name.clone()),
                    subpath,
                });
                continue;
            }
            let content = match &mount.kind {
                MountKind::Bind { source, .. } if !is_system_path(source) => Content::HostPath,
                MountKind::Bind { .. } | MountKind::Tmpfs { .. } | MountKind::Image { .. } => {
                    continue;
                }
                MountKind::Volume { name, .. } => {
                    let volume = volume::get(&self.base.layout.volumes(), name)?;
                    let is_anonymous = volume.is_some_and(|volume| {
                        volume.options.is_empty()
                            && (volume.is_anonymous() || volume.labels.contains_key(TARGET_LABEL))
                    });
                    if is_anonymous {
                        Content::Anonymous(name.clone())
                    } else {
                        Content::Named(name.clone())
                    }
                }
            };
            mounts.push(WrittenMount {
                target: mount.target.clone(),
                content,
                subpath: mount.subpath.clone().unwrap_or_default(),
            });
        }
        Ok(mounts)
    }
}
