//! `minictl stats --since`: the usage of each service and node, from the history.

use std::cmp::Reverse;

use console::print_stderr;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use spec::units::decimal;
use telemetry::{Frame, Names, Query, Resolution, Usage, UsageDetail, Window, text};

use super::suggest::with_similar_name;
use crate::arguments::container::information::StatsArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::one_line;
use crate::recorded::{Recorded, time_range};

const COLUMNS: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Node", "NODE"),
        ("PeakMem", "PEAK MEM / LIMIT"),
        ("PeakAt", "AT"),
        ("Mem", "MEAN MEM"),
        ("OOMKills", "OOM KILLS"),
        ("Restarts", "RESTARTS"),
        ("CPU", "MEAN / PEAK CPU"),
        ("Throttled", "THROTTLED"),
        ("NetIO", "NET I/O"),
        ("BlockIO", "BLOCK I/O"),
        ("PeakMemBytes", "PEAK MEM BYTES"),
        ("CPUSeconds", "CPU SECONDS"),
        ("Seconds", "SECONDS"),
    ],
    shown: &[
        "Name",
        "Node",
        "PeakMem",
        "PeakAt",
        "OOMKills",
        "Restarts",
        "CPU",
        "Throttled",
    ],
};

/// The usage of a service on one node, or of the whole node.
struct Row<'a> {
    service: Option<&'a str>,
    node: &'a str,
    frame: &'a Frame,
    usage: &'a Usage,
}

pub(super) fn summarize(since: &str, args: &StatsArgs, invocation: &Invocation) -> Outcome {
    let time = time_range(
        Some(since),
        args.until.as_deref(),
        SignedDuration::ZERO,
        Resolution::Coarse.retention(),
    )?;
    let window = Window::whole(time.clone(), Timestamp::now());
    let recorded = Recorded::of(invocation)?;
    let reply = recorded.ask(&Query {
        windows: vec![window],
        usage: UsageDetail::All,
        ..Query::default()
    })?;
    recorded.warn_of_missing(&reply);
    if let Some(began) = reply.began().filter(|began| *began > time.start) {
        print_stderr(&format!("The history begins at {began:.0}.\n"));
    }
    if reply.frames().next().is_none() {
        return Err(Failure::new(
            "nothing was recorded in that time; root's containers are recorded every 10 seconds while minid runs (`systemctl enable --now minid`)",
        ));
    }
    let mut rows = Vec::new();
    for node in &reply.nodes {
        for frame in &node.answer.frames {
            let row = |service, usage| Row {
                service,
                node: &node.name,
                frame,
                usage,
            };
            rows.extend(
                frame
                    .services
                    .iter()
                    .map(|(name, usage)| row(Some(name.as_str()), usage)),
            );
            // A deploy key gets no numbers of the host.
            rows.extend(frame.host.memory_limit_kib.map(|_| row(None, &frame.host)));
        }
    }
    let names = &args.containers;
    if let Some(unknown) = names
        .iter()
        .find(|name| !rows.iter().any(|row| row.is_named(name)))
    {
        let failure = Failure::new(format!(
            "found no records of a service or node {unknown} in that time; without a name, all are listed"
        ));
        return Err(with_similar_name(failure, unknown, invocation));
    }
    rows.retain(|row| names.is_empty() || names.iter().any(|name| row.is_named(name)));
    rows.sort_by_key(|row| (row.service.is_none(), Reverse(row.usage.peak_memory_kib)));
    let rows: Vec<Value> = rows.iter().map(Row::fields).collect();
    print(&listing(&rows, &COLUMNS, args.options.format.as_deref())?)?;
    Ok(0)
}

impl Row<'_> {
    fn is_named(&self, name: &str) -> bool {
        let names = Names::Typed(vec![name.to_owned()]);
        self.node == name || self.service.is_some_and(|service| names.has(service, None))
    }

    fn fields(&self) -> Value {
        let usage = self.usage;
        // A container that ends between two samples leaves only its restarts and OOM kills.
        let is_measured = usage.measured_ms > 0;
        let measured = |text: String| if is_measured { text } else { "-".to_owned() };
        let pair = |one: String, other: String| measured(format!("{one} / {other}"));
        let limit = usage.memory_limit_kib.map_or("-".to_owned(), text::memory);
        json!({
            "Name": one_line(self.service.unwrap_or("(whole host)").trim_start_matches('/')),
            "Node": one_line(self.node),
            "PeakMem": pair(text::memory(usage.peak_memory_kib), limit),
            "PeakAt": measured(format!("{:.0}", self.frame.time_of_peak(usage))),
            "Mem": measured(text::memory(usage.memory_kib)),
            "OOMKills": usage.oom_kills,
            "Restarts": usage.restarts,
            "CPU": pair(text::percent(usage.cpus()), text::percent(usage.peak_millicpus as f64 / 1000.0)),
            "Throttled": measured(text::percent(usage.throttled_share())),
            "NetIO": pair(decimal(usage.received_bytes), decimal(usage.sent_bytes)),
            "BlockIO": pair(decimal(usage.read_bytes), decimal(usage.written_bytes)),
            "PeakMemBytes": is_measured.then(|| usage.peak_memory_kib.saturating_mul(1024)),
            "CPUSeconds": is_measured.then(|| usage.cpu_ms as f64 / 1000.0),
            "Seconds": usage.measured_ms as f64 / 1000.0,
        })
    }
}
