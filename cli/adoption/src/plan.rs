//! Decides what becomes of the containers and the data of a project. Pure.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use model::{MountKind, MountSpec, ServiceSpec, StackSpec, anonymous_volume};
use serde::{Deserialize, Serialize};
use spec::mount::normal;
use spec::restart::RestartPolicy;

/// A container of the project, as it was before the move.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) name: String,
    /// The name of its service in the files.
    pub(crate) service: String,
    pub(crate) is_active: bool,
    pub(crate) restart: RestartPolicy,
    /// Its volumes, and the paths of the host that it mounts.
    #[serde(skip)]
    pub(crate) mounts: Vec<Mounted>,
}

#[derive(Clone, Debug)]
pub(crate) struct Mounted {
    pub(crate) target: PathBuf,
    pub(crate) read_only: bool,
    pub(crate) data: Data,
}

#[derive(Clone, Debug)]
pub(crate) enum Data {
    Path(PathBuf),
    Volume(String),
    AnonymousVolume { name: String, path: PathBuf },
}

/// What a move does.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) members: Vec<Member>,
    /// The networks of the project. They get other names, because the stack needs theirs.
    pub(crate) networks: Vec<String>,
    /// The named volumes, which the stack uses as they are.
    pub(crate) volumes: BTreeSet<String>,
    pub(crate) copies: Vec<DataCopy>,
    /// When the copies were complete.
    pub(crate) copied_at: Option<Timestamp>,
}

/// Data that the stack needs in a volume with another name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DataCopy {
    /// The directory or file on this host.
    pub(crate) source: PathBuf,
    pub(crate) volume: String,
    pub(crate) origin: Origin,
    /// Whether an undo has begun to overwrite the source.
    pub(crate) is_returning: bool,
}

/// The place from which data is copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// A bind mount with this relative path.
    Files(String),
    /// An anonymous volume of one replica.
    AnonymousVolume {
        /// The name of the volume.
        name: String,
        /// The full name of the service.
        service: String,
        /// The slot of the task that gets the data.
        slot: u64,
        /// The path in the container.
        target: String,
    },
}

/// Why a project can't become this stack.
#[derive(Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The stack has no service for this container.
    Orphan(String),
    /// The stack would not show what a container has at a path.
    OtherData {
        /// The name of the container.
        container: String,
        /// The path in the container.
        target: PathBuf,
    },
    /// A mount of this absolute path shows data that is going to be a volume.
    MountedTwice {
        /// The path on the host.
        path: PathBuf,
        /// The data that it shows.
        data: Origin,
    },
}

impl Plan {
    /// Plans the move of these containers, which are sorted by service and number. The relative
    /// bind mounts of the `stack` must have been replaced.
    pub(crate) fn new(
        members: Vec<Member>,
        stack: &StackSpec,
        data_root: &Path,
    ) -> Result<Plan, Obstacle> {
        let mut plan = Plan::default();
        for replicas in members.chunk_by(|left, right| left.service == right.service) {
            let name = model::full_name(&stack.name, &replicas[0].service);
            let service = stack.services.iter().find(|service| service.name == name);
            let service = service.ok_or_else(|| Obstacle::Orphan(replicas[0].name.clone()))?;
            for (slot, member) in (1..).zip(replicas) {
                let slot = if service.is_global() { 0 } else { slot };
                for mounted in &member.mounts {
                    // The stack gets read-only files from the project's folder.
                    let is_data = !mounted.read_only || matches!(mounted.data, Data::Volume(_));
                    if !plan.take_over(mounted, service, slot) && is_data {
                        return Err(Obstacle::OtherData {
                            container: member.name.clone(),
                            target: mounted.target.clone(),
                        });
                    }
                }
            }
        }
        for service in &stack.services {
            let mounts = service.task.container.mounts.iter();
            for mount in mounts.filter(|mount| mount.kind() == MountKind::Bind) {
                plan.refuse_other_mount(Path::new(&mount.source), data_root)?;
            }
        }
        plan.members = members;
        Ok(plan)
    }

