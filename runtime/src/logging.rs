//! Errors and warnings of `minirun`: on standard error, and in the file (`--log`) from which its
//! callers read them. Programs that use this crate as a library have no such log, and warnings are
//! dropped.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::SystemTime;

use crate::state::timestamp;

static LOG: OnceLock<Log> = OnceLock::new();

/// The options of the log.
#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) file: Option<PathBuf>,
    pub(crate) format: Format,
    /// Print all warnings to standard error.
    pub(crate) debug: bool,
}

/// The format of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Format {
    #[default]
    Text,
    Json,
}

impl Format {
    pub(crate) fn parse(text: &str) -> Result<Format, String> {
        match text {
            "text" => Ok(Format::Text),
            "json" => Ok(Format::Json),
            _ => Err(format!(
                "{text:?} is not a valid log format: use text or json"
            )),
        }
    }
}

/// Sets the log of this process.
pub(crate) fn init(log: Log) {
    LOG.get_or_init(|| log);
}

/// Logs the error that ends the command.
pub(crate) fn error(message: &str) {
    // Standard error may be closed.
    let _ = writeln!(std::io::stderr(), "minirun: {message}");
    if let Some(log) = LOG.get() {
        log.append("error", message);
    }
}

/// Logs a warning: to the file if there is one, otherwise to standard error.
pub(crate) fn warn(message: &str) {
    if let Some(log) = LOG.get() {
        log.warn(message, log.file.is_none());
    }
}

/// Logs a warning that some callers cause with every container. It is not printed, because standard
/// error is also that of the container.
pub(crate) fn warn_quietly(message: &str) {
    if let Some(log) = LOG.get() {
        log.warn(message, false);
    }
}

impl Log {
    fn warn(&self, message: &str, print: bool) {
        if print || self.debug {
            let _ = writeln!(std::io::stderr(), "minirun: warning: {message}");
        }
        self.append("warning", message);
    }

    /// Appends a line. Errors are ignored, because they must not affect the container.
    fn append(&self, level: &str, message: &str) {
        let Some(path) = &self.file else { return };
        let now = timestamp(
            SystemTime::now()
                .duration_since(SystemTime::UNIX_EPOCH)
                .unwrap_or_default(),
        );
        let line = line(self.format, level, message, &now);
        if let Ok(mut file) = File::options().append(true).create(true).open(path) {
            let _ = file.write_all(line.as_bytes());
        }
    }
}

fn line(format: Format, level: &str, message: &str, time: &str) -> String {
    match format {
        Format::Text => format!("time={time:?} level={level} msg={message:?}\n"),
        Format::Json => format!(
            "{}\n",
            serde_json::json!({"level": level, "msg": message, "time": time})
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines() {
        let check =
            |format, expected: &str| assert_eq!(line(format, "error", "a \"b\"", "T"), expected);
        check(Format::Text, "time=\"T\" level=error msg=\"a \\\"b\\\"\"\n");
        check(
            Format::Json,
            "{\"level\":\"error\",\"msg\":\"a \\\"b\\\"\",\"time\":\"T\"}\n",
        );
    }
}
