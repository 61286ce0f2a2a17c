//! Mounts: `-v`, `--mount`, `--tmpfs`, `--volumes-from`.

pub mod change;
mod tmpfs;

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ParseError;
use crate::fields::{FieldError, fields, flag, needed, pair};
use crate::mode::file_mode;
use crate::size::ByteSize;
use crate::volume::{VolumeOptions, VolumeSpec};

/// What is wrong with a mount.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MountError {
    /// An unknown propagation, and the known ones.
    #[error("the propagation {0:?} is not one of {1}")]
    Propagation(String, String),
    /// These keys belong to another type of mount.
    #[error("{0} can't be used with this type of mount")]
    OtherType(&'static str),
    /// A bind mount or the mount of an image has no source.
    #[error("source= is missing")]
    NoSource,
    /// The source of a bind mount is a relative path.
    #[error("the source {0:?} of a bind mount is not an absolute path")]
    RelativeSource(String),
    /// There is no target.
    #[error("target= is missing")]
    NoTarget,
    /// The target is a relative path.
    #[error("the target {0:?} is not an absolute path")]
    RelativeTarget(String),
    /// The target is `/`.
    #[error("nothing can be mounted on / of the container; choose a directory")]
    RootTarget,
    /// The type is unknown.
    #[error("the type {0:?} is not bind, volume, tmpfs or image")]
    UnknownType(String),
    /// The driver is not `local`.
    #[error("volume driver {0:?} is not supported; use local")]
    UnknownDriver(String),
    /// A key of `--mount` is unknown.
    #[error("the key {0:?} is unknown")]
    UnknownKey(String),
    /// The name of the volume is invalid.
    #[error(
        "{0:?} is not a valid volume name: use letters, digits and _ . -, and begin with a letter or a digit; for a directory of the host, use an absolute path"
    )]
    VolumeName(String),
    /// The subpath is absolute, or has `..`.
    #[error("the subpath {0:?} must be a relative path within the volume or image")]
    Subpath(PathBuf),
    /// An anonymous volume has a subpath.
    #[error("a subpath needs a named volume, because an anonymous one is empty")]
    AnonymousSubpath,
    /// An option of a tmpfs is unknown.
    #[error("the option {0:?} is unknown")]
    TmpfsOption(String),
    /// The options of the volume are invalid.
    #[error(transparent)]
    Options(#[from] crate::volume::OptionsError),
    /// A field is malformed.
    #[error(transparent)]
    Field(#[from] FieldError),
    /// A value can't be read.
    #[error(transparent)]
    Value(#[from] ParseError),
}

/// A mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountSpec {
    /// The source that is mounted.
    pub source: MountSource,
    /// Where, in the container; absolute and without `..`.
    pub target: PathBuf,
    /// Whether the mount is read-only.
    #[serde(default)]
    pub read_only: bool,
    /// `rprivate`, `rshared`, `rslave` or the three without `r`; `None` is `rprivate`.
    #[serde(default)]
    pub propagation: Option<String>,
    /// The file or directory in a volume or an image that is mounted; `None` for all of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subpath: Option<PathBuf>,
}

/// The source of a mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MountSource {
    /// A file or directory of the host.
    Bind {
        /// The absolute path on the host.
        source: PathBuf,
        /// Whether a missing path is created as an empty directory: yes with `-v`, no with
        /// `--mount`.
        create: bool,
        /// Whether mounts below it are included.
        recursive: bool,
    },
    /// A volume, created if it does not exist.
    Volume {
        /// `None` is an anonymous one.
        name: Option<String>,
        /// Don't copy the image's files into an empty volume.
        nocopy: bool,
        /// How it is made.
        #[serde(default, skip_serializing_if = "VolumeSpec::is_plain")]
        made: VolumeSpec,
    },
    /// A file system in memory.
    Tmpfs {
        /// The size of the file system; `None` is unlimited.
        size: Option<ByteSize>,
        /// The mode of the file system's root; `None` is 1777.
        mode: Option<u32>,
        /// Further options of the mount, such as `noexec` or `uid=1000`.
        options: Vec<String>,
    },
    /// The files of an image, which are always read-only.
    Image {
        /// The name or ID of the image.
        name: String,
        /// The ID of the image, if the caller has chosen one, whatever the name means by now.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        id: Option<String>,
    },
}

