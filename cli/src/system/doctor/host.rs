//! Whether this host can run containers.

use std::path::Path;

use engine::apparmor_problem;
use nix::sys::statvfs::statvfs;

use super::Finding;
use crate::context::Context;
use crate::failure::Failure;
use crate::output::size::binary;
use crate::system::host::minirun_version;

/// Less room than this, and images cannot be pulled any more.
const ROOM: u64 = 512 * 1024 * 1024;

pub(super) fn check(context: &Context) -> Vec<Finding> {
    let found = match examine(context) {
        Ok(found) => found,
        Err(failure) => vec![failure.into_message()],
    };
    let found = found.into_iter();
    found.map(|it| Finding::of("this host", it)).collect()
}

fn examine(context: &Context) -> Result<Vec<String>, Failure> {
    let engine = context.engine_without_heal()?;
    let mut found = engine.heal()?.problems;
    found.extend(engine.network_problems());
    found.extend(apparmor_problem());
    let damaged = [
        engine.damaged_containers()?,
        engine.damaged_volumes()?,
        engine.damaged_networks()?,
    ];
    let damaged = damaged.into_iter().flatten();
    found.extend(damaged.map(|error| Failure::from(error).into_message()));
    let config = engine.config();
    if let Err(error) = minirun_version(&config.minirun) {
        found.push(format!(
            "the program that runs containers is {error}: install the package again, or set MINI_MINIRUN to its path"
        ));
    }
    found.extend(engine::rootless::problems(config));
    found.extend(room(&config.data_root));
    Ok(found)
}

fn room(directory: &Path) -> Option<String> {
    let disk = statvfs(directory).ok()?;
    let left = disk.blocks_available() * disk.fragment_size();
    let inodes = disk.files() == 0 || disk.files_available() > 0;
    (left < ROOM || !inodes).then(|| {
        format!(
            "{} has {} left{}: make room; `minictl system prune` deletes all stopped containers, unused networks and images without a name",
            directory.display(),
            binary(left),
            if inodes { "" } else { " and no free inodes" }
        )
    })
}
