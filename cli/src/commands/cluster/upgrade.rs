//! `minictl cluster upgrade`.

use std::path::PathBuf;
use std::time::Duration;

use provision::upgrade::Upgrade;
use sys::error::chain;

use crate::cluster_volumes;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

/// Install a new version on all nodes, or reboot them, one after another, over ssh
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster upgrade --package mini_0.2.0_amd64.deb
  minictl cluster upgrade --reboot --dry-run

It checks all nodes and services, and prints its plan, before it changes anything. To go on despite a problem, see 'minictl alert ack'.
Workers come first. It stops if a node or a service does not come back; run it again to continue.
It logs in to the URL in a node's label mini.ssh, which 'node add' sets, or else as root at the node's address.")]
pub(crate) struct Args {
    /// Install this Debian package of mini (or the right one in this folder); containers keep
    /// running
    #[arg(long, value_name = "PATH", required_unless_present = "reboot")]
    package: Option<PathBuf>,
    /// Reboot each node. Tasks without data and volumes with failover move first; other tasks wait
    /// for their node
    #[arg(long)]
    reboot: bool,
    /// Only check the cluster and print the plan
    #[arg(long)]
    dry_run: bool,
    /// Wait this long for a node to return, and for the cluster to be healthy
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = spec::duration::parse)]
    timeout: Duration,
}

pub(crate) fn upgrade(args: &Args, invocation: &Invocation) -> Outcome {
    invocation.require_host()?;
    let upgrade = Upgrade {
        endpoint: invocation.endpoint(),
        package: args.package.clone(),
        reboot: args.reboot,
        timeout: args.timeout,
        move_volume: |client, request| Ok(cluster_volumes::run(client, request).map(drop)?),
    };

    let plan = upgrade
        .plan()
        .map_err(|error| format!("{}\nNothing was changed.", chain(&error)))?;
    print(&format!("The plan:\n{plan}"))?;
    if args.package.is_some() {
        console::warn(
            "when the last manager is upgraded, only a backup may lead back to this version; `minictl cluster backup` makes one",
        );
    }
    if args.dry_run {
        return Ok(0);
    }

    upgrade.run(&plan)?;
    if plan.reboots_this_host() {
        print(
            "This host is the last one, and reboots now. Run `minictl doctor` when it is back.\n",
        )?;
    } else if plan.skipped.is_empty() {
        print("All nodes are done.\n")?;
    } else {
        print(&format!(
            "All nodes except {} are done.\n",
            plan.skipped.join(", ")
        ))?;
    }
    Ok(0)
}
