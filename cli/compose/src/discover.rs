//! Finds the compose files if the command line names none, as Docker Compose does.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::environment::{Environment, NamedFile};
use crate::error::Error;
use crate::location::Notes;

/// In each directory, the first of these that exists is used.
const MAIN_FILES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yaml",
    "docker-compose.yml",
];

/// The first of these that exists beside the main file is merged into it.
const OVERRIDE_FILES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// The files that `COMPOSE_FILE` lists, in `env` or in the `.env` of `directory`. Otherwise the compose file of `directory` or of the
/// nearest directory above it, and its override file. Empty if there is none.
///
/// # Errors
/// `.env` can't be read.
pub fn find_files(directory: &Path, env: &BTreeMap<String, String>) -> Result<Vec<PathBuf>, Error> {
    let notes = Notes::default();
    let dotenv = NamedFile {
        path: &directory.join(".env"),
        named: None,
    };
    let environment = Environment::new(env.clone())
        .with_files(&notes, &[dotenv], false)
        .map_err(|fault| fault.into_error(&notes))?;
    let variable = |name| environment.get(name).filter(|value| !value.is_empty());
    if let Some(list) = variable("COMPOSE_FILE") {
        let separator = variable("COMPOSE_PATH_SEPARATOR");
        let names = list.split(separator.as_deref().unwrap_or(":"));
        return Ok(names.map(|name| directory.join(name)).collect());
    }
    for directory in directory.ancestors() {
        let first = |names: [&str; 4]| {
            let mut paths = names.into_iter().map(|name| directory.join(name));
            paths.find(|path| path.is_file())
        };
        if let Some(main) = first(MAIN_FILES) {
            return Ok([main].into_iter().chain(first(OVERRIDE_FILES)).collect());
        }
    }
    Ok(Vec::new())
}
