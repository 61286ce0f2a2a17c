//! Names the objects that Docker and mini have.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

/// Identifies an object by its kind and its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Object {
    pub(crate) kind: Kind,
    pub(crate) name: String,
}

/// Says what an object is. A kind is displayed as the word that `minictl` uses for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Config,
    Container,
    /// A name on the command line selects a container or a project, so the two can't be told apart.
    Name,
    Network,
    Project,
    Secret,
    Service,
    Stack,
    Volume,
}

impl Kind {
    /// Returns the object of this kind that has the given name.
    pub(crate) fn named(self, name: impl Into<String>) -> Object {
        Object {
            kind: self,
            name: name.into(),
        }
    }
}

impl Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
