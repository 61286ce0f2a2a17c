//! `minictl events`: what happens on this host and in its cluster, one line each.

mod cluster;
mod cluster_event;
pub(crate) mod host_event;
mod selection;

use std::future::pending;
use std::os::fd::AsFd;
use std::time::Duration;

use client::Client;
use console::signals::Signals;
use engine::docker::event;
use engine::{Engine, EventReader};
use jiff::{Timestamp, ZonedDateTime};
use nix::sys::signal::Signal;
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;

use crate::arguments::standalone::EventsArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::template::Template;
use selection::{Scope, Selection};

pub(crate) fn events(args: &EventsArgs, invocation: &Invocation) -> Outcome {
    let since = args.since.as_deref();
    let until = args.until.as_deref();
    let output = Output {
        selection: Selection::parse(&args.filters, since, until, &ZonedDateTime::now())?,
        format: Format::parse(args.format.as_deref())?,
    };
    let sources = sources(invocation, &output.selection)?;
    let of_host = |event: &engine::Event| {
        let line = host_event::line(event);
        let json = event::json(event);
        output.show(&line, &json, &event::fields(event))
    };
    let of_cluster = |event: &cluster_event::Event| {
        output.show(&event.to_string(), &event.object(), &event.object())
    };
    follow(sources, &output.selection, of_host, of_cluster)
}

/// Calls `show` with the events of this host between two times, or from now on, until a signal ends
/// the command.
pub(crate) fn of_host(
    engine: &Engine,
    since: Option<&str>,
    until: Option<&str>,
    show: impl Fn(&engine::Event) -> Result<(), Failure>,
) -> Outcome {
    let selection = Selection::parse(&[], since, until, &ZonedDateTime::now())?;
    let journal = engine.events(since.or(until).is_some())?;
    follow((Some(journal), None), &selection, show, |_| Ok(()))
}

/// Works like [`of_host`], for the events of a cluster.
pub(crate) fn of_cluster(
    client: Client,
    since: Option<&str>,
    until: Option<&str>,
    show: impl Fn(&cluster_event::Event) -> Result<(), Failure>,
) -> Outcome {
    let selection = Selection::parse(&[], since, until, &ZonedDateTime::now())?;
    follow((None, Some(client)), &selection, |_| Ok(()), show)
}

fn follow(
    (mut journal, client): (Option<EventReader>, Option<Client>),
    selection: &Selection,
    show_of_host: impl Fn(&engine::Event) -> Result<(), Failure>,
    show_of_cluster: impl Fn(&cluster_event::Event) -> Result<(), Failure>,
) -> Outcome {
    let signals = Signals::watch()?;
    let follow = async {
        let of_host = async {
            match &mut journal {
                Some(journal) => follow_host(journal, selection, show_of_host).await,
                None => pending().await,
            }
        };
        let of_cluster = async {
            let Some(client) = &client else {
                reach(selection.until).await;
                return Ok(0);
            };
            let version = cluster::past(client, selection, &show_of_cluster).await?;
            tokio::select! {
                biased;
                () = reach(selection.until) => Ok(0),
                outcome = cluster::follow(client, version, &show_of_cluster) => outcome,
            }
        };
        tokio::select! {
            // In this order, so that past events are shown even if the time is over.
            biased;
            outcome = interrupted(&signals) => outcome,
            outcome = of_host => outcome,
            outcome = of_cluster => outcome,
        }
    };
    match &client {
        Some(client) => client.run(follow),
        None => {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            builder.enable_all().build()?.block_on(follow)
        }
    }
}

/// The journal of this host and a manager of its cluster. One of them may be missing, unless only
/// its events are asked for.
fn sources(
    invocation: &Invocation,
    selection: &Selection,
) -> Result<(Option<EventReader>, Option<Client>), Failure> {
    if !selection.admits(Scope::Swarm) {
        invocation.require_local()?;
    }
    if !selection.admits(Scope::Local) || !invocation.is_local() {
        return Ok((None, Some(invocation.client()?)));
    }
    let history = selection.since.is_some() || selection.until.is_some();
    let journal = invocation
        .engine()
        .and_then(|engine| Ok(engine.events(history)?));
    let client = selection.admits(Scope::Swarm).then(|| invocation.manager());
    match (journal, client.transpose()?.flatten()) {
        (Err(failure), None) => Err(failure),
        // A member of the socket's group may ask the daemon, but can't read the journal.
        (journal, client) => Ok((journal.ok(), client)),
    }
}

/// Returns only with an error.
async fn follow_host(
    journal: &mut EventReader,
    selection: &Selection,
    show: impl Fn(&engine::Event) -> Result<(), Failure>,
) -> Outcome {
    // It is an inotify descriptor, which is read like a pipe. What it says doesn't matter.
    let changes = journal.as_fd().try_clone_to_owned()?;
    let mut changes = pipe::Receiver::from_owned_fd_unchecked(changes)?;
    loop {
        for event in journal.read::<engine::Event>()? {
            if selection.includes(event.time) {
                show(&event)?;
            }
        }
        let _ = changes.read(&mut [0; 4096]).await?;
    }
}

/// Waits for a signal that ends the command. Returns the exit code.
async fn interrupted(signals: &Signals) -> Outcome {
    let mut incoming = signals.stream()?;
    loop {
        match incoming.next().await? {
            Signal::SIGWINCH | Signal::SIGCONT => {}
            Signal::SIGINT => return Ok(0),
            signal => return Ok(128 + signal as i32),
        }
    }
}

async fn reach(time: Option<Timestamp>) {
    let Some(time) = time else {
        return pending().await;
    };
    let left = Duration::try_from(time.duration_since(Timestamp::now()));
    tokio::time::sleep(left.unwrap_or_default()).await;
}

/// Which events are printed, and how.
struct Output {
    selection: Selection,
    format: Format,
}

impl Output {
    /// Prints an event if it matches the filters. `fields` are what filters and templates see.
    fn show(&self, line: &str, json: &Value, fields: &Value) -> Result<(), Failure> {
        if !self.selection.matches(fields) {
            return Ok(());
        }
        print(&match &self.format {
            Format::Text => format!("{line}\n"),
            Format::Json => format!("{json}\n"),
            Format::Template(template) => format!("{}\n", template.render(fields)?),
        })
    }
}

enum Format {
    Text,
    Json,
    Template(Box<Template>),
}

impl Format {
    fn parse(text: Option<&str>) -> Result<Format, Failure> {
        Ok(match text {
            None | Some("") => Format::Text,
            Some("json" | "{{json .}}" | "{{ json . }}") => Format::Json,
            Some(text) => Format::Template(Box::new(Template::parse(text)?)),
        })
    }
}
