//! Snapshots: a container's root file system, with a writable layer on top of the image's layers.

use std::ffi::CString;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::thread;

use nix::sched::{CloneFlags, unshare};
use nix::sys::utsname::uname;
use sys::error::at;
use sys::mount::MountContext;

use crate::layer::{Change, Lower, Upper};
use crate::store::{Image, SnapshotRecord, StagingDir, Store, StoreError, StoreResult, to_json};

/// How many lower layers overlayfs supports (fs/overlayfs/params.h, `OVL_MAX_STACK`).
const MAX_LOWER: usize = 500;
/// Longest string parameter of `fsconfig(2)`, including the final zero.
const MAX_PARAMETER: usize = 256;
/// The empty directory of a snapshot that lies on top of each mounted image. An overlay without a
/// writable layer needs two others.
const COVER: &str = "cover";

/// The directories of an overlay mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The image's layers, topmost first.
    pub lower: Vec<PathBuf>,
    /// The writable layer.
    pub upper: PathBuf,
    /// The work directory of overlayfs.
    pub work: PathBuf,
}

impl Store {
    /// Creates the writable layer of a container.
    ///
    /// # Errors
    /// [`StoreError::Missing`] if a layer is missing, [`StoreError::TooManyLayers`], an existing
    /// snapshot for this container, or I/O errors. Then nothing is left.
    pub fn prepare(&self, container: &str, image: &Image) -> StoreResult<Snapshot> {
        self.prepare_with_mounts(container, image, &[])
    }

    /// Works like [`prepare`](Self::prepare), and keeps the `mounted` images as long as the
    /// snapshot, for [`mount_image`](Self::mount_image).
    ///
    /// # Errors
    /// As [`prepare`](Self::prepare).
    pub fn prepare_with_mounts(
        &self,
        container: &str,
        image: &Image,
        mounted: &[Image],
    ) -> StoreResult<Snapshot> {
        let target = self.active_path(container);
        if !is_file_name(container) {
            return Err(StoreError::malformed(
                "container id",
                format!("{container:?}"),
            ));
        }
        let record = SnapshotRecord {
            mounted: mounted.iter().map(record_of).collect(),
            ..record_of(image)
        };
        let (staging, Snapshot { lower, .. }) = self.stage_snapshot(&record.layers)?;
        if !mounted.is_empty() {
            let cover = staging.path().join(COVER);
            fs::create_dir(&cover).map_err(StoreError::io("create", &cover))?;
            open_to_all(&cover)?;
        }
        let path = staging.path().join("snapshot.json");
        fs::write(&path, to_json(&record)?).map_err(StoreError::io("write", &path))?;

        let _locked = self.lock()?;
        // Garbage collection may have removed them meanwhile.
        let mut layers = mounted
            .iter()
            .chain([image])
            .flat_map(|image| &image.layers);
        if let Some(missing) = layers.find(|layer| !self.has_layer(layer)) {
            return Err(StoreError::Missing {
                object: format!("layer {missing}"),
            });
        }
        if target.exists() {
            return Err(StoreError::io("create", &target)(io::Error::from(
                io::ErrorKind::AlreadyExists,
            )));
        }
        staging.publish(&target)?;
        Ok(Snapshot {
            lower,
            upper: target.join("upper"),
            work: target.join("work"),
        })
    }

    /// Makes a new snapshot survive a power failure.
    ///
    /// # Errors
    /// I/O errors.
    pub fn sync_snapshot(&self, container: &str) -> StoreResult<()> {
        let record = self.active_path(container).join("snapshot.json");
        // The record, its directory, and the directory of all snapshots.
        for path in record.ancestors().take(3) {
            let synced = File::open(path).and_then(|file| file.sync_all());
            synced.map_err(StoreError::io("sync", path))?;
        }
        Ok(())
    }

    /// The snapshot of a container, if there is one.
    ///
    /// # Errors
    /// A missing layer, a damaged record, or I/O errors.
    pub fn snapshot(&self, container: &str) -> StoreResult<Option<Snapshot>> {
        if !is_file_name(container) {
            return Ok(None);
        }
        let Some(record) = self.snapshot_record(container)? else {
            return Ok(None);
        };
        let directory = self.active_path(container);
        Ok(Some(Snapshot {
            lower: self.lower(&record.layers)?,
            upper: directory.join("upper"),
            work: directory.join("work"),
        }))
    }

