//! Finds the compose files of a command line, for `stack` and for `compose`.

use std::env;
use std::io::Read;
use std::path::{Path, PathBuf};

use compose::{Request, Source};

use crate::failure::Failure;
use crate::terminal::prompt::announce;

/// Files that are looked for in the working directory, in this order.
const DEFAULT_FILES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yaml",
    "docker-compose.yml",
];

/// A request for the `given` files, or else for the default one, with the variables of this process. `option` is how files are given.
pub(crate) fn request(
    given: &[PathBuf],
    project_directory: Option<&Path>,
    option: &str,
) -> Result<Request, Failure> {
    let here = env::current_dir()
        .map_err(|error| Failure::new(format!("find the working directory: {error}")))?;
    let files = match given {
        [] => {
            let directory = project_directory.map_or(here.clone(), |path| here.join(path));
            vec![Source::File(default_file(&directory, option)?)]
        }
        given => given
            .iter()
            .map(|path| source(path))
            .collect::<Result<_, _>>()?,
    };
    let variables = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    Ok(Request {
        files,
        env: variables.collect(),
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

fn default_file(here: &Path, option: &str) -> Result<PathBuf, Failure> {
    let mut known = DEFAULT_FILES.iter().map(|name| here.join(name));
    known.find(|path| path.is_file()).ok_or_else(|| {
        Failure::new(format!(
            "no compose file found in {}; give one with {option}, or {option} - for standard input",
            here.display()
        ))
    })
}
