//! Why tests could not be run.

use std::fmt::Display;
use std::io;
use std::process::ExitStatus;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{operation}: {source}")]
    Io {
        operation: String,
        source: io::Error,
    },
    #[error("`{command}` has failed ({status})")]
    Command { command: String, status: ExitStatus },
    #[error("read the output of cargo: {0}")]
    Cargo(#[from] serde_json::Error),
    #[error("{0} is not a valid setting; tests/README.md lists them")]
    Setting(String),
    #[error(
        "no test matches {0:?}; `make test-list` prints all names. For a unit test, begin with its crate, as in orchestrator::scheduler"
    )]
    NoSuchTest(String),
    #[error("{0} would never run in its tier; see tests/runner/src/selection.rs")]
    NeverRun(String),
    #[error("can't compare with {0:?}; name a commit or a branch, such as SINCE=origin/main")]
    NoSuchCommit(String),
    #[error("no test was selected")]
    NothingSelected,
    #[error("tests/runner/areas.toml names {0}, but no test of CI begins with that")]
    StaleArea(String),
    #[error("CI has {count} slow tests, and may have {limit}; give a slow test `tier = release`")]
    TooManySlowTests { count: usize, limit: usize },
    #[error("there is no {kind} {name:?}; choose from: {}", known.join(" "))]
    Unknown {
        kind: &'static str,
        name: String,
        known: Vec<String>,
    },
    #[error("another run is using {0}; wait until it has ended")]
    ResultsInUse(String),
    #[error("interrupted")]
    Interrupted,
}

impl Error {
    /// Returns a function for `map_err` that names the operation and its object.
    pub(crate) fn io(verb: &str, object: impl Display) -> impl FnOnce(io::Error) -> Error {
        let operation = format!("{verb} {object}");
        |source| Error::Io { operation, source }
    }
}
