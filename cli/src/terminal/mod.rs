//! Questions at the terminal, and the loop that ties the terminal to a container.

#[cfg(target_os = "linux")]
pub(crate) mod channel;
#[cfg(target_os = "linux")]
pub(crate) mod output;
pub(crate) mod prompt;
#[cfg(target_os = "linux")]
pub(crate) mod session;

use crate::failure::{Failure, print};
use crate::invocation::Invocation;

/// Asks a person whether to go on, after a warning.
pub(crate) fn confirmed(warning: &str, invocation: &Invocation) -> Result<bool, Failure> {
    print(&format!(
        "WARNING! {warning}\nAre you sure you want to continue? [y/N] "
    ))?;
    invocation.caller.open_input(false)?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// Refuses `-t` with `-i` if standard input is not a terminal.
pub(crate) fn require_terminal() -> Result<(), Failure> {
    if console::raw::stdin_is_terminal() {
        return Ok(());
    }
    Err(Failure::new(
        "the input device is not a TTY; omit -t when the input comes from a pipe or a file",
    ))
}
