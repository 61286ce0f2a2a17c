//! Contexts: daemons with names, in `~/.config/minictl/contexts.json`.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use sys::files::{Durable, replace};

use crate::endpoint::TlsFiles;
use crate::error::Error;

/// The built-in context: the daemon of this host.
pub const DEFAULT: &str = "default";

/// A daemon that the user has given a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedContext {
    /// Its address, in the notation of `-H`.
    pub host: String,
    /// The user's note.
    #[serde(default)]
    pub description: String,
    /// The credentials for a `tcp://` address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsFiles>,
    /// The cluster of which an `ssh://` host was a manager when it was last asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<KnownCluster>,
}

/// The description of a cluster, as one of its managers has given it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownCluster {
    /// The ID of the cluster.
    pub id: String,
    /// The host names of the other managers, and then their addresses.
    pub managers: Vec<String>,
    /// The node ID of this manager.
    #[serde(default)]
    pub node_id: String,
    /// The node IDs of the other managers.
    #[serde(default)]
    pub manager_ids: Vec<String>,
    /// This manager's [proof](crate::stand_in::proof) for the context.
    #[serde(default)]
    pub proof: String,
}

/// All saved contexts, and the current one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Contexts {
    /// The name of the context that commands use by default.
    pub current: Option<String>,
    /// The contexts, by name.
    pub contexts: BTreeMap<String, SavedContext>,
}

fn path() -> Result<PathBuf, Error> {
    let configured = std::env::var_os("XDG_CONFIG_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".config"));
    let base = configured.or_else(home).ok_or_else(|| {
        Error::setting("can't store contexts: neither XDG_CONFIG_HOME nor HOME is set")
    })?;
    Ok(base.join("minictl/contexts.json"))
}

impl Contexts {
    /// Reads the file; a missing one has no contexts.
    pub fn load() -> Result<Self, Error> {
        let Ok(path) = path() else {
            return Ok(Contexts::default());
        };
        match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                Error::setting(format!(
                    "{} is damaged: {error}; repair or remove it",
                    path.display()
                ))
            }),
            // The home of a system user may be /dev/null.
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                Ok(Contexts::default())
            }
            Err(error) => Err(Error::setting(format!("read {}: {error}", path.display()))),
        }
    }

    /// Replaces the file.
    pub fn save(&self) -> Result<(), Error> {
        let path = path()?;
        let written = || {
            if let Some(parent) = path.parent() {
                std::fs::create_dir_all(parent)?;
            }
            replace(&path, &serde_json::to_vec_pretty(self)?, Durable::Yes)
        };
        written().map_err(|error: std::io::Error| {
            Error::setting(format!("write {}: {error}", path.display()))
        })
    }

    /// Returns the context with this name, or an error if there is none.
    pub fn get(&self, name: &str) -> Result<&SavedContext, Error> {
        self.contexts.get(name).ok_or_else(|| {
            Error::setting(format!("no such context: {name}; see `minictl context ls`"))
        })
    }
}
