//! Where a container finds a secret or a config, and who may read it.

use std::fmt;
use std::path::{Component, Path, PathBuf};

use spec::mount::{MountSource, MountSpec};

use super::FileReference;

/// A secret or config that can't be mounted. Each case begins with its kind and name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FileError {
    /// The target is not a plain path.
    #[error("{0} {1}: the target {2} is not the path of a file")]
    Target(FileKind, String, String),
    /// The owner or the group is given by name.
    #[error("{0} {1}: the {2} `{3}` must be a number from 0 to 2147483647")]
    NotNumeric(FileKind, String, String, String),
}

/// A secret or a config.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// Its target is relative to /run/secrets.
    Secret,
    /// Its target is relative to /.
    Config,
}

impl fmt::Display for FileKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FileKind::Secret => "secret",
            FileKind::Config => "config",
        })
    }
}

/// A [`FileReference`] with its defaults filled in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MountedFile {
    /// Its absolute path in the container.
    pub target: PathBuf,
    /// The ID of the user who owns the file.
    pub uid: u32,
    /// The ID of the file's group.
    pub gid: u32,
    /// The permission bits of the file.
    pub mode: u32,
}

impl MountedFile {
    /// The read-only mount of a file of the host on `target`.
    pub fn mount(source: PathBuf, target: PathBuf) -> MountSpec {
        MountSpec {
            source: MountSource::Bind {
                source,
                create: false,
                recursive: false,
            },
            target,
            read_only: true,
            propagation: None,
            subpath: None,
        }
    }
}

impl FileReference {
    /// Whether it asks for an owner, a group or a mode.
    pub fn sets_access(&self) -> bool {
        !self.uid.is_empty() || !self.gid.is_empty() || self.mode.is_some()
    }

    /// Fills in the defaults. Fails if the target is not the path of a file, or the owner or group
    /// is not a number.
    pub fn mounted(&self, kind: FileKind) -> Result<MountedFile, FileError> {
        let name = &self.source;
        let wanted = match self.target.as_str() {
            "" => name,
            target => target,
        };
        let below = match kind {
            FileKind::Secret => "/run/secrets",
            FileKind::Config => "/",
        };
        let target = Path::new(below).join(wanted);
        let plain = target
            .components()
            .all(|part| matches!(part, Component::RootDir | Component::Normal(_)));
        if !plain || wanted.ends_with('/') {
            return Err(FileError::Target(kind, name.clone(), wanted.to_owned()));
        }
        let number = |role: &str, text: &str| match text {
            "" => Ok(0),
            _ => spec::user::numeric_id(text).ok().flatten().ok_or_else(|| {
                FileError::NotNumeric(kind, name.clone(), role.to_owned(), text.to_owned())
            }),
        };
        Ok(MountedFile {
            target,
            uid: number("owner", &self.uid)?,
            gid: number("group", &self.gid)?,
            mode: self.mode.unwrap_or(0o444) & 0o7777,
        })
    }
}
