//! Raw mode of the person's terminal, and its restoration on every way out: return, error and panic
//! (signals are read from a descriptor while raw mode is on, so they leave through a return as
//! well).

use std::io::{self, IsTerminal, stdin};
use std::sync::{Mutex, Once};

use nix::sys::termios::{SetArg, Termios, cfmakeraw, tcgetattr, tcsetattr};

/// The terminal settings before raw mode; `None` unless raw mode is on.
static BEFORE: Mutex<Option<Termios>> = Mutex::new(None);
static HOOK: Once = Once::new();

/// Raw mode, until this is dropped.
#[derive(Debug)]
pub struct RawMode(());

impl RawMode {
    /// Puts the terminal on standard input into raw mode.
    pub fn enter() -> io::Result<RawMode> {
        HOOK.call_once(restore_on_panic);
        let before = tcgetattr(stdin())?;
        let mut raw = before.clone();
        cfmakeraw(&mut raw);
        tcsetattr(stdin(), SetArg::TCSADRAIN, &raw)?;
        *BEFORE
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner()) = Some(before);
        Ok(RawMode(()))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        restore();
    }
}

/// Returns whether standard input is a terminal.
pub fn stdin_is_terminal() -> bool {
    stdin().is_terminal()
}

/// Returns whether raw mode is on, in which a line feed doesn't return the cursor.
pub(crate) fn is_on() -> bool {
    BEFORE.lock().is_ok_and(|before| before.is_some())
}

fn restore() {
    let before = BEFORE
        .lock()
        .unwrap_or_else(|poisoned| poisoned.into_inner())
        .take();
    if let Some(before) = before {
        // A closed terminal needs no restoring.
        let _ = tcsetattr(stdin(), SetArg::TCSADRAIN, &before);
    }
}

/// A panic aborts in release builds, so no destructor would run: the hook restores before the
/// message is printed.
fn restore_on_panic() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        restore();
        usual(info);
    }));
}