const VOLUME_EXAMPLE: &str = "data:/var/lib/data, /host/dir:/dir:ro or /dir";
const MOUNT_EXAMPLE: &str = "type=bind,source=/host/dir,target=/dir,readonly";
const TMPFS_EXAMPLE: &str = "/run:size=64m,mode=1777,noexec";
const PROPAGATIONS: [&str; 6] = [
    "private", "rprivate", "shared", "rshared", "slave", "rslave",
];

impl MountSpec {
    /// Parses `-v`: `[SOURCE:]TARGET[:OPTIONS]`. A source that begins with a slash is a path, and
    /// so is one that begins with `./` or `../`, relative to `current_dir`. Other sources are names
    /// of volumes. `.` and `~` are refused, as in Docker.
    pub fn parse_volume(text: &str, current_dir: &Path) -> Result<MountSpec, ParseError> {
        let fail = |why: String| ParseError::new("volume", text, why, VOLUME_EXAMPLE);
        let parts: Vec<&str> = text.split(':').collect();
        let (source, target, options) = match parts.as_slice() {
            [target] => (None, *target, ""),
            [source, target] if target.starts_with('/') => (Some(*source), *target, ""),
            [target, options] if target.starts_with('/') => (None, *target, *options),
            [source, target, options] => (Some(*source), *target, *options),
            _ => return Err(fail("it is not SOURCE:TARGET:OPTIONS".to_owned())),
        };

        let target = absolute(target).map_err(|why| fail(why.into()))?;
        let mut spec = MountSpec {
            source: match source {
                None => MountSource::Volume {
                    name: None,
                    nocopy: false,
                    made: VolumeSpec::default(),
                },
                Some("") => return Err(fail("the source is empty".to_owned())),
                Some(path) if path.starts_with('/') || path.starts_with('.') => MountSource::Bind {
                    source: normal(&current_dir.join(path)),
                    create: true,
                    recursive: true,
                },
                Some(name) => MountSource::Volume {
                    name: Some(volume_name(name).map_err(|why| fail(why.into()))?),
                    nocopy: false,
                    made: VolumeSpec::default(),
                },
            },
            target,
            read_only: false,
            propagation: None,
            subpath: None,
        };

        for option in options.split(',').filter(|option| !option.is_empty()) {
            match (option, &mut spec.source) {
                ("rw", _) => spec.read_only = false,
                ("ro", _) => spec.read_only = true,
                // SELinux labels and hints for Docker Desktop are ignored.
                ("z" | "Z" | "consistent" | "cached" | "delegated", _) => {}
                ("nocopy", MountSource::Volume { nocopy, .. }) => *nocopy = true,
                (flag, MountSource::Bind { .. }) if PROPAGATIONS.contains(&flag) => {
                    spec.propagation = Some(flag.to_owned());
                }
                _ => {
                    return Err(fail(format!(
                        "the option {option:?} is unknown, or can't be used with this mount"
                    )));
                }
            }
        }
        Ok(spec)
    }

    /// Parses `--mount`: comma-separated `KEY=VALUE`. An option that contains a comma is enclosed
    /// in double quotes. A relative source is resolved against `current_dir`, which services don't
    /// have.
    pub fn parse_mount(text: &str, current_dir: Option<&Path>) -> Result<MountSpec, ParseError> {
        read(text, current_dir)
            .and_then(MountKeys::check)
            .map_err(|why| ParseError::new("mount", text, why, MOUNT_EXAMPLE))
    }

