//! The process that follows the log of one container and sends its lines.

use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use jiff::ZonedDateTime;
use runtime::log::{LogEntry, LogReader, Stream};
use spec::log::{LogDriver, Syslog, SyslogAddress};
use sys::background;
use sys::files::Durable;

use super::connection::Connection;
use super::message::{Job, Message};
use crate::base::Base;
use crate::container::Logs;
use crate::error::{Error, Result};
use crate::events::{self, Event, EventKind};
use crate::state::layout::ForwardedLog;
use crate::state::lock::Lock;
use crate::state::{json, lock};

const JOURNAL_SOCKET: &str = "/run/systemd/journal/socket";
/// Longer lines are split, as in Docker. In bytes.
const MAX_MESSAGE: usize = 16 << 10;
/// The position is saved after this many lines. After a kill, they are sent again.
const BATCH: usize = 256;
/// A position is padded to this many bytes and overwritten in place, which needs no free space.
const POSITION_SIZE: usize = 200;
/// The pause before new lines and the end of the container are looked for again.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long the log of a removed container waits for its receiver, and how many such logs wait.
const MAX_WAIT: Duration = Duration::from_secs(24 * 3600);
const MAX_WAITING: usize = 32;

const STALLED: &str = "it does not read";
const ROTATED: &str = "lines may be missing here: the log was rotated before they could be sent";
const RECONNECTED: &str = "lines may be missing here: the connection was lost";

impl Logs<'_> {
    /// Sends the log of the container with this full ID until it has exited. Only for the
    /// forwarder's own process, which was started [in the background](sys::background).
    pub fn forward(&self, id: &str) -> Result<()> {
        let forwarded = forward(self.base, id);
        runtime::detach::end(&self.base.config.cgroup_parent);
        forwarded
    }
}

fn forward(base: &Base, id: &str) -> Result<()> {
    let layout = &base.layout;
    let files = &layout.forwarded_log(id);
    let failed = |error| Error::io("follow", &files.log)(error);
    let ready = || {
        background::nowhere()
            .and_then(background::ready)
            .map_err(Error::io("open", "/dev/null"))
    };
    let opened = sys::lock::open(&files.position).and_then(sys::lock::Lock::attempt);
    let Some(position) = opened.map_err(Error::io("lock", &files.position))? else {
        return ready();
    };
    let mut sender = Sender::new(base, id, files)?;
    let mut cursor = Cursor::open(&files.log, position).map_err(failed)?;
    ready()?;
    loop {
        let has_exited = !lock::is_held(&layout.monitor_lock(id))?;
        let written = last_write(&files.log).map_err(failed)?;
        while let Some(entry) = cursor.next().map_err(failed)? {
            if cursor.reader.take_gap() {
                sender.outage.record_loss(ROTATED);
                sender.send(&notice(ROTATED, entry.time))?;
            }
            sender.send(&entry)?;
        }
        if !has_exited {
            std::thread::sleep(POLL_INTERVAL);
            continue;
        }
        for entry in cursor.reader.unfinished() {
            sender.send(&LogEntry {
                partial: false,
                ..entry
            })?;
        }
        cursor.save().map_err(failed)?;
        sender.close();
        let all = Lock::wait(&layout.forwarded_logs())?;
        // The container may have been started again meanwhile, and may even have exited.
        if !lock::is_held(&layout.monitor_lock(id))?
            && last_write(&files.log).map_err(failed)? == written
        {
            json::remove(&files.problem)?;
            json::remove(&files.job)?;
            drop((cursor, all));
            return super::remove_if_sent(layout, id);
        }
    }
}

/// The size and time of a file, which change with every write.
fn last_write(path: &Path) -> io::Result<Option<(u64, SystemTime)>> {
    let metadata = sys::files::if_there(path.metadata())?;
    metadata
        .map(|metadata| Ok((metadata.len(), metadata.modified()?)))
        .transpose()
}

/// A line of our own in the stream of a container.
fn notice(text: &str, time: SystemTime) -> LogEntry {
    LogEntry {
        time,
        stream: Stream::Stderr,
        partial: false,
        bytes: format!("[{text}]").into_bytes(),
    }
}

/// Reads a log, and remembers in a file how far it was sent.
struct Cursor {
    reader: LogReader,
    file: sys::lock::Lock,
    unsaved_lines: usize,
}

impl Cursor {
    fn open(log: &Path, mut file: sys::lock::Lock) -> io::Result<Cursor> {
        let mut stored = Vec::new();
        file.read_to_end(&mut stored)?;
        // Without a valid position, lines are sent twice rather than not at all.
        let reader = match serde_json::from_slice(&stored) {
            Ok(position) => LogReader::resume(log, position)?,
            Err(_) => LogReader::open(log)?,
        };
        let mut cursor = Cursor {
            reader,
            file,
            unsaved_lines: 0,
        };
        if stored.is_empty() {
            cursor.save()?;
        }
        Ok(cursor)
    }

    /// The next line, if there is one yet. All earlier ones must have been sent.
    fn next(&mut self) -> io::Result<Option<LogEntry>> {
        if self.unsaved_lines >= BATCH {
            self.save()?;
        }
        let entry = self.reader.next_entry()?;
        match entry {
            Some(_) => self.unsaved_lines += 1,
            None if self.unsaved_lines > 0 => self.save()?,
            None => {}
        }
        Ok(entry)
    }

