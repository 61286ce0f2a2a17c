//! Finds the compose files of a command line, for `stack` and for `compose`.

use std::collections::BTreeMap;
use std::env;
use std::io::Read;
use std::path::{Path, PathBuf};

use compose::{Request, Source};

use crate::failure::Failure;
use crate::terminal::prompt::announce;

/// A request for the `given` files, or else for the default ones, with the variables of this process. `option` is how files are given.
pub(crate) fn request(
    given: &[PathBuf],
    project_directory: Option<&Path>,
    option: &str,
) -> Result<Request, Failure> {
    let here = env::current_dir()
        .map_err(|error| Failure::new(format!("find the working directory: {error}")))?;
    let variables = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let variables = variables.collect();
    let files = match given {
        [] => {
            let directory = project_directory.map_or(here.clone(), |path| here.join(path));
            default_files(&directory, &variables, option)?
        }
        given => given
            .iter()
            .map(|path| source(path))
            .collect::<Result<_, _>>()?,
    };
    Ok(Request {
        files,
        env: variables,
        directory: here,
        project_directory: project_directory.map(Path::to_owned),
        ..Request::default()
    })
}

fn source(path: &Path) -> Result<Source, Failure> {
    if path != Path::new("-") {
        return Ok(Source::File(path.to_owned()));
    }
    announce("the compose file");
    let mut text = String::new();
    std::io::stdin()
        .lock()
        .read_to_string(&mut text)
        .map_err(|error| Failure::new(format!("read standard input: {error}")))?;
    Ok(Source::Stdin(text))
}

fn default_files(
    directory: &Path,
    variables: &BTreeMap<String, String>,
    option: &str,
) -> Result<Vec<Source>, Failure> {
    let found = compose::find_files(directory, variables).map_err(|error| Failure::of(&error))?;
    if found.is_empty() {
        return Err(Failure::new(format!(
            "no compose file found in {} or above it; give one with {option}, or {option} - for standard input",
            directory.display()
        )));
    }
    Ok(found.into_iter().map(Source::File).collect())
}
