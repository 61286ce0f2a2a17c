//! The names of the control socket.
//!
//! A process listens at `SOCKET.PID`, and `SOCKET` is a second link to that file. The process can't
//! touch files once it is confined, so its clients put that link back if it is lost, and remove
//! both when they stop it.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, test_kill_process};
use sys::files;
use tokio::net::{UnixListener, UnixStream};

/// Listens at the socket, in place of any other process. Returns this process's own name for it
/// too.
pub(crate) fn listen(socket: &Path) -> io::Result<(UnixListener, PathBuf)> {
    for (pid, name) in own_names(socket)? {
        if test_kill_process(pid) == Err(rustix::io::Errno::SRCH) {
            files::remove(&name)?;
        }
    }
    let own = with_suffix(socket, std::process::id());
    files::remove(&own)?;
    let listener = UnixListener::bind(&own)?;
    fs::set_permissions(&own, Permissions::from_mode(0o600))?;
    link(&own, socket)?;
    Ok((listener, own))
}

/// Connects to the process that serves, also if the socket's name leads nowhere.
pub(crate) async fn connect(socket: &Path) -> io::Result<UnixStream> {
    let error = match UnixStream::connect(socket).await {
        Ok(stream) => return Ok(stream),
        Err(error) => error,
    };
    for (_, name) in own_names(socket).unwrap_or_default() {
        if let Ok(stream) = UnixStream::connect(&name).await {
            link(&name, socket)?;
            return Ok(stream);
        }
    }
    Err(error)
}

/// Returns all names that the socket has now.
pub(crate) fn names(socket: &Path) -> io::Result<Vec<PathBuf>> {
    let own = own_names(socket)?.into_iter().map(|(_, name)| name);
    Ok(own.chain([socket.to_owned()]).collect())
}

/// Returns the path of a file beside the socket: `SOCKET.SUFFIX`.
pub(crate) fn with_suffix(socket: &Path, suffix: impl std::fmt::Display) -> PathBuf {
    socket.with_added_extension(suffix.to_string())
}

/// Returns the names `SOCKET.PID`, each with its process.
fn own_names(socket: &Path) -> io::Result<Vec<(Pid, PathBuf)>> {
    let directory = std::path::absolute(socket)?.with_file_name("");
    let own = files::names(&directory)?.into_iter().filter_map(|name| {
        let pid: i32 = name.rsplit_once('.')?.1.parse().ok()?;
        let path = with_suffix(socket, pid);
        path.ends_with(&name).then_some((Pid::from_raw(pid)?, path))
    });
    Ok(own.collect())
}

/// Makes `socket` a name of the file `own`, in one step.
fn link(own: &Path, socket: &Path) -> io::Result<()> {
    let draft = with_suffix(socket, format!("new{}", std::process::id()));
    files::remove(&draft)?;
    fs::hard_link(own, &draft)?;
    fs::rename(&draft, socket)?;
    // If both were names of one file already, nothing was renamed.
    files::remove(&draft)
}
