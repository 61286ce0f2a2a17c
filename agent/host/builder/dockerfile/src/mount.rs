//! `RUN --mount`.

use serde::Serialize;
use spec::fields::{fields, flag, needed};
use spec::size::ByteSize;

use crate::expand::Scope;
use crate::mistake::InstructionError;
use crate::{chmod, path};

/// Something that is mounted while one command runs. It doesn't become part of the image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Mount {
    /// The type and source of the mount.
    pub kind: MountKind,
    /// An absolute path; `None` for a secret that is only a variable.
    pub target: Option<String>,
    /// The command can't write to it.
    pub read_only: bool,
}

/// The type and source of the mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum MountKind {
    /// Files of the mount's input. Changes to them are discarded.
    Bind {
        /// The path in the input.
        source: String,
    },
    /// A directory that is kept between builds.
    Cache {
        /// Mounts with the same ID share the directory.
        id: String,
        /// How concurrent commands share the cache.
        sharing: CacheSharing,
        /// The path in the mount's input, if it has one, that a new directory is filled from.
        source: String,
        /// The owner and mode of a new cache directory.
        permissions: Permissions,
    },
    /// A file system in memory.
    Tmpfs {
        /// `None` is the kernel's default.
        size: Option<ByteSize>,
    },
    /// A secret of `--secret`.
    Secret {
        /// The ID in `--secret`.
        id: String,
        /// The variable that receives it.
        env: Option<String>,
        /// Whether the step fails without the secret.
        required: bool,
        /// The owner and mode of the secret's file.
        permissions: Permissions,
    },
    /// The socket of an SSH agent of `--ssh`.
    Ssh {
        /// The ID in `--ssh`.
        id: String,
        /// Whether the step fails without the agent.
        required: bool,
        /// The owner and mode of the socket.
        permissions: Permissions,
    },
}

/// How commands share a cache directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum CacheSharing {
    /// Commands use the directory at the same time.
    Shared,
    /// A command waits until no other uses the directory.
    Locked,
    /// The second one gets another directory.
    Private,
}

/// The owner and mode of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Permissions {
    /// The owner.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// The permission bits, such as `0o400`.
    pub mode: u32,
}

/// Parses the value of the instruction's `index`th `--mount`. Also returns its `from`, which is not
/// expanded.
pub(crate) fn parse(
    text: &str,
    index: usize,
    scope: Scope<'_>,
    workdir: &str,
) -> Result<(Mount, Option<String>), InstructionError> {
    let mut options = Options {
        fields: fields(text)?,
        scope,
    };
    let kind_name = options.text(&["type"])?;
    let kind_name = kind_name.as_deref().unwrap_or("bind");
    let mut target = options.text(&["target", "dst", "destination"])?;
    let source = options.text(&["source", "src"])?;
    let kind = match kind_name {
        "bind" => MountKind::Bind {
            source: source.unwrap_or_default(),
        },
        "cache" => MountKind::Cache {
            id: match options.text(&["id"])? {
                Some(id) => id,
                None => path::absolute("/", target.as_deref().unwrap_or_default()),
            },
            sharing: sharing(options.text(&["sharing"])?.as_deref())?,
            source: source.unwrap_or_default(),
            permissions: options.permissions(0o755)?,
        },
        "tmpfs" => MountKind::Tmpfs {
            size: options
                .text(&["size"])?
                .map(|size| size.parse())
                .transpose()?,
        },
        "secret" => options.secret(source, &mut target)?,
        "ssh" => {
            target.get_or_insert(format!("/run/buildkit/ssh_agent.{index}"));
            MountKind::Ssh {
                id: options.text(&["id"])?.unwrap_or("default".to_owned()),
                required: options.switch(&["required"])?.unwrap_or(false),
                permissions: options.permissions(0o600)?,
            }
        }
        other => {
            return Err(InstructionError::MountType {
                kind: other.to_owned(),
            });
        }
    };
    let from = match kind_name {
        "bind" | "cache" => options.take(&["from"]).flatten(),
        _ => None,
    };
    let writable = options.switch(&["rw", "readwrite"])?;
    let read_only = options.switch(&["ro", "readonly"])?;
    let read_only = read_only.or(writable.map(|writable| !writable));
    if let Some((key, _)) = options.fields.first() {
        return Err(InstructionError::MountOption {
            kind: kind_name.to_owned(),
            key: key.to_owned(),
        });
    }
    let target = target.map(|target| path::absolute(workdir, &target));
    match target.as_deref() {
        None if kind_name != "secret" => Err(InstructionError::NoMountTarget),
        Some("/") => Err(InstructionError::MountOnRoot),
        _ => {
            let read_only = read_only.unwrap_or(matches!(kind_name, "bind" | "secret"));
            let mount = Mount {
                kind,
                target,
                read_only,
            };
            Ok((mount, from))
        }
    }
}

