//! The variables that files are filled in with.

use std::collections::BTreeMap;
use std::path::{Path as FilePath, PathBuf};
use std::rc::Rc;

use crate::dotenv::{self, Variables};
use crate::error::{Error, Fault, Result};
use crate::file_system::PlainFile;
use crate::location::{File, Notes, Path, TextRange};
use crate::request::Request;

/// A set of variables, in which existing ones take precedence.
#[derive(Clone, Debug, Default)]
pub(crate) struct Environment(Rc<BTreeMap<String, String>>);

impl Environment {
    pub(crate) fn new(variables: BTreeMap<String, String>) -> Environment {
        Environment(Rc::new(variables))
    }

    pub(crate) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned()
    }

    pub(crate) fn to_map(&self) -> BTreeMap<String, String> {
        BTreeMap::clone(&self.0)
    }

    /// Adds the variables of files. Later files take precedence over earlier ones, and existing
    /// variables over all files. Missing files are ignored unless `must` is set.
    pub(crate) fn with_files(
        &self,
        notes: &Notes,
        files: &[NamedFile<'_>],
        must: bool,
    ) -> Result<Environment> {
        let mut read = Variables::new();
        for NamedFile { path, named } in files {
            let file = match notes.file_system.read_plain(path) {
                Ok(file) => file,
                Err(error) if !must && error.kind() == std::io::ErrorKind::NotFound => continue,
                // Python's virtual environments are often called `.env`.
                Err(_) if !must && notes.file_system.is_directory(path) => continue,
                Err(error) => return Err(unreadable_file(path, *named, error)),
            };
            let lookup = |name: &str| self.get(name);
            read_into(&mut read, notes, path, &file, |text, read| {
                dotenv::parse(text, &lookup, read)
            })?;
        }
        read.extend(self.to_map());
        Ok(Environment::new(read))
    }

    /// Adds or replaces a variable.
    pub(crate) fn with(&self, name: &str, value: &str) -> Environment {
        let mut variables = self.to_map();
        variables.insert(name.to_owned(), value.to_owned());
        Environment::new(variables)
    }
}

/// The variables of files in the notation of `env_file`. They may refer to those of `request`.
pub fn read_env_files(
    paths: &[PathBuf],
    request: &Request,
) -> Result<BTreeMap<String, String>, Error> {
    let notes = Notes::new(request);
    let mut read = Variables::new();
    let result = paths.iter().try_for_each(|path| {
        let file = notes
            .file_system
            .read_plain(path)
            .map_err(|error| unreadable_file(path, None, error))?;
        read_into(&mut read, &notes, path, &file, |text, read| {
            dotenv::parse(text, &|name| request.env.get(name).cloned(), read)
        })
    });
    result.map_err(|fault| fault.into_error(&notes))?;
    Ok(read)
}

/// A file of variables, and where it is named.
pub(crate) struct NamedFile<'a> {
    pub(crate) path: &'a FilePath,
    pub(crate) named: Option<(TextRange, &'a Path)>,
}

/// Parses a file and adds its variables. An error has the line.
pub(crate) fn read_into(
    variables: &mut Variables,
    notes: &Notes,
    path: &FilePath,
    file: &PlainFile,
    parse: impl FnOnce(&str, &mut Variables) -> Result<Vec<dotenv::Unset>, dotenv::LineError>,
) -> Result<()> {
    let text = file
        .text()
        .map_err(|error| unreadable_file(path, None, error))?;

    let unset = parse(&text, variables).map_err(|error| {
        if file.is_decrypted {
            return Fault::bare(PlainFile::invalid_line(path, error.line));
        }

        let line = text.lines().nth(error.line - 1).unwrap_or_default();
        let length = line.trim_end().chars().count();
        let file = notes.add(File::new(
            path.display().to_string(),
            text.clone(),
            path.parent().unwrap_or(path).to_owned(),
        ));
        let at = TextRange {
            file,
            line: u32::try_from(error.line).unwrap_or(1),
            column: 1,
            length: 1,
        };
        Fault::new(at.part(0, length), &Path::default(), error.message)
    })?;

    let Some(dotenv::Unset { line, name }) = unset.first().filter(|_| notes.requires_variables)
    else {
        return Ok(());
    };
    // In an encrypted file, the name may be a part of a password.
    let variable = if file.is_decrypted {
        "a variable"
    } else {
        name
    };
    Err(Fault::bare(format!(
        "{}:{line}: {variable} is not set; give it a value, or put a text with `$` in single quotes",
        path.display()
    )))
}

/// A file that is named somewhere and cannot be read.
pub(crate) fn unreadable_file(
    path: &FilePath,
    named: Option<(TextRange, &Path)>,
    error: std::io::Error,
) -> Fault {
    let why = match error.kind() {
        std::io::ErrorKind::NotFound => "no such file".to_owned(),
        std::io::ErrorKind::IsADirectory => "it is a directory".to_owned(),
        std::io::ErrorKind::InvalidData => "it is not text in UTF-8".to_owned(),
        _ => error.to_string(),
    };
    let message = format!("read {}: {why}", path.display());
    match named {
        Some((at, path)) => Fault::new(at, path, message),
        None => Fault::bare(message),
    }
    .because(error)
}
