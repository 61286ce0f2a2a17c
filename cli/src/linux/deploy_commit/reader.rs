//! `minictl internal read-commit`: loads the compose files of a stack's commit, in a sandbox that
//! has nothing but that commit. Whatever path the files name, this is the process that opens it.

use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use remote::StackFiles;
use remote::reader::Parent;

use super::{find_files, followed_directory};
use crate::commands::follow::job::Job;
use crate::failure::{Failure, Outcome};

/// Its standard input is the connection to its parent.
pub(crate) fn read() -> Outcome {
    let connection = io::stdin().as_fd().try_clone_to_owned()?;
    let (parent, job): (_, Job) = Parent::connect(connection.into())?;

    let tree = follow::sandbox::enter_checkout(&job.tree)?;
    std::env::set_current_dir(followed_directory(&job, &tree)?)?;
    let directory = std::env::current_dir()?;

    let mut variables = job.variables.clone();
    variables.extend(job.of_commit.clone());
    // Compose files often mount `${PWD}/x`, which a shell would have set.
    variables.insert("PWD".to_owned(), directory.display().to_string());
    let caller = parent.caller(variables);

    let request = compose::Request {
        dialect: compose::Dialect::Compose,
        // The sandbox has no files but those of the commit, so any variable may choose one.
        stored: compose::Stored {
            values: job.variables.clone(),
            ..compose::Stored::default()
        },
        ..find_files(&job, &caller)?
    };
    let loaded = compose::load(&request).map_err(|error| explain(&error, &job, &tree))?;
    for warning in &loaded.warnings {
        console::warn(&with_relative_paths(warning, &tree));
    }

    let files = StackFiles::new(loaded.stack, loaded.sources, &request);
    parent.hand_over(files, &caller, &tree, &job.of_commit)?;
    Ok(0)
}

/// A file that is missing here may well exist on the host, or in its author's clone.
fn explain(error: &compose::Error, job: &Job, tree: &Path) -> Failure {
    let owner = job.preview_of.as_ref().unwrap_or(&job.name);
    let cause = sys::error::root(error).downcast_ref::<io::Error>();
    let message = if cause.is_some_and(|cause| cause.kind() == io::ErrorKind::NotFound) {
        format!(
            "{error}\nA followed stack has only the files that are committed to its repository, and no link leads out of it. For .env, run `minictl env -p {owner} --from .env`; commit any other file."
        )
    } else {
        sys::error::chain(error).replace("env -p APPLICATION", &format!("env -p {owner}"))
    };
    Failure::new(with_relative_paths(&message, tree))
}

/// The authors know their files by their paths in the repository.
fn with_relative_paths(message: &impl ToString, tree: &Path) -> String {
    let top = format!("{}/", tree.display());
    message.to_string().replace(&top, "")
}
