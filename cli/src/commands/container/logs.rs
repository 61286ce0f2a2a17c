//! `minictl logs`: the output of a container, also from rotated files.

use std::io::{self, BufWriter, Write};

use engine::{LogEntry, LogOptions, LogStream};
use jiff::ZonedDateTime;

use super::suggest::explain;
use crate::arguments::container::information::{LogArgs, LogsArgs};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::output::age::parse_moment;

impl LogArgs {
    pub(crate) fn options(&self) -> Result<LogOptions, Failure> {
        let moment = |text: Option<&String>| {
            text.map(|text| parse_moment(text, &ZonedDateTime::now()))
                .transpose()
        };
        Ok(LogOptions {
            follow: self.follow,
            tail: tail(&self.tail)?,
            since: moment(self.since.as_ref())?,
            until: moment(self.until.as_ref())?,
        })
    }
}

/// Prints the log: standard output's lines on ours, standard error's on ours.
pub(crate) fn logs(args: LogsArgs, invocation: &Invocation) -> Outcome {
    let options = args.log.options()?;
    let log = &args.log;
    let container = args.container.unwrap_or_default();
    let engine = invocation.engine()?;
    let mut out = BufWriter::new(io::stdout().lock());
    let mut err = io::stderr().lock();
    let mut written = Ok(());
    engine
        .logs()
        .read(&container, &options, &mut |entry| {
            written = match entry.stream {
                LogStream::Stdout => write_entry(&mut out, entry, log.timestamps, log.follow),
                LogStream::Stderr => out
                    .flush()
                    .and_then(|()| write_entry(&mut err, entry, log.timestamps, log.follow)),
            };
            written.is_ok()
        })
        .map_err(explain(invocation, "logs", &container))?;
    written?;
    out.flush()?;
    Ok(0)
}

/// Writes an entry of the log and flushes it.
fn write_entry(
    to: &mut impl Write,
    entry: LogEntry<'_>,
    timestamps: bool,
    flush: bool,
) -> io::Result<()> {
    if timestamps {
        write!(to, "{:.9} ", entry.time)?;
    }
    to.write_all(entry.bytes)?;
    if flush { to.flush() } else { Ok(()) }
}

/// `all`, or a number; a negative one is all, as Docker has it.
pub(crate) fn tail(text: &str) -> Result<Option<u64>, Failure> {
    if text == "all" {
        return Ok(None);
    }
    let number: i64 = text.parse().map_err(|_| {
        Failure::new(format!(
            "invalid --tail {text:?}: use a number of lines or 'all'"
        ))
    })?;
    Ok(u64::try_from(number).ok())
}
