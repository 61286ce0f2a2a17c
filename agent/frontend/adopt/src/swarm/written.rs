//! Saves what tasks have written outside their volumes. This runs on each node.
//!
//! A task may write until it has stopped, and a node of mini then removes its container. So the
//! containers are protected first, and examined and removed when their stacks are gone.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::PathBuf;

use engine::{Container, Engine};
use serde::{Deserialize, Serialize};
use sys::files::{Draft, Durable};

use crate::docker::STACK_LABEL;
use crate::error::{Error, Result, if_found};
use crate::files;
use crate::mover::Context;
use crate::plan::{own_files, sample};

/// Returns whether a container of mini is a task of one of these stacks.
pub(super) fn is_task_of(stacks: &BTreeSet<String>, container: &Container) -> bool {
    let labels = &container.record.labels;
    labels.contains_key(engine::TASK_LABEL)
        && labels
            .get(STACK_LABEL)
            .is_some_and(|stack| stacks.contains(stack))
}

fn tasks(engine: &Engine, stacks: &BTreeSet<String>) -> Result<Vec<Container>> {
    let mut all = engine.containers().list(true)?;
    all.retain(|container| is_task_of(stacks, container));
    Ok(all)
}

/// Keeps mini's node from removing the containers of these stacks.
pub(super) fn protect(engine: &Engine, stacks: &BTreeSet<String>) -> Result<()> {
    let why = "its files have not been saved yet; finish `minictl adopt --swarm --undo`";
    for task in tasks(engine, stacks)? {
        if_found(engine.containers().set_protected(task.id(), Some(why)))?;
    }
    Ok(())
}

/// Removes the stopped containers of these stacks.
pub(super) fn remove(engine: &Engine, stacks: &BTreeSet<String>) -> Result<()> {
    for task in tasks(engine, stacks)? {
        if_found(engine.containers().set_protected(task.id(), None))?;
        if_found(engine.containers().remove(task.id(), false, false))?;
    }
    Ok(())
}

/// Describes the files of each of mini's tasks that has written some. With `save`, it first writes
/// the task to an archive.
pub(super) fn in_mini(
    context: &Context,
    stacks: &BTreeSet<String>,
    save: bool,
) -> Result<Vec<String>> {
    let engine = &context.engine;
    let mut lines = Vec::new();
    for task in tasks(engine, stacks)? {
        let files = if_found(files::written_in_mini(engine, &task))?.unwrap_or_default();
        if files.is_empty() {
            continue;
        }
        let what = describe(task.name(), &files);
        lines.push(if save {
            let path = archive(context, task.name(), |out| {
                Ok(engine.containers().export(task.id(), out)?)
            })?;
            format!("{} has {what}", path.display())
        } else {
            format!("deleting {what}")
        });
    }
    Ok(lines)
}

/// Says what was found in a task of the Swarm after it has stopped.
#[derive(Serialize, Deserialize)]
pub(crate) enum StoppedTask {
    /// The task's container is gone, as after each start of dockerd.
    Removed,
    /// The task has written no new files outside its volumes.
    Unchanged,
    /// The task was saved to an archive, and this line says where and why.
    Saved { line: String },
}

/// Saves a stopped task of the Swarm if it has written paths that are not `known`.
pub(super) fn in_swarm(
    context: &Context,
    id: &str,
    known: &BTreeSet<PathBuf>,
) -> Result<StoppedTask> {
    let docker = &context.docker;
    let Some(container) = docker.find_container(id)? else {
        return Ok(StoppedTask::Removed);
    };
    let mut changes = docker.changed_paths(id)?;
    changes.retain(|path| !known.contains(path));
    let files = own_files(&changes, &container.mount_points());
    if files.is_empty() {
        return Ok(StoppedTask::Unchanged);
    }
    let name = container.name();
    let path = archive(context, name, |out| {
        copy_tar(docker.export(id)?, out).map_err(Error::io("export", name))
    })?;
    let what = describe(name, &files);
    let line = format!("{} has {what}", path.display());
    Ok(StoppedTask::Saved { line })
}

fn describe(task: &str, files: &[String]) -> String {
    format!(
        "what {task} has written outside its volumes: {}",
        sample(files)
    )
}

/// Stores the tar archive that `write` produces of a stopped task, unless it is there. Returns its
/// path.
fn archive(
    context: &Context,
    task: &str,
    write: impl FnOnce(&mut File) -> Result<()>,
) -> Result<PathBuf> {
    let path = context.directory().join(format!("{task}.tar"));
    let failed = || Error::io("write", path.display());
    if !path.try_exists().map_err(failed())? {
        let mut draft = Draft::new(&path).map_err(failed())?;
        write(&mut draft)?;
        draft.publish(Durable::Yes).map_err(failed())?;
    }
    Ok(path)
}

/// Copies a tar archive, and fails unless it ends with two blocks of zeros: see tar(5). Docker
/// reports an error in the middle of an archive only by closing the connection.
pub(super) fn copy_tar(mut from: impl Read, to: &mut impl Write) -> io::Result<()> {
    const END: [u8; 1024] = [0; 1024];
    let mut buffer = Vec::new();
    while from.by_ref().take(1 << 20).read_to_end(&mut buffer)? > 0 {
        let done = buffer.len().saturating_sub(END.len());
        to.write_all(buffer.drain(..done).as_slice())?;
    }
    if buffer != END {
        return Err(io::Error::other("the archive is incomplete"));
    }
    to.write_all(&END)
}
