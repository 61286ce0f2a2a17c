//! The size of the person's terminal.

use std::os::fd::BorrowedFd;

use rustix::termios::tcgetwinsize;

/// Rows and columns, in characters.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Size {
    /// The height.
    pub rows: u16,
    /// The width.
    pub columns: u16,
}

/// The size of the terminal behind `terminal`; `None` when it is none, or doesn't know its size.
pub fn of(terminal: BorrowedFd<'_>) -> Option<Size> {
    let size = tcgetwinsize(terminal).ok()?;
    let is_known = size.ws_row > 0 && size.ws_col > 0;
    is_known.then_some(Size {
        rows: size.ws_row,
        columns: size.ws_col,
    })
}
