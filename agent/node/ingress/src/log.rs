//! The access log: a line of JSON for each request. Each thread buffers its lines and a separate
//! thread writes them, so that no request waits for a disk.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};

/// A thread flushes its lines at this many bytes, and four times a second.
const BATCH: usize = 32 << 10;
/// Batches that may wait to be written.
const WAITING: usize = 64;
/// The log is rotated at this size. One old file is kept.
pub(crate) const FULL: u64 = 16 << 20;
/// It is also rotated at this age, so that no line of a quiet site stays for more than two days.
const OLD: Duration = Duration::from_secs(24 * 3600);

static WRITER: OnceLock<SyncSender<Batch>> = OnceLock::new();
static LOST: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static LINES: RefCell<Vec<u8>> = RefCell::new(Vec::with_capacity(BATCH + 1024));
}

/// Returns the access log of the ingress with this control socket, and the file that has the lines
/// from before its last rotation. Each line is a [`telemetry::requests::Request`], or an error.
pub fn log_files(socket: &Path) -> [PathBuf; 2] {
    let current = socket.with_file_name("ingress.log");
    let old = predecessor(&current);
    [current, old]
}

fn predecessor(log: &Path) -> PathBuf {
    log.with_added_extension("1")
}

/// Starts logging to this file, and redirects standard error to it. The default is standard output.
pub(crate) fn start(file: Option<LogFile>) -> io::Result<()> {
    if let Some(file) = &file {
        rustix::stdio::dup2_stderr(&file.current)?;
    }
    let (sender, receiver) = sync_channel(WAITING);
    if WRITER.set(sender).is_ok() {
        std::thread::Builder::new()
            .name("log".to_owned())
            .spawn(move || write(file, &receiver))?;
    }
    Ok(())
}

/// Adds a line.
pub(crate) fn line(write: impl FnOnce(&mut Vec<u8>)) {
    LINES.with_borrow_mut(|lines| {
        write(lines);
        lines.push(b'\n');
        if lines.len() >= BATCH {
            hand_on(lines);
        }
    });
}

/// Sends this thread's lines to the writer.
pub(crate) fn flush() {
    LINES.with_borrow_mut(|lines| {
        if !lines.is_empty() {
            hand_on(lines);
        }
    });
}

/// Writes all flushed lines before the process exits. Other threads flush four times a second.
pub(crate) fn finish() {
    flush();
    let (sender, written) = sync_channel(1);
    let is_running = WRITER
        .get()
        .is_some_and(|writer| writer.send(Batch::Flush(sender)).is_ok());
    if is_running {
        let _ = written.recv();
    }
}

enum Batch {
    Lines(Vec<u8>),
    /// Answers when everything before has been written.
    Flush(SyncSender<()>),
}

fn hand_on(lines: &mut Vec<u8>) {
    let batch = std::mem::replace(lines, Vec::with_capacity(BATCH + 1024));
    let Some(writer) = WRITER.get() else {
        return;
    };
    if let Err(refused) = writer.try_send(Batch::Lines(batch)) {
        let (TrySendError::Full(batch) | TrySendError::Disconnected(batch)) = refused;
        if let Batch::Lines(lines) = batch {
            count_lost(&lines);
        }
    }
}

/// Lines that were never written.
pub(crate) fn lost() -> u64 {
    LOST.load(Relaxed)
}

/// The log and its predecessor, `FILE.1`. A confined process can't rename files, so a full log is
/// copied.
pub(crate) struct LogFile {
    current: File,
    old: File,
    rotated: Instant,
}

impl LogFile {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let open = |path: &Path| {
            let mut options = File::options();
            options.read(true).append(true).create(true).mode(0o600);
            options.open(path).map_err(sys::error::at(path))
        };
        Ok(LogFile {
            current: open(path)?,
            old: open(&predecessor(path))?,
            rotated: Instant::now(),
        })
    }

    fn write(&mut self, batch: &[u8]) -> io::Result<()> {
        if self.current.seek(io::SeekFrom::End(0))? >= FULL || self.rotated.elapsed() >= OLD {
            self.rotated = Instant::now();
            self.current.rewind()?;
            self.old.set_len(0)?;
            let copied = io::copy(&mut self.current, &mut self.old);
            // Also if the disk has no room for the copy, because the log could never go on.
            self.current.set_len(0)?;
            copied?;
        }
        self.current.write_all(batch)
    }
}

fn write(mut file: Option<LogFile>, batches: &Receiver<Batch>) {
    loop {
        let batch = match batches.recv_timeout(OLD / 24) {
            Ok(batch) => batch,
            // The log may have become old.
            Err(RecvTimeoutError::Timeout) => Batch::Lines(Vec::new()),
            Err(RecvTimeoutError::Disconnected) => return,
        };
        match batch {
            Batch::Lines(lines) => {
                let written = match &mut file {
                    Some(file) => file.write(&lines),
                    None => io::stdout().lock().write_all(&lines),
                };
                if written.is_err() {
                    count_lost(&lines);
                }
            }
            Batch::Flush(written) => {
                let _ = written.send(());
            }
        }
    }
}

fn count_lost(lines: &[u8]) {
    let count = lines.iter().filter(|byte| **byte == b'\n').count();
    LOST.fetch_add(count as u64, Relaxed);
}

/// Text fields that many lines have in common. They are encoded only once.
#[derive(Debug)]
pub(crate) struct FixedFields(Vec<u8>);

