//! Reads each log on its own thread, because following a log blocks and must not hold up other
//! work.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use api::v1::ArchivedLogs;
use bytes::Bytes;
use engine::{Engine, LogEntry, LogStream, SERVICE_ID_LABEL};
use tokio::sync::{mpsc, oneshot};

use super::run_spec::TASK_NAME_LABEL;
use crate::executor::{LogLine, LogOptions, Logs};
use crate::failure::{Failure, absent};

/// Lines that wait to be sent.
const AHEAD: usize = 256;
/// Bytes of a reader's stack.
const STACK: usize = 256 << 10;

/// Begins to read a log.
pub(super) fn read(
    engine: Arc<Engine>,
    container: String,
    options: LogOptions,
) -> Result<Logs, Failure> {
    spawn(options, move |options, stop, send| {
        engine
            .logs()
            .read_until(&container, options, stop, &mut |entry| send("", entry))
    })
}

/// Begins to read the logs of removed tasks.
pub(super) fn read_archived(
    engine: Arc<Engine>,
    which: ArchivedLogs,
    options: LogOptions,
) -> Result<Logs, Failure> {
    spawn(options, move |options, _, send| {
        let is_wanted = |task: &str| !which.except_task_ids.iter().any(|id| task.ends_with(id));
        engine
            .logs()
            .read_archived(&which.service_ids, &is_wanted, options, send)
    })
}

/// Keeps the log of a container that is about to be removed. A failure only causes a warning,
/// because a full disk must not prevent the removal.
pub(super) fn archive(engine: &Engine, container: &str) {
    let kept = engine.containers().get(container).and_then(|found| {
        let label = |name| found.record.labels.get(name).map_or("", String::as_str);
        engine.logs().archive(
            &found.record,
            label(SERVICE_ID_LABEL),
            label(TASK_NAME_LABEL),
        )
    });
    if let Err(failure) = absent(kept) {
        tracing::warn!(container, %failure, "can't keep the log of a removed task");
    }
}

/// Takes a line with its [`LogLine::task`], and returns whether more are wanted.
type Sink<'a> = &'a mut dyn FnMut(&str, LogEntry<'_>) -> bool;

/// Runs `read` on a new thread. Its descriptor becomes readable when it should stop.
fn spawn(
    options: LogOptions,
    read: impl FnOnce(&engine::LogOptions, BorrowedFd<'_>, Sink<'_>) -> engine::Result<()>
    + Send
    + 'static,
) -> Result<Logs, Failure> {
    let failed = || Failure::io("read", "a log");
    let (stop, stopped): (OwnedFd, OwnedFd) = nix::unistd::pipe2(nix::fcntl::OFlag::O_CLOEXEC)
        .map(|(reader, writer)| (writer, reader))
        .map_err(|errno| failed()(errno.into()))?;
    let (sends, lines) = mpsc::channel(AHEAD);
    let options = engine::LogOptions {
        follow: options.follow,
        tail: options.tail,
        since: options.since.map(Into::into),
        until: options.until.map(Into::into),
    };
    let (end, ended) = oneshot::channel::<()>();
    // Closed with the reader of the lines, which wakes the thread.
    tokio::spawn(async move {
        let _ = ended.await;
        drop(stop);
    });
    let reading = move || {
        let read = read(&options, stopped.as_fd(), &mut |task, entry| {
            let line = LogLine {
                at_ns: i64::try_from(entry.time.as_nanosecond()).unwrap_or(i64::MAX),
                stderr: entry.stream == LogStream::Stderr,
                data: Bytes::copy_from_slice(entry.bytes),
                task: task.to_owned(),
            };
            sends.blocking_send(Ok(line)).is_ok()
        });
        if let Err(error) = read {
            // The reader may be gone.
            let _ = sends.blocking_send(Err(error.into()));
        }
    };
    std::thread::Builder::new()
        .name("log".to_owned())
        .stack_size(STACK)
        .spawn(reading)
        .map_err(failed())?;
    Ok(Logs { lines, _end: end })
}