    fn save(&mut self) -> io::Result<()> {
        if let Some(position) = self.reader.position()? {
            let text = format!("{:POSITION_SIZE$}", serde_json::to_string(&position)?);
            self.file.write_all_at(text.as_bytes(), 0)?;
            self.unsaved_lines = 0;
        }
        Ok(())
    }
}

/// Sends lines, and connects again as often as it takes.
struct Sender<'a> {
    job: Job,
    receiver: Syslog,
    host: String,
    connection: Option<Connection>,
    /// Whether the receiver has yet to be told that a connection was lost.
    was_disconnected: bool,
    outage: Outage<'a>,
}

impl<'a> Sender<'a> {
    fn new(base: &'a Base, id: &'a str, files: &'a ForwardedLog) -> Result<Self> {
        let job: Job = json::read(&files.job)?.ok_or_else(|| Error::container(id))?;
        let mut receiver = job.log.settings()?.syslog;
        if job.log.driver == LogDriver::Journald {
            receiver.address = SyslogAddress::Unix(JOURNAL_SOCKET.into());
        }
        let host = nix::unistd::gethostname().map_err(Error::errno("read", "the host name"))?;
        let address = job.log.options.get("syslog-address");
        json::remove(&files.problem)?;
        let outage = Outage {
            base,
            id,
            files,
            name: job.name.clone(),
            receiver: address
                .map_or(job.log.driver.name(), String::as_str)
                .to_owned(),
            since: None,
        };
        Ok(Sender {
            job,
            receiver,
            host: host.to_string_lossy().into_owned(),
            connection: None,
            was_disconnected: false,
            outage,
        })
    }

    /// Returns when the line was sent, or with an error if the log was discarded.
    fn send(&mut self, entry: &LogEntry) -> Result<()> {
        for message in self.encode(entry) {
            while let Err(error) = self.try_send(&message, entry.time) {
                self.outage.report(&error.to_string())?;
                std::thread::sleep(RETRY_INTERVAL);
            }
        }
        self.outage.end()
    }

    fn try_send(&mut self, message: &[u8], time: SystemTime) -> io::Result<()> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(&self.receiver)?,
        };
        let notices = self
            .was_disconnected
            .then(|| self.encode(&notice(RECONNECTED, time)));
        for message in notices.iter().flatten().map(Vec::as_slice).chain([message]) {
            let sent = connection.send(message, &mut || self.outage.report(STALLED).is_ok());
            if sent.is_err() && !std::mem::replace(&mut self.was_disconnected, true) {
                self.outage.record_loss(RECONNECTED);
            }
            sent?;
        }
        (self.connection, self.was_disconnected) = (Some(connection), false);
        Ok(())
    }

    fn encode(&self, entry: &LogEntry) -> Vec<Vec<u8>> {
        let length = entry.bytes.len();
        let encode = |start: usize| {
            let end = length.min(start + MAX_MESSAGE);
            let message = Message {
                time: ZonedDateTime::try_from(entry.time).unwrap_or_else(|_| ZonedDateTime::now()),
                stream: entry.stream,
                text: &entry.bytes[start..end],
                partial: entry.partial || end < length,
            };
            match self.job.log.driver {
                LogDriver::Journald => message.for_journal(&self.job.fields),
                _ => message.for_syslog(
                    &self.receiver,
                    &self.host,
                    &self.job.tag,
                    std::process::id(),
                ),
            }
        };
        (0..length.max(1))
            .step_by(MAX_MESSAGE)
            .map(encode)
            .collect()
    }

    fn close(&mut self) {
        if let Some(connection) = self.connection.take()
            && connection
                .close(&mut || self.outage.report(STALLED).is_ok())
                .is_err()
        {
            self.outage.record_loss(RECONNECTED);
        }
    }
}

/// Tells people that a receiver takes no lines, and decides how long to wait for it.
struct Outage<'a> {
    base: &'a Base,
    id: &'a str,
    files: &'a ForwardedLog,
    name: String,
    receiver: String,
    since: Option<Instant>,
}

impl Outage<'_> {
    /// Raises the alert. Fails if the log was discarded, here or by a person.
    fn report(&mut self, why: &str) -> Result<()> {
        let layout = &self.base.layout;
        let waited = self.since.get_or_insert_with(Instant::now).elapsed();
        let _lock = Lock::wait(&layout.forwarded_logs())?;
        let mut alert = format!(
            "the log of container {} can't be sent to {}: {why}; check that receiver",
            self.name, self.receiver
        );
        if !json::exists(&layout.record(self.id))? {
            let all = json::names(&layout.forwarded_logs())?;
            let waiting = all.iter().filter(|id| !layout.record(id).exists()).count();
            if waited > MAX_WAIT || waiting > MAX_WAITING {
                self.record_loss("the rest of the log was discarded: the receiver did not take it");
                json::remove_tree(&self.files.directory)?;
            }
            alert += &format!(", or delete {}", self.files.directory.display());
        }
        if !json::exists(&self.files.job)? {
            return Err(Error::container(self.id));
        }
        if json::read_text(&self.files.problem)?.as_ref() != Some(&alert) {
            // A full disk has an alert of its own, and must not end the attempts.
            let _ = json::write_bytes(&self.files.problem, alert.as_bytes(), Durable::No);
        }
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        self.since
            .take()
            .map_or(Ok(()), |_| json::remove(&self.files.problem))
    }

    fn record_loss(&self, reason: &str) {
        let event = Event::new(EventKind::Container, "log_gap", self.id);
        events::record(
            self.base,
            event.with("name", &self.name).with("reason", reason),
        );
    }
}
