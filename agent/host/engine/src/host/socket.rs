//! Unix sockets that give control of this host: only their owner and one group can connect.

use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use nix::unistd::{Gid, chown};

use crate::error::{Error, Result};
use crate::rootless;

/// The group that may connect if it exists and no other is named.
const GROUP: &str = "mini";

/// The file of a socket. It is removed on drop.
#[derive(Debug)]
pub struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Otherwise the next server replaces it.
        let _ = fs::remove_file(&self.0);
    }
}

/// Opens a non-blocking socket. Replaces that of a dead server, but not that of a running one.
///
/// # Errors
/// The path is in use or can't be created, or `group` does not exist.
pub fn listen(path: &Path, group: Option<&str>) -> Result<(UnixListener, SocketFile)> {
    let group = find_group(group)?;
    if let Some(parent) = path.parent() {
        // Members of the group must traverse it.
        let created = DirBuilder::new().recursive(true).mode(0o711).create(parent);
        created.map_err(Error::io("create the directory of", path))?;
    }
    remove_stale(path)?;
    let listener = UnixListener::bind(path).map_err(Error::io("listen on", path))?;
    let file = SocketFile(path.to_owned());
    chown(path, None, group).map_err(Error::errno("set the group of", path))?;
    let mode = if group.is_some() { 0o660 } else { 0o600 };
    fs::set_permissions(path, Permissions::from_mode(mode))
        .and_then(|()| listener.set_nonblocking(true))
        .map_err(Error::io("set the mode of", path))?;
    Ok((listener, file))
}

fn remove_stale(path: &Path) -> Result<()> {
    let Ok(found) = fs::symlink_metadata(path) else {
        return Ok(());
    };
    let shown = path.display();
    if !found.file_type().is_socket() {
        return Err(Error::Refused(format!(
            "{shown} exists and is not a socket"
        )));
    }
    if UnixStream::connect(path).is_ok() {
        return Err(Error::Refused(format!(
            "another server is already running on {shown}"
        )));
    }
    fs::remove_file(path).map_err(Error::io("remove the old socket", path))
}

fn find_group(named: Option<&str>) -> Result<Option<Gid>> {
    // The host's groups are not mapped in the user namespace of an ordinary user.
    if named.is_none() && rootless::is_rootless() {
        return Ok(None);
    }
    let name = named.unwrap_or(GROUP);
    match sys::name_service::group(name).map_err(Error::io("look up the group", name))? {
        None if named.is_some() => Err(Error::Invalid(format!(
            "group {name} does not exist: create it with `groupadd --system {name}`"
        ))),
        found => Ok(found),
    }
}
