//! Keeps an empty file for each stack in the run root of a manager.
//!
//! Commands that can't ask the daemon look there before they take a name for that of a project:
//! those of ordinary users, and any while the daemon is stopped. Users can test a name, but not
//! list them.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use server::Manager;
use sys::files;

/// Follows the stacks of a manager for as long as that runs.
pub(crate) async fn keep_listed(manager: &Manager, run_root: &Path) {
    let mut version = manager.replica().version();
    let mut listed = None;
    loop {
        version.borrow_and_update();
        let view = manager.replica().view();
        let stacks = view.stacks().iter();
        let names: BTreeSet<String> = stacks.map(|stack| stack.name.clone()).collect();
        drop(view);

        if listed.as_ref() != Some(&names) {
            match list(&names, run_root) {
                Ok(()) => listed = Some(names),
                Err(error) => tracing::warn!(%error, "can't list the names of the stacks"),
            }
        }

        if version.changed().await.is_err() {
            return;
        }
    }
}

/// Removes all names, on a host that is no manager any more.
pub(crate) fn forget(run_root: &Path) {
    if let Err(error) = files::remove_tree(&run_root.join(spec::STACK_NAMES)) {
        tracing::warn!(%error, "can't remove the names of the stacks");
    }
}

fn list(names: &BTreeSet<String>, run_root: &Path) -> io::Result<()> {
    let directory = run_root.join(spec::STACK_NAMES);
    fs::create_dir_all(&directory)?;
    fs::set_permissions(&directory, Permissions::from_mode(0o711))?;

    let old = BTreeSet::from_iter(files::names(&directory)?);
    for name in names.difference(&old) {
        File::create(directory.join(name))?.set_permissions(Permissions::from_mode(0o600))?;
    }
    for name in old.difference(names) {
        files::remove(&directory.join(name))?;
    }
    Ok(())
}
