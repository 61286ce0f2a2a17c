//! A pseudo terminal for the command of [`exec_command`](crate::Containers::exec_command), for
//! callers that have none of their own.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::Command;

use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

/// Makes a new terminal the standard streams of `command`, and returns its master, which doesn't
/// block. Reading from it ends only after `command` is dropped.
pub fn give(command: &mut Command) -> io::Result<OwnedFd> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let master = openpt(flags)?;
    grantpt(&master)?;
    unlockpt(&master)?;
    let other = ioctl_tiocgptpeer(&master, flags)?;
    for set in [Command::stdin, Command::stdout, Command::stderr] {
        set(command, other.try_clone()?);
    }
    rustix::io::ioctl_fionbio(&master, true)?;
    Ok(master)
}

/// Sets the size. A command that already runs passes it on when it gets SIGWINCH.
pub fn resize(master: impl AsFd, rows: u16, columns: u16) -> io::Result<()> {
    let size = Winsize {
        ws_row: rows,
        ws_col: columns,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    Ok(tcsetwinsize(master, size)?)
}
