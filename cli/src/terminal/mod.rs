//! The person's terminal: raw mode, its size, the detach keys, and the loop that ties it to a
//! container.

pub(crate) mod channel;
pub(crate) mod output;
pub(crate) mod prompt;
pub(crate) mod raw;
pub(crate) mod session;
pub(crate) mod signals;
pub(crate) mod size;

use crate::failure::{Failure, print};

/// Asks a person whether to go on, after a warning.
pub(crate) fn confirmed(warning: &str) -> Result<bool, Failure> {
    print(&format!(
        "WARNING! {warning}\nAre you sure you want to continue? [y/N] "
    ))?;
    crate::caller::open_input(false)?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}
