//! Runs cargo, git and make. Their messages go to the terminal.

use std::process::{Command, Stdio};

use crate::error::{Error, Result};

/// Runs a command that must succeed.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    output(command.stdout(Stdio::inherit()))?;
    Ok(())
}

/// Runs a command that must succeed, and returns its standard output.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let verb = command.get_args().next().unwrap_or_default();
    let name = format!("{} {}", command.get_program().display(), verb.display());

    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(Error::io("run", &name))?;
    if !output.status.success() {
        return Err(Error::Command {
            command: name,
            status: output.status,
        });
    }

    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
