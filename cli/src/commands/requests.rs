//! `minictl requests`.

use std::thread::sleep;
use std::time::Duration;

use console::{print_stderr, warn};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use telemetry::requests::{Group, GroupBy, MAX_LISTED, RETENTION, Request, RequestQuery};
use telemetry::{Names, NodeResponse, Query, Reply, Traffic, text};

use crate::arguments::site::{Field, RequestsArgs};
use crate::commands::container::suggest::with_similar_name;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::one_line;
use crate::recorded::{Recorded, time_range};

const COLUMNS: Columns = Columns {
    all: &[
        ("Time", "TIME"),
        ("Status", "STATUS"),
        ("Latency", "LATENCY"),
        ("Method", "METHOD"),
        ("Host", "HOST"),
        ("Path", "PATH"),
        ("Site", "SITE"),
        ("Service", "SERVICE"),
        ("Task", "TASK"),
        ("TaskID", "TASK ID"),
        ("Version", "VERSION"),
        ("Node", "NODE"),
        ("Client", "CLIENT"),
        ("Bytes", "BYTES"),
        ("Failed", "FAILED"),
        ("LatencyMs", "LATENCY MS"),
        ("TotalMs", "TOTAL MS"),
    ],
    shown: &[
        "Time", "Status", "Latency", "Task", "Version", "Client", "Host", "Method", "Path",
    ],
};

const SUM_FIELDS: &[(&str, &str)] = &[
    ("Site", "SITE"),
    ("Path", "PATH"),
    ("Status", "STATUS"),
    ("Requests", "REQUESTS"),
    ("Failed", "FAILED"),
    ("Errors", "ERRORS"),
    ("P50", "P50"),
    ("P99", "P99"),
];

/// The line for a request that is followed. A table would need to know all its rows.
const FOLLOW_FORMAT: &str = "{{.Time}}  {{.Status}}  {{.Latency}}  {{.Task}} ({{.Version}})  {{.Client}}  {{.Method}} {{.Host}}{{.Path}}";
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) fn requests(args: &RequestsArgs, invocation: &Invocation) -> Outcome {
    let query = query(args)?;
    let format = match args.format.as_deref() {
        None if args.follow => Some(FOLLOW_FORMAT),
        Some(format) if args.follow && format.starts_with("table") => {
            return Err(Failure::new(
                "--follow can't print a table; use json, or a template without `table`",
            ));
        }
        format => format,
    };
    let recorded = Recorded::of(invocation)?;
    let began = Timestamp::now();
    let reply = recorded.ask(&query)?;
    recorded.warn_of_missing(&reply);
    if let Some(site) = &args.site
        && !is_known(&recorded, &query, &reply)?
    {
        let text = format!("no such site, and no requests for it: {site}; see `minictl site ls`");
        return Err(with_similar_name(Failure::new(text), site, invocation));
    }
    let limit = usize::from(args.limit);
    let has_more = match args.by {
        Some(field) => print_sums(&reply, field, limit, format)?,
        None => print_requests(&reply, limit, format)?,
    };
    if args.follow {
        return follow(&recorded, query, reply, began, format);
    }
    if has_more {
        print_stderr(&format!("Only {limit} are shown; -n shows more.\n"));
    }
    Ok(0)
}

fn query(args: &RequestsArgs) -> Result<Query, Failure> {
    if let Some(path) = args
        .path
        .as_ref()
        .filter(|path| !path.starts_with('/') || path.contains(['?', ';']))
    {
        return Err(format!(
            "invalid --path {path:?}: it must begin with /, and what follows ? or ; is not recorded"
        )
        .into());
    }
    let default = args.by.map_or(RETENTION, |_| SignedDuration::from_hours(1));
    let time = time_range(
        args.since.as_deref(),
        args.until.as_deref(),
        default,
        RETENTION,
    )?;
    let names = args
        .site
        .clone()
        .map_or(Names::All, |site| Names::Typed(vec![site]));
    let requests = RequestQuery {
        since: Some(time.start),
        until: args.until.is_some().then_some(time.end),
        statuses: args.statuses.clone(),
        path: args.path.clone(),
        slower_than: args.slower_than.map(|span| span.0),
        limit: args.by.map_or(args.limit.into(), |_| 0),
        group_by: args.by.map(|field| match field {
            Field::Path => GroupBy::Path,
            Field::Status => GroupBy::Status,
        }),
        ..RequestQuery::default()
    };
    Ok(Query {
        selection: names.into(),
        requests: Some(requests),
        ..Query::default()
    })
}

