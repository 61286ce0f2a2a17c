//! The resource usage and the processes of a container.

use std::process::Command;
use std::time::Duration;

use engine::{Container, Engine, ErrorKind, ProcessTable, Stats};
use http::StatusCode;
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use crate::error::{ApiError, Result};
use crate::http::{Call, Response, response};

/// The time between two samples.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time of a sample that doesn't exist.
const NEVER: &str = "0001-01-01T00:00:00Z";

pub(super) async fn stats(call: Call) -> Result<Response> {
    let is_stream = call.query.flag_or("stream", true);
    let is_one_shot = call.query.flag("one-shot");
    if is_stream && is_one_shot {
        return Err(ApiError::invalid("one-shot needs stream=false"));
    }
    let first = call.blocking(|engine, name| sample(engine, name, &Value::Null));
    let state = call.state;
    let mut latest = first.await?;
    let id = latest["id"].as_str().unwrap_or_default().to_owned();
    let next = move |before: Value| {
        let state = state.clone();
        let id = id.clone();
        async move {
            tokio::time::sleep(INTERVAL).await;
            state
                .blocking(move |engine| sample(engine, &id, &before))
                .await
        }
    };
    if !is_stream {
        // Clients compute the share of the processors from two samples.
        if !is_one_shot && latest["read"] != NEVER {
            latest = next(latest).await?;
        }
        return Ok(response::json(&latest));
    }
    Ok(response::stream(response::JSON, |body| async move {
        loop {
            body.json(&latest).await?;
            latest = match next(latest).await {
                Err(error) if error.status == StatusCode::NOT_FOUND => return Ok(()),
                sample => sample?,
            };
        }
    }))
}

/// `before` is the previous sample, or null. All numbers of a container that doesn't run are zero.
fn sample(engine: &Engine, name: &str, before: &Value) -> Result<Value> {
    let container = engine.containers().get(name)?;
    let mut sample = match engine.containers().stats(container.id()) {
        Ok(stats) => object(&container, &stats, json!(Timestamp::now())),
        Err(error) if error.kind() == ErrorKind::Conflict => {
            object(&container, &Stats::default(), json!(NEVER))
        }
        Err(error) => return Err(error.into()),
    };
    if !before.is_null() {
        sample["preread"] = before["read"].clone();
        sample["precpu_stats"] = before["cpu_stats"].clone();
    }
    Ok(sample)
}

fn object(container: &Container, stats: &Stats, time: Value) -> Value {
    let memory = &stats.cgroup.memory;
    let pids = &stats.cgroup.pids;
    let mut bytes = Vec::new();
    let mut operations = Vec::new();
    for device in &stats.cgroup.io {
        let entry = |op, value| json!({ "major": device.major, "minor": device.minor, "op": op, "value": value });
        bytes.extend([
            entry("read", device.read_bytes),
            entry("write", device.write_bytes),
        ]);
        operations.extend([
            entry("read", device.read_operations),
            entry("write", device.write_operations),
        ]);
    }
    json!({
        "id": container.id(),
        "name": format!("/{}", container.name()),
        "read": time,
        "preread": NEVER,
        "cpu_stats": cpu(stats),
        "precpu_stats": cpu(&Stats::default()),
        "memory_stats": {
            "usage": memory.usage,
            "max_usage": memory.max_usage,
            "limit": stats.memory_limit,
            "failcnt": memory.limit_hits,
            // With the names of both versions of cgroups.
            "stats": {
                "cache": memory.cache,
                "file": memory.cache,
                "inactive_file": memory.inactive_file,
                "total_inactive_file": memory.inactive_file,
            },
        },
        "pids_stats": { "current": pids.current, "limit": pids.limit.unwrap_or(0) },
        "blkio_stats": { "io_service_bytes_recursive": bytes, "io_serviced_recursive": operations },
        "networks": networks(stats),
        "num_procs": 0,
        "storage_stats": {},
    })
}

fn cpu(stats: &Stats) -> Value {
    let cpu = &stats.cgroup.cpu;
    let mut object = json!({
        "cpu_usage": { "total_usage": cpu.usage, "usage_in_kernelmode": cpu.system, "usage_in_usermode": cpu.user },
        "throttling_data": { "periods": cpu.periods, "throttled_periods": cpu.throttled_periods, "throttled_time": cpu.throttled },
    });
    if stats.cpus > 0 {
        // The time of all processors since the boot, idle or not.
        let total = stats.taken_at_nanoseconds.wrapping_mul(stats.cpus.into());
        object["system_cpu_usage"] = json!(total);
        object["online_cpus"] = json!(stats.cpus);
    }
    object
}

fn networks(stats: &Stats) -> Map<String, Value> {
    let interfaces = stats.interfaces.iter().map(|(name, interface)| {
        let mut counters = Map::new();
        for (direction, numbers) in [("rx", interface.received), ("tx", interface.sent)] {
            for (counter, number) in ["bytes", "packets", "errors", "dropped"]
                .iter()
                .zip(numbers)
            {
                counters.insert(format!("{direction}_{counter}"), json!(number));
            }
        }
        (name.clone(), Value::Object(counters))
    });
    interfaces.collect()
}

pub(super) async fn top(call: Call) -> Result<Response> {
    let arguments = call
        .query
        .text("ps_args")
        .filter(|text| *text != "-ef")
        .map(str::to_owned);
    if call.read_only && arguments.is_some() {
        return Err(ApiError::invalid(
            "this socket is read-only, and does not allow ps_args",
        ));
    }
    let table = call
        .blocking(move |engine, name| {
            let table = engine.containers().top(name)?;
            match arguments {
                Some(arguments) => with_ps(&table, &arguments),
                None => Ok(table),
            }
        })
        .await?;
    Ok(response::json(
        &json!({ "Titles": table.titles, "Processes": table.rows }),
    ))
}

/// Lists the given processes as the host's ps(1) shows them with `arguments`.
fn with_ps(processes: &ProcessTable, arguments: &str) -> Result<ProcessTable> {
    let output = Command::new("ps")
        .args(arguments.split_whitespace())
        .output();
    let output = output.map_err(|error| {
        ApiError::internal(format!(
            "can't run ps: {error}; install it, or leave out ps_args"
        ))
    })?;
    let text = String::from_utf8_lossy(&output.stdout);
    let mut lines = text.lines().map(|line| {
        line.split_whitespace()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    });
    let titles = lines.next().unwrap_or_default();
    let column = |titles: &[String]| titles.iter().position(|title| title == "PID");
    let Some((theirs, ours)) = column(&titles).zip(column(&processes.titles)) else {
        return Err(ApiError::invalid(format!(
            "invalid ps_args: `ps {arguments}` prints no column PID"
        )));
    };
    let own = lines.filter(|row| {
        row.len() >= titles.len()
            && processes
                .rows
                .iter()
                .any(|process| process[ours] == row[theirs])
    });
    let rows = own.map(|mut row| {
        let command = row.split_off(titles.len() - 1).join(" ");
        row.push(command);
        row
    });
    Ok(ProcessTable {
        rows: rows.collect(),
        titles,
    })
}
