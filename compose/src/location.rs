//! Locations in files, and the warnings about them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path as FilePath, PathBuf};
use std::rc::Rc;

use crate::environment::Environment;
use crate::error::{Fault, Result};
use crate::file_system::FileSystem;
use crate::request::{Dialect, Request, Source, Stored, Unresolved};

/// Identifies one of the files that were read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId(u32);

/// A place in a file. Lines and columns count characters from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TextRange {
    pub(crate) file: FileId,
    pub(crate) line: u32,
    pub(crate) column: u32,
    /// The length of the range, on the same line.
    pub(crate) length: u32,
}

impl TextRange {
    /// The part of it from `offset` characters on.
    pub(crate) fn part(self, offset: usize, length: usize) -> TextRange {
        TextRange {
            column: self.column + u32::try_from(offset).unwrap_or(u32::MAX / 2),
            length: u32::try_from(length).unwrap_or(1).max(1),
            ..self
        }
    }
}

pub(crate) struct File {
    /// The name of the file as a person gave it.
    pub(crate) name: String,
    pub(crate) text: String,
    /// What its relative paths are relative to; absolute.
    pub(crate) directory: PathBuf,
    /// The variables that it is filled in with. An included file has more than the others.
    pub(crate) environment: Environment,
    /// Where its lines begin.
    lines: Vec<usize>,
}

impl File {
    pub(crate) fn new(name: String, text: String, directory: PathBuf) -> File {
        let feeds = text.match_indices('\n').map(|(index, _)| index + 1);
        let lines = std::iter::once(0).chain(feeds).collect();
        File {
            name,
            text,
            directory,
            environment: Environment::default(),
            lines,
        }
    }

    /// A line, counted from 1, without its end.
    pub(crate) fn line(&self, number: u32) -> Option<&str> {
        let begin = *self.lines.get((number as usize).checked_sub(1)?)?;
        self.text[begin..].lines().next()
    }
}

/// All files that were read, and the warnings about them.
#[derive(Default)]
pub(crate) struct Notes {
    /// Whether the files are read for one host, and not for a cluster.
    pub(crate) on_host: bool,
    pub(crate) dialect: Dialect,
    /// See `Request::underscores`.
    pub(crate) underscores: bool,
    /// Whether the files are only printed. Then the content of secrets and configs is not needed.
    pub(crate) only_printed: bool,
    /// Whether no container is going to be created; see `Request::only_outline`.
    pub(crate) only_outline: bool,
    /// Whether a variable that is not set is an error; see `Request::is_unattended`.
    pub(crate) requires_variables: bool,
    /// The working directory, if that is in the checkout of a commit.
    pub(crate) in_checkout: Option<PathBuf>,
    /// See `Request::stand_in`.
    pub(crate) stand_in: Option<&'static str>,
    /// See `Request::stored`.
    pub(crate) stored: Stored,
    /// The path of the `.env` to which those belong.
    pub(crate) dot_env: PathBuf,
    /// If only some services are asked for: those, and all that they depend on.
    pub(crate) needed: Option<BTreeSet<String>>,
    /// Whether networks that no service uses are kept.
    pub(crate) all_resources: bool,
    pub(crate) unresolved: Unresolved,
    pub(crate) file_system: FileSystem,
    /// See `Project::bind_sources`.
    pub(crate) bind_sources: RefCell<BTreeMap<String, String>>,
    files: RefCell<Vec<Rc<File>>>,
    warnings: RefCell<Vec<(TextRange, Path, String)>>,
    unset: RefCell<Vec<(TextRange, String)>>,
}

impl Notes {
    /// Creates the notes for files that are to run on one host.
    pub(crate) fn for_host(request: &Request) -> Notes {
        Notes {
            on_host: true,
            dialect: Dialect::Compose,
            only_outline: request.only_outline,
            all_resources: request.all_resources,
            unresolved: request.unresolved,
            ..Notes::new(request)
        }
    }

    /// Creates the notes for files that are to run in a cluster, or whose use doesn't matter.
    pub(crate) fn new(request: &Request) -> Notes {
        let mut stored = request.stored.clone();
        if request.only_printed || request.only_outline {
            // Nothing that such a load reads reaches a server.
            stored.unaccepted.clear();
        }

        Notes {
            dialect: request.dialect,
            underscores: request.underscores,
            only_printed: request.only_printed,
            requires_variables: request.is_unattended && !request.only_printed,
            in_checkout: request.is_unattended.then(|| request.directory.clone()),
            stand_in: request.stand_in,
            stored,
            dot_env: base(request, &request.directory).join(".env"),
            file_system: request.file_system.clone(),
            ..Notes::default()
        }
    }

