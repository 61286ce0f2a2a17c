//! Finds the OCI runtime that a container asks for, and refuses what only our own can do.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use spec::mode::{Sharing, UsernsMode};

use crate::error::{Error, Result};
use crate::record::request::RunSpec;

/// The name of our own runtime.
const OWN: &str = "minirun";

/// The absolute path of the requested runtime; `None` for our own.
pub(crate) fn find(spec: &RunSpec) -> Result<Option<PathBuf>> {
    let name = match spec.runtime.as_deref() {
        None | Some("" | OWN) => return Ok(None),
        Some(name) => name,
    };
    let conflicts = [
        (spec.userns == UsernsMode::Auto, "a user namespace"),
        (
            matches!(spec.container.ipc.0, Sharing::Container(_)),
            "the IPC namespace of another container",
        ),
    ];
    if let Some((_, option)) = conflicts.iter().find(|(given, _)| *given) {
        return Err(Error::Invalid(format!(
            "runtime {name} can't be combined with {option}: that needs mounts that only {OWN} can make; omit one of the two"
        )));
    }
    let candidates: Vec<PathBuf> = if name.contains('/') {
        std::path::absolute(name).into_iter().collect()
    } else {
        // Not the caller's PATH: a container may be started by other callers, or at boot.
        std::env::split_paths(runtime::detach::PATH)
            .map(|directory| directory.join(name))
            .collect()
    };
    let found = candidates.into_iter().find(|path| is_program(path));
    found.map(Some).ok_or_else(|| {
        let advice = match name {
            "nvidia" => "use --gpus all, which needs no other runtime".to_owned(),
            _ => {
                format!("install it, give the path of its program, or name no runtime to use {OWN}")
            }
        };
        Error::Invalid(format!("runtime {name} not found: {advice}"))
    })
}

fn is_program(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}
