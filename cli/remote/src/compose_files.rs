//! Finds the compose files of a command line, for `stack` and for `compose`.

use std::path::{Path, PathBuf};

use compose::{Request, Source};

use crate::wire::ApplicationNames;
use crate::{Caller, Error};

/// Returns a request for the `given` files, or else for the default ones if there are any. It has
/// the variables of the caller and of the env files.
pub fn request(
    given: &[PathBuf],
    env_files: &[PathBuf],
    project_directory: Option<&Path>,
    caller: &Caller,
) -> Result<Request, Error> {
    let here = caller
        .directory()
        .map_err(|error| Error::refused(format!("find the working directory: {error}")))?;
    let files = given.iter().map(|path| source(path, caller));
    let request = Request {
        files: files.collect::<Result<_, _>>()?,
        env: caller.variables(),
        file_system: caller.files(),
        is_unattended: caller.is_unattended(),
        env_files: env_files.to_vec(),
        directory: here,
        project_directory: project_directory.map(Path::to_owned),
        ..Request::default()
    };
    compose::discover(request).map_err(|error| Error::of(&error))
}

/// Refuses a request without files. `option` is how files are given.
pub fn require(request: &Request, option: &str) -> Result<(), Error> {
    if !request.files.is_empty() {
        return Ok(());
    }
    if request.is_unattended {
        return Err(Error::refused(
            "the followed directory of this commit has no compose file; push one, or type `minictl follow add` again with --file NAME",
        ));
    }

    let directory = request.project_directory.as_ref();
    Err(Error::refused(format!(
        "no compose file found in {} or above it; give one with {option}, or {option} - for standard input",
        directory.unwrap_or(&request.directory).display()
    )))
}

fn source(path: &Path, caller: &Caller) -> Result<Source, Error> {
    if path != Path::new("-") {
        return Ok(Source::File(path.to_owned()));
    }
    if caller.link().is_none() {
        console::announce_input("the compose file");
    }
    let text = caller
        .read_input()
        .map_err(|error| Error::refused(format!("read standard input: {error}")))?;
    Ok(Source::Stdin(text))
}

/// Returns the names in the default compose files; `None` if there are none. Another host gets only
/// these names, and none of the files.
pub(crate) fn application_names(caller: &Caller) -> Result<Option<ApplicationNames>, Error> {
    let found = request(&[], &[], None, caller)?;
    if found.files.is_empty() {
        return Ok(None);
    }

    let outline = Request {
        profiles: vec!["*".to_owned()],
        only_printed: true,
        only_outline: true,
        ..found
    };
    let (project, _) = compose::load_project(&outline)
        .or_else(|error| {
            // The server may have the variables that are missing.
            let mut requests = outline.with_stand_ins();
            requests
                .find_map(|request| compose::load_project(&request).ok())
                .ok_or(error)
        })
        .map_err(|error| Error::of(&error))?;
    let services = project.services.into_iter().map(|service| service.name);
    Ok(Some(ApplicationNames {
        name: project.name,
        services: services.collect(),
    }))
}
