//! Reading a container's log. With `follow`, inotify and the container's pidfd report news.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use jiff::Timestamp;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use runtime::log::{self, LogReader, Stream};
use sys::watch::{WatchFlags, Watcher};

use crate::base::Base;
use crate::container::Logs;
use crate::container::lifecycle::process::{self, Process};
use crate::container::lifecycle::stop;
use crate::error::{Error, Result};
use crate::record::request::LogOptions;
use crate::record::{Record, records};

/// The stream that a line of the log was written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogStream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// A piece of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogEntry<'a> {
    /// When it was written.
    pub time: Timestamp,
    /// The stream that it was written to.
    pub stream: LogStream,
    /// The bytes, with the newline that ends a whole line.
    pub bytes: &'a [u8],
}

impl Logs<'_> {
    /// Reads a container's log. `each` returns whether to go on.
    pub fn read(
        &self,
        name: &str,
        options: &LogOptions,
        each: &mut dyn FnMut(LogEntry<'_>) -> bool,
    ) -> Result<()> {
        read(self.base, name, options, None, each)
    }

    /// Reads a container's log like [`read`](Self::read), until `stop` becomes readable or its
    /// other end is closed.
    pub fn read_until(
        &self,
        name: &str,
        options: &LogOptions,
        stop: BorrowedFd<'_>,
        each: &mut dyn FnMut(LogEntry<'_>) -> bool,
    ) -> Result<()> {
        read(self.base, name, options, Some(stop), each)
    }

    /// Opens a container's log, for a caller that waits for new entries itself. `follow` is
    /// ignored.
    pub fn open(&self, record: &Record, options: &LogOptions) -> Result<LogCursor> {
        LogCursor::open(self.base, record, options)
    }
}

/// Reads the log; `each` returns whether to go on, and `stop` breaks it off when it is readable.
fn read(
    base: &Base,
    name: &str,
    options: &LogOptions,
    stop: Option<BorrowedFd<'_>>,
    each: &mut dyn FnMut(LogEntry<'_>) -> bool,
) -> Result<()> {
    let record = records::find(&base.layout, name)?;
    // Watch first, so that no write is missed.
    let mut watch = if options.follow {
        Watch::new(base, &record)?
    } else {
        None
    };
    if options.follow && watch.is_none() {
        // It has just ended, perhaps, and its last lines are still being written.
        stop::wait_for_cleanup(base, &record)?;
    }
    let mut cursor = LogCursor::open(base, &record, options)?;
    loop {
        if cursor.read(each)? != LogProgress::AtEnd {
            return Ok(());
        }
        match &mut watch {
            Some(watching) => match watching.wait(stop)? {
                WakeReason::Written => {}
                WakeReason::Stopped => return Ok(()),
                WakeReason::Ended => {
                    stop::wait_for_cleanup(base, &record)?;
                    // Read once more what was written last.
                    watch = None;
                }
            },
            None => break,
        }
    }
    cursor.finish(each);
    Ok(())
}

/// A position in the log of a container. Reading never waits for new entries.
#[derive(Debug)]
pub struct LogCursor {
    reader: LogReader,
    directory: PathBuf,
    options: LogOptions,
}

/// Why [`LogCursor::read`] has returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogProgress {
    /// Everything that was written so far is read.
    AtEnd,
    /// The caller has had enough for now.
    Interrupted,
    /// The next entry is later than `until`.
    Complete,
}

impl LogCursor {
    pub(crate) fn open(base: &Base, record: &Record, options: &LogOptions) -> Result<LogCursor> {
        if record.spec.container.discard_logs {
            return Err(Error::State {
                operation: "show the log of",
                object: format!("container {}", record.name),
                why:
                    "it was created with --log-driver none; use `minictl attach` to see its output"
                        .to_owned(),
            });
        }
        let driver = record.spec.container.log.driver;
        LogCursor::at(&base.layout.log(&record.id, driver), options)
    }

    /// Opens the log whose newest file is `path`.
    pub(crate) fn at(path: &Path, options: &LogOptions) -> Result<LogCursor> {
        let opened = match options.tail {
            Some(lines) => LogReader::tail(path, usize::try_from(lines).unwrap_or(usize::MAX)),
            None => LogReader::open(path),
        };
        Ok(LogCursor {
            reader: opened.map_err(Error::io("read", path))?,
            directory: path.parent().unwrap_or(path).to_owned(),
            options: options.clone(),
        })
    }

    /// The directory in which a file is modified whenever there are new entries.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Passes the next whole lines to `each`, as long as it returns true.
    pub fn read(&mut self, each: &mut dyn FnMut(LogEntry<'_>) -> bool) -> Result<LogProgress> {
        let failed = |error| Error::io("read the log in", &self.directory)(error);
        while let Some(line) = self.reader.next_entry().map_err(failed)? {
            match take(&line, &self.options) {
                LineAction::Stop => return Ok(LogProgress::Complete),
                LineAction::Show(time) if !show(&line, time, each) => {
                    return Ok(LogProgress::Interrupted);
                }
                LineAction::Show(_) | LineAction::Skip => {}
            }
        }
        Ok(LogProgress::AtEnd)
    }

    /// Passes the lines to `each` that have no newline yet.
    pub fn finish(mut self, each: &mut dyn FnMut(LogEntry<'_>) -> bool) {
        for line in self.reader.unfinished() {
            if let LineAction::Show(time) = take(&line, &self.options)
                && !show(&line, time, each)
            {
                break;
            }
        }
    }
}

/// What to do with a line.
#[derive(Debug, PartialEq)]
enum LineAction {
    Show(Timestamp),
    Skip,
    /// It is later than `until`.
    Stop,
}

fn take(line: &log::LogEntry, options: &LogOptions) -> LineAction {
    let time = timestamp(line.time);
    match (options.since, options.until) {
        (Some(since), _) if time < since => LineAction::Skip,
        (_, Some(until)) if time > until => LineAction::Stop,
        _ => LineAction::Show(time),
    }
}

fn timestamp(time: SystemTime) -> Timestamp {
    Timestamp::try_from(time).unwrap_or(Timestamp::UNIX_EPOCH)
}

fn show(line: &log::LogEntry, time: Timestamp, each: &mut dyn FnMut(LogEntry<'_>) -> bool) -> bool {
    let mut bytes = line.bytes.clone();
    if !line.partial {
        bytes.push(b'\n');
    }
    let stream = match line.stream {
        Stream::Stdout => LogStream::Stdout,
        Stream::Stderr => LogStream::Stderr,
    };
    each(LogEntry {
        time,
        stream,
        bytes: &bytes,
    })
}

/// The reason why `wait` returned.
#[derive(Debug, PartialEq)]
enum WakeReason {
    Written,
    Ended,
    Stopped,
}

/// Sees writes to the log and the end of the container's first process.
struct Watch {
    changes: Watcher,
    process: Process,
}

impl Watch {
    /// `None` if the container doesn't run, and nothing more will be written.
    fn new(base: &Base, record: &Record) -> Result<Option<Watch>> {
        let Some(process) = process::process(base, record)? else {
            return Ok(None);
        };
        let mut directory = base
            .layout
            .log(&record.id, record.spec.container.log.driver);
        directory.pop();
        let changes = Watcher::new().map_err(Error::io("watch", &directory))?;
        let interesting = WatchFlags::MODIFY | WatchFlags::CREATE;
        changes
            .add(&directory, interesting)
            .map_err(Error::io("watch", &directory))?;
        Ok(Some(Watch { changes, process }))
    }

    fn wait(&mut self, stop: Option<BorrowedFd<'_>>) -> Result<WakeReason> {
        loop {
            let ended: &OwnedFd = self.process.descriptor();
            let mut descriptors = vec![
                PollFd::new(ended.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.changes.as_fd(), PollFlags::POLLIN),
            ];
            descriptors.extend(stop.map(|stop| PollFd::new(stop, PollFlags::POLLIN)));
            match poll(&mut descriptors, PollTimeout::NONE) {
                Err(Errno::EINTR) => continue,
                other => other.map_err(Error::errno("wait for", "the container's log"))?,
            };
            let is_ready = |index: usize| {
                let descriptor = descriptors.get(index);
                descriptor.is_some_and(|descriptor| descriptor.any().unwrap_or(true))
            };
            if is_ready(2) {
                return Ok(WakeReason::Stopped);
            }
            if is_ready(0) {
                return Ok(WakeReason::Ended);
            }
            if is_ready(1) {
                self.changes
                    .take_events()
                    .map_err(Error::io("watch", "the container's log"))?;
                return Ok(WakeReason::Written);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, UNIX_EPOCH};

    #[test]
    fn lines_are_chosen_by_their_time() {
        fn check(since: Option<i64>, until: Option<i64>, at: u64, expected: &str) {
            let moment = |second: Option<i64>| second.map(|s| Timestamp::from_second(s).unwrap());
            let options = LogOptions {
                since: moment(since),
                until: moment(until),
                ..LogOptions::default()
            };
            let line = log::LogEntry {
                time: UNIX_EPOCH + Duration::from_secs(at),
                stream: Stream::Stdout,
                partial: false,
                bytes: Vec::new(),
            };
            let taken = match take(&line, &options) {
                LineAction::Show(_) => "show",
                LineAction::Skip => "skip",
                LineAction::Stop => "stop",
            };
            assert_eq!(taken, expected, "{since:?} {until:?} {at}");
        }
        check(None, None, 5, "show");
        check(Some(5), None, 4, "skip");
        check(Some(5), None, 5, "show");
        check(None, Some(5), 5, "show");
        check(None, Some(5), 6, "stop");
        check(Some(3), Some(5), 4, "show");
    }

    #[test]
    fn a_whole_line_ends_in_a_newline() {
        let mut seen = Vec::new();
        for partial in [false, true] {
            let line = log::LogEntry {
                time: UNIX_EPOCH,
                stream: Stream::Stderr,
                partial,
                bytes: b"x".to_vec(),
            };
            show(&line, timestamp(line.time), &mut |entry| {
                seen.push((entry.stream, entry.bytes.to_vec()));
                true
            });
        }
        assert_eq!(
            seen,
            [
                (LogStream::Stderr, b"x\n".to_vec()),
                (LogStream::Stderr, b"x".to_vec())
            ]
        );
    }
}
