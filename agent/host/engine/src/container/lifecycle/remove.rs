//! Taking containers away, and whatever the dead have left. Every step may be repeated.

use std::time::{Duration, Instant};
use std::{fs, io, thread};

use images::StoreError;
use sys::files::{Durable, if_there};

use crate::base::Base;
use crate::container::lifecycle::stop;
use crate::container::log_forwarding;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::networking::services;
use crate::record::restart::StoppedBy;
use crate::record::{
    ExitStatus, MountKind, Record, Status, id, orphan, records, restart, running, short,
};
use crate::run;
use crate::sites::Sites;
use crate::state::lock::Lock;
use crate::state::{json, lock};
use crate::volume::{self, Volumes};

/// How long a start that is under way is waited for.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a removal that is under way is waited for.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn remove(base: &Base, name: &str, force: bool, volumes: bool) -> Result<()> {
    let removed = find_and_remove(base, name, force, volumes);
    if removed.is_err() {
        wait_for_removal(base, name)?;
    }
    removed
}

/// Waits if another process is removing the container with this name or full ID. That container
/// can't be found any more, but it may still have its name, its ports and its networks.
fn wait_for_removal(base: &Base, name: &str) -> Result<()> {
    let layout = &base.layout;
    let id = match id::check_name(name) {
        _ if id::is_id(name) => Some(name.to_owned()),
        Ok(name) => records::owner(layout, name)?,
        Err(_) => None,
    };
    // The caller may hold other locks, so it must not block on this one.
    let deadline = Instant::now() + REMOVAL_TIMEOUT;
    while let Some(id) = &id
        && layout.removed_record(id).exists()
        && lock::is_held(&layout.container(id))?
        && Instant::now() < deadline
    {
        thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

fn find_and_remove(base: &Base, name: &str, force: bool, volumes: bool) -> Result<()> {
    let layout = &base.layout;
    let id = records::find_id(layout, name)?;
    let record = match records::read(layout, &id) {
        Err(Error::DamagedContainer { .. }) if force => return damaged(base, &id, volumes),
        other => other?.ok_or_else(|| Error::container(name))?,
    };
    let object = || format!("container {}", record.name);
    let in_use = |status: Status| Error::State {
        operation: "remove",
        object: object(),
        why: format!("it is {status}; stop it first, or remove it with --force"),
    };
    let mark = layout.protected_mark(&record.id);
    let check_protection = || match json::read_text(&mark)? {
        Some(why) => Err(Error::State {
            operation: "remove",
            object: object(),
            why: format!("{why}, or delete {}", mark.display()),
        }),
        None => Ok(()),
    };
    // It is checked again with the lock. A protected container is not killed either.
    check_protection()?;
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let state = records::observe(layout, &base.runtime, &record.id)?;
        if matches!(state.status, Status::Running | Status::Paused) {
            if !force {
                return Err(in_use(state.status));
            }
            restart::prevent(layout, &record, StoppedBy::Person)?;
            stop::end(base, &record)?;
        }
        let Some(lock) = Lock::wait(&layout.container(&record.id))? else {
            // It was run with --rm, or another command has removed it.
            return Ok(());
        };
        // Another command is starting it, or the monitor of a client that was killed.
        if lock::is_held(&layout.monitor_lock(&record.id))? && !layout.exit(&record.id).exists() {
            if Instant::now() < deadline {
                drop(lock);
                thread::sleep(Duration::from_millis(2));
                continue;
            }
            return Err(Error::State {
                operation: "remove",
                object: object(),
                why: "something keeps restarting it; stop that first".to_owned(),
            });
        }
        // This includes the moment between an exit and the decision to restart.
        let now = || records::container(layout, &base.runtime, record.clone(), &[]);
        if !force && now()?.state.status == Status::Restarting {
            return Err(in_use(Status::Restarting));
        }
        check_protection()?;
        return locked(base, &record, volumes);
    }
}

pub(crate) fn set_protected(base: &Base, name: &str, why: Option<&str>) -> Result<()> {
    let layout = &base.layout;
    let id = records::find_id(layout, name)?;
    let _lock = Lock::wait(&layout.container(&id))?.ok_or_else(|| Error::container(name))?;
    // A removal may have been interrupted.
    records::read(layout, &id)?.ok_or_else(|| Error::container(name))?;
    let mark = layout.protected_mark(&id);
    match why {
        Some(why) => json::write_bytes(&mark, why.as_bytes(), Durable::Yes),
        None => json::remove(&mark),
    }
}

/// Removes a container whose record is damaged. Kills it if it runs.
fn damaged(base: &Base, id: &str, volumes: bool) -> Result<()> {
    let layout = &base.layout;
    let Some(_lock) = Lock::wait(&layout.container(id))? else {
        return Ok(());
    };
    begin_removal(base, id)?;
    remove_without_record(base, id, volumes)
}

/// Removes a container that doesn't run; the caller holds its lock.
pub(crate) fn locked(base: &Base, record: &Record, volumes: bool) -> Result<()> {
    let layout = &base.layout;
    begin_removal(base, &record.id)?;
    restart::cancel(layout, &record.id)?;
    end_run(base, record)?;
    base.store()?.remove_snapshot(&record.id)?;
    if volumes {
        remove_anonymous_volumes(base, record)?;
    }
    records::drop_name(layout, &record.name, &record.id)?;
    log_forwarding::remove_if_sent(layout, &record.id)?;
    json::remove_tree(&layout.container(&record.id))?;
    events::record(base, Event::container("destroy", record));
    // This frees its ports at once. Otherwise the controller does that when it sees the event.
    let _ = Sites::new(base).update(record);
    Ok(())
}

/// Marks a container as removed: from here on it doesn't exist. If its removal is interrupted, the
/// next command finishes it.
fn begin_removal(base: &Base, id: &str) -> Result<()> {
    let from = base.layout.record(id);
    let to = base.layout.removed_record(id);
    let renamed = if_there(fs::rename(&from, &to)).map_err(Error::io("remove", &from))?;
    if renamed.is_some() && !base.layout.temporary_mark(id).exists() {
        json::sync_parent(&to)?;
    }
    Ok(())
}

/// Removes a temporary container if a power failure has damaged it. The caller holds its lock.
pub(crate) fn remove_if_torn(base: &Base, id: &str) -> Result<()> {
    let is_torn = base.layout.temporary_mark(id).exists()
        && (matches!(
            records::read(&base.layout, id),
            Err(Error::DamagedContainer { .. })
        ) || matches!(
            base.store()?.snapshot(id),
            Err(StoreError::Malformed { .. })
        ));
    if is_torn {
        begin_removal(base, id)?;
        remove_without_record(base, id, true)?;
    }
    Ok(())
}

/// Cleans up after the last run of a container and records its exit as an event, unless that was
/// done. The caller holds its lock.
pub(crate) fn end_run(base: &Base, record: &Record) -> Result<()> {
    let layout = &base.layout;
    let exit = if layout.started_mark(&record.id).exists() {
        records::exit(layout, &record.id)?
    } else {
        None
    };
    if orphan::has_lost_its_files(layout, &record.id)? {
        runtime::cgroup::destroy(&record.cgroup_path())
            .map_err(running::failed("clean up", &record.name))?;
    }
    tear_down(base, &record.id)?;
    if let Some(exit) = exit {
        events::record_mounts(base, "unmount", record);
        if exit.oom_killed {
            events::record(base, Event::container("oom", record));
        }
        let died = Event::container("die", record).with("exitCode", exit.exit_code);
        events::record(base, died.with("execDuration", exit.run_time().as_secs()));
    }
    Ok(())
}

/// Removes everything that a run of the container has created: network, runtime state, cgroup,
/// files below /run.
pub(crate) fn tear_down(base: &Base, id: &str) -> Result<()> {
    let layout = &base.layout;
    if is_torn_down(base, id) {
        return Ok(());
    }
    release(base, id)?;
    json::remove_tree(&layout.run_container(id))?;
    json::remove(&layout.started_mark(id))
}

/// Ends the processes of a container, and frees its cgroup and its network.
fn release(base: &Base, id: &str) -> Result<()> {
    run::delete(&base.runtime, id)?;
    let endpoints = base.networks.endpoints_of(id)?;
    base.networks.release(id)?;
    services::update_after_removal(base, &endpoints);
    for endpoint in &endpoints {
        events::record(base, Event::endpoint("disconnect", endpoint));
    }
    Ok(())
}

/// Whether nothing is left of the last run of a container.
fn is_torn_down(base: &Base, id: &str) -> bool {
    let layout = &base.layout;
    !layout.run_container(id).exists() && !layout.started_mark(id).exists()
}

fn remove_anonymous_volumes(base: &Base, record: &Record) -> Result<()> {
    for mount in &record.mounts {
        let MountKind::Volume {
            name,
            anonymous: true,
        } = &mount.kind
        else {
            continue;
        };
        Volumes::new(base).delete_if_unused(name)?;
    }
    Ok(())
}

/// Removes what its maker or remover has left of a container without a record; the caller holds its
/// lock.
pub(crate) fn remove_incomplete(base: &Base, id: &str) -> Result<()> {
    let layout = &base.layout;
    if let Some(record) = json::read::<Record>(&layout.removed_record(id)).unwrap_or(None) {
        return locked(base, &record, record.spec.remove);
    }
    // If it has only lost its record, its volumes may have data.
    let traces = [
        layout.removed_record(id),
        layout.started_mark(id),
        layout.exit(id),
    ];
    remove_without_record(base, id, !traces.iter().any(|path| path.exists()))
}

fn remove_without_record(base: &Base, id: &str, volumes: bool) -> Result<()> {
    let layout = &base.layout;
    restart::cancel(layout, id)?;
    tear_down(base, id)?;
    base.store()?.remove_snapshot(id)?;
    for volume in volume::readable(&layout.volumes())?.0 {
        if volumes && volume.anonymous_of.as_deref() == Some(id) {
            Volumes::new(base).delete_if_unused(&volume.name)?;
        }
    }
    for name in json::names(&layout.names())? {
        records::drop_name(layout, &name, id)?;
    }
    json::remove_tree(&layout.container(id))
}

/// Gives a name to a container. Frees the name first if a killed command left it to another
/// container.
pub(crate) fn take_name(base: &Base, name: &str, id: &str) -> Result<()> {
    wait_for_removal(base, name)?;
    match records::take_name(&base.layout, name, id) {
        Err(Error::NameTaken { .. }) if free_name(base, name)? => {
            records::take_name(&base.layout, name, id)
        }
        other => other,
    }
}

/// Frees a name that no container uses: its container is incomplete, removed, or has another name
/// because a rename was interrupted. Does nothing while another command works on that container.
/// Returns whether the name is free.
pub(crate) fn free_name(base: &Base, name: &str) -> Result<bool> {
    let layout = &base.layout;
    let Some(id) = records::owner(layout, name)? else {
        return Ok(true);
    };
    // A record that can't be read may have this name.
    let is_in_use = || match records::read(layout, &id) {
        Ok(record) => record.is_some_and(|record| record.name == name),
        Err(_) => true,
    };
    if is_in_use() {
        return Ok(false);
    }
    let directory = layout.container(&id);
    let lock = Lock::attempt(&directory)?;
    if (lock.is_none() && directory.exists()) || is_in_use() {
        return Ok(false);
    }
    match records::read(layout, &id)? {
        Some(record) => base.networks.rename(&id, &record.name)?,
        None => remove_incomplete(base, &id)?,
    }
    records::drop_name(layout, name, &id)?;
    Ok(true)
}

/// Does the exit command's work, unless a command that waited for the exit has done it.
pub(crate) fn cleanup(base: &Base, id: &str) -> Result<()> {
    if !id::is_id(id) {
        return Err(Error::container(id));
    }
    let layout = &base.layout;
    if let Some(_lock) = Lock::wait(&layout.container(id))?
        && let Some(exit) = records::exit(layout, id)?
    {
        match records::read(layout, id)? {
            // Deciding again would remove a container with `--rm` that `restart` has kept and is
            // about to start.
            Some(_) if is_torn_down(base, id) => {}
            Some(record) => after_exit(base, &record, &exit)?,
            None => remove_incomplete(base, id)?,
        }
    }
    Ok(())
}

/// Keeps a container with `--rm` from being removed when it exits, until the result is dropped.
pub(crate) fn keep_after_exit(base: &Base, record: &Record) -> Result<Option<Lock>> {
    if !record.spec.remove {
        return Ok(None);
    }
    let path = base.layout.keep_lock(&record.id);
    fs::write(&path, "").map_err(Error::io("create", &path))?;
    Lock::wait(&path)
}

/// Removes a container with `--rm`. Cleans up after any other, and schedules its restart if its
/// policy asks for one. The caller holds its lock.
fn after_exit(base: &Base, record: &Record, exit: &ExitStatus) -> Result<()> {
    record_exit(base, &record.id, exit);
    if record.spec.remove && !lock::is_held(&base.layout.keep_lock(&record.id))? {
        return locked(base, record, true);
    }
    // The cleanup goes on even if the disk fails.
    let synced = sync_exit(base, record);
    // Without the directory, the exit was handled already, or the host has booted since: then
    // `start_at_boot` decides.
    if base.layout.run_container(&record.id).exists() {
        restart::schedule_after_run(&base.layout, record, exit)?;
    }
    end_run(base, record).and(synced)
}

/// Makes the exit status durable: a job that has succeeded must not run again after a power
/// failure.
fn sync_exit(base: &Base, record: &Record) -> Result<()> {
    if record.spec.is_temporary() {
        return Ok(());
    }
    let path = base.layout.exit(&record.id);
    // There is no file if the disk was full.
    let synced = if_there(fs::File::open(&path).and_then(|file| file.sync_all()));
    synced
        .map_err(Error::io("sync", &path))?
        .map_or(Ok(()), |()| json::sync_parent(&path))
}

/// Writes the exit status to the monitor's lock file. Clients that wait for the exit keep it open,
/// and can read it even if the container is removed.
fn record_exit(base: &Base, id: &str, exit: &ExitStatus) {
    if let Ok(bytes) = serde_json::to_vec(exit)
        && let Ok(file) = fs::File::options()
            .write(true)
            .open(base.layout.monitor_lock(id))
    {
        // Only a client that waits for a container with --rm needs it, and it reports an error if
        // the file is empty.
        let _ = io::Write::write_all(&mut &file, &bytes);
    }
}

/// Cleans up a container whose monitor was killed or that was running at a reboot. The caller holds
/// its lock.
pub(crate) fn mark_dead(base: &Base, id: &str, exit_code: i32, why: &str) -> Result<()> {
    let layout = &base.layout;
    let Some(record) = records::read(layout, id)? else {
        return remove_incomplete(base, id);
    };
    let exit = records::exit(layout, id)?.unwrap_or_else(|| unknown_exit(base, id, exit_code, why));
    if !layout.exit(id).exists()
        && let Err(error) = json::write(&layout.exit(id), &exit, Durable::No)
    {
        // Its clients, its ports and its address must not wait for the disk.
        record_exit(base, id, &exit);
        release(base, id)?;
        return Err(error);
    }
    after_exit(base, &record, &exit)
}

/// The exit status of a container whose exit was not observed.
fn unknown_exit(base: &Base, id: &str, exit_code: i32, why: &str) -> ExitStatus {
    let started_at = fs::metadata(base.layout.started_mark(id))
        .and_then(|meta| meta.modified())
        .ok()
        .and_then(|time| jiff::Timestamp::try_from(time).ok());
    ExitStatus {
        exit_code,
        signal: None,
        oom_killed: false,
        pid: None,
        started_at,
        finished_at: Some(jiff::Timestamp::now()),
        error: Some(why.to_owned()),
    }
}

pub(crate) fn rename(base: &Base, name: &str, new: &str) -> Result<()> {
    let new = id::check_name(new)?;
    let layout = &base.layout;
    let found = records::find(layout, name)?;
    let Some(_lock) = Lock::wait(&layout.container(&found.id))? else {
        return Err(Error::container(name));
    };
    let mut record = records::read(layout, &found.id)?.ok_or_else(|| Error::container(name))?;
    if record.name == new {
        return Err(Error::Invalid(format!(
            "container {} already has the name {new:?}",
            short(&record.id)
        )));
    }
    take_name(base, new, &record.id)?;
    json::sync_parent(&layout.name(new))?;
    let old = std::mem::replace(&mut record.name, new.to_owned());
    if let Err(error) = json::write(&layout.record(&record.id), &record, Durable::Yes) {
        records::drop_name(layout, new, &record.id)?;
        return Err(error);
    }
    events::record(
        base,
        Event::container("rename", &record).with("oldName", format!("/{old}")),
    );
    // Other containers on its networks find it by the new name.
    let renamed = base.networks.rename(&record.id, new);
    records::drop_name(layout, &old, &record.id)?;
    Ok(renamed?)
}
