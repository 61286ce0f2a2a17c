//! The process that runs `up` for a commit of a followed branch.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use engine::{ErrorKind, NetworkSpec};
use remote::{Caller, compose_files};
use rustix::process::{Signal, set_parent_process_death_signal, setpriority_process};

use super::host::Linux;
use crate::commands::follow::check::Job;
use crate::failure::{Failure, Outcome};
use crate::invocation::{Global, Invocation};
use crate::{commands, dispatch};

/// Its own share of a build, such as compressing layers, must not slow the daemon down.
const NICENESS: i32 = 10;

pub(super) fn deploy(global: Global) -> Outcome {
    let job: Job = serde_json::from_reader(io::stdin()).map_err(io::Error::from)?;
    become_background_work()?;
    if !job.checkout.directory.is_dir() {
        return Err(Failure::new(
            "this commit doesn't have the followed directory",
        ));
    }

    let is_stack = job.checkout.tenant.is_some();
    if is_stack && job.checkout.root.join(".gitmodules").is_file() {
        return Err(Failure::new(
            "a followed stack can't have submodules; remove them, or deploy with a key from CI",
        ));
    }

    // Options take precedence, so the key is the only way to reach a cluster.
    let target = client::Target::find(None, None)?.filter(|_| is_stack);
    let caller = Caller::of_checkout(job.checkout.clone());
    let invocation = Invocation::new(global, target, Some(&Linux), caller);
    if !job.is_named {
        check_name(&job, &invocation.caller)?;
    }

    let mut words = vec![
        "minictl",
        "up",
        "--detach",
        "--wait",
        // A stack refuses this for a service that it would pull, whose commit would change nothing.
        "--build",
        "--project-name",
        &job.name,
    ];
    if !is_stack {
        words.push("--local");
    }
    let mut words: Vec<OsString> = words.into_iter().map(Into::into).collect();
    words.extend(job.files.iter().map(|file| format!("--file={file}").into()));
    words.extend(
        job.env_files
            .iter()
            .map(|file| format!("--env-file={file}").into()),
    );

    let up = || {
        dispatch::run(words, |line| {
            commands::perform(line.command.into(), &invocation)
        })
    };
    match &job.checkout.tenant {
        Some(tenant) => with_network(&tenant.build_network(), &invocation, up),
        None => Ok(up()),
    }
}

/// Runs `up` while this host has a network with this name. A killed `up` leaves it to the next one.
fn with_network(name: &str, invocation: &Invocation, up: impl FnOnce() -> i32) -> Outcome {
    let engine = invocation.engine_for_upload()?;
    match engine.networks().get(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            engine.networks().create(&NetworkSpec {
                name: name.to_owned(),
                ..NetworkSpec::default()
            })?
        }
        found => found?,
    };

    let code = up();
    if let Err(error) = engine.networks().remove(name) {
        console::warn(&sys::error::chain(&error));
    }
    Ok(code)
}

/// Ends with the check that has started it, and has none of the daemon's protections.
fn become_background_work() -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::TERM))?;
    engine::reset_oom_score();

    // If this fails, its priority is lower already.
    let _ = setpriority_process(None, NICENESS);
    Ok(())
}

/// Under another name than that in its files, an application would start with empty volumes.
fn check_name(job: &Job, caller: &Caller) -> Result<(), Failure> {
    let paths = |names: &[String]| -> Vec<PathBuf> { names.iter().map(Into::into).collect() };
    let request = compose_files::request(&paths(&job.files), &paths(&job.env_files), None, caller)?;
    compose_files::require(&request, "-f")?;

    match compose::project_name(&request).map_err(|error| Failure::of(&error))? {
        name if name == job.name => Ok(()),
        name => Err(Failure::new(format!(
            "the files call the application {name}, not {0}; run `minictl follow rm {0}`, and follow it again with `--name {name}`",
            job.name
        ))),
    }
}
