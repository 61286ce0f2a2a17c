//! Contexts: daemons with names, in `~/.config/minictl/contexts.json`.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use sys::files::{Durable, replace};

use super::endpoint::TlsFiles;
use crate::failure::Failure;

/// The built-in context: the daemon of this host.
pub(crate) const DEFAULT: &str = "default";

/// One daemon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedContext {
    pub(crate) host: String,
    #[serde(default)]
    pub(crate) description: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tls: Option<TlsFiles>,
}

/// All of them, and the one that is used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Contexts {
    pub(crate) current: Option<String>,
    pub(crate) contexts: BTreeMap<String, SavedContext>,
}

fn path() -> Result<PathBuf, Failure> {
    let configured = std::env::var_os("XDG_CONFIG_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".config"));
    let base = configured.or_else(home).ok_or_else(|| {
        Failure::new("can't store contexts: neither XDG_CONFIG_HOME nor HOME is set")
    })?;
    Ok(base.join("minictl/contexts.json"))
}

impl Contexts {
    /// Reads the file; a missing one has no contexts.
    pub(crate) fn load() -> Result<Self, Failure> {
        let Ok(path) = path() else {
            return Ok(Contexts::default());
        };
        match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                Failure::new(format!(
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
            Err(error) => Err(Failure::new(format!("read {}: {error}", path.display()))),
        }
    }

    /// Writes them, as a whole.
    pub(crate) fn save(&self) -> Result<(), Failure> {
        let path = path()?;
        let written = || {
            if let Some(parent) = path.parent() {
                std::fs::create_dir_all(parent)?;
            }
            replace(&path, &serde_json::to_vec_pretty(self)?, Durable::Yes)
        };
        written().map_err(|error: std::io::Error| {
            Failure::new(format!("write {}: {error}", path.display()))
        })
    }

    pub(crate) fn get(&self, name: &str) -> Result<&SavedContext, Failure> {
        self.contexts.get(name).ok_or_else(|| {
            Failure::new(format!("no such context: {name}; see `minictl context ls`"))
        })
    }
}
