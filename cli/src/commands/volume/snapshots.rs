//! `minictl volume snapshots`.

use console::instant::{age, time};
use engine::Engine;
use engine::copies::{Place, StoredCopy};
use serde_json::{Value, json};
use spec::Timestamp;
use spec::volume::REPLICA;

use super::cluster;
use crate::arguments::volume::local::SnapshotsArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};

const ON_HOST: Columns = Columns {
    all: &[
        ("Volume", "VOLUME"),
        ("Name", "SNAPSHOT"),
        ("Time", "TIME"),
        ("Age", "AGE"),
        ("Deployment", "DEPLOYMENT"),
        ("Node", "NODE"),
        ("Path", "PATH"),
    ],
    shown: &["Volume", "Name", "Time", "Age", "Deployment", "Path"],
};

const IN_CLUSTER: Columns = Columns {
    all: ON_HOST.all,
    shown: &["Volume", "Name", "Time", "Age", "Deployment", "Node"],
};

pub(crate) fn list(args: &SnapshotsArgs, invocation: &Invocation) -> Outcome {
    let managers = if args.local {
        None
    } else {
        invocation.manager()?
    };
    let mut rows = Vec::new();
    let mut known = Vec::new();
    let mut own = None;
    if let Some(client) = &managers {
        // What this host has is read from its disk, which is never behind.
        own = cluster::own_node(client, invocation)?;
        for volume in cluster::list(client)? {
            let elsewhere = volume
                .snapshots
                .iter()
                .filter(|snapshot| Some(&snapshot.node) != own.as_ref());
            rows.extend(elsewhere.map(|snapshot| {
                row(
                    &volume.name,
                    &snapshot.name,
                    Timestamp::from_field(snapshot.taken_ms),
                    &snapshot.node,
                    "",
                    snapshot.deployment.as_deref(),
                )
            }));
            known.push(volume.name);
        }
    }
    if managers.is_none() || own.is_some() {
        for copy in invocation.engine()?.copies().list()? {
            let node = own.as_deref().unwrap_or_default();
            let path = copy.volume.path.to_string_lossy();
            let deployment = copy.info.provenance.as_ref().map(ToString::to_string);
            let name = name_of(&copy).filter(|name| managers.is_none() || *name != REPLICA);
            rows.extend(name.map(|name| {
                row(
                    &copy.volume.name,
                    name,
                    copy.info.taken_at,
                    node,
                    &path,
                    deployment.as_deref(),
                )
            }));
            known.push(copy.volume.name);
        }
    }
    if let Some(name) = &args.volume {
        if !known.contains(name) {
            return Err(format!("no such volume: {name}").into());
        }
        rows.retain(|row| row["Volume"] == **name);
    }
    rows.sort_by_key(|row| ["Volume", "Time", "Name"].map(|key| row[key].to_string()));
    print(&listing(
        &rows,
        if managers.is_some() {
            &IN_CLUSTER
        } else {
            &ON_HOST
        },
        args.format.as_deref(),
    )?)?;
    Ok(0)
}

fn row(
    volume: &str,
    name: &str,
    taken_at: Option<Timestamp>,
    node: &str,
    path: &str,
    deployment: Option<&str>,
) -> Value {
    let (time, age) = match taken_at {
        None => ("unusable".to_owned(), "-".to_owned()),
        Some(taken_at) => (time(taken_at), age(taken_at)),
    };
    json!({
        "Volume": volume,
        "Name": name,
        "Time": time,
        "Age": age,
        "Deployment": deployment.unwrap_or("-"),
        "Node": node,
        "Path": path,
    })
}

fn name_of(copy: &StoredCopy) -> Option<&str> {
    match &copy.place {
        Place::Snapshot(name) => Some(name),
        Place::Replica => Some(REPLICA),
        Place::Live | Place::Staged(_) => None,
    }
}

/// A snapshot on this host, and after it those of other volumes that show the same instant. If
/// several volumes have had the same name, `NAME@TIME` chooses among their snapshots.
pub(super) fn find(engine: &Engine, volume: &str, name: &str) -> Result<Vec<StoredCopy>, Failure> {
    let exact = |copy: &StoredCopy| {
        Some(format!(
            "{}@{}",
            name_of(copy)?,
            time(copy.info.taken_at.unwrap_or_default())
        ))
    };
    let named = engine
        .copies()
        .list()?
        .into_iter()
        .filter(|copy| [name_of(copy), exact(copy).as_deref()].contains(&Some(name)));
    let (mut found, others): (Vec<_>, Vec<_>) = named.partition(|copy| copy.volume.name == volume);
    let group = match &found[..] {
        [one] => one.info.group.clone(),
        [] => return Err(format!(
            "volume {volume} has no snapshot {name:?} on this host; see `minictl volume snapshots`"
        )
        .into()),
        several => {
            let choices = several
                .iter()
                .filter_map(exact)
                .collect::<Vec<_>>()
                .join(" or ");
            return Err(format!("several volumes were named {volume}; choose {choices}").into());
        }
    };
    found.extend(
        others
            .into_iter()
            .filter(|copy| group.contains(&copy.volume.id())),
    );
    Ok(found)
}
