//! The monitor's files beside the log: the record of the exit, and the socket for clients.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::socket::{
    AddressFamily, Backlog, SockFlag, SockType, UnixAddr, bind, listen, socket,
};

use super::exit::Exit;
use crate::{Error, Result};

/// The file for the record of the exit. Its space is allocated at the start, so that a full disk
/// can't prevent the record.
#[derive(Debug)]
pub(super) struct ExitFile {
    path: PathBuf,
    draft: PathBuf,
    file: Option<File>,
}

/// Enough bytes for any record.
const RESERVED: i64 = 1024;

impl ExitFile {
    pub(super) fn reserve(path: &Path) -> Result<ExitFile> {
        let mut draft = path.as_os_str().to_owned();
        draft.push(".new");
        let draft = PathBuf::from(draft);
        let file = File::create(&draft).map_err(Error::sys("make", draft.display()))?;
        // Not all file systems support this. Then the space is allocated when the record is
        // written.
        let _ = fallocate(&file, FallocateFlags::empty(), 0, RESERVED);
        Ok(ExitFile {
            path: path.to_owned(),
            draft,
            file: Some(file),
        })
    }

    /// Writes the record and renames it to its final name.
    pub(super) fn write(mut self, exit: &Exit) -> io::Result<()> {
        let text = serde_json::to_vec(exit)?;
        let Some(file) = self.file.take() else {
            return Ok(());
        };
        let mut result = write_at_start(&file, &text);
        for _ in 0..10 {
            if result.is_ok() {
                break;
            }
            thread::sleep(Duration::from_millis(100));
            result = write_at_start(&file, &text);
        }
        result?;
        fs::rename(&self.draft, &self.path)
    }
}

impl Drop for ExitFile {
    fn drop(&mut self) {
        // A container that did not start leaves no record.
        if self.file.is_some() {
            let _ = fs::remove_file(&self.draft);
        }
    }
}

fn write_at_start(file: &File, text: &[u8]) -> io::Result<()> {
    use std::os::unix::fs::FileExt;
    file.write_all_at(text, 0)?;
    file.set_len(text.len() as u64)?;
    (&*file).flush()
}

/// The socket that clients connect to. Its file is removed on drop.
#[derive(Debug)]
pub(super) struct Listener {
    pub(super) socket: OwnedFd,
    path: PathBuf,
}

impl Listener {
    /// Binds the socket, and replaces one that a killed monitor left. Only the owner may connect.
    pub(super) fn bind(path: &Path) -> Result<Listener> {
        let failed = |errno: Errno| Error::sys("bind", path.display())(errno);
        let _ = fs::remove_file(path);
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let socket =
            socket(AddressFamily::Unix, SockType::SeqPacket, flags, None).map_err(failed)?;
        let directory = File::open(path.parent().unwrap_or(path))
            .map_err(Error::sys("open the directory of", path.display()))?;
        bind(
            socket.as_raw_fd(),
            &address(&directory, path).map_err(failed)?,
        )
        .map_err(failed)?;
        fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o600))
            .map_err(Error::sys("change the mode of", path.display()))?;
        listen(&socket, Backlog::new(16).map_err(failed)?).map_err(failed)?;
        Ok(Listener {
            socket,
            path: path.to_owned(),
        })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// The address of a socket, by the descriptor of its directory, since addresses are shorter than
/// paths (unix(7)).
fn address(directory: &File, path: &Path) -> nix::Result<UnixAddr> {
    let name = path.file_name().unwrap_or_default();
    UnixAddr::new(&Path::new(&format!("/proc/self/fd/{}", directory.as_raw_fd())).join(name))
}