    /// Mounts one of the images that the snapshot of a container keeps, by its ID. The mount is
    /// read-only, and [detached](Snapshot::mount_detached).
    ///
    /// # Errors
    /// [`StoreError::Missing`] if the snapshot doesn't have it, or I/O errors.
    pub fn mount_image(&self, container: &str, id: &str) -> StoreResult<OwnedFd> {
        let record = self.snapshot_record(container)?;
        let image = record
            .iter()
            .flat_map(|record| &record.mounted)
            .find(|mounted| mounted.image == id)
            .ok_or_else(|| StoreError::Missing {
                object: format!("image {id} of container {container}"),
            })?;

        let directory = self.active_path(container);
        let overlay = Snapshot {
            lower: self.lower(&image.layers)?,
            upper: directory.join(COVER),
            work: directory.join("work"),
        };
        overlay.mount_detached(true)
    }

    /// Deletes the writable layer of a container, if there is one.
    ///
    /// # Errors
    /// I/O errors. The rest is deleted when the store is opened next.
    pub fn remove_snapshot(&self, container: &str) -> StoreResult<()> {
        if !is_file_name(container) {
            return Ok(());
        }
        let trash = {
            let locked = self.lock()?;
            self.to_trash(&locked, &self.active_path(container))?
        };
        trash.map_or(Ok(()), |path| self.delete(&path))
    }

    /// Creates the directories of a snapshot on top of these layers in a staging directory.
    pub(crate) fn stage_snapshot(&self, chain: &[String]) -> StoreResult<(StagingDir, Snapshot)> {
        let lower = self.lower(chain)?;
        let staging = self.staging()?;
        let upper = staging.path().join("upper");
        let work = staging.path().join("work");
        let content = staging.path().join("fs");
        fs::rename(&content, &upper).map_err(StoreError::io("rename", &content))?;
        DirBuilder::new()
            .mode(0o755)
            .create(&work)
            .map_err(StoreError::io("create", &work))?;
        open_to_all(&upper)?;
        Ok((staging, Snapshot { lower, upper, work }))
    }

    /// The directories of the layers, topmost first, ending with the first that hides all layers
    /// below it.
    fn lower(&self, chain: &[String]) -> StoreResult<Vec<PathBuf>> {
        let mut lower = Vec::new();
        for id in chain.iter().rev() {
            let id = crate::store::parse_digest("snapshot", id)?;
            let meta = self.layer_meta(&id)?.ok_or_else(|| StoreError::Missing {
                object: format!("layer {id}"),
            })?;
            lower.push(self.layer_path(&id).join("fs"));
            if meta.opaque_root {
                break;
            }
        }
        if lower.len() > MAX_LOWER {
            return Err(StoreError::TooManyLayers {
                count: lower.len(),
                limit: MAX_LOWER,
            });
        }
        if lower.is_empty() {
            // Overlayfs needs at least one.
            lower.push(self.root().join("empty"));
        }
        Ok(lower)
    }
}

impl Snapshot {
    /// Options for every writable mount of a snapshot. Some kernels have other defaults, with which
    /// the writable layer would not hold all of its changes itself, and could not become a layer of
    /// an image.
    pub const OPTIONS: [(&str, &str); 3] = [
        ("index", "off"),
        ("metacopy", "off"),
        ("redirect_dir", "nofollow"),
    ];

    /// What the writable layer changes in the layers below, sorted by path. `exclude` is as in
    /// [`crate::LayerOptions`].
    ///
    /// # Errors
    /// I/O errors.
    pub fn changes(&self, exclude: &[PathBuf]) -> StoreResult<Vec<Change>> {
        self.open_upper(exclude)?.changes()
    }

    /// Bytes of the files in the writable layer.
    ///
    /// # Errors
    /// I/O errors.
    pub fn size(&self) -> StoreResult<u64> {
        let usage = sys::tree::usage(&self.upper);
        Ok(usage
            .map_err(StoreError::io("measure", &self.upper))?
            .content)
    }

    pub(crate) fn open_upper(&self, exclude: &[PathBuf]) -> StoreResult<Upper> {
        let root = File::open(&self.upper).map_err(StoreError::io("open", &self.upper))?;
        Upper::new(root.into(), Lower::open(&self.lower)?, exclude)
    }

    /// Mounts the overlay without attaching it to a directory. It is accessible through the
    /// descriptor, and is unmounted when that is closed.
    ///
    /// With `read_only`, the writable layer is not written to either, and a running container may
    /// use it.
    ///
    /// # Errors
    /// I/O errors. Needs CAP_SYS_ADMIN.
    pub fn mount_detached(&self, read_only: bool) -> StoreResult<OwnedFd> {
        self.mount_for(if read_only {
            Access::Read
        } else {
            Access::Write
        })
    }

    pub(crate) fn mount_for(&self, access: Access) -> StoreResult<OwnedFd> {
        self.mount(access, has_lowerdir_plus())
            .map_err(StoreError::io("mount overlay of", &self.upper))
    }

