//! Finds the compose files of a command line, for `stack` and for `compose`.

use std::path::{Path, PathBuf};

use compose::{Request, Source};

use crate::caller;
use crate::failure::Failure;
use crate::terminal::prompt::announce;

/// A request for the `given` files, or else for the default ones if there are any. It has the
/// variables of this process and of the env files.
pub(crate) fn request(
    given: &[PathBuf],
    env_files: &[PathBuf],
    project_directory: Option<&Path>,
) -> Result<Request, Failure> {
    let here = caller::directory()
        .map_err(|error| Failure::new(format!("find the working directory: {error}")))?;
    let files = given.iter().map(|path| source(path));
    let request = Request {
        files: files.collect::<Result<_, _>>()?,
        env: caller::variables(),
        file_system: caller::FILES,
        env_files: env_files.to_vec(),
        directory: here,
        project_directory: project_directory.map(Path::to_owned),
        ..Request::default()
    };
    compose::discover(request).map_err(|error| Failure::of(&error))
}

/// Refuses a request without files. `option` is how files are given.
pub(crate) fn require(request: &Request, option: &str) -> Result<(), Failure> {
    if !request.files.is_empty() {
        return Ok(());
    }
    let directory = request.project_directory.as_ref();
    Err(Failure::new(format!(
        "no compose file found in {} or above it; give one with {option}, or {option} - for standard input",
        directory.unwrap_or(&request.directory).display()
    )))
}

fn source(path: &Path) -> Result<Source, Failure> {
    if path != Path::new("-") {
        return Ok(Source::File(path.to_owned()));
    }
    if caller::link().is_none() {
        announce("the compose file");
    }
    let text = caller::read_input()
        .map_err(|error| Failure::new(format!("read standard input: {error}")))?;
    Ok(Source::Stdin(text))
}