/// Returns whether the name in a query is that of a site, or of one that has had any request.
fn is_known(recorded: &Recorded, query: &Query, reply: &Reply) -> Result<bool, Failure> {
    if has_more(reply) || !reply.requests().is_empty() {
        return Ok(true);
    }
    let unfiltered = recorded.ask(&Query {
        requests: Some(RequestQuery::default()),
        lists_sites: true,
        ..query.clone()
    })?;
    Ok(has_more(&unfiltered) || !unfiltered.sites().is_empty())
}

fn has_more(reply: &Reply) -> bool {
    reply.nodes.iter().any(|node| node.answer.requests.has_more)
}

/// Asks each node again and again for the requests after its last answer.
fn follow(
    recorded: &Recorded,
    mut query: Query,
    mut reply: Reply,
    began: Timestamp,
    format: Option<&str>,
) -> Outcome {
    loop {
        let requests = query.requests.get_or_insert_default();
        requests.limit = MAX_LISTED;
        // This is for nodes that have not answered yet. It allows for clocks that are behind.
        requests.since = requests
            .since
            .max(Some(began - SignedDuration::from_mins(1)));
        for node in &reply.nodes {
            requests
                .after
                .insert(node.id.clone(), node.answer.requests.position);
        }
        let known = reply.warnings();
        sleep(POLL_INTERVAL);
        // After an election, no node may be connected for a moment.
        reply = recorded.ask_available(&query)?;
        if print_requests(&reply, usize::MAX, format)? {
            warn("requests come too fast, and some were skipped; use a filter");
        }
        for warning in reply
            .warnings()
            .iter()
            .filter(|warning| !known.contains(warning))
        {
            warn(&one_line(warning));
        }
    }
}

/// Prints the newest requests, and returns whether there are more.
fn print_requests(reply: &Reply, limit: usize, format: Option<&str>) -> Result<bool, Failure> {
    let all = reply.requests();
    let newest = &all[all.len().saturating_sub(limit)..];
    let rows: Vec<Value> = newest
        .iter()
        .map(|(node, request)| row(node, request))
        .collect();
    print(&listing(&rows, &COLUMNS, format)?)?;
    Ok(all.len() > limit || has_more(reply))
}

/// Prints the first sums, and returns whether there are more.
fn print_sums(
    reply: &Reply,
    field: Field,
    limit: usize,
    format: Option<&str>,
) -> Result<bool, Failure> {
    let (name, shown) = match field {
        Field::Path => (
            "Path",
            &["Site", "Requests", "Failed", "Errors", "P50", "P99", "Path"],
        ),
        Field::Status => (
            "Status",
            &[
                "Site", "Status", "Requests", "Failed", "Errors", "P50", "P99",
            ],
        ),
    };
    let sum = |(group, traffic): &(Group, Traffic)| {
        json!({
            "Site": or_dash(&group.site),
            name: one_line(&group.value),
            "Requests": traffic.requests(),
            "Failed": traffic.failed,
            "Errors": traffic.failed_share().map(text::percent),
            "P50": traffic.p50().map(text::latency),
            "P99": traffic.p99().map(text::latency),
        })
    };
    let groups = reply.groups();
    let rows: Vec<Value> = groups.iter().take(limit).map(sum).collect();
    print(&listing(
        &rows,
        &Columns {
            all: SUM_FIELDS,
            shown,
        },
        format,
    )?)?;
    Ok(groups.len() > limit)
}

fn row(node: &NodeResponse, request: &Request) -> Value {
    json!({
        "Time": format!("{:.3}", request.time),
        "Status": request.status,
        "Latency": text::latency(request.latency()),
        "Method": one_line(&request.method),
        "Host": or_dash(&request.host),
        "Path": one_line(&request.path),
        "Site": or_dash(&request.site),
        "Service": or_dash(&request.service),
        "Task": or_dash(&request.task_name),
        "TaskID": or_dash(&request.task),
        "Version": or_dash(&request.version),
        "Node": one_line(&node.name),
        "Client": or_dash(&request.client),
        "Bytes": request.bytes,
        "Failed": request.failed,
        "LatencyMs": request.head_ms,
        "TotalMs": request.ms,
    })
}

fn or_dash(text: &Option<String>) -> String {
    one_line(text.as_deref().unwrap_or("-"))
}
