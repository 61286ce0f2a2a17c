//! Asks the cluster or this host for its history, and says what is missing from the answer.

use std::ops::Range;

use api::v1::HistoryQuery;
use client::Client;
use console::warn;
use engine::Engine;
use jiff::{SignedDuration, Timestamp, ZonedDateTime};
use telemetry::{Query, Reply};

use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::output::age::parse_moment;
use crate::output::one_line;

/// The history that a command is about.
pub(crate) enum Recorded {
    /// That of all nodes, with their own projects and containers.
    Cluster(Box<Client>),
    /// That of this host, which is no manager.
    Host(Box<Engine>),
}

impl Recorded {
    pub(crate) fn of(invocation: &Invocation) -> Result<Recorded, Failure> {
        Ok(match invocation.manager()? {
            Some(client) => Recorded::Cluster(Box::new(client)),
            None => Recorded::Host(Box::new(invocation.engine()?)),
        })
    }

    /// Sends a query. It fails if no node answers.
    pub(crate) fn ask(&self, query: &Query) -> Result<Reply, Failure> {
        let reply = self.ask_available(query)?;
        if reply.nodes.is_empty() {
            return Err(one_line(&reply.warnings().join("; ")).into());
        }
        Ok(reply)
    }

    /// Sends a query to the nodes that can answer now, which may be none.
    pub(crate) fn ask_available(&self, query: &Query) -> Result<Reply, Failure> {
        Ok(match self {
            Recorded::Host(engine) => {
                recorder::ask_host(engine, query).map_err(|error| Failure::of(&error))?
            }
            Recorded::Cluster(client) => {
                let encoded = telemetry::encode(query).into();
                let reply = client.query_history(HistoryQuery { encoded })?;
                telemetry::decode(&reply.encoded).map_err(|error| Failure::of(&error))?
            }
        })
    }

    /// Prints a warning for each part that is missing from a reply.
    pub(crate) fn warn_of_missing(&self, reply: &Reply) {
        if matches!(self, Recorded::Host(engine) if checkup::is_node(engine.config())) {
            warn(
                "this shows only the records of this node, and lists no sites of the cluster; for all of it, run it on a manager whose minid is running",
            );
        }
        for warning in reply.warnings() {
            warn(&one_line(&warning));
        }
    }
}

/// Parses the values of `--since` and `--until`. Without the first, the time is `default` long. It
/// is an error if all of it is older than what is `kept`.
pub(crate) fn time_range(
    since: Option<&str>,
    until: Option<&str>,
    default: SignedDuration,
    kept: SignedDuration,
) -> Result<Range<Timestamp>, Failure> {
    let now = ZonedDateTime::now();
    let parse = |text: Option<&str>| text.map(|text| parse_moment(text, &now)).transpose();
    let end = parse(until)?.unwrap_or(Timestamp::MAX).min(now.timestamp());
    if end < now.timestamp() - kept {
        let days = kept.as_hours() / 24;
        return Err(
            format!("--until is too long ago: these records are kept for {days} days").into(),
        );
    }
    let start = parse(since)?.unwrap_or(end - default);
    if start > end {
        return Err(format!(
            "--since must be earlier than --until and than now, but {start:.0} is after {end:.0}"
        )
        .into());
    }
    Ok(start..end)
}
