//! Volumes that are filled with a copy of other files before they get their name.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use mirror::{Mirror, Pass};
use rustix::fs::syncfs;
use sys::files::Durable;

use super::{Volume, Volumes};
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::state::json;
use crate::state::lock::Lock;

/// A copy of a directory, or of a single file, that is going to be a volume. Unless it is
/// [published](Self::publish), it is removed: at once, or after a crash by the next command.
#[derive(Debug)]
pub struct VolumeDraft<'a> {
    volumes: Volumes<'a>,
    directory: PathBuf,
    source: PathBuf,
    mirror: Mirror,
    _lock: Option<Lock>,
}

impl<'a> Volumes<'a> {
    /// Begins a volume with the content of a directory, or with one file under its own name.
    ///
    /// # Errors
    /// A file system is mounted at the source or below it.
    pub fn draft(&self, source: &Path) -> Result<VolumeDraft<'a>> {
        let mounted = runtime::mount_below(source).map_err(Error::io("examine", source))?;
        if let Some(target) = mounted {
            return Err(Error::Invalid(format!(
                "{} is not copied, because a file system is mounted at {}; mount it by its absolute path, so that it stays where it is",
                source.display(),
                target.display()
            )));
        }
        let (directory, lock) = super::begin(&self.base.layout.volumes())?;
        let data = directory.join("_data");
        fs::create_dir(&data)
            .and_then(|()| fs::set_permissions(&data, fs::Permissions::from_mode(0o755)))
            .map_err(Error::io("make", &data))?;
        Ok(VolumeDraft {
            volumes: *self,
            directory,
            source: source.to_owned(),
            mirror: Mirror::new(data),
            _lock: lock,
        })
    }

    /// Makes the source of a [draft](Self::draft) equal to the volume that this has become, on the
    /// disk. Nothing may write to either.
    pub fn copy_back(&self, name: &str, source: &Path) -> Result<()> {
        let volume = self.get(name)?;
        let copy = || match single_file(source)? {
            Some(file) => copy_file(&volume.path.join(file), source),
            None => {
                // syncfs(2) reports the write errors that have occurred since its file was opened.
                let directory = File::open(source)?;
                Mirror::new(source.to_owned()).update(&volume.path, Pass::Last)?;
                Ok(syncfs(directory)?)
            }
        };
        copy().map_err(Error::io("copy a volume to", source))
    }

    /// Gives a volume a label, or another value for it.
    pub fn set_label(&self, name: &str, label: &str, value: &str) -> Result<()> {
        let volumes = self.base.layout.volumes();
        let _guard = Lock::wait(&volumes)?;
        let mut volume = self.get(name)?;
        volume.labels.insert(label.to_owned(), value.to_owned());
        let record = volumes.join(name).join("volume.json");
        json::write(&record, &volume, Durable::Yes)
    }
}

impl VolumeDraft<'_> {
    /// Copies what has changed, while the source may still be written to. That leaves less for
    /// [`publish`](Self::publish).
    pub fn catch_up(&mut self) -> Result<()> {
        self.copy(Pass::Early)
    }

    /// Makes the copy exact and durable, and gives it its name. Nothing may write to the source.
    ///
    /// # Errors
    /// A volume has that name, or the disk fails.
    pub fn publish(mut self, name: &str, labels: BTreeMap<String, String>) -> Result<()> {
        spec::mount::volume_name(name)
            .map_err(|why| Error::Invalid(format!("volume {name}: {why}")))?;
        self.copy(Pass::Last)?;
        let volume = Volume::new(name.to_owned(), Timestamp::now(), labels);
        json::write(&self.directory.join("volume.json"), &volume, Durable::Yes)?;
        let target = self.directory.with_file_name(name);
        fs::rename(&self.directory, &target).map_err(Error::io("make", &target))?;
        json::sync_parent(&target)?;
        events::record(self.volumes.base, Event::volume("create", name));
        Ok(())
    }

    fn copy(&mut self, pass: Pass) -> Result<()> {
        let data = self.directory.join("_data");
        let mut copy = || match single_file(&self.source)? {
            Some(file) => copy_file(&self.source, &data.join(file)),
            None => {
                let directory = File::open(&data)?;
                self.mirror.update(&self.source, pass)?;
                Ok(syncfs(directory)?)
            }
        };
        copy().map_err(Error::io("copy", &self.source))
    }
}

impl Drop for VolumeDraft<'_> {
    fn drop(&mut self) {
        // If this fails, the next sweep tries again.
        let _ = json::remove_tree(&self.directory);
    }
}

/// Returns the name of a source that is a file; `None` for a directory.
fn single_file(source: &Path) -> io::Result<Option<PathBuf>> {
    let status = source.symlink_metadata()?;
    match source.file_name() {
        _ if status.is_dir() => Ok(None),
        Some(name) if status.is_file() => Ok(Some(name.into())),
        _ => Err(io::Error::other("it is neither a directory nor a file")),
    }
}

/// Copies content, owner and mode, and syncs them. Containers may have replaced either file by a
/// link, so none is followed.
pub(super) fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let mut options = File::options();
    options.custom_flags(libc::O_NOFOLLOW);
    let mut original = options.clone().read(true).open(from)?;
    let mut copy = options.write(true).create(true).truncate(true).open(to)?;
    io::copy(&mut original, &mut copy)?;
    let status = original.metadata()?;
    fchown(&copy, Some(status.uid()), Some(status.gid()))?;
    copy.set_permissions(status.permissions())?;
    copy.sync_all()?;
    json::sync_parent(to).map_err(io::Error::other)
}
