//! `minictl service logs`: the output of all tasks, on all nodes, in order.

mod lines;

use std::io::{self, IsTerminal, Write};

use api::v1::{LogLine, LogsReply, LogsRequest};
use client::Client;
use console::warn;
use jiff::{Timestamp, ZonedDateTime};
use tonic::{Code, Status};

use crate::commands::service::suggest::suggest_container_command;
use crate::commands::task::view::tasks;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::output::age::parse_moment;
use lines::{LineJoiner, Style};

/// Show the logs of a service or task
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl service logs -f --tail 20 web
  minictl service logs --since 10m --timestamps web.2")]
pub(crate) struct Args {
    #[command(flatten)]
    pub(crate) options: LogOptions,
    /// Name or ID of a service or task
    #[arg(value_name = "SERVICE|TASK")]
    of: String,
}

/// Flags of every verb that shows logs of the cluster.
#[derive(Debug, clap::Args)]
pub(crate) struct LogOptions {
    /// Follow the output
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Show only this many lines from the end of each task's log
    #[arg(
        short = 'n',
        long,
        value_name = "LINES",
        default_value = "all",
        allow_hyphen_values = true
    )]
    pub(crate) tail: String,
    /// Show logs since a time (2026-01-02T15:04:05Z) or an age (10m), also of removed tasks
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<String>,
    /// Show logs before a time (2026-01-02T15:04:05Z) or an age (10m), also of removed tasks
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Show timestamps
    #[arg(short, long)]
    pub(crate) timestamps: bool,
    /// Don't truncate task IDs
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Don't show task IDs
    #[arg(long)]
    pub(crate) no_task_ids: bool,
    /// Show only the output of the tasks, without their names
    #[arg(long)]
    pub(crate) raw: bool,
    /// Whether names have no colours even on a terminal.
    #[arg(skip)]
    pub(crate) no_color: bool,
}

/// Prints the log until it ends or the command is interrupted.
pub(crate) fn logs(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let service = LogsRequest {
        service: args.of.clone(),
        ..args.options.request()?
    };
    match show(&client, service, &args.options, &Some) {
        Err(status) if status.code() == Code::NotFound => {
            // No service has that name: perhaps a task has.
            let task = LogsRequest {
                task: task(&client, &args.of)?,
                ..args.options.request()?
            };
            let shown = show(&client, task, &args.options, &Some)
                .map_err(|_| Failure::from(client.error(&status)));
            shown.map_err(suggest_container_command(invocation, &args.of, "logs {}"))
        }
        shown => shown.map_err(|status| Failure::from(client.error(&status))),
    }
}

/// The id of the most relevant task with this name. A name that no task has is taken as an id.
fn task(client: &Client, name: &str) -> Result<String, Failure> {
    let named = tasks(client, "", "", "")?.into_iter();
    let named = named
        .filter(|view| view.name == name)
        .filter_map(|view| view.task);
    let matters = named.max_by_key(|task| (task.is_wanted(), task.meta.created_at));
    Ok(matters.map_or_else(|| name.to_owned(), |task| task.id))
}

/// Changes a line before it is shown, or returns `None` to hide it.
pub(crate) type Select<'a> = &'a dyn Fn(LogLine) -> Option<LogLine>;

/// Prints the logs of all services of a stack.
pub(crate) fn of_stack(
    client: &Client,
    stack: &str,
    options: &LogOptions,
    select: Select<'_>,
) -> Outcome {
    let request = LogsRequest {
        stack: stack.to_owned(),
        ..options.request()?
    };
    show(client, request, options, select).map_err(|status| Failure::from(client.error(&status)))
}

impl LogOptions {
    fn request(&self) -> Result<LogsRequest, Failure> {
        let moment = |text: Option<&String>| {
            let read = text
                .map(|text| parse_moment(text, &ZonedDateTime::now()))
                .transpose();
            read.map(|moment| moment.map_or(0, Timestamp::as_millisecond))
        };
        Ok(LogsRequest {
            follow: self.follow,
            tail: tail(&self.tail)?,
            since_ms: moment(self.since.as_ref())?,
            until_ms: moment(self.until.as_ref())?,
            archived: self.since.is_some() || self.until.is_some(),
            ..LogsRequest::default()
        })
    }
}

/// `all`, or a number; a negative one is all, as Docker has it.
fn tail(text: &str) -> Result<Option<u64>, Failure> {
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

fn show(
    client: &Client,
    request: LogsRequest,
    options: &LogOptions,
    select: Select<'_>,
) -> Result<i32, Status> {
    let mut lines = LineJoiner::new(Style {
        timestamps: options.timestamps,
        no_trunc: options.no_trunc,
        no_task_ids: options.no_task_ids,
        raw: options.raw,
        colour: !options.no_color && io::stdout().is_terminal(),
    });
    client.run(async {
        let mut stream = client.connection().logs(request).await?;
        loop {
            let reply = stream.message().await?;
            let written = match &reply {
                Some(reply) => write(&mut lines, reply, select),
                None => lines.rest().iter().try_for_each(put),
            };
            match (written, reply) {
                // Standard output is closed.
                (Err(error), _) if error.kind() == io::ErrorKind::BrokenPipe => {
                    return Ok(128 + libc::SIGPIPE);
                }
                (Err(error), _) => return Err(Status::internal(format!("write: {error}"))),
                (Ok(()), None) => return Ok(0),
                (Ok(()), Some(_)) => {}
            }
        }
    })
}

fn write(lines: &mut LineJoiner, reply: &LogsReply, select: Select<'_>) -> io::Result<()> {
    if !reply.warning.is_empty() {
        warn(&reply.warning);
    }
    for line in reply.lines.iter().cloned().filter_map(select) {
        if let Some(line) = lines.take(&line) {
            put(&line)?;
        }
    }
    io::stdout().lock().flush()
}

fn put(line: &lines::OutputLine) -> io::Result<()> {
    if line.stderr {
        io::stdout().lock().flush()?;
        io::stderr().lock().write_all(&line.bytes)
    } else {
        io::stdout().lock().write_all(&line.bytes)
    }
}
