//! Changes the attributes of whole trees of mounts, also on kernels that can't do that at once.

use std::os::fd::{AsFd, OwnedFd};

use nix::errno::Errno;

use crate::error::{Error, Result};
use crate::mountinfo;
use crate::safefs::{self, Root};
use crate::sys::mount::{self, Change};

/// Sets attributes such as read-only on an attached mount, and on all mounts below it.
pub(crate) fn set_on_tree(top: &OwnedFd, attributes: u64) -> Result<()> {
    let mut change = Change {
        set: attributes,
        clear: 0,
        recursive: true,
    };
    let failed = || Error::sys("set the options of", "a tree of mounts");
    match mount::change(top.as_fd(), change) {
        Err(Errno::ENOSYS) => change.recursive = false,
        other => return other.map_err(failed()),
    }
    // Kernels before 5.12 change one mount at a time.
    let directory = std::fs::read_link(safefs::path_of(top));
    let directory = directory.map_err(Error::sys("find", "a tree of mounts"))?;
    let inner = mountinfo::all_inside(&directory).map_err(Error::sys("list", "the mounts"))?;
    mount::change(top.as_fd(), change).map_err(failed())?;
    let top = Root::new(
        top.try_clone()
            .map_err(Error::sys("copy", "a descriptor"))?,
    );
    for path in inner {
        let inner = match top.find(&path) {
            // It is covered by another mount, and can't be reached.
            Err(Errno::ENOENT | Errno::ENOTDIR) => continue,
            found => found.map_err(Error::sys("open", path.display()))?,
        };
        match mount::change(inner.as_fd(), change) {
            Err(Errno::EINVAL) => {}
            other => other.map_err(Error::sys("set the options of", path.display()))?,
        }
    }
    Ok(())
}
