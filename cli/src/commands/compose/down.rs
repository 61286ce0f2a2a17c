//! `minictl down`, also `minictl compose down`.

use console::warn;
use project::DownOptions;

use crate::arguments::compose::lifecycle::{DownArgs, RemoveImages};
use crate::cluster_volumes;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn down(args: DownArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let opened = project.open(invocation)?;
    let mut selection = project.selection(&args.services)?;
    selection.orphans |= args.remove_orphans;
    let external = match project.external_names() {
        Ok(names) => names,
        Err(failure) if args.volumes => {
            warn(
                "the compose file here may have external volumes; to ignore it, run this in another directory",
            );
            return Err(failure);
        }
        // No data is at stake, and `-p` is the way to remove a project whose file is broken.
        Err(_) => Vec::new(),
    };
    let options = DownOptions {
        volumes: args.volumes,
        images: args.rmi.map(|images| match images {
            RemoveImages::Local => project::RemoveImages::Local,
            RemoveImages::All => project::RemoveImages::All,
        }),
        external,
        stop_timeout: args.timeout.seconds,
    };
    let runner = opened.runner();
    let mut code = 0;
    // The application may have been a stack, which has left its volumes on the nodes.
    if args.volumes
        && args.services.is_empty()
        && runner.containers()?.is_empty()
        && !project.args.local
        && invocation.is_member()
        && let Some(client) = invocation.manager()?
        && (cluster_volumes::list(&client)?.iter()).any(|volume| volume.stack == opened.name)
    {
        let files = project.with_all_profiles()?;
        code = super::stack::volumes::remove(&client, &files, project.args.dry_run)?;
    }
    if project.args.dry_run {
        runner.dry_down(&selection, &options)?
    } else {
        runner.down(&selection, &options)?
    }
    runner.check_stop_hooks()?;
    Ok(code)
}
