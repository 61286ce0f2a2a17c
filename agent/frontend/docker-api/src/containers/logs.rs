//! The log of a container.

use std::sync::Arc;

use engine::{LogCursor, LogEntry, LogOptions, LogProgress, Record};
use jiff::Timestamp;

use crate::descriptor::{Process, sleep_until};
use crate::error::{ApiError, Result};
use crate::http::frame::Framing;
use crate::http::response::{self, Sender};
use crate::http::{Call, Response};
use crate::state::State;

/// About how many bytes are sent at once.
const BATCH_SIZE: usize = 32 << 10;

pub(super) async fn logs(call: Call) -> Result<Response> {
    let stdout = call.query.flag("stdout");
    let stderr = call.query.flag("stderr");
    if !stdout && !stderr {
        return Err(ApiError::invalid(
            "must specify at least one of 'stdout' or 'stderr'",
        ));
    }
    let options = LogOptions {
        follow: call.query.flag("follow"),
        // As in Docker, everything but a number of lines means all.
        tail: call.query.text("tail").and_then(|text| text.parse().ok()),
        since: call.query.time("since")?,
        until: call.query.time("until")?,
    };
    let follow = options.follow;
    let until = options.until;
    let opened = call.blocking(move |engine, name| {
        let record = engine.containers().get(name)?.record;
        Ok((engine.logs().open(&record, &options)?, record))
    });
    let (cursor, record) = opened.await?;
    let tty = record.process.tty;
    let format = Format {
        framing: Framing {
            tty,
            stdout,
            stderr,
        },
        timestamps: call.query.flag("timestamps"),
    };
    let state = call.state;
    let content_type = format.framing.content_type(call.version);
    Ok(response::stream(content_type, move |body| async move {
        let mut log = Some(Log { cursor, format });
        log = send_stored(&state, log, &body).await?;
        if follow {
            log = send_new(&state, log, &record, until, &body).await?;
            state
                .blocking(move |engine| Ok(engine.containers().wait_for_cleanup(&record)?))
                .await?;
            log = send_stored(&state, log, &body).await?;
        }
        Ok(body.send(log.map(Log::finish).unwrap_or_default()).await?)
    }))
}

/// Sends what the log has now. Returns the log, unless the rest of it is later than `until`.
async fn send_stored(
    state: &Arc<State>,
    mut log: Option<Log>,
    body: &Sender,
) -> Result<Option<Log>> {
    while let Some(mut open) = log {
        let read = state.blocking(move |_| Ok((open.next_batch()?, open)));
        let ((batch, progress), open) = read.await?;
        body.send(batch).await?;
        match progress {
            LogProgress::AtEnd => return Ok(Some(open)),
            LogProgress::Interrupted => log = Some(open),
            LogProgress::Complete => break,
        }
    }
    Ok(None)
}

/// Sends new entries until the container's process ends. They are in the page cache, so reading
/// them needs no thread.
async fn send_new(
    state: &State,
    log: Option<Log>,
    record: &Record,
    until: Option<Timestamp>,
    body: &Sender,
) -> Result<Option<Log>> {
    let process = Process::of(&state.engine, &record.id)?;
    let Some(mut log) = log else { return Ok(None) };
    if !process.exists() {
        return Ok(Some(log));
    }
    let watch = match state.directories.writes_in(log.cursor.directory()) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Some(log)),
        watch => watch?,
    };
    loop {
        let (batch, progress) = log.next_batch()?;
        body.send(batch).await?;
        match progress {
            LogProgress::Complete => return Ok(None),
            LogProgress::Interrupted => tokio::task::yield_now().await,
            LogProgress::AtEnd => tokio::select! {
                () = watch.changed() => {}
                () = process.ended() => return Ok(Some(log)),
                () = sleep_until(until) => return Ok(None),
            },
        }
    }
}

/// How entries are sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Format {
    pub(super) framing: Framing,
    pub(super) timestamps: bool,
}

/// An open log.
#[derive(Debug)]
pub(super) struct Log {
    pub(super) cursor: LogCursor,
    pub(super) format: Format,
}

impl Log {
    pub(super) fn next_batch(&mut self) -> Result<(Vec<u8>, LogProgress)> {
        let mut batch = Vec::new();
        let mut read = 0;
        let progress = self.cursor.read(&mut |entry| {
            self.format.append(&mut batch, entry);
            read += entry.bytes.len();
            read.max(batch.len()) < BATCH_SIZE
        })?;
        Ok((batch, progress))
    }

    /// The last lines, if they have no newline.
    pub(super) fn finish(self) -> Vec<u8> {
        let mut batch = Vec::new();
        self.cursor.finish(&mut |entry| {
            self.format.append(&mut batch, entry);
            true
        });
        batch
    }
}

impl Format {
    fn append(self, batch: &mut Vec<u8>, entry: LogEntry<'_>) {
        let time = self.timestamps.then(|| format!("{:.9} ", entry.time));
        let parts = [time.as_deref().unwrap_or_default().as_bytes(), entry.bytes];
        self.framing.append(batch, entry.stream, &parts);
    }
}
