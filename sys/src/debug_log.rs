//! What libraries share of the debug log: the event for a child process, and the log's file.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

/// The absolute path of the file that this process logs to. Its background processes use it too.
pub static FILE: OnceLock<PathBuf> = OnceLock::new();

/// Logs a command whose arguments can't hold a secret. For other commands, use [`child_process`].
pub trait Logged {
    /// Logs the program and the arguments that it has so far, but never its environment.
    fn logged(&mut self) -> &mut Self;
}

impl Logged for Command {
    fn logged(&mut self) -> &mut Self {
        child_process(self.get_program(), self.get_args());
        self
    }
}

/// Logs that a program is about to start. Pass only the arguments that can't hold a secret.
pub fn child_process(
    program: impl AsRef<OsStr>,
    arguments: impl IntoIterator<Item = impl AsRef<OsStr>>,
) {
    if !tracing::enabled!(tracing::Level::DEBUG) {
        return;
    }

    let mut command = program.as_ref().to_owned();
    for argument in arguments {
        command.push(" ");
        command.push(argument);
    }

    tracing::debug!(?command, "child process");
}
