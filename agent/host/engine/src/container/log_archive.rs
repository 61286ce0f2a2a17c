//! The logs of removed tasks. Each is a directory with hard links to the files of its container.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use jiff::Timestamp;
use sys::files::if_there;

use crate::container::Logs;
use crate::container::logs::{LogCursor, LogEntry, LogProgress, LogStream};
use crate::error::{Error, Result};
use crate::record::request::LogOptions;
use crate::record::{Record, id};
use crate::state::json;
use crate::state::layout::LOG;
use crate::state::lock::Lock;
use crate::state::private::private_directory;

/// A log counts as at least this many bytes, which limits the number of tiny ones.
const MIN_SIZE: u64 = 64 << 10;

impl Logs<'_> {
    /// Keeps the log of a container that is about to be removed, under the ID of a service and the
    /// name of a task. It can be repeated.
    pub fn archive(&self, record: &Record, service: &str, task: &str) -> Result<()> {
        let all = self.base.layout.task_logs();
        let target = all
            .join(id::check_name(service)?)
            .join(id::check_name(task)?);
        let mut source = self
            .base
            .layout
            .log(&record.id, record.spec.container.log.driver);
        source.pop();

        private_directory(&all).map_err(Error::io("make", &all))?;
        let _lock = Lock::share(&all)?;
        for name in json::names(&source)? {
            if name.split('.').next() != Some(LOG) {
                continue;
            }
            fs::create_dir_all(&target).map_err(Error::io("make", &target))?;
            match fs::hard_link(source.join(&name), target.join(&name)) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                linked => linked.map_err(Error::io("keep the log in", &target))?,
            }
        }
        Ok(())
    }

    /// Passes the lines of the wanted tasks of these services to `each`, in the order of their
    /// times and with the name of their task, as long as it returns true.
    pub fn read_archived(
        &self,
        services: &[String],
        is_wanted: &dyn Fn(&str) -> bool,
        options: &LogOptions,
        each: &mut dyn FnMut(&str, LogEntry<'_>) -> bool,
    ) -> Result<()> {
        let mut logs = Vec::new();
        for service in services {
            logs.extend(list(
                &self.base.layout.task_logs().join(id::check_name(service)?),
            )?);
        }
        let since = options.since.map(spec::moment::system_time);
        // The times of files come from a coarser clock than those of lines.
        logs.retain(|log| {
            is_wanted(&log.task) && Some(log.written + Duration::from_secs(1)) >= since
        });
        merge(&logs, options, each)
    }

    /// Removes archived logs whose last line is older than `max_age`, and further ones until the
    /// rest has at most `max_bytes`.
    pub fn trim_archive(&self, max_age: Duration, max_bytes: u64) -> Result<()> {
        let all = self.base.layout.task_logs();
        let _lock = Lock::wait(&all)?;
        let services: Vec<_> = json::names(&all)?
            .iter()
            .map(|name| all.join(name))
            .collect();
        let logs = services
            .iter()
            .map(|directory| list(directory))
            .collect::<Result<_>>()?;

        for log in expired(logs, SystemTime::now().checked_sub(max_age), max_bytes) {
            json::remove_tree(&log.directory)?;
        }

        for service in services {
            if json::names(&service)?.is_empty() {
                json::remove_tree(&service)?;
            }
        }
        Ok(())
    }
}

struct ArchivedLog {
    task: String,
    directory: PathBuf,
    /// The time of the last line; 1970 if there is none.
    written: SystemTime,
    bytes: u64,
}

fn list(service: &Path) -> Result<Vec<ArchivedLog>> {
    let mut logs = Vec::new();
    for task in json::names(service)? {
        let directory = service.join(&task);
        let mut written = SystemTime::UNIX_EPOCH;
        let mut bytes = 0;
        for name in json::names(&directory)? {
            let path = directory.join(name);
            let file = if_there(path.metadata()).map_err(Error::io("examine", &path))?;
            if let Some(file) = file.filter(|file| file.size() > 0) {
                written = written.max(file.modified().map_err(Error::io("examine", &path))?);
                bytes += file.size();
            }
        }

        logs.push(ArchivedLog {
            task,
            directory,
            written,
            bytes: bytes.max(MIN_SIZE),
        });
    }
    Ok(logs)
}

