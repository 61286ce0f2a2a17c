//! A commit that is deployed as a project, with no person present.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// The files of a commit on this host. The next commit replaces them, so containers get copies.
#[derive(Clone, Debug)]
pub struct Checkout {
    /// The directory in which the command looks for compose files.
    pub directory: PathBuf,
    /// The short ID of the commit.
    pub commit: String,
}

impl Checkout {
    /// The variable that the compose files of every commit have. With it, `$PWD/data` is copied
    /// like any relative path.
    pub const WORKING_DIRECTORY: (&str, &str) = ("PWD", ".");

    /// Returns the variables for compose files. They don't depend on who has started the check.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let (name, value) = Checkout::WORKING_DIRECTORY;
        let mut variables = BTreeMap::from([(name.to_owned(), value.to_owned())]);
        if let Ok(home) = std::env::var("HOME") {
            variables.insert("HOME".to_owned(), home);
        }
        variables
    }
}
