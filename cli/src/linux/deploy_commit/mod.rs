//! The processes that deploy a commit of a followed branch.

pub(super) mod reader;
mod stack;

use std::io;
use std::path::{Path, PathBuf};

use compose::Request;
use remote::{Caller, compose_files};
use rustix::process::{Signal, set_parent_process_death_signal, setpriority_process};

use crate::commands::follow::job::{Channel, Job};
use crate::failure::{Failure, Outcome};
use crate::invocation::Global;

/// Its own share of a build, such as compressing layers, must not slow the daemon down.
const NICENESS: i32 = 10;

pub(super) fn deploy(global: Global) -> Outcome {
    let (mut channel, job) = Channel::connect()?;
    become_background_work()?;

    stack::deploy(&job, &mut channel, global)
}

/// Ends with the check that has started it, and has none of the daemon's protections.
fn become_background_work() -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::TERM))?;
    engine::reset_oom_score();

    // If this fails, its priority is lower already.
    let _ = setpriority_process(None, NICENESS);
    Ok(())
}

/// Returns the directory of the compose files in a checkout.
fn followed_directory(job: &Job, tree: &Path) -> Result<PathBuf, Failure> {
    let directory = tree.join(&job.directory);
    if !directory.is_dir() {
        return Err(Failure::new(
            "this commit doesn't have the followed directory; commit it again, or type `minictl follow add` with its new name and --name",
        ));
    }
    Ok(directory)
}

/// Finds the compose files of a commit. It fails if they have another name for the application,
/// under which that would start with empty volumes.
fn find_files(job: &Job, caller: &Caller) -> Result<Request, Failure> {
    let paths = |names: &[String]| -> Vec<PathBuf> { names.iter().map(Into::into).collect() };
    let request = compose_files::request(&paths(&job.files), &paths(&job.env_files), None, caller)?;
    compose_files::require(&request, "-f")?;

    if !job.is_named {
        let name = compose::project_name(&request).map_err(|error| Failure::of(&error))?;
        if name != job.name {
            return Err(Failure::new(format!(
                "the files call the application {name}, not {0}; run `minictl follow rm {0}`, and follow it again with `--name {name}`",
                job.name
            )));
        }
    }
    Ok(Request {
        stack: job.name.clone(),
        ..request
    })
}
