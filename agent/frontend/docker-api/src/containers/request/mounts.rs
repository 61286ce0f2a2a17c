//! The four ways to ask for a mount: `Binds`, `Mounts`, `Tmpfs` and `Volumes`.

use std::collections::BTreeMap;
use std::path::Path;

use spec::mount::{MountKeys, MountKind, MountSpec};
use spec::size::ByteSize;

use crate::error::Result;
use crate::fields::Fields;

const NO_PLUGINS: &str =
    "there are no volume plugins; the driver local can mount NFS and other file systems";

pub(super) fn read(body: &mut Fields, host: &mut Fields) -> Result<Vec<MountSpec>> {
    host.only("VolumeDriver", &["local"], NO_PLUGINS)?;
    let mut mounts = Vec::new();
    for text in host.get::<Vec<String>>("Binds")? {
        if text.starts_with('.') {
            return Err(host.invalid("Binds", format!("{text:?} is not an absolute path")));
        }
        mounts.push(MountSpec::parse_volume(&text, Path::new("/"))?);
    }
    for fields in host.objects("Mounts")? {
        let checked = keys(fields)?.check();
        mounts.push(checked.map_err(|why| host.invalid("Mounts", why))?);
    }
    for (target, options) in host.get::<BTreeMap<String, String>>("Tmpfs")? {
        mounts.push(MountSpec::parse_tmpfs(&format!("{target}:{options}"))?);
    }
    // Many clients repeat the targets of `Binds` here.
    for target in body.keys("Volumes")? {
        let anonymous = MountSpec::parse_volume(&target, Path::new("/"))?;
        if mounts.iter().all(|mount| mount.target != anonymous.target) {
            mounts.push(anonymous);
        }
    }
    Ok(mounts)
}

fn keys(mut mount: Fields) -> Result<MountKeys> {
    let kind = match mount.get::<String>("Type")?.as_str() {
        "bind" => MountKind::Bind,
        "volume" => MountKind::Volume,
        "tmpfs" => MountKind::Tmpfs,
        "image" => MountKind::Image,
        other => {
            let why = format!("{other:?} is not supported: use bind, volume, tmpfs or image");
            return Err(mount.invalid("Type", why));
        }
    };
    let mut bind = mount.object("BindOptions")?;
    let mut volume = mount.object("VolumeOptions")?;
    let mut driver = volume.object("DriverConfig")?;
    let mut tmpfs = mount.object("TmpfsOptions")?;
    let mut image = mount.object("ImageOptions")?;
    let recursion = ["ReadOnlyNonRecursive", "ReadOnlyForceRecursive"];
    bind.refuse(
        &recursion,
        "the mounts below a read-only one are read-only if the kernel can do that",
    )?;
    driver.only("Name", &["local"], NO_PLUGINS)?;
    let tmpfs_options: Vec<Vec<String>> = tmpfs.get("Options")?;
    Ok(MountKeys {
        kind,
        source: mount.nonzero("Source")?,
        target: mount.get("Target")?,
        read_only: mount.get("ReadOnly")?,
        propagation: bind.nonzero("Propagation")?,
        not_recursive: bind.get("NonRecursive")?,
        create: bind.get("CreateMountpoint")?,
        nocopy: volume.get("NoCopy")?,
        subpath: volume.nonzero("Subpath")?,
        image_subpath: image.nonzero("Subpath")?,
        labels: volume.get("Labels")?,
        options: driver.get("Options")?,
        size: tmpfs.nonzero("SizeBytes")?.map(ByteSize),
        mode: tmpfs.nonzero("Mode")?,
        tmpfs_options: tmpfs_options.iter().map(|pair| pair.join("=")).collect(),
    })
}
