//! `minictl volume restore`.

use console::instant::{age, time};
use console::warn;
use engine::copies::{Download, Place, Restore};
use engine::{Engine, ErrorKind, Volume};
use jiff::Timestamp;
use model::{OperationKind, VolumeRequest};
use project::labels;
use remote::Caller;
use safeguards::backup::{BackupSelector, undrilled};

use super::cluster;
use super::repository::existing_or_new;
use crate::arguments::volume::backups::RestoreArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn restore(args: &RestoreArgs, invocation: &Invocation) -> Outcome {
    if args.repository.is_given() && args.choice.wanted().is_none() {
        return Err(Failure::new("--repo needs --at or --backup"));
    }
    let managers = match args.to {
        Some(_) => Some(invocation.client()?),
        None => args.repository.managers(&args.volume, invocation)?,
    };
    if let Some(client) = managers {
        let node = args.repository.scope.node.as_ref();
        let request = VolumeRequest {
            to: args.to.clone().unwrap_or_default(),
            snapshot: args.snapshot.clone().unwrap_or_default(),
            at: args.choice.at,
            backup_id: args.choice.backup.clone().unwrap_or_default(),
            source: args.from.clone().unwrap_or_default(),
            only: args.only,
            all: args.all,
            ignore_mounts: args.ignore_mounts,
            ..cluster::request(OperationKind::Restore, &args.volume, node)
        };
        let done = cluster::run(&client, &request)?;
        done.show_reruns()?;
        let what = format!("{} on {}", done.volumes.join(", "), done.node);
        announce(&what, done.operation.taken_at.unwrap_or_default())?;
        crate::restored_sites::wait_after(&client, &done.operation)?;
    } else {
        args.repository
            .refuse_restore_behind_managers(&args.volume, invocation)?;
        let engine = invocation.engine()?;
        let restore = on_host(args, &engine, &invocation.caller)?;
        let names: Vec<String> = restore.volumes().iter().map(shown_name).collect();
        let volume = &restore.volumes()[0];
        let replaced = engine.copies().provenance(volume)?;
        let restored = engine.copies().restore(&restore)?;
        for report in &restored.reports {
            let doubt = report.warnings.first().cloned();
            if let Some(warning) = doubt.or_else(|| undrilled(report.backups.first()?)) {
                warn(&warning);
            }
        }
        let taken_at = restored.taken_at;
        if let Some(restored) = engine.copies().provenance(volume)?
            && Some(&restored) != replaced.as_ref()
        {
            print(&format!("The data is from deployment {restored}\n"))?;
        }
        name_later_jobs(&engine, volume, taken_at)?;
        announce(&names.join(", "), taken_at)?;
    }
    Ok(0)
}

fn announce(what: &str, taken_at: spec::Timestamp) -> Result<(), Failure> {
    print(&format!(
        "Restored {what} as of {} ({} ago)\n",
        time(taken_at),
        age(taken_at)
    ))?;
    print("Files that were replaced are kept: see `minictl volume snapshots`\n")?;
    console::print_stderr(&format!("{}\n", crate::backups::ONLY_IN_MEMORY));
    Ok(())
}

/// Names the jobs of a project whose work a restored volume may lack.
fn name_later_jobs(
    engine: &Engine,
    volume: &Volume,
    taken_at: spec::Timestamp,
) -> Result<(), Failure> {
    let containers = engine.containers().list(true)?;
    let projects: Vec<&str> = containers
        .iter()
        .filter(|container| volume.is_written_by(&container.record))
        .filter_map(|writer| writer.own_label(labels::PROJECT))
        .collect();

    for container in &containers {
        let is_replica = projects.contains(&labels::get(container, labels::PROJECT))
            && !labels::is_one_off(container);
        let state = &container.state;
        let has_completed = state.exit_code == Some(0) && !state.stopped_by_host;
        let name = labels::service(container);
        if is_replica
            && has_completed
            && !state.stopped
            && state.finished_at > Some(taken_at.into())
        {
            warn(&format!(
                "the data lacks the last run of job {name}; `minictl compose start {name}` repeats it"
            ));
        }
    }
    Ok(())
}

fn shown_name(volume: &Volume) -> String {
    if volume.is_anonymous() {
        format!("{:.12}", volume.name)
    } else {
        volume.name.clone()
    }
}

