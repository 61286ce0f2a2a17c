//! Volumes: directories that outlive containers.

pub(crate) mod changes;
pub(crate) mod copy_up;
pub(crate) mod crash;
pub(crate) mod directory;
pub(crate) mod draft;
pub(crate) mod folder;
mod held;
pub(crate) mod image_mounts;
pub(crate) mod mounted;
pub(crate) mod operations;
pub(crate) mod writers;

use std::collections::BTreeMap;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use spec::ParseError;
use spec::mount::volume_name;
use spec::volume::{VolumeOptions, VolumeSpec};
use sys::files::Durable;

use self::folder::Folder;
use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::id;
use crate::state::json;
use crate::state::lock::Lock;

/// The volumes of a host.
#[derive(Debug, Clone, Copy)]
pub struct Volumes<'a> {
    base: &'a Base,
}

impl<'a> Volumes<'a> {
    pub(crate) fn new(base: &'a Base) -> Self {
        Self { base }
    }
}

/// A volume: `volumes/NAME/volume.json` and `_data` beside it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Its name; 64 hexadecimal digits when it is anonymous.
    pub name: String,
    /// When it was made.
    pub created: Timestamp,
    /// The labels of the volume.
    pub labels: BTreeMap<String, String>,
    /// What to mount as this volume; empty for a local directory.
    #[serde(default)]
    pub options: VolumeOptions,
    /// The container that it was made for without a name; it is removed along with it by `rm -v`.
    #[serde(default)]
    pub anonymous_of: Option<String>,
    /// The directory with its files.
    #[serde(skip)]
    pub path: PathBuf,
    /// Set if this host has its files in the folder of a project.
    #[serde(skip)]
    pub folder: Option<Folder>,
}

impl Volume {
    /// Docker's label for a volume that was created without a name.
    pub const ANONYMOUS_LABEL: &str = "com.docker.volume.anonymous";

    /// A volume without options that is not on this host yet.
    pub fn new(name: String, created: Timestamp, labels: BTreeMap<String, String>) -> Volume {
        Volume {
            name,
            created,
            labels,
            options: VolumeOptions::default(),
            anonymous_of: None,
            path: PathBuf::new(),
            folder: None,
        }
    }

    /// Completes the record of a live volume whose directory `_data` is at this path.
    pub(crate) fn located(mut self, data: PathBuf) -> Volume {
        self.folder = Folder::of(&self, &data);
        self.path = self.directory().map_or(data, Path::to_owned);
        self
    }

    /// 32 hexadecimal digits that all its copies share, and no other volume with its name has.
    pub fn id(&self) -> String {
        spec::volume::id(&self.name, self.created.as_nanosecond())
    }

    /// Whether it was created without a name, for a container or by itself.
    pub fn is_anonymous(&self) -> bool {
        self.anonymous_of.is_some() || self.labels.contains_key(Self::ANONYMOUS_LABEL)
    }

    /// Refuses this volume if it was created with other options than the requested ones: it has
    /// other files. Without options, any volume with this name is accepted.
    pub(crate) fn check_options(&self, options: &VolumeOptions) -> Result<()> {
        if options.is_empty() || self.options == *options {
            return Ok(());
        }
        // Leave out `o`: it may contain a password.
        let own = ["type", "device"].map(|name| self.options.as_map().get(name));
        let own = match own {
            [Some(kind), Some(device)] => format!("type={kind}, device={device}"),
            _ => "none".to_owned(),
        };
        Err(Error::State {
            operation: "use",
            object: format!("volume {}", self.name),
            why: format!(
                "it already exists with other options ({own}); remove it with `minictl volume rm {}` if its files are not needed, or choose another name",
                self.name
            ),
        })
    }
}

/// The volumes of a container that something is mounted for, by name.
pub(crate) type MountedVolumes = BTreeMap<String, MountedVolume>;

/// A volume that something is mounted for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MountedVolume {
    /// Where the container's monitor finds it.
    pub(crate) path: PathBuf,
    /// The volume's own options allow no writing.
    pub(crate) read_only: bool,
}

/// The file that marks a volume while it is restored together with others. If it is left over, they
/// may show different instants.
pub(crate) const RESTORING: &str = "restoring";