impl FixedFields {
    pub(crate) fn of<const N: usize>(values: [(&str, Option<&String>); N]) -> FixedFields {
        let mut line = Vec::new();
        let mut fields = Fields {
            line: &mut line,
            first: false,
        };
        for (name, value) in values {
            if let Some(value) = value {
                fields.text(name, value.as_bytes());
            }
        }
        FixedFields(line)
    }
}

/// A line that is being written.
pub(crate) struct Fields<'a> {
    line: &'a mut Vec<u8>,
    first: bool,
}

impl<'a> Fields<'a> {
    pub(crate) fn new(line: &'a mut Vec<u8>) -> Self {
        line.push(b'{');
        Self { line, first: true }
    }

    fn name(&mut self, name: &str) {
        if !self.first {
            self.line.push(b',');
        }
        self.first = false;
        self.line.push(b'"');
        self.line.extend_from_slice(name.as_bytes());
        self.line.extend_from_slice(b"\":");
    }

    /// Adds a text field. Invalid UTF-8 becomes question marks.
    pub(crate) fn text(&mut self, name: &str, value: &[u8]) {
        self.name(name);
        self.line.push(b'"');
        let mut rest = value;
        while let Some(at) = rest
            .iter()
            .position(|byte| !matches!(byte, b' '..=b'~') || matches!(byte, b'"' | b'\\'))
        {
            self.line.extend_from_slice(&rest[..at]);
            match rest[at] {
                byte @ (b'"' | b'\\') => self.line.extend_from_slice(&[b'\\', byte]),
                byte if byte < b' ' => {
                    let _ = write!(self.line, "\\u{byte:04x}");
                }
                _ => self.line.push(b'?'),
            }
            rest = &rest[at + 1..];
        }
        self.line.extend_from_slice(rest);
        self.line.push(b'"');
    }

    /// Adds fields after the first one.
    pub(crate) fn fixed(&mut self, fields: &FixedFields) {
        self.line.extend_from_slice(&fields.0);
    }

    /// Adds a field whose value is `true`.
    pub(crate) fn flag(&mut self, name: &str) {
        self.name(name);
        self.line.extend_from_slice(b"true");
    }

    pub(crate) fn number(&mut self, name: &str, value: u64) {
        self.name(name);
        self.digits(value, 1);
    }

    /// Appends a number with at least `width` digits. This is several times as fast as `write!`.
    fn digits(&mut self, value: u64, width: u8) {
        if value > 9 || width > 1 {
            self.digits(value / 10, width.saturating_sub(1));
        }
        self.line.push(b'0' + (value % 10) as u8);
    }

    /// Thousandths of a unit, as `1.234`.
    pub(crate) fn thousandths(&mut self, name: &str, value: u64) {
        self.name(name);
        self.digits(value / 1000, 1);
        self.line.push(b'.');
        self.digits(value % 1000, 3);
    }

    /// The time of day, now.
    pub(crate) fn now(&mut self, name: &str) {
        self.name(name);
        let now = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap_or_default();
        SECOND.with_borrow_mut(|(second, text)| {
            if *second != now.as_secs() {
                *second = now.as_secs();
                let whole = i64::try_from(*second)
                    .ok()
                    .and_then(|second| jiff::Timestamp::from_second(second).ok())
                    .unwrap_or(jiff::Timestamp::UNIX_EPOCH);
                *text = whole.strftime("\"%Y-%m-%dT%H:%M:%S.").to_string();
            }
            self.line.extend_from_slice(text.as_bytes());
        });
        self.digits(now.subsec_millis().into(), 3);
        self.line.extend_from_slice(b"Z\"");
    }

    pub(crate) fn end(self) {
        self.line.push(b'}');
    }
}

thread_local! {
    /// The last second written, and its text.
    static SECOND: RefCell<(u64, String)> = const { RefCell::new((0, String::new())) };
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_line_is_json_whatever_is_in_it() {
        fn check(value: &[u8], expected: &str) {
            let mut line = Vec::new();
            let mut fields = Fields::new(&mut line);
            fields.text("text", value);
            fields.number("number", 7);
            fields.thousandths("ms", 1_002);
            fields.now("time");
            fields.end();
            let parsed: serde_json::Value = serde_json::from_slice(&line).expect("JSON");
            assert_eq!(parsed["text"], expected);
            assert_eq!(parsed["number"], 7);
            assert_eq!(parsed["ms"], 1.002);
            assert_eq!(parsed["time"].as_str().map(str::len), Some(24));
        }
        check(b"/a/b?c=d", "/a/b?c=d");
        check(b"a\"b\\c", "a\"b\\c");
        check(b"\r\n\x00{\x7f}", "\r\n\0{?}");
        check(b"\xff\xfe", "??");
        check(b"", "");
    }

    #[test]
    fn a_full_file_becomes_the_old_one() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("ingress.log");
        let mut target = LogFile::open(&path).expect("opened");
        target.write(b"first\n").expect("written");
        target.current.set_len(FULL).expect("filled");
        target.write(b"second\n").expect("written");
        assert_eq!(std::fs::read(&path).expect("a log"), b"second\n");
        // The log contains clients' addresses.
        let mode = std::fs::metadata(&path)
            .expect("a log")
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600);
        let old = directory.path().join("ingress.log.1");
        assert!(
            std::fs::read(old)
                .expect("an old log")
                .starts_with(b"first\n")
        );
    }
}
