//! The debug log: `--debug` and `MINI_DEBUG` print it, and `MINI_DEBUG_FILE` appends it to a file.
//!
//! It must not change what a command does. So it starts no thread, keeps no file open, and ignores
//! write errors.

use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use nix::libc;
use sys::debug_log::FILE;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::{print_stderr, raw, warn};

/// The crates whose events are known to hold no secrets. Others, such as `h2`, print headers.
const CRATES: &[&str] = &["client", "engine", "images", "network", "sys"];

/// Starts the log, if the command has `--debug` or the environment asks for it.
pub fn start(has_option: bool) {
    subscribe(
        has_option || is_on_in_environment(),
        file_from_environment(),
    );
}

/// Starts the log of a background process, if it was given a file. It prints nothing, because its
/// parent takes its standard error for an error message.
pub fn start_in_background(file: Option<PathBuf>) {
    subscribe(false, file);
}

fn subscribe(to_stderr: bool, file: Option<PathBuf>) {
    if let Some(file) = file {
        let _ = FILE.set(file);
    } else if !to_stderr {
        return;
    }

    let lines = tracing_subscriber::fmt::layer()
        .with_writer(move || LogWriter { to_stderr })
        .with_ansi(false)
        .with_target(false)
        .without_time();
    let own_crates = filter_fn(|metadata| {
        let name = metadata.target().split("::").next();
        name.is_some_and(|name| CRATES.contains(&name))
    });
    let _ = tracing_subscriber::registry()
        .with(lines)
        .with(own_crates)
        .try_init();
}

fn is_on_in_environment() -> bool {
    let value = std::env::var("MINI_DEBUG").unwrap_or_default();
    !matches!(value.to_lowercase().as_str(), "" | "0" | "false")
}

/// Creates the file that `MINI_DEBUG_FILE` names, and returns its absolute path.
fn file_from_environment() -> Option<PathBuf> {
    let path = std::env::var_os("MINI_DEBUG_FILE").filter(|path| !path.is_empty())?;
    let path = Path::new(&path);

    let created = append_options().create(true).mode(0o600).open(path);
    match created.and_then(|_| std::path::absolute(path)) {
        Ok(absolute) => Some(absolute),
        Err(error) => {
            warn(&format!("open the debug log {}: {error}", path.display()));
            None
        }
    }
}

/// The file may be opened days later, when someone has replaced it with a link or a named pipe.
fn append_options() -> OpenOptions {
    let mut options = File::options();
    options.append(true);
    options.custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK | libc::O_NOCTTY);
    options
}

/// Takes one whole event in each call, and writes it with the time and the pid.
struct LogWriter {
    to_stderr: bool,
}

impl Write for LogWriter {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = format!("{:.3} [{}] {text}", Timestamp::now(), std::process::id());

        if self.to_stderr && raw::is_on() && io::stderr().is_terminal() {
            print_stderr(&line.replace('\n', "\r\n"));
        } else if self.to_stderr {
            print_stderr(&line);
        }
        if let Some(path) = FILE.get()
            && let Ok(mut file) = append_options().open(path)
        {
            let _ = file.write_all(line.as_bytes());
        }

        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