/// The file that marks a volume while another program fills it. It contains the reason.
pub(crate) const INCOMPLETE: &str = "incomplete";

/// The directory with the files of a volume.
pub(crate) fn data(volumes: &Path, name: &str) -> PathBuf {
    volumes.join(name).join("_data")
}

/// Creates a volume, or returns the existing one. Two concurrent calls get the same one.
pub(crate) fn create(
    volumes: &Path,
    name: Option<&str>,
    spec: &VolumeSpec,
    anonymous_of: Option<&str>,
) -> Result<Volume> {
    create_filled(volumes, name, spec, anonymous_of, |_| Ok(()))
}

/// Works like [`create`], and lets `fill` write to the directory of a new volume before that gets
/// its name.
pub(crate) fn create_filled(
    volumes: &Path,
    name: Option<&str>,
    spec: &VolumeSpec,
    anonymous_of: Option<&str>,
    fill: impl FnOnce(&Path) -> Result<()>,
) -> Result<Volume> {
    let name = match name {
        Some(name) => {
            volume_name(name).map_err(|why| ParseError::new("volume name", name, why, "data"))?
        }
        None => id::random_id()?,
    };
    if let Some(existing) = get(volumes, &name)? {
        return Ok(existing);
    }
    let volume = Volume {
        path: data(volumes, &name),
        created: Timestamp::now(),
        labels: spec.labels.clone(),
        options: spec.options.clone(),
        anonymous_of: anonymous_of.map(str::to_owned),
        name,
        folder: None,
    };
    // A volume appears whole or not at all: made under a name that no volume has, then renamed.
    let (beside, _lock) = begin(volumes)?;
    let made = fs::create_dir(beside.join("_data"))
        // Independent of the caller's umask: processes of any user may need access.
        .and_then(|()| fs::set_permissions(beside.join("_data"), fs::Permissions::from_mode(0o755)))
        .map_err(Error::io("make", &beside))
        .and_then(|()| fill(&beside.join("_data")))
        .and_then(|()| json::write(&beside.join("volume.json"), &volume, Durable::Yes))
        .and_then(|()| {
            let target = volumes.join(&volume.name);
            fs::rename(&beside, &target).map_err(Error::io("make", &target))
        });
    if let Err(error) = made {
        json::remove_tree(&beside)?;
        return match get(volumes, &volume.name)? {
            Some(theirs) => Ok(theirs),
            None => Err(error),
        };
    }
    json::sync_parent(&beside)?;
    Ok(volume)
}

/// A new directory under a name that no volume has, and the lock that keeps `sweep` away from it.
pub(crate) fn begin(volumes: &Path) -> Result<(PathBuf, Option<Lock>)> {
    // `sweep` takes it too: it finds nothing that is about to be locked.
    let _guard = Lock::wait(volumes)?;
    let path = volumes.join(format!(".{}", id::random_id()?));
    fs::create_dir(&path).map_err(Error::io("make", &path))?;
    let lock = Lock::attempt(&path)?;
    Ok((path, lock))
}

pub(crate) fn get(volumes: &Path, name: &str) -> Result<Option<Volume>> {
    if volume_name(name).is_err() {
        return Ok(None);
    }
    let path = data(volumes, name);
    // The name is that of the directory: the record of a copied one names the original.
    match json::read::<Volume>(&volumes.join(name).join("volume.json")) {
        Ok(volume) => Ok(volume.map(|volume| Volume {
            name: name.to_owned(),
            ..volume.located(path)
        })),
        Err(Error::Damaged { source, .. }) => Err(Error::DamagedVolume {
            name: name.to_owned(),
            files: path,
            why: source,
        }),
        Err(error) => Err(error),
    }
}

/// Returns all volumes with a readable record, sorted by name, and an error for each damaged one.
pub(crate) fn readable(volumes: &Path) -> Result<(Vec<Volume>, Vec<Error>)> {
    let mut result = Vec::new();
    let mut damaged = Vec::new();
    for name in json::names(volumes)? {
        match get(volumes, &name) {
            Err(error @ Error::DamagedVolume { .. }) => damaged.push(error),
            other => result.extend(other?),
        }
    }
    result.sort_by(|a, b| a.name.cmp(&b.name));
    Ok((result, damaged))
}