    pub(crate) fn mount(&self, access: Access, one_by_one: bool) -> io::Result<OwnedFd> {
        let read_only = access == Access::Read;
        // Uses descriptors instead of paths, which may be too long for a parameter or need
        // escaping.
        let open = |path: &Path| File::open(path).map_err(at(path));
        let mut lower = Vec::new();
        if read_only {
            lower.push(open(&self.upper)?);
        }
        for path in &self.lower {
            lower.push(open(path)?);
        }
        let writable = if read_only {
            None
        } else {
            Some((open(&self.upper)?, open(&self.work)?))
        };
        let assemble = |parameter| assemble(&lower, writable.as_ref(), access, parameter);
        if one_by_one {
            return assemble(LayerParameter::OneByOne);
        }
        // Uses a new thread, because that can have its own working directory.
        thread::scope(|scope| {
            let thread = scope.spawn(|| {
                unshare(CloneFlags::CLONE_FS)?;
                std::env::set_current_dir(DESCRIPTORS)?;
                assemble(LayerParameter::Numbered)
            });
            thread
                .join()
                .unwrap_or_else(|_| Err(io::Error::other("the thread that mounts ended early")))
        })
    }
}

/// The access that a mount allows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
    /// Writing without any sync, not even at the unmount. The snapshot can't be mounted again
    /// (overlayfs.rst, "Volatile mount").
    Volatile,
}

/// The directory whose entries are this process's descriptors.
const DESCRIPTORS: &str = "/proc/self/fd";

/// How the layers are passed to the kernel.
#[derive(Clone, Copy)]
enum LayerParameter {
    /// `lowerdir+`, from Linux 6.7 on.
    OneByOne,
    /// All layers in one parameter, `7:8:9`, relative to [`DESCRIPTORS`]: a parameter is short.
    Numbered,
}

/// Whether the kernel has `lowerdir+`. Just trying it would leave messages in the log of kernels
/// before 6.5.
fn has_lowerdir_plus() -> bool {
    let release = uname().ok();
    let release = release.as_ref().and_then(|name| name.release().to_str());
    let mut numbers = release
        .unwrap_or_default()
        .split(|letter: char| !letter.is_ascii_digit())
        .map_while(|number| number.parse::<u32>().ok());
    (numbers.next(), numbers.next()) >= (Some(6), Some(7))
}

fn assemble(
    lower: &[File],
    writable: Option<&(File, File)>,
    access: Access,
    parameter: LayerParameter,
) -> io::Result<OwnedFd> {
    let context = MountContext::open(c"overlay")?;
    if sys::user_namespace::is_inside() {
        context.flag(c"userxattr")?;
    }
    match parameter {
        LayerParameter::OneByOne => {
            for layer in lower {
                context.set(c"lowerdir+", &by_descriptor(layer)?)?;
            }
        }
        LayerParameter::Numbered => {
            let numbers: Vec<String> = lower
                .iter()
                .map(|layer| layer.as_raw_fd().to_string())
                .collect();
            let joined = numbers.join(":");
            if joined.len() >= MAX_PARAMETER {
                return Err(io::Error::new(
                    io::ErrorKind::Unsupported,
                    format!("{} layers need Linux 6.7 or newer", lower.len()),
                ));
            }
            context.set(c"lowerdir", &CString::new(joined)?)?;
        }
    }
    match writable {
        Some((upper, work)) => {
            context.set(c"upperdir", &by_descriptor(upper)?)?;
            context.set(c"workdir", &by_descriptor(work)?)?;
            for (key, value) in Snapshot::OPTIONS {
                context.set(&CString::new(key)?, &CString::new(value)?)?;
            }
        }
        None => context.flag(c"ro")?,
    }
    if access == Access::Volatile {
        context.flag(c"volatile")?;
    }
    context.mount(access == Access::Read)
}

fn by_descriptor(file: &File) -> io::Result<CString> {
    Ok(CString::new(format!("/proc/self/fd/{}", file.as_raw_fd()))?)
}

fn record_of(image: &Image) -> SnapshotRecord {
    SnapshotRecord {
        image: image.id.to_string(),
        manifest: image.manifest.to_string(),
        layers: image.layers.iter().map(ToString::to_string).collect(),
        mounted: Vec::new(),
    }
}

/// Sets the mode of the topmost directory of an overlay, whatever the umask is. Overlayfs shows its
/// attributes as those of `/`, so no layer decides about them: `tar -C $(mktemp -d) -c .` makes a
/// layer whose root only its owner may enter.
fn open_to_all(top: &Path) -> StoreResult<()> {
    fs::set_permissions(top, Permissions::from_mode(0o755))
        .map_err(StoreError::io("set mode of", top))
}

/// Whether it can be a file name below `active/`.
fn is_file_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && !Path::new(name).as_os_str().as_bytes().contains(&b'/')
}