fn on_host(args: &RestoreArgs, engine: &Engine, caller: &Caller) -> Result<Restore, Failure> {
    match (args.choice.wanted(), &args.from) {
        (_, Some(source)) if *source == args.volume => {
            Err(format!("volume {source} can't be restored from itself; leave --from out").into())
        }
        (Some(wanted), _) => from_backups(args, engine, wanted, caller),
        (None, Some(source)) => from_other_volume(args, engine, source),
        (None, None) => from_snapshot(args, engine, args.snapshot.as_deref().unwrap_or_default()),
    }
}

fn from_backups(
    args: &RestoreArgs,
    engine: &Engine,
    wanted: BackupSelector,
    caller: &Caller,
) -> Result<Restore, Failure> {
    let mut downloads: Vec<Download> = match &args.from {
        Some(source) => {
            let source = args.repository.one(engine, source, caller)?;
            let target = existing_or_new(engine, &args.volume)?;
            vec![Download {
                nested: engine
                    .backups()
                    .nested_volumes(&target, &source.plan.without)?,
                source,
                target,
            }]
        }
        None => {
            let mut group = args.repository.group(engine, &args.volume, caller)?;
            if args.all && !engine.copies().knows_group(&group[0].volume)? {
                return Err(format!("volume {}: this host doesn't know which volumes belong with it; restore each with --only", args.volume).into());
            }
            keep_wanted(args, &mut group, |one| &one.volume.name)?;
            group.into_iter().map(Download::in_place).collect()
        }
    };
    if args.ignore_mounts {
        for download in &mut downloads {
            download.nested.clear();
        }
    }
    Ok(Restore::Backups {
        downloads,
        wanted,
        ignores_mounts: args.ignore_mounts,
    })
}

fn from_snapshot(args: &RestoreArgs, engine: &Engine, snapshot: &str) -> Result<Restore, Failure> {
    let mut found = super::snapshots::find(engine, &args.volume, snapshot)?;
    if found.len() < found[0].info.group.len() && !args.only {
        return Err(format!("volume {}: a snapshot that was taken together with this one is missing; add --only to go on", args.volume).into());
    }
    keep_wanted(args, &mut found, |copy| &copy.volume.name)?;
    let place = found[0].place.clone();
    let sources: Vec<Volume> = found.into_iter().map(|copy| copy.volume).collect();
    let target = |source: &Volume| match engine.volumes().get(&source.name) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Volume::new(
            source.name.clone(),
            Timestamp::now(),
            source.labels.clone(),
        )),
        found => found,
    };
    Ok(Restore::Copies {
        targets: sources.iter().map(target).collect::<Result<_, _>>()?,
        sources,
        place,
    })
}

fn from_other_volume(args: &RestoreArgs, engine: &Engine, name: &str) -> Result<Restore, Failure> {
    let (source, place) = match &args.snapshot {
        Some(snapshot) => {
            let copy = super::snapshots::find(engine, name, snapshot)?.remove(0);
            (copy.volume, copy.place)
        }
        None => (engine.volumes().get(name)?, Place::Live),
    };
    let mut targets = vec![existing_or_new(engine, &args.volume)?];
    let mut sources = vec![source];
    if !args.ignore_mounts {
        let mut ours = engine.backups().nested_volumes(&targets[0], &[])?;
        let mut theirs = engine.backups().nested_volumes(&sources[0], &[])?;
        ours.sort_by(|one, other| one.path.cmp(&other.path));
        theirs.sort_by(|one, other| one.path.cmp(&other.path));
        if !ours
            .iter()
            .map(|one| &one.path)
            .eq(theirs.iter().map(|one| &one.path))
        {
            let why = spec::volume::other_mounts(name);
            return Err(format!("volume {}: {why}", args.volume).into());
        }
        targets.extend(ours.into_iter().map(|nested| nested.volume));
        sources.extend(theirs.into_iter().map(|nested| nested.volume));
    }
    Ok(Restore::Copies {
        targets,
        sources,
        place,
    })
}

/// Keeps the first of some volumes that were copied together, or all. The person has to say which.
fn keep_wanted<T>(
    args: &RestoreArgs,
    group: &mut Vec<T>,
    name_of: fn(&T) -> &String,
) -> Result<(), Failure> {
    if args.only {
        group.truncate(1);
    }
    let others: Vec<&str> = group[1..].iter().map(|one| name_of(one).as_str()).collect();
    if others.is_empty() || args.all {
        return Ok(());
    }
    let why = spec::volume::restored_together(&others);
    Err(format!("volume {}: {why}", args.volume).into())
}