/// Keeps a volume from being removed while a container that uses it has no record yet. `None` if
/// the volume doesn't exist.
pub(crate) fn reserve(volumes: &Path, name: &str) -> Result<Option<Lock>> {
    let _guard = Lock::wait(volumes)?;
    Lock::share(&volumes.join(name).join("volume.json"))
}

/// Removes a volume, if it exists. Returns false if it stays, because it is reserved or `is_used`
/// says so. It cannot be reserved between that answer and its removal.
pub(crate) fn remove(
    volumes: &Path,
    name: &str,
    is_used: impl FnOnce() -> Result<bool>,
) -> Result<bool> {
    if volume_name(name).is_err() {
        return Ok(true);
    }
    let path = volumes.join(name);
    let record = path.join("volume.json");
    let guard = Lock::wait(volumes)?;
    // A volume with options may be reserved for long if its server doesn't respond, and its files
    // aren't ours.
    let known = get(volumes, name);
    let has_options = matches!(&known, Ok(Some(volume)) if !volume.options.is_empty());
    let is_reserved = !has_options && record.exists() && Lock::attempt(&record)?.is_none();
    if is_reserved || is_used()? {
        return Ok(false);
    }
    let mounted = sys::files::if_there(runtime::mount_below(&path))
        .map_err(Error::io("look for mounts in", &path))?;
    if let Some(target) = mounted.flatten() {
        return Err(Error::State {
            operation: "remove",
            object: format!("volume {name}"),
            why: format!(
                "a file system is mounted at {}; unmount it first",
                target.display()
            ),
        });
    }
    // It keeps `sweep` away.
    let _lock = Lock::attempt(&path)?;
    // First the name, in one step; then the files, which may take long and may be broken off:
    // `sweep` finishes.
    let beside = volumes.join(format!(".{}", id::random_id()?));
    match fs::rename(&path, &beside) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        other => other.map_err(Error::io("remove", &path))?,
    }
    drop(guard);
    json::sync_parent(&beside)?;
    if let Ok(Some(volume)) = &known {
        take_release_snapshots(volumes, volume, &beside)?;
    }
    json::remove_tree(&beside).map(|()| true)
}

/// Moves the snapshots before releases into the directory of a volume that is being removed. Nobody
/// has asked for them, so they must not keep data that a person deletes.
fn take_release_snapshots(volumes: &Path, volume: &Volume, removed: &Path) -> Result<()> {
    let prefix = snapshot_directory(&volume.id(), spec::volume::BEFORE_RELEASE);
    let _guard = Lock::wait(volumes)?;
    for name in json::names(volumes)? {
        if name.starts_with(&prefix) {
            let path = volumes.join(&name);
            fs::rename(&path, removed.join(name)).map_err(Error::io("remove", &path))?;
        }
    }
    Ok(())
}

/// Returns the name of the directory that has a snapshot of the volume with this ID.
pub(crate) fn snapshot_directory(id: &str, name: &str) -> String {
    format!("_snapshot-{id}-{name}")
}

/// Removes the rest of interrupted `create` and `remove` calls. Returns the freed bytes.
pub(crate) fn sweep(volumes: &Path) -> Result<u64> {
    let mut left = Vec::new();
    let guard = Lock::wait(volumes)?;
    for name in json::names(volumes)? {
        if name.starts_with('.') {
            let path = volumes.join(name);
            // A process that still works on it holds the lock.
            left.extend(Lock::attempt(&path)?.map(|lock| (path, lock)));
        }
    }
    drop(guard);
    let mut space = 0;
    for (path, _lock) in left {
        space += size(&path);
        json::remove_tree(&path)?;
    }
    Ok(space)
}