fn sharing(text: Option<&str>) -> Result<CacheSharing, InstructionError> {
    match text {
        None | Some("shared") => Ok(CacheSharing::Shared),
        Some("locked") => Ok(CacheSharing::Locked),
        Some("private") => Ok(CacheSharing::Private),
        Some(other) => Err(InstructionError::CacheSharing {
            value: other.to_owned(),
        }),
    }
}

/// The options that have not been read yet.
struct Options<'a> {
    fields: Vec<(String, Option<String>)>,
    scope: Scope<'a>,
}

impl Options<'_> {
    /// Removes an option that has one of these names, and returns its last value.
    fn take(&mut self, names: &[&str]) -> Option<Option<String>> {
        let is_named = |field: &mut (String, _)| names.contains(&field.0.as_str());
        let last = self.fields.extract_if(.., is_named).last();
        last.map(|(_, value)| value)
    }

    fn text(&mut self, names: &[&str]) -> Result<Option<String>, InstructionError> {
        let value = self.take(names).map(|value| needed(names[0], value));
        self.scope.optional(value.transpose()?.as_deref())
    }

    fn switch(&mut self, names: &[&str]) -> Result<Option<bool>, InstructionError> {
        let Some(value) = self.take(names) else {
            return Ok(None);
        };
        let value = self.scope.optional(value.as_deref())?;
        Ok(Some(flag(names[0], value.as_deref())?))
    }

    fn permissions(&mut self, default_mode: u32) -> Result<Permissions, InstructionError> {
        let mut id = |name: &str| match self.text(&[name])? {
            Some(text) => spec::user::numeric_id(&text).ok().flatten().ok_or_else(|| {
                InstructionError::MountOwner {
                    name: name.to_owned(),
                    text,
                }
            }),
            None => Ok(0),
        };
        let uid = id("uid")?;
        let gid = id("gid")?;
        let mode = match self.text(&["mode"])? {
            Some(text) => chmod::octal(&text).ok_or(InstructionError::MountMode { text })?,
            None => default_mode,
        };
        Ok(Permissions { uid, gid, mode })
    }

    /// The ID and the target are derived from each other.
    fn secret(
        &mut self,
        source: Option<String>,
        target: &mut Option<String>,
    ) -> Result<MountKind, InstructionError> {
        let base_name = |path: &str| path.rsplit('/').next().unwrap_or(path).to_owned();
        let id = self.text(&["id"])?.or(source);
        let id = id
            .or_else(|| target.as_deref().map(base_name))
            .ok_or(InstructionError::UnnamedSecret)?;
        let env = self.text(&["env"])?;
        if env.is_none() {
            target.get_or_insert(format!("/run/secrets/{}", base_name(&id)));
        }
        Ok(MountKind::Secret {
            id,
            env,
            required: self.switch(&["required"])?.unwrap_or(false),
            permissions: self.permissions(0o400)?,
        })
    }
}
