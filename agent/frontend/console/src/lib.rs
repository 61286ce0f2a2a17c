#![forbid(unsafe_code)]
//! The standard streams and the terminal of a command: messages, raw mode, signals, lines that are
//! drawn again, and output files. It knows nothing of containers or clusters.

pub mod debug_log;
pub mod file;
pub mod instant;
pub mod order;
pub mod raw;
pub mod screen;
pub mod signals;
pub mod size;
pub mod text;

use std::io::{self, IsTerminal, Write};

/// Prints one line on standard error, after the name of the program.
pub fn print_error(message: &str) {
    print_stderr(&format!("minictl: {message}\n"));
}

/// Prints a warning on standard error.
pub fn warn(warning: &str) {
    print_error(&format!("warning: {warning}"));
}

/// Prints to standard error, and ignores write errors.
pub fn print_stderr(text: &str) {
    let _ = io::stderr().lock().write_all(text.as_bytes());
}

/// Says what the command reads from the terminal, so that it doesn't seem to hang.
pub fn announce_input(what: &str) {
    if io::stdin().is_terminal() {
        print_stderr(&format!(
            "Enter {what}, then press Ctrl-D on an empty line:\n"
        ));
    }
}