/// Bytes that the content of a directory takes on the disk; 0 if it can't be read.
pub fn size(path: &Path) -> u64 {
    let own = path.metadata().map_or(0, |own| own.blocks() * 512);
    sys::tree::usage(path).map_or(0, |usage| usage.disk.saturating_sub(own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_is_made_once() {
        let dir = tempfile::tempdir().unwrap();
        let first = create(dir.path(), Some("data"), &VolumeSpec::default(), None).unwrap();
        fs::write(first.path.join("file"), "x").unwrap();
        let again = create(dir.path(), Some("data"), &VolumeSpec::default(), Some("c")).unwrap();
        assert_eq!(first, again);
        let record = fs::metadata(dir.path().join("data/volume.json")).unwrap();
        assert_eq!(record.permissions().mode() & 0o777, 0o600);
        let anonymous = create(dir.path(), None, &VolumeSpec::default(), Some("c")).unwrap();
        assert!(id::is_id(&anonymous.name));
        let list = || readable(dir.path()).unwrap().0;
        assert_eq!(list().len(), 2);
        assert!(create(dir.path(), Some("../x"), &VolumeSpec::default(), None).is_err());
        assert!(get(dir.path(), "..").unwrap().is_none());
        remove(dir.path(), "data", || Ok(false)).unwrap();
        remove(dir.path(), "data", || Ok(false)).unwrap();
        assert_eq!(list(), [anonymous]);
        assert_eq!(
            json::names(dir.path()).unwrap().len(),
            1,
            "nothing is left beside"
        );
    }

    #[test]
    fn the_leftovers_of_a_killed_removal_go_unless_they_are_locked() {
        let dir = tempfile::tempdir().unwrap();
        for name in [".left", ".busy"] {
            fs::create_dir_all(dir.path().join(name).join("_data")).unwrap();
        }
        fs::write(dir.path().join(".left/_data/file"), [1; 8192]).unwrap();
        let busy = Lock::attempt(&dir.path().join(".busy")).unwrap();
        assert!(sweep(dir.path()).unwrap() > 0);
        assert_eq!(json::names(dir.path()).unwrap(), [".busy"]);
        drop(busy);
        sweep(dir.path()).unwrap();
        assert!(json::names(dir.path()).unwrap().is_empty());
    }

    #[test]
    fn a_reserved_volume_is_not_removed() {
        let dir = tempfile::tempdir().unwrap();
        create(dir.path(), Some("data"), &VolumeSpec::default(), None).unwrap();
        let reserved = reserve(dir.path(), "data").unwrap();
        assert!(!remove(dir.path(), "data", || Ok(false)).unwrap());
        drop(reserved);
        assert!(!remove(dir.path(), "data", || Ok(true)).unwrap());
        assert!(remove(dir.path(), "data", || Ok(false)).unwrap());
        assert!(reserve(dir.path(), "data").unwrap().is_none());
    }

    #[test]
    fn a_volume_is_not_taken_for_another() {
        let options = |pairs: &[(&str, &str)]| {
            let pairs = pairs
                .iter()
                .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
            VolumeOptions::new(pairs.collect()).unwrap()
        };
        let share = options(&[("type", "nfs"), ("device", ":/a"), ("o", "password=hush")]);
        let other = options(&[("type", "nfs"), ("device", ":/b")]);
        let dir = tempfile::tempdir().unwrap();
        let check =
            |name: &str, made: &VolumeOptions, requested: &VolumeOptions, refused: Option<&str>| {
                let spec = VolumeSpec {
                    options: made.clone(),
                    ..VolumeSpec::default()
                };
                let volume = create(dir.path(), Some(name), &spec, None).unwrap();
                let found = volume
                    .check_options(requested)
                    .map_err(|error| error.to_string());
                match refused {
                    None => assert_eq!(found, Ok(())),
                    Some(part) => {
                        let message = found.unwrap_err();
                        assert!(
                            message.contains(part) && !message.contains("hush"),
                            "{message}"
                        );
                    }
                }
            };
        let none = VolumeOptions::default();
        check("plain", &none, &none, None);
        check("plain", &none, &share, Some("other options (none)"));
        check("share", &share, &share, None);
        check("share", &share, &none, None);
        check("share", &share, &other, Some("(type=nfs, device=:/a)"));
    }

    #[test]
    fn two_makers_get_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let make = || create(dir.path(), Some("data"), &VolumeSpec::default(), None).unwrap();
        let all: Vec<Volume> = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8).map(|_| scope.spawn(make)).collect();
            threads
                .into_iter()
                .map(|thread| thread.join().unwrap())
                .collect()
        });
        assert!(all.iter().all(|volume| *volume == all[0]));
        assert_eq!(json::names(dir.path()).unwrap(), ["data"]);
    }
}
