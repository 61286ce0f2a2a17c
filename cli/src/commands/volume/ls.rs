//! `minictl volume ls`.

use api::v1::{ListVolumesRequest, VolumeSummary};
use console::instant::{age, last_verified, time};
use console::order::natural;
use console::warn;
use engine::docker::volume::{FILTERS, labels, matching};
use engine::{Engine, Volume};
use serde_json::{Value, json};
use spec::Timestamp;
use spec::units::decimal;

use super::cluster;
use crate::arguments::volume::local::LsArgs;
use crate::failure::{Failure, Outcome, or_warn, print};
use crate::invocation::Invocation;
use crate::output::age::moment_of;
use crate::output::format::{Columns, listing};
use crate::output::{filter, joined, one_line};

const COLUMNS: Columns = Columns {
    all: &[
        ("Driver", "DRIVER"),
        ("Name", "VOLUME NAME"),
        ("Labels", "LABELS"),
        ("Mountpoint", "MOUNTPOINT"),
        ("Scope", "SCOPE"),
    ],
    shown: &["Driver", "Name"],
};

const IN_CLUSTER: Columns = Columns {
    all: &[
        ("Name", "VOLUME NAME"),
        ("Node", "NODE"),
        ("Size", "SIZE"),
        ("Users", "USED BY"),
        ("Copies", "COPIES"),
        ("Backup", "LAST BACKUP"),
        ("Verified", "LAST VERIFIED"),
        ("Status", "STATUS"),
        ("Problems", "PROBLEMS"),
        ("WentBackTo", "WENT BACK TO"),
    ],
    shown: &[
        "Name", "Node", "Size", "Users", "Copies", "Backup", "Verified", "Status",
    ],
};

pub(crate) fn list(args: LsArgs, invocation: &Invocation) -> Outcome {
    let is_plain = !args.quiet && args.format.is_none() && args.filters.is_empty();
    if args.cluster || (is_plain && !invocation.is_local()) {
        return show_cluster(cluster::list(&invocation.client()?)?, &args, invocation);
    } else if is_plain && sys::user_namespace::ordinary_user().is_none() {
        match invocation.ask_manager(|client| client.list_volumes(ListVolumesRequest {})) {
            Some(Ok(reply)) => return show_cluster(reply.volumes, &args, invocation),
            Some(Err(failure)) => or_warn("the volumes of other nodes", Err(failure)),
            None => {}
        }
    }
    let filters = filter::parse_all(&args.filters, FILTERS)?;
    let engine = invocation.engine()?;
    let volumes = matching(&engine, &filters)?;
    report_problems(&engine)?;
    show(&volumes, args.quiet, args.format.as_deref())
}

/// Prints volumes of this host.
pub(crate) fn show(volumes: &[Volume], quiet: bool, format: Option<&str>) -> Outcome {
    let mut volumes = Vec::from_iter(volumes);
    volumes.sort_by_cached_key(|volume| natural(&volume.name));
    if quiet && format.is_none() {
        print(
            &volumes
                .iter()
                .map(|volume| format!("{}\n", volume.name))
                .collect::<String>(),
        )?;
        return Ok(0);
    }
    let rows: Vec<Value> = volumes.into_iter().map(row).collect();
    print(&listing(&rows, &COLUMNS, format)?)?;
    Ok(0)
}

fn row(volume: &Volume) -> Value {
    json!({
        "Driver": "local",
        "Name": volume.name,
        "Labels": joined(&labels(volume)),
        "Mountpoint": volume.path,
        "Scope": "local",
    })
}

fn report_problems(engine: &Engine) -> Result<(), Failure> {
    for error in engine.volumes().damaged()? {
        Failure::from(error).report();
    }
    Ok(())
}

fn show_cluster(
    mut volumes: Vec<VolumeSummary>,
    args: &LsArgs,
    invocation: &Invocation,
) -> Outcome {
    if let Some(node) = cluster::own_node(&invocation.client()?, invocation)? {
        // The managers don't know anonymous volumes, nor the changes of the last seconds.
        let engine = invocation.engine()?;
        let own = engine.volumes().list()?;
        let is_bare = |volume: &VolumeSummary| {
            volume.users.is_empty() && volume.copies.is_empty() && volume.snapshots.is_empty()
        };
        volumes.retain(|volume| {
            volume.node != node || !is_bare(volume) || own.iter().any(|own| own.id() == volume.id)
        });
        for volume in own {
            if volumes.iter().all(|listed| listed.id != volume.id()) {
                volumes.push(VolumeSummary {
                    name: volume.name,
                    node: node.clone(),
                    ..VolumeSummary::default()
                });
            }
        }
        report_problems(&engine)?;
    }
    print(&cluster_table(&mut volumes, args.format.as_deref())?)?;
    volumes
        .iter()
        .flat_map(|volume| &volume.problems)
        .for_each(|problem| warn(&one_line(problem)));
    for volume in &volumes {
        crate::cluster_volumes::warn_of_undone(volume);
    }
    Ok(0)
}

/// Sorts volumes of a cluster, and returns their table.
pub(crate) fn cluster_table(
    volumes: &mut [VolumeSummary],
    format: Option<&str>,
) -> Result<String, Failure> {
    volumes.sort_by_cached_key(|volume| (natural(&volume.name), natural(&volume.node)));
    let rows: Vec<Value> = volumes.iter().map(cluster_row).collect();
    listing(&rows, &IN_CLUSTER, format)
}

fn cluster_row(volume: &VolumeSummary) -> Value {
    let or_dash = |text: String| {
        if text.is_empty() {
            "-".to_owned()
        } else {
            text
        }
    };
    let copies = volume.copies.iter().map(|copy| {
        match (Timestamp::from_field(copy.taken_ms), copy.note.as_str()) {
            (None, note) => format!("{} ({note})", copy.node),
            (Some(taken_at), "") => format!("{} ({})", copy.node, age(taken_at)),
            (Some(taken_at), note) => format!("{} ({}, {note})", copy.node, age(taken_at)),
        }
    });
    let backup = match (Timestamp::from_field(volume.backup_ms), volume.has_backups) {
        (None, true) => "none yet".to_owned(),
        (None, false) => String::new(),
        (Some(taken_at), _) => format!("{} ago", age(taken_at)),
    };
    let verified = last_verified(
        Timestamp::from_field(volume.verified_ms),
        Timestamp::from_field(volume.drilled_ms),
    );
    let rewound_to = Timestamp::from_field(volume.rewound_to_ms);
    let status = match rewound_to {
        None => volume.status.clone(),
        Some(taken_at) => format!("{}; went back to {}", volume.status, time(taken_at)),
    };
    json!({
        "Name": volume.name,
        "Node": volume.node,
        "Size": if volume.bytes == 0 { "-".to_owned() } else { decimal(volume.bytes) },
        "Users": or_dash(volume.users.join(", ")),
        "Copies": or_dash(copies.collect::<Vec<_>>().join(", ")),
        "Backup": or_dash(backup),
        "Verified": or_dash(verified.unwrap_or_default()),
        "Status": or_dash(status),
        "Problems": volume.problems.join("; "),
        "WentBackTo": moment_of(rewound_to),
    })
}
