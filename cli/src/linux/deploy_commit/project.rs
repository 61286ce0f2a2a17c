//! Runs `up` for the commit of a project, whose authors may do everything on this host.

use std::ffi::OsString;

use remote::{Caller, Checkout};

use super::{find_files, followed_directory};
use crate::commands::follow::check::Job;
use crate::failure::Outcome;
use crate::invocation::{Global, Invocation};
use crate::linux::host::Linux;
use crate::{commands, dispatch};

pub(super) fn deploy(job: &Job, global: Global) -> Outcome {
    let caller = Caller::of_checkout(Checkout {
        directory: followed_directory(job, &job.tree)?,
        commit: job.commit.clone(),
    });
    find_files(job, &caller)?;

    let words = ["minictl", "up", "--detach", "--wait", "--build", "--local"];
    let mut words: Vec<OsString> = words.into_iter().map(Into::into).collect();
    words.push(format!("--project-name={}", job.name).into());
    for file in &job.files {
        words.push(format!("--file={file}").into());
    }
    for file in &job.env_files {
        words.push(format!("--env-file={file}").into());
    }

    let invocation = Invocation::new(global, None, Some(&Linux), caller);
    Ok(dispatch::run(words, |line| {
        commands::perform(line.command.into(), &invocation)
    }))
}