    pub(crate) fn add(&self, file: File) -> FileId {
        let mut files = self.files.borrow_mut();
        files.push(Rc::new(file));
        FileId(u32::try_from(files.len() - 1).expect("fewer files than numbers"))
    }

    /// The value of a variable that is named at this place.
    pub(crate) fn variable(&self, at: TextRange, name: &str) -> Option<String> {
        self.file(at.file).environment.get(name)
    }

    pub(crate) fn file(&self, id: FileId) -> Rc<File> {
        Rc::clone(&self.files.borrow()[id.0 as usize])
    }

    /// Resolves a path relative to its file.
    pub(crate) fn resolve(&self, at: TextRange, path: &str) -> PathBuf {
        clean(&self.file(at.file).directory.join(path))
    }

    /// Notes that an unset variable is used.
    pub(crate) fn unset(&self, at: TextRange, name: &str) {
        self.unset.borrow_mut().push((at, name.to_owned()));
    }

    /// Notes that a name without a value passes on a variable that is not set. A person may mean
    /// that, so it counts only if variables are required.
    pub(crate) fn unset_name(&self, at: TextRange, name: &str) {
        if self.requires_variables && !name.is_empty() {
            self.unset(at, name);
        }
    }

    /// Fails if variables are required, and one that is not set was used.
    pub(crate) fn check_variables(&self) -> Result<()> {
        let unset = self.unset.borrow();
        let Some((at, first)) = unset.first().filter(|_| self.requires_variables) else {
            return Ok(());
        };

        let mut names: Vec<&str> = unset.iter().map(|(_, name)| name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        let why = format!(
            "each variable needs a value, and these have none: {}; set them with `minictl env -p APPLICATION {first}=VALUE`, or give them a default, as in `{first}=${{{first}:-}}`",
            names.join(", ")
        );
        let file = self.file(at.file);
        Err(Fault::bare(format!("{}:{}: {why}", file.name, at.line)))
    }

    /// The variables that are named in a line and not set.
    pub(crate) fn unset_in(&self, at: TextRange) -> Vec<String> {
        let unset = self.unset.borrow();
        let here = unset
            .iter()
            .filter(|(range, _)| (range.file, range.line) == (at.file, at.line));
        let mut names: Vec<String> = here.map(|(_, name)| name.clone()).collect();
        names.dedup();
        names
    }

    pub(crate) fn warn(&self, at: TextRange, path: &Path, message: impl Into<String>) {
        self.warnings
            .borrow_mut()
            .push((at, path.clone(), message.into()));
    }

    /// Converts values that were converted before at another path, and doesn't repeat the warnings
    /// about them.
    pub(crate) fn without_repeated_warnings<T>(&self, convert: impl FnOnce() -> T) -> T {
        let earlier = self.warnings.take();
        let result = convert();

        let mut warnings = self.warnings.borrow_mut();
        warnings.retain(|(at, ..)| earlier.iter().all(|(known, ..)| known != at));
        warnings.extend(earlier);
        result
    }

    /// Returns all warnings, in the order of files and lines, without duplicates.
    pub(crate) fn warnings(&self) -> Vec<(TextRange, Path, String)> {
        let mut warnings = self.warnings.borrow().clone();
        warnings.sort_by(|a, b| (a.0, &a.1.0, &a.2).cmp(&(b.0, &b.1.0, &b.2)));
        warnings.dedup();
        warnings
    }
}

/// Removes `.` and `..` from a path, without access to the disk.
pub(crate) fn clean(path: &FilePath) -> PathBuf {
    let mut cleaned = PathBuf::new();
    for part in path.components() {
        match part {
            std::path::Component::CurDir => {}
            std::path::Component::ParentDir => {
                cleaned.pop();
            }
            part => cleaned.push(part),
        }
    }
    cleaned
}

/// The way to a value: `services.web.ports[0]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Path(pub(crate) String);

impl Path {
    pub(crate) fn of(text: &str) -> Path {
        Path(text.to_owned())
    }

    pub(crate) fn key(&self, key: &str) -> Path {
        if self.0.is_empty() {
            Path(key.to_owned())
        } else {
            Path(format!("{}.{key}", self.0))
        }
    }

    pub(crate) fn index(&self, index: usize) -> Path {
        Path(format!("{}[{index}]", self.0))
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The directory of the project. Paths in all files are relative to it, as in Docker.
pub(crate) fn base(request: &Request, working: &FilePath) -> PathBuf {
    match (&request.project_directory, request.files.first()) {
        (Some(directory), _) => clean(&working.join(directory)),
        (None, Some(Source::File(path))) => {
            let file = working.join(path);
            clean(file.parent().unwrap_or(&file))
        }
        (None, _) => working.to_owned(),
    }
}
