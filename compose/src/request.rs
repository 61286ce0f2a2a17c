//! Which files to load, and how.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::file_system::FileSystem;

/// A request to load files.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// Name of the stack; empty for the one that the files give.
    pub stack: String,
    /// The files; later ones override earlier ones. Paths in them are relative to the first.
    pub files: Vec<Source>,
    /// The variables for interpolation. They take precedence over those of `env_files`.
    pub env: BTreeMap<String, String>,
    /// Files with variables, of which later ones take precedence; by default `.env` next to the
    /// first file, if it exists.
    pub env_files: Vec<PathBuf>,
    /// The names in `env` whose values are from `env_files` or are `stored`, and not the caller's.
    pub from_env_files: BTreeSet<String>,
    /// The variables that a server holds: see [`with_stored`](crate::with_stored).
    pub stored: Stored,
    /// A value for each variable that needs one and has none, for a load that only finds out which
    /// files or names there are, while the server that has the variables can't be asked.
    pub stand_in: Option<&'static str>,
    /// Enabled profiles, by default those in `COMPOSE_PROFILES`; `*` means all.
    pub profiles: Vec<String>,
    /// The base for relative paths of this request, and of files from standard input.
    pub directory: PathBuf,
    /// The base for relative paths in the files, instead of the directory of the first one.
    pub project_directory: Option<PathBuf>,
    /// Services that were asked for by name. Their profiles are enabled. Of a service that they
    /// don't depend on, a project has only the outline: see `only_outline`.
    pub services: Vec<String>,
    /// Nothing is going to be deployed. Then a missing file of a secret or config, or an
    /// unsupported volume driver, is only a warning.
    pub only_printed: bool,
    /// The project only serves to select containers that exist. Then the `env_file`, `secrets` and
    /// `configs` of services are not read, and no service has to be enabled.
    pub only_outline: bool,
    /// The load runs without a person who could read its warnings. It then refuses a variable that
    /// is not set, and doesn't search the parent directories for the default files.
    pub is_unattended: bool,
    /// See [`Project::all_resources`](crate::Project::all_resources).
    pub all_resources: bool,
    /// The defaults of a stack. A project always has those of Docker Compose.
    pub dialect: Dialect,
    /// Whether containers are named as by Compose 1: `shop_web_1`.
    pub underscores: bool,
    /// What a [`Document`](crate::Document) leaves as it is written.
    pub unresolved: Unresolved,
    /// Where all files are read from.
    pub file_system: FileSystem,
}

/// The variables that a server holds for an application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// Their values by name.
    pub values: BTreeMap<String, String>,
    /// The names of those that another deploy key has set. They must not choose what is read from
    /// the caller's machine, because that key could then get any file of the caller.
    pub unaccepted: BTreeSet<String>,
}

impl Stored {
    /// Returns the unaccepted variable from which a variable has its `value`: itself, or a path
    /// that an env file has put into it.
    pub(crate) fn unaccepted_source(&self, name: &str, value: &str) -> Option<&str> {
        let is_source = |other: &&String| match self.values.get(*other) {
            Some(stored) if *other == name => stored == value,
            Some(stored) => stored.contains('/') && value.contains(stored),
            None => false,
        };
        self.unaccepted.iter().find(is_source).map(String::as_str)
    }
}

/// The tool whose defaults apply where Docker Compose and Swarm read a file differently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// Containers are named after their tasks. Without `restart`, a service is restarted whenever
    /// it exits.
    #[default]
    Swarm,
    /// Containers have Docker Compose's names and labels. Without `restart`, a service that exits
    /// with 0 is finished.
    Compose,
}

/// The parts of compose files that can be left as they are written.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unresolved {
    /// `${NAME}`, and names without a value in `environment` and `args`.
    pub variables: bool,
    /// Whether relative paths are left as they are written.
    pub paths: bool,
    /// Whether the `env_file` of services is left as it is written.
    pub env_files: bool,
    /// The default network, the defaults of dependencies, and the names of networks and volumes.
    pub defaults: bool,
}

impl Request {
    /// Returns this request, and then copies of it with each [stand-in](Self::stand_in). Between
    /// them, these fit most places: a number, a name and a path.
    pub fn with_stand_ins(&self) -> impl Iterator<Item = Request> {
        let stand_ins = [None, Some("1"), Some("/1")].into_iter();
        stand_ins.map(|stand_in| Request {
            stand_in,
            ..self.clone()
        })
    }

    /// The value of a variable in `env`, unless it is empty.
    pub fn variable(&self, name: &str) -> Option<&str> {
        let value = self.env.get(name).map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    /// Whether a variable in `env` has one of the values that Docker Compose takes for true.
    pub fn is_on(&self, name: &str) -> bool {
        let value = self.variable(name).unwrap_or_default().trim();
        matches!(&*value.to_lowercase(), "1" | "t" | "true" | "y")
    }
}

/// A compose file.
#[derive(Clone, Debug)]
pub enum Source {
    /// A file.
    File(PathBuf),
    /// The text that was read from standard input.
    Stdin(String),
    /// The text that was read from a pipe, such as `<(…)` of a shell. Like that of standard input,
    /// it has no directory of its own.
    Pipe {
        /// The path of the pipe, for messages.
        name: String,
        /// The content.
        text: String,
    },
}

/// Whether a compose file is named by a URL. Docker Compose fetches those from Git or a registry.
pub(crate) fn is_url(name: &str) -> bool {
    name.contains("://") || name.starts_with("oci:") || name.starts_with("git@")
}
