//! Parses and checks `config.json` before anything is created.

mod lenient;
pub(crate) mod namespaces;
pub(crate) mod placement;
pub(crate) mod plan;
pub(crate) mod process;
pub(crate) mod sysctl;
pub(crate) mod template;

use std::path::{Path, PathBuf};

use oci_spec::runtime::{LinuxPids, LinuxResources, Spec};
use serde_json::Value;

use crate::error::{Error, ErrorKind, Result};

/// An OCI bundle.
#[derive(Debug)]
pub(crate) struct Bundle {
    /// The directory, absolute.
    pub(crate) directory: PathBuf,
    pub(crate) spec: Spec,
    /// The original text of `config.json`.
    pub(crate) text: Vec<u8>,
}

/// Reads the bundle in `directory`.
pub(crate) fn load(directory: &Path) -> Result<Bundle> {
    let directory = std::path::absolute(directory)
        .and_then(std::fs::canonicalize)
        .map_err(|error| unreadable("bundle", directory, error))?;
    let path = directory.join("config.json");
    let text = std::fs::read(&path).map_err(|error| unreadable("read", &path, error))?;
    let spec = parse(&text).map_err(|error| error.within(format!("read {}", path.display())))?;
    Ok(Bundle {
        directory,
        spec,
        text,
    })
}

/// Reads the copy of `config.json` in the state directory of a container.
pub(crate) fn stored(directory: &Path) -> Result<Spec> {
    let path = directory.join("config.json");
    parse(&std::fs::read(&path).map_err(Error::sys("read", path.display()))?)
}

/// Parses the text of a `config.json`.
pub(crate) fn parse(text: &[u8]) -> Result<Spec> {
    lenient::config(text).map_err(|error| {
        Error::caused(
            ErrorKind::InvalidSpec,
            "it is not a valid OCI runtime configuration",
            error,
        )
    })
}

/// Makes a `pids.limit` of 0 in the JSON of `resources` allow no further process, as it does since
/// version 1.3 of the specification. Older callers send 0 for "not set". The limit becomes 1, which
/// has the same effect and lets the first process into the cgroup.
pub(crate) fn honour_zero_pids(version: &str, json: &Value, resources: &mut LinuxResources) {
    let minor = version
        .split('.')
        .nth(1)
        .and_then(|minor| minor.parse().ok());
    if minor >= Some(3_u32) && json["pids"]["limit"] == 0 {
        let mut pids = LinuxPids::default();
        pids.set_limit(1);
        resources.set_pids(Some(pids));
    }
}

fn unreadable(operation: &str, path: &Path, error: std::io::Error) -> Error {
    let kind = match error.kind() {
        std::io::ErrorKind::NotFound => ErrorKind::InvalidSpec,
        _ => ErrorKind::Io,
    };
    Error::sys(operation, path.display())(error).with_kind(kind)
}
