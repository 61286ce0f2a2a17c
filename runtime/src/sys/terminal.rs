//! Questions to terminals, ioctl_tty(2).

use std::os::fd::{BorrowedFd, OwnedFd};

use nix::errno::Errno;
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, unlockpt};
use rustix::termios::{Winsize, tcgetwinsize, tcsetwinsize};

use super::errno;

/// Lets the other side of a master be opened.
pub(crate) fn unlock(master: BorrowedFd<'_>) -> Result<(), Errno> {
    unlockpt(master).map_err(errno)
}

/// Opens the other side of a master.
pub(crate) fn other_side(master: BorrowedFd<'_>) -> Result<OwnedFd, Errno> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    ioctl_tiocgptpeer(master, flags).map_err(errno)
}

/// Sets the size.
pub(crate) fn resize(terminal: BorrowedFd<'_>, columns: u16, rows: u16) -> Result<(), Errno> {
    let size = Winsize {
        ws_row: rows,
        ws_col: columns,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    tcsetwinsize(terminal, size).map_err(errno)
}

/// Returns the size of a terminal, as columns and rows.
pub(crate) fn size(terminal: BorrowedFd<'_>) -> Result<(u16, u16), Errno> {
    let size = tcgetwinsize(terminal).map_err(errno)?;
    Ok((size.ws_col, size.ws_row))
}