    /// Mounts only a part of the volume or image.
    pub fn with_subpath(mut self, subpath: PathBuf) -> Result<MountSpec, MountError> {
        let leaves = subpath.is_absolute() || subpath.iter().any(|part| part == "..");
        match self.source {
            MountSource::Volume { name: None, .. } => return Err(MountError::AnonymousSubpath),
            MountSource::Bind { .. } | MountSource::Tmpfs { .. } => {
                return Err(MountError::OtherType("a subpath"));
            }
            _ if leaves => return Err(MountError::Subpath(subpath)),
            MountSource::Volume { .. } | MountSource::Image { .. } => self.subpath = Some(subpath),
        }
        Ok(self)
    }

    /// Returns the ID or else the name of the image, if it mounts one.
    pub fn image(&self) -> Option<&str> {
        match &self.source {
            MountSource::Image { name, id } => Some(id.as_ref().unwrap_or(name)),
            _ => None,
        }
    }

    /// Reads `--tmpfs`: `TARGET[:OPTIONS]`.
    pub fn parse_tmpfs(text: &str) -> Result<MountSpec, ParseError> {
        let fail = |why: MountError| ParseError::new("tmpfs", text, why, TMPFS_EXAMPLE);
        let (target, given) = text.split_once(':').unwrap_or((text, ""));

        let mut size = None;
        let mut mode = None;
        let mut options = Vec::new();
        let mut read_only = false;
        for option in given.split(',').filter(|option| !option.is_empty()) {
            match option.split_once('=') {
                Some(("size", value)) if !value.ends_with('%') => {
                    size = Some(value.parse::<ByteSize>()?)
                }
                Some(("mode", value)) => mode = Some(file_mode(value)?),
                None if option == "ro" => read_only = true,
                None if option == "rw" => read_only = false,
                _ => options.push(tmpfs::option(option).map_err(fail)?),
            }
        }

        Ok(MountSpec {
            source: MountSource::Tmpfs {
                size,
                mode,
                options,
            },
            target: absolute(target).map_err(fail)?,
            read_only,
            propagation: None,
            subpath: None,
        })
    }
}

/// The options of a mount, before it is checked whether they fit its type: see
/// [`MountKeys::check`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MountKeys {
    /// The type of the mount.
    pub kind: MountKind,
    /// A path of the host, or the name of a volume or an image.
    pub source: Option<String>,
    /// Where, in the container.
    pub target: String,
    /// Nothing may be written through it.
    pub read_only: bool,
    /// The propagation of a bind mount, as in [`MountSpec::propagation`].
    pub propagation: Option<String>,
    /// Whether a bind mount leaves out the mounts below it.
    pub not_recursive: bool,
    /// Whether the missing source of a bind mount is created as an empty directory.
    pub create: bool,
    /// Whether a volume is not filled with the image's files.
    pub nocopy: bool,
    /// The part of a volume that is mounted, as in [`MountSpec::subpath`].
    pub subpath: Option<PathBuf>,
    /// The part of an image that is mounted.
    pub image_subpath: Option<PathBuf>,
    /// The labels of a new volume.
    pub labels: BTreeMap<String, String>,
    /// The driver options of a new volume.
    pub options: BTreeMap<String, String>,
    /// The size of a tmpfs.
    pub size: Option<ByteSize>,
    /// The mode of a tmpfs.
    pub mode: Option<u32>,
    /// The other options of a tmpfs.
    pub tmpfs_options: Vec<String>,
}

/// The type of a mount.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MountKind {
    /// A file or directory of the host.
    Bind,
    /// A volume.
    #[default]
    Volume,
    /// A file system in memory.
    Tmpfs,
    /// The files of an image.
    Image,
}

