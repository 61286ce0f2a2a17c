//! Finds the compose files if the command line names none, as Docker Compose does.

use std::io::ErrorKind;
use std::path::PathBuf;

use crate::environment::unreadable_file;
use crate::error::{Error, Fault};
use crate::file_system::PathKind;
use crate::location::{Notes, base, clean};
use crate::project;
use crate::request::{Request, Source, Stored, is_url};

/// The names of the main compose file. In each directory, the first one that exists is used.
const MAIN_FILES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

/// The first of these that exists beside the main file is merged into it.
const OVERRIDE_FILES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// Completes a request with the variables of its env files and, if it has no compose files, with
/// the default ones. It still has none if none are found.
///
/// # Errors
/// An env file or a pipe can't be read, or a compose file is named by a URL.
pub fn discover(mut request: Request) -> Result<Request, Error> {
    if request.env_files.is_empty()
        && let Some(list) = request.variable("COMPOSE_ENV_FILES")
    {
        request.env_files = list.split_terminator(',').map(PathBuf::from).collect();
    }
    if request.files.is_empty() {
        // These variables may name the files, which may have another `.env` beside them.
        add_variables(&mut request)?;
        if let Some(list) = request.variable("COMPOSE_FILE") {
            refuse_url(list, &request)?;
        }
        request.files = default_files(&request)
            .into_iter()
            .map(Source::File)
            .collect();
    }
    let sources = request.files.iter();
    let sources: Result<_, _> = sources.map(|source| open(source, &request)).collect();
    request.files = sources?;
    add_variables(&mut request)?;
    Ok(request)
}

/// Adds the variables that a server holds for an application to a request that has been
/// [discovered](discover). They count as the last lines of its `.env`, which needn't exist then: so
/// they override the file of a developer, and the caller's environment overrides them.
///
/// # Errors
/// An env file can't be read.
pub fn with_stored(mut request: Request, stored: Stored) -> Result<Request, Error> {
    if stored == request.stored {
        return Ok(request);
    }

    // The env files are read again, because their values may refer to the stored ones.
    for name in std::mem::take(&mut request.from_env_files) {
        request.env.remove(&name);
    }
    for (name, value) in &stored.values {
        if !request.env.contains_key(name) {
            request.env.insert(name.clone(), value.clone());
            request.from_env_files.insert(name.clone());
        }
    }
    request.stored = stored;
    add_variables(&mut request)?;
    Ok(request)
}

/// Reads a source now if it is a pipe, and leaves any other as it is.
fn open(source: &Source, request: &Request) -> Result<Source, Error> {
    let Source::File(path) = source else {
        return Ok(source.clone());
    };
    let name = path.display().to_string();
    refuse_url(&name, request)?;
    let full = clean(&request.directory.join(path));
    if !request.file_system.is_pipe(&full) {
        return Ok(source.clone());
    }
    match request.file_system.read_to_string(&full) {
        Ok(text) => Ok(Source::Pipe { name, text }),
        // Only a command that loads the files fails on a broken link.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(source.clone()),
        Err(error) => Err(unreadable_file(path, None, error).into_error(&Notes::new(request))),
    }
}

fn refuse_url(name: &str, request: &Request) -> Result<(), Error> {
    if !is_url(name) {
        return Ok(());
    }
    let why = format!(
        "{name} is a URL, but compose files are read only from this machine; download it first, or pass it to `-f -`"
    );
    Err(Fault::bare(why).into_error(&Notes::new(request)))
}

fn add_variables(request: &mut Request) -> Result<(), Error> {
    let notes = Notes::new(request);
    let found = project::environment(request, &request.directory, &notes);
    let all = found.map_err(|fault| fault.into_error(&notes))?.to_map();

    let added = all.keys().filter(|name| !request.env.contains_key(*name));
    request.from_env_files.extend(added.cloned());
    request.env = all;
    Ok(())
}

/// The files that `COMPOSE_FILE` lists. Otherwise the compose file of the project's directory or of
/// the nearest directory above it, and its override file.
fn default_files(request: &Request) -> Vec<PathBuf> {
    if let Some(list) = request.variable("COMPOSE_FILE") {
        let names = list.split(request.variable("COMPOSE_PATH_SEPARATOR").unwrap_or(":"));
        return names.map(|name| request.directory.join(name)).collect();
    }
    // If a directory has lost its file, the one above is that of another application.
    let levels = if request.is_unattended { 1 } else { usize::MAX };
    for directory in base(request, &request.directory).ancestors().take(levels) {
        let first = |names: [&str; 4]| {
            let mut paths = names.into_iter().map(|name| directory.join(name));
            // A broken link must fail to load, or the command would act on another project.
            paths.find(|path| request.file_system.kind(path) != PathKind::Missing)
        };
        if let Some(main) = first(MAIN_FILES) {
            return [main].into_iter().chain(first(OVERRIDE_FILES)).collect();
        }
    }
    Vec::new()
}
