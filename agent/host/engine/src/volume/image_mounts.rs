//! Mounts of the type `image`. Like a part of a volume, each is made before the container starts,
//! and reaches it as a descriptor, so the host never has it mounted.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use sys::root::{Links, Root};

use super::mounted::on_own_thread;
use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::Record;
use crate::rootfs::private_mounts::{attach, enter_new_namespace};

/// Mounts the image with this name and ID for a container, or only its `subpath`. The mount is
/// detached.
pub(crate) fn mount(
    base: &Base,
    record: &Record,
    name: &str,
    id: &str,
    subpath: Option<&Path>,
) -> Result<OwnedFd> {
    let whole = base.store()?.mount_image(&record.id, id)?;
    let Some(subpath) = subpath else {
        return Ok(whole);
    };

    on_own_thread(|| {
        let failed = || Error::io("mount a subpath of image", name);
        // Before Linux 6.15, only an attached mount can be cloned. Any directory would do.
        enter_new_namespace()
            .and_then(|_| attach(&whole, File::open(base.layout.container(&record.id))?))
            .map_err(failed())?;

        let part = match Root::new(&whole, Links::AsInContainer).open(subpath, OFlag::O_PATH) {
            Ok(part) => part,
            Err(Errno::ENOENT | Errno::ENOTDIR) => {
                return Err(Error::Invalid(format!(
                    "the subpath {subpath:?} does not exist in image {name}"
                )));
            }
            Err(errno) => return Err(failed()(errno.into())),
        };
        runtime::clone_mount(&part)
            .map_err(io::Error::other)
            .map_err(failed())
    })
}
