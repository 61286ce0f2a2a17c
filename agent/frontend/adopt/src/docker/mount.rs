//! Describes the mounts that were asked for, and those that a container has.

use std::path::Path;

use bollard_stubs::models::{MountPoint, MountVolumeOptions};
use serde::Deserialize;
use serde_json::Value;

/// Describes a mount that a container has, however it was asked for.
#[derive(Clone, Deserialize)]
#[serde(transparent)]
pub(crate) struct Mount {
    point: MountPoint,
}

impl Mount {
    /// Returns Docker's word for the type of the mount, such as `bind`.
    pub(crate) fn kind(&self) -> &str {
        self.point.typ.as_deref().unwrap_or_default()
    }

    pub(crate) fn is_bind(&self) -> bool {
        self.kind() == "bind"
    }

    pub(crate) fn is_volume(&self) -> bool {
        self.kind() == "volume"
    }

    pub(crate) fn is_tmpfs(&self) -> bool {
        self.kind() == "tmpfs"
    }

    /// Returns the name of the image, if it mounts one.
    pub(crate) fn image(&self) -> Option<&str> {
        self.point
            .name
            .as_deref()
            .filter(|_| self.kind() == "image")
    }

    pub(crate) fn is_writable(&self) -> bool {
        self.point.rw == Some(true)
    }

    /// Returns the name of the mounted volume. Other mounts have none.
    pub(crate) fn name(&self) -> Option<&str> {
        self.point.name.as_deref().filter(|_| self.is_volume())
    }

    /// Returns the mounted path of the host.
    pub(crate) fn source(&self) -> &str {
        self.point.source.as_deref().unwrap_or_default()
    }

    /// Returns the path in the container.
    pub(crate) fn target(&self) -> &Path {
        Path::new(self.point.destination.as_deref().unwrap_or_default())
    }

    pub(crate) fn propagation(&self) -> Option<&str> {
        self.point.propagation.as_deref()
    }
}

/// Describes a mount as it was asked for with `--mount`, for a container or a service.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct MountSpec {
    #[serde(rename = "Type")]
    kind: String,
    source: Option<String>,
    target: String,
    pub(crate) read_only: bool,
    /// These options are only passed on, so they stay as Docker has sent them.
    pub(crate) bind_options: Value,
    volume_options: MountVolumeOptions,
}

impl MountSpec {
    /// Returns the spec that mounts a named volume, without any options.
    pub(super) fn of_volume(name: &str, target: &Path, read_only: bool) -> MountSpec {
        MountSpec {
            kind: "volume".to_owned(),
            source: Some(name.to_owned()),
            target: target.display().to_string(),
            read_only,
            ..MountSpec::default()
        }
    }

    /// Returns whether the mount is a tmpfs or an image, and so has no data of the host.
    pub(crate) fn is_self_contained(&self) -> bool {
        self.kind == "tmpfs" || self.kind == "image"
    }

    /// Returns the path of the host or the name of the volume. An anonymous volume has neither.
    pub(crate) fn source(&self) -> Option<&str> {
        self.source.as_deref().filter(|source| !source.is_empty())
    }

    /// Returns whether the mount is at this path in the container. A final slash doesn't matter.
    pub(crate) fn is_at(&self, target: &Path) -> bool {
        Path::new(&self.target) == target
    }

    /// Returns the directory of the volume that is mounted instead of its root.
    pub(crate) fn subpath(&self) -> Option<&str> {
        self.volume_options.subpath.as_deref()
    }

    /// Returns the option `device` of the volume's driver.
    pub(crate) fn device(&self) -> Option<&str> {
        let driver = self.volume_options.driver_config.as_ref()?;
        driver.options.as_ref()?.get("device").map(String::as_str)
    }
}
