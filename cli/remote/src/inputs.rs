//! Options of containers that name files or variables of the caller. On a server, these methods
//! replace the names by the values. Otherwise, the engine reads them itself, unless they are
//! encrypted.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use compose::PlainFile;
use spec::mount::MountSpec;
use spec::security::SecurityOption;
use sys::error::at;

use crate::{Caller, Error, sops};

impl Caller {
    /// Puts the lines of `--env-file` or `--label-file` before those that were typed.
    pub fn inline_files(
        &self,
        files: &mut Vec<PathBuf>,
        lines: &mut Vec<String>,
    ) -> Result<(), Error> {
        if self.link().is_some() || files.iter().any(|path| may_be_encrypted(path)) {
            for path in files.drain(..).rev() {
                lines.splice(..0, self.read_env_file(&path)?);
            }
        }
        Ok(())
    }

    /// Puts the lines of `--env-file` before the variables that were typed, and gives each of them
    /// its value.
    pub fn inline_variables(
        &self,
        files: &mut Vec<PathBuf>,
        env: &mut Vec<String>,
    ) -> Result<(), Error> {
        self.inline_files(files, env)?;
        if self.link().is_some() {
            *env = spec::environment::resolve(env, &|name| self.variable(name))
                .map_err(String::from)?;
        }
        Ok(())
    }

    /// Replaces `seccomp=FILE` by the filter.
    pub fn inline_seccomp(&self, options: &mut [String]) -> Result<(), Error> {
        if !self.sends_files() {
            return Ok(());
        }
        for option in options {
            if let Ok(SecurityOption::SeccompFile(path)) = option.parse() {
                let filter = self.files().read_to_string(&path).map_err(at(&path))?;
                *option = format!("seccomp={}", filter.trim_start());
            }
        }
        Ok(())
    }

    /// Parses mounts, given the directory at which relative paths start. A server has none, and
    /// refuses them.
    pub fn mounts<E: From<Error>>(
        &self,
        parse: impl Fn(&Path) -> Result<Vec<MountSpec>, E>,
    ) -> Result<Vec<MountSpec>, E> {
        let here = self.directory().unwrap_or_else(|_| PathBuf::from("/"));
        let mounts = parse(&here)?;
        if mounts != parse(&Path::new("/elsewhere").join(here.strip_prefix("/").unwrap_or(&here)))?
        {
            self.require_same_machine(
                "a bind mount with a relative path",
                "use an absolute path of that host, or `volumes` in a compose file, which sends the files",
            )?;
        }
        Ok(mounts)
    }

    /// Reads a file of variables or labels: `NAME=VALUE` or `NAME` on each line.
    pub fn read_env_file(&self, path: &Path) -> Result<Vec<String>, Error> {
        let unreadable = |error| format!("read {}: {}", path.display(), sys::error::chain(&error));
        let file = self.files().read_plain(path).map_err(unreadable)?;

        match spec::env_file::entries(&file.text().map_err(unreadable)?) {
            Ok(entries) => Ok(entries),
            Err(error) if file.is_decrypted => {
                Err(PlainFile::invalid_line(path, error.line).into())
            }
            Err(error) => Err(error.in_file(path).into()),
        }
    }
}

/// Whether a file of this machine is encrypted, or is a pipe, which can be read only once.
pub(crate) fn may_be_encrypted(path: &Path) -> bool {
    match path.metadata() {
        Ok(status) if status.is_file() => {
            std::fs::read(path).is_ok_and(|content| sops::looks_encrypted(&content))
        }
        Ok(status) => status.file_type().is_fifo(),
        // The one who reads it reports that.
        Err(_) => false,
    }
}
