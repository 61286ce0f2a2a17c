//! The output of several containers as one stream, with a name before each line. Pure.

use std::collections::BTreeMap;

use engine::{LogEntry, LogStream};

use crate::arguments::compose::project::Style;
use crate::output::COLOURS;

/// A line is printed at the latest when it has this many bytes.
const MAX_LINE_LENGTH: usize = 64 << 10;

/// Puts lines together and gives them prefixes.
#[derive(Debug, Default)]
pub(super) struct Printer {
    style: Style,
    timestamps: bool,
    /// By name, in the order in which they were added.
    colours: BTreeMap<String, u8>,
    width: usize,
    /// Beginnings of lines, by container ID and whether they are of standard error.
    open: BTreeMap<(String, bool), Vec<u8>>,
}

impl Printer {
    pub(super) fn new(style: Style, timestamps: bool) -> Self {
        Printer {
            style,
            timestamps,
            ..Printer::default()
        }
    }

    /// Gives a name its colour, and makes room for it.
    pub(super) fn add(&mut self, name: &str) {
        let next = COLOURS[self.colours.len() % COLOURS.len()];
        self.colours.entry(name.to_owned()).or_insert(next);
        self.width = self.width.max(name.chars().count());
    }

    /// Takes a piece of the log of the container `id`. Returns a line when it is complete.
    pub(super) fn take(&mut self, id: &str, name: &str, entry: LogEntry<'_>) -> Option<Vec<u8>> {
        let key = (id.to_owned(), entry.stream == LogStream::Stderr);
        let mut line = self.open.remove(&key).unwrap_or_else(|| {
            let mut prefix = self.prefix(name);
            if self.timestamps {
                prefix += &format!("{:.9} ", entry.time);
            }
            prefix.into_bytes()
        });
        line.extend_from_slice(entry.bytes);
        if line.ends_with(b"\n") {
            return Some(line);
        }
        if line.len() >= MAX_LINE_LENGTH {
            line.push(b'\n');
            return Some(line);
        }
        self.open.insert(key, line);
        None
    }

    /// The line of a container's stream that has no end; empty if there is none.
    pub(super) fn rest(&mut self, id: &str, stream: LogStream) -> Vec<u8> {
        let open = self
            .open
            .remove(&(id.to_owned(), stream == LogStream::Stderr));
        open.map_or(Vec::new(), |line| [line, vec![b'\n']].concat())
    }

    fn prefix(&self, name: &str) -> String {
        if self.style.no_log_prefix {
            return String::new();
        }
        self.coloured(name, &format!("{name:width$}  |", width = self.width)) + " "
    }

    /// `text` in the colour of `name`.
    pub(super) fn coloured(&self, name: &str, text: &str) -> String {
        match self.colours.get(name) {
            Some(colour) if !self.style.no_color => format!("\x1b[{colour}m{text}\x1b[0m"),
            _ => text.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(printer: &mut Printer, name: &str, text: &str) -> Option<String> {
        let entry = LogEntry {
            time: jiff::Timestamp::UNIX_EPOCH,
            stream: LogStream::Stdout,
            bytes: text.as_bytes(),
        };
        let line = printer.take(name, name, entry)?;
        Some(String::from_utf8(line).unwrap())
    }

    #[test]
    fn lines_of_different_containers_are_not_mixed() {
        let style = Style {
            no_color: true,
            ..Style::default()
        };
        let mut printer = Printer::new(style, false);
        printer.add("db-1");
        printer.add("cache-1");
        assert_eq!(take(&mut printer, "db-1", "rea"), None);
        assert_eq!(
            take(&mut printer, "cache-1", "up\n").unwrap(),
            "cache-1  | up\n"
        );
        assert_eq!(
            take(&mut printer, "db-1", "dy\n").unwrap(),
            "db-1     | ready\n"
        );
        assert_eq!(take(&mut printer, "db-1", "end"), None);
        assert_eq!(printer.rest("db-1", LogStream::Stdout), b"db-1     | end\n");
    }

    #[test]
    fn each_name_has_its_colour() {
        let mut printer = Printer::new(Style::default(), false);
        for name in ["a", "b", "a"].into_iter() {
            printer.add(name);
        }
        assert_eq!(
            take(&mut printer, "a", "x\n").unwrap(),
            "\x1b[36ma  |\x1b[0m x\n"
        );
        assert_eq!(
            take(&mut printer, "b", "x\n").unwrap(),
            "\x1b[33mb  |\x1b[0m x\n"
        );
    }
}