/// The logs to remove, given those of each service. To make room, the service that uses the most
/// loses its oldest log, so that one that prints a lot does not displace the others.
fn expired(
    services: Vec<Vec<ArchivedLog>>,
    oldest: Option<SystemTime>,
    max_bytes: u64,
) -> Vec<ArchivedLog> {
    // Each log with the size of itself and all newer ones of its service.
    let mut ranked = Vec::new();
    for mut logs in services {
        logs.sort_by_key(|log| log.written);
        let mut sum = 0;
        for log in logs.into_iter().rev() {
            sum += log.bytes;
            ranked.push((sum, log));
        }
    }

    ranked.sort_by_key(|(sum, _)| *sum);
    let mut total = 0;
    let is_expired = |log: &ArchivedLog| {
        if Some(log.written) < oldest {
            return true;
        }
        total += log.bytes;
        total > max_bytes
    };
    ranked
        .into_iter()
        .map(|(_, log)| log)
        .filter(is_expired)
        .collect()
}

/// A log is only open from its first line to its last, because there may be thousands.
fn merge(
    logs: &[ArchivedLog],
    options: &LogOptions,
    each: &mut dyn FnMut(&str, LogEntry<'_>) -> bool,
) -> Result<()> {
    let mut due = BTreeSet::new();
    for (index, log) in logs.iter().enumerate() {
        due.extend(Lines::open(log, options)?.peek()?.map(|time| (time, index)));
    }

    let mut open = BTreeMap::new();
    while let Some((_, index)) = due.pop_first() {
        let log = &logs[index];
        let mut lines = open
            .remove(&index)
            .map_or_else(|| Lines::open(log, options), Ok)?;
        lines.peek()?;
        if let Some((time, stream, bytes)) = lines.ahead.pop_front()
            && !each(
                &log.task,
                LogEntry {
                    time,
                    stream,
                    bytes: &bytes,
                },
            )
        {
            break;
        }

        if let Some(time) = lines.peek()? {
            due.insert((time, index));
            open.insert(index, lines);
        }
    }
    Ok(())
}

/// The remaining lines of one log.
struct Lines {
    cursor: Option<LogCursor>,
    ahead: VecDeque<(Timestamp, LogStream, Vec<u8>)>,
}

impl Lines {
    fn open(log: &ArchivedLog, options: &LogOptions) -> Result<Lines> {
        Ok(Lines {
            cursor: Some(LogCursor::at(&log.directory.join(LOG), options)?),
            ahead: VecDeque::new(),
        })
    }

    /// Reads the next line into `ahead`, and returns its time.
    fn peek(&mut self) -> Result<Option<Timestamp>> {
        if self.ahead.is_empty()
            && let Some(mut cursor) = self.cursor.take()
        {
            let mut keep = |entry: LogEntry<'_>, go_on| {
                self.ahead
                    .push_back((entry.time, entry.stream, entry.bytes.to_vec()));
                go_on
            };
            match cursor.read(&mut |entry| keep(entry, false))? {
                LogProgress::Interrupted => self.cursor = Some(cursor),
                _ => cursor.finish(&mut |entry| keep(entry, true)),
            }
        }
        Ok(self.ahead.front().map(|(time, ..)| *time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_logs_expire_and_then_those_of_the_largest_service() {
        let at = |second| SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        let log = |second: u64, bytes| ArchivedLog {
            task: second.to_string(),
            directory: PathBuf::new(),
            written: at(second),
            bytes,
        };
        for (oldest, max_bytes, expected) in [
            (0, 32, ""),
            (2, 31, "1"),
            (0, 31, "3"),
            (0, 12, "43"),
            (0, 0, "21543"),
        ] {
            let services = vec![
                vec![log(1, 1), log(2, 1)],
                vec![log(4, 10), log(3, 10), log(5, 10)],
            ];
            let removed = expired(services, Some(at(oldest)), max_bytes);
            assert_eq!(
                removed.into_iter().map(|log| log.task).collect::<String>(),
                expected
            );
        }
    }

    #[test]
    fn logs_are_merged_by_time() {
        let service = tempfile::tempdir().unwrap();
        for (task, file, seconds, kind) in [
            ("a", "log.1", "13", 'F'),
            ("a", "log", "5", 'P'),
            ("b", "log", "246", 'F'),
        ] {
            let line =
                |second| format!("2020-01-01T00:00:0{second}.000000000Z stdout {kind} {second}\n");
            let directory = service.path().join(task);
            fs::create_dir_all(&directory).unwrap();
            fs::write(
                directory.join(file),
                seconds.chars().map(line).collect::<String>(),
            )
            .unwrap();
        }
        let options = LogOptions {
            since: "2020-01-01T00:00:02Z".parse().ok(),
            ..LogOptions::default()
        };
        let mut seen = Vec::new();
        let mut each = |task: &str, entry: LogEntry<'_>| {
            seen.extend([task.as_bytes(), entry.bytes].concat());
            true
        };
        merge(&list(service.path()).unwrap(), &options, &mut each).unwrap();
        assert_eq!(seen, b"b2\na3\nb4\na5b6\n");
    }
}