impl MountKeys {
    /// Converts the options to a mount, or says which ones conflict. The name of a volume may
    /// contain placeholders, such as `{{.Task.Slot}}`.
    pub fn check(self) -> Result<MountSpec, MountError> {
        let target = absolute(&self.target)?;
        if let Some(wrong) = &self.propagation
            && !PROPAGATIONS.contains(&wrong.as_str())
        {
            return Err(MountError::Propagation(
                wrong.clone(),
                PROPAGATIONS.join(", "),
            ));
        }

        let kind = self.kind;
        let of_bind = self.propagation.is_some() || self.not_recursive || self.create;
        let of_volume = self.nocopy || !self.labels.is_empty() || !self.options.is_empty();
        let of_tmpfs = self.size.is_some() || self.mode.is_some() || !self.tmpfs_options.is_empty();
        let has_source = self.source.is_some();
        let alien = [
            (of_bind && kind != MountKind::Bind, "bind-*"),
            (of_volume && kind != MountKind::Volume, "volume-*"),
            (of_tmpfs && kind != MountKind::Tmpfs, "tmpfs-*"),
            (
                self.subpath.is_some() && kind == MountKind::Image,
                "volume-*",
            ),
            (
                self.image_subpath.is_some() && kind != MountKind::Image,
                "image-*",
            ),
            (has_source && kind == MountKind::Tmpfs, "source"),
        ];
        if let Some((_, keys)) = alien.iter().find(|(alien, _)| *alien) {
            return Err(MountError::OtherType(keys));
        }

        let source = match (kind, self.source) {
            (MountKind::Bind | MountKind::Image, None) => return Err(MountError::NoSource),
            (MountKind::Image, Some(name)) => MountSource::Image { name, id: None },
            (MountKind::Bind, Some(path)) if path.starts_with('/') => MountSource::Bind {
                source: normal(Path::new(&path)),
                create: self.create,
                recursive: !self.not_recursive,
            },
            (MountKind::Bind, Some(path)) => {
                return Err(MountError::RelativeSource(path));
            }
            (MountKind::Volume, name) => {
                if let Some(name) = &name {
                    volume_name(&without_placeholders(name))?;
                }
                MountSource::Volume {
                    name,
                    nocopy: self.nocopy,
                    made: VolumeSpec {
                        labels: self.labels,
                        options: VolumeOptions::new(self.options)?,
                    },
                }
            }
            (MountKind::Tmpfs, _) => MountSource::Tmpfs {
                size: self.size,
                mode: self.mode,
                options: self
                    .tmpfs_options
                    .iter()
                    .map(|option| tmpfs::option(option))
                    .collect::<Result<_, _>>()?,
            },
        };

        let mount = MountSpec {
            source,
            target,
            read_only: self.read_only || kind == MountKind::Image,
            propagation: self.propagation,
            subpath: None,
        };
        match self.subpath.or(self.image_subpath) {
            Some(subpath) => mount.with_subpath(subpath),
            None => Ok(mount),
        }
    }
}