    /// Refuses a mount of the host that would show the original of a copy, but not the copy. A
    /// backup tool would go on saving the old data.
    pub(crate) fn refuse_other_mount(&self, path: &Path, data_root: &Path) -> Result<(), Obstacle> {
        let shows_volumes = data_root.starts_with(path);
        let is_shown = |copy: &&DataCopy| {
            let is_files = matches!(copy.origin, Origin::Files(_));
            path.starts_with(&copy.source)
                || (is_files && copy.source.starts_with(path) && !shows_volumes)
        };
        match self.copies.iter().find(is_shown) {
            Some(copy) => Err(Obstacle::MountedTwice {
                path: path.to_owned(),
                data: copy.origin.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Returns whether a slot of the service will have the data of a mount.
    fn take_over(&mut self, mounted: &Mounted, service: &ServiceSpec, slot: u64) -> bool {
        let mut mounts = service.task.container.mounts.iter();
        let wanted = mounts.find(|mount| normal(Path::new(&mount.target)) == mounted.target);
        match (&mounted.data, wanted) {
            (Data::AnonymousVolume { name, path }, _) if wanted.is_none_or(is_anonymous) => {
                // Each task of these services gets new ones. The old one is kept, with a warning.
                if service.is_job() || service.task.placement.stateless || mounted.read_only {
                    return true;
                }
                let target = mounted.target.display().to_string();
                self.add_copy(
                    path,
                    anonymous_volume(&service.name, slot, &target),
                    Origin::AnonymousVolume {
                        name: name.clone(),
                        service: service.name.clone(),
                        slot,
                        target,
                    },
                )
            }
            (Data::Volume(name), Some(wanted)) if wanted.source == *name => {
                self.volumes.insert(name.clone());
                true
            }
            (Data::Path(path), Some(wanted)) => match (wanted.kind(), &wanted.files) {
                (MountKind::Bind, _) => normal(Path::new(&wanted.source)) == normal(path),
                (MountKind::Volume, Some(files)) => {
                    let inside = Path::new(files.subpath.as_deref().unwrap_or_default());
                    let root = path.ancestors().nth(inside.iter().count());
                    let origin = Origin::Files(files.path.clone());
                    root.filter(|_| path.ends_with(inside))
                        .is_some_and(|root| self.add_copy(root, wanted.source.clone(), origin))
                }
                _ => false,
            },
            _ => false,
        }
    }

    /// Returns false if the volume is to be filled from another source.
    fn add_copy(&mut self, source: &Path, volume: String, origin: Origin) -> bool {
        let mut copies = self.copies.iter();
        if let Some(known) = copies.find(|copy| copy.volume == volume || copy.source == source) {
            return known.volume == volume && known.source == source;
        }
        self.copies.push(DataCopy {
            source: source.to_owned(),
            volume,
            origin,
            is_returning: false,
        });
        true
    }
}

fn is_anonymous(mount: &MountSpec) -> bool {
    mount.kind() == MountKind::Volume && mount.source.is_empty()
}

impl Origin {
    /// Whether it is the anonymous volume with this name.
    pub(crate) fn is_volume(&self, volume: &str) -> bool {
        matches!(self, Origin::AnonymousVolume { name, .. } if name == volume)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Files(path) => f.write_str(path),
            Origin::AnonymousVolume {
                service, target, ..
            } => write!(f, "the anonymous volume at {target} of {service}"),
        }
    }
}

impl std::error::Error for Obstacle {}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Orphan(container) => write!(
                f,
                "the files have no service for {container}; add its --profile, or remove it with `minictl up -d --remove-orphans`"
            ),
            Obstacle::OtherData { container, target } => write!(
                f,
                "the stack would not have the data that {container} has at {}; if the files have changed, first run `minictl up -d`",
                target.display()
            ),
            Obstacle::MountedTwice { path, data } => write!(
                f,
                "{data} would become a volume, and the mount of {} would go on showing its old files; use an absolute path for all mounts of that data, so that it stays where it is",
                path.display()
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::ProjectFiles;

    use super::*;

    fn member(mounts: &[(&str, Data)]) -> Member {
        let mounted = |(target, data): &(&str, Data)| Mounted {
            target: target.into(),
            read_only: false,
            data: data.clone(),
        };
        Member {
            name: "shop-db-1".to_owned(),
            service: "db".to_owned(),
            mounts: mounts.iter().map(mounted).collect(),
            ..Member::default()
        }
    }

    fn stack(mounts: &[MountSpec]) -> StackSpec {
        let mut service = ServiceSpec {
            name: "shop/db".to_owned(),
            ..ServiceSpec::default()
        };
        service.task.container.mounts = mounts.to_vec();
        StackSpec {
            name: "shop".to_owned(),
            services: vec![service],
            ..StackSpec::default()
        }
    }

    fn mount(kind: MountKind, source: &str, target: &str) -> MountSpec {
        MountSpec {
            kind: kind.into(),
            source: source.to_owned(),
            target: target.to_owned(),
            ..MountSpec::default()
        }
    }

    fn of_files(target: &str, subpath: Option<&str>) -> MountSpec {
        MountSpec {
            files: Some(ProjectFiles {
                folder: None,
                path: "./data".to_owned(),
                subpath: subpath.map(str::to_owned),
                content: None,
            }),
            ..mount(MountKind::Volume, "shop_files.data", target)
        }
    }

    fn plan_for(members: Vec<Member>, stack: &StackSpec) -> Result<Plan, Obstacle> {
        Plan::new(members, stack, Path::new("/var/lib/mini"))
    }

    fn anonymous(name: &str) -> Data {
        Data::AnonymousVolume {
            name: name.to_owned(),
            path: Path::new("/volumes").join(name),
        }
    }

    #[test]
    fn each_kind_of_data_stays_or_gets_the_name_that_the_stack_uses() {
        let replica = |own: &str| {
            member(&[
                ("/named", Data::Volume("shop_named".to_owned())),
                ("/data", Data::Path("/up/data".into())),
                ("/logs", Data::Path("/up/data/logs".into())),
                ("/srv", Data::Path("/srv".into())),
                ("/own", anonymous(own)),
            ])
        };
        let stack = stack(&[
            mount(MountKind::Volume, "shop_named", "/named/"),
            of_files("/data", None),
            of_files("/logs", Some("logs")),
            mount(MountKind::Bind, "/srv", "/srv"),
        ]);
        let plan = plan_for(vec![replica("a"), replica("b")], &stack).unwrap();
        let copies = plan.copies.iter();
        let copies: Vec<String> = copies
            .map(|copy| format!("{} {:.13}", copy.source.display(), copy.volume))
            .collect();
        assert_eq!(
            copies,
            [
                "/up/data shop_files.da",
                "/volumes/a shop_db.1.own",
                "/volumes/b shop_db.2.own"
            ]
        );
        assert_eq!(plan.volumes, ["shop_named".to_owned()].into());
    }

    #[test]
    fn data_that_the_stack_would_not_show_is_refused() {
        let volume = || Data::Volume("shop_old".to_owned());
        let path = || Data::Path("/up/data".into());
        for (data, mounts) in [
            (volume(), vec![]),
            (
                volume(),
                vec![mount(MountKind::Volume, "shop_new", "/data")],
            ),
            (anonymous("a"), vec![of_files("/data", None)]),
            (path(), vec![mount(MountKind::Files, "./data", "/data")]),
            (path(), vec![mount(MountKind::Bind, "/other", "/data")]),
            (path(), vec![of_files("/data", Some("logs"))]),
        ] {
            let planned = plan_for(vec![member(&[("/data", data)])], &stack(&mounts));
            assert!(
                matches!(planned, Err(Obstacle::OtherData { .. })),
                "{mounts:?}"
            );
        }
        let mut reader = member(&[("/data", volume())]);
        reader.mounts[0].read_only = true;
        assert!(plan_for(vec![reader], &stack(&[])).is_err());
    }

    #[test]
    fn no_mount_is_left_with_the_old_files() {
        for (other, is_refused) in [
            ("/up/data/logs", true),
            ("/up", true),
            ("/up/other", false),
            ("/", false),
        ] {
            let mounts = [
                of_files("/data", None),
                mount(MountKind::Bind, other, "/other"),
            ];
            let writer = member(&[("/data", Data::Path("/up/data".into()))]);
            let planned = plan_for(vec![writer], &stack(&mounts));
            assert_eq!(planned.is_err(), is_refused, "{other}");
        }
    }
}
