//! Options of containers that name files or variables of the [caller]. For another host, these
//! functions replace the names by the values. On this host, the engine reads them itself.

use std::path::{Path, PathBuf};

use spec::mount::MountSpec;
use spec::security::SecurityOption;
use sys::error::at;

use crate::caller::{self, FILES};
use crate::failure::Failure;

/// Puts the lines of `--env-file` or `--label-file` before those that were typed.
pub(crate) fn inline_files(
    files: &mut Vec<PathBuf>,
    lines: &mut Vec<String>,
) -> Result<(), Failure> {
    if caller::is_remote() {
        for path in files.drain(..).rev() {
            lines.splice(..0, read_env_file(&path)?);
        }
    }
    Ok(())
}

/// The same for variables, which also get their values.
pub(crate) fn inline_variables(
    files: &mut Vec<PathBuf>,
    env: &mut Vec<String>,
) -> Result<(), Failure> {
    if caller::is_remote() {
        inline_files(files, env)?;
        *env = spec::environment::resolve(env, &caller::variable).map_err(String::from)?;
    }
    Ok(())
}

/// Replaces `seccomp=FILE` by the filter.
pub(crate) fn inline_seccomp(options: &mut [String]) -> Result<(), Failure> {
    for option in options.iter_mut().filter(|_| caller::is_remote()) {
        if let Ok(SecurityOption::SeccompFile(path)) = option.parse() {
            *option = format!(
                "seccomp={}",
                FILES.read_to_string(&path).map_err(at(&path))?.trim_start()
            );
        }
    }
    Ok(())
}

/// Parses mounts, given the directory at which relative paths start. Another host has none.
pub(crate) fn mounts(
    parse: impl Fn(&Path) -> Result<Vec<MountSpec>, Failure>,
) -> Result<Vec<MountSpec>, Failure> {
    let here = caller::directory().unwrap_or_else(|_| PathBuf::from("/"));
    let mounts = parse(&here)?;
    if mounts != parse(&Path::new("/elsewhere").join(here.strip_prefix("/").unwrap_or(&here)))? {
        caller::require_same_machine(
            "a bind mount with a relative path",
            "use an absolute path of that host, or `volumes` in a compose file, which sends the files",
        )?;
    }
    Ok(mounts)
}

/// Reads a file of variables or labels: `NAME=VALUE` or `NAME` on each line.
pub(crate) fn read_env_file(path: &Path) -> Result<Vec<String>, Failure> {
    let text = FILES
        .read_to_string(path)
        .map_err(|error| format!("read {}: {}", path.display(), sys::error::chain(&error)))?;
    Ok(spec::env_file::entries(&text).map_err(|error| error.in_file(path))?)
}