fn read(text: &str, current_dir: Option<&Path>) -> Result<MountKeys, MountError> {
    let mut keys = MountKeys::default();
    for (key, value) in fields(text)? {
        match key.as_str() {
            "type" => {
                keys.kind = match needed(&key, value)?.as_str() {
                    "bind" => MountKind::Bind,
                    "volume" => MountKind::Volume,
                    "tmpfs" => MountKind::Tmpfs,
                    "image" => MountKind::Image,
                    kind => {
                        return Err(MountError::UnknownType(kind.to_owned()));
                    }
                }
            }
            "source" | "src" => keys.source = value.filter(|value| !value.is_empty()),
            "target" | "destination" | "dst" => keys.target = needed(&key, value)?,
            "readonly" | "ro" => keys.read_only = flag(&key, value.as_deref())?,
            "bind-propagation" => keys.propagation = Some(needed(&key, value)?),
            "bind-nonrecursive" => keys.not_recursive = flag(&key, value.as_deref())?,
            "volume-nocopy" => keys.nocopy = flag(&key, value.as_deref())?,
            "volume-subpath" => keys.subpath = Some(needed(&key, value)?.into()),
            "volume-label" => keys.labels.extend([pair(&needed(&key, value)?)?]),
            "volume-opt" => keys.options.extend([pair(&needed(&key, value)?)?]),
            "volume-driver" => match needed(&key, value)?.as_str() {
                "local" => {}
                driver => {
                    return Err(MountError::UnknownDriver(driver.to_owned()));
                }
            },
            "image-subpath" => keys.image_subpath = Some(needed(&key, value)?.into()),
            "tmpfs-size" => keys.size = Some(needed(&key, value)?.parse::<ByteSize>()?),
            "tmpfs-mode" => keys.mode = Some(file_mode(&needed(&key, value)?)?),
            // Only used by Docker Desktop.
            "consistency" => {}
            _ => return Err(MountError::UnknownKey(key)),
        }
    }

    if keys.target.is_empty() {
        return Err(MountError::NoTarget);
    }
    if let (MountKind::Bind, Some(source), Some(directory)) =
        (keys.kind, &mut keys.source, current_dir)
        && source.starts_with('.')
    {
        *source = directory.join(&*source).display().to_string();
    }
    Ok(keys)
}

/// The value of `--volumes-from`: `CONTAINER[:ro|rw]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumesFrom {
    /// The name or ID of the container.
    pub container: String,
    /// Whether `ro` or `rw` was written. As in Docker, `rw` makes no read-only mount writable.
    pub read_only: Option<bool>,
}

impl FromStr for VolumesFrom {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (container, read_only) = match text.split_once(':') {
            None => (text, None),
            Some((container, "ro")) => (container, Some(true)),
            Some((container, "rw" | "z" | "Z")) => (container, Some(false)),
            Some(_) => ("", None),
        };
        match container {
            "" => Err(ParseError::new(
                "container",
                text,
                "it is not NAME, NAME:ro or NAME:rw",
                "db:ro",
            )),
            _ => Ok(VolumesFrom {
                container: container.to_owned(),
                read_only,
            }),
        }
    }
}

/// Checks a volume's name: letters, digits, `_`, `.` and `-`, beginning with a letter or digit.
pub fn volume_name(name: &str) -> Result<String, MountError> {
    let valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.len() <= 200
        && name
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"_.-".contains(&b));
    if valid {
        Ok(name.to_owned())
    } else {
        Err(MountError::VolumeName(name.to_owned()))
    }
}

fn absolute(target: &str) -> Result<PathBuf, MountError> {
    if !target.starts_with('/') {
        return Err(MountError::RelativeTarget(target.to_owned()));
    }
    let path = normal(Path::new(target));
    if path == Path::new("/") {
        Err(MountError::RootTarget)
    } else {
        Ok(path)
    }
}

/// Whether every host has this path for itself, so that mounting it leaves no data behind.
pub fn is_system_path(path: &Path) -> bool {
    const SYSTEM_PATHS: [&str; 8] = [
        "/dev",
        "/etc/localtime",
        "/etc/timezone",
        "/lib/modules",
        "/proc",
        "/run",
        "/sys",
        "/var/run",
    ];
    path == Path::new("/")
        || path
            .extension()
            .is_some_and(|extension| extension == "sock")
        || SYSTEM_PATHS.iter().any(|system| path.starts_with(system))
}

/// Removes `.`, `..` and doubled slashes, without looking at the file system.
pub fn normal(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => {
                result.pop();
            }
            other => result.push(other),
        }
    }
    result
}

/// Replaces each placeholder, such as `{{.Task.Slot}}`, by a letter, to check the rest of the text.
pub(crate) fn without_placeholders(text: &str) -> String {
    let mut plain = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{")
        && let Some((_, after)) = after.split_once("}}")
    {
        plain += before;
        plain.push('x');
        rest = after;
    }
    plain + rest
}

#[cfg(test)]
mod tests;
