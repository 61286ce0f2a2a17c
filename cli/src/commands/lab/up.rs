//! `minictl lab up`.

use std::path::PathBuf;
use std::time::Instant;

use lab::{CITIES, Cluster, Ipv4Net, Spec};
use model::ClusterSpec;

use super::args::LabArgs;
use super::cluster::Daemons;
use super::links::LinkArgs;
use crate::commands::cluster::settings::Settings;
use crate::failure::{Failure, Outcome, print};

/// Start a cluster of several hosts on this machine
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl lab up
  minictl lab exec node1 -- minictl node ls
  minictl lab partition node1
  minictl lab down

  minictl lab up --cities --link loss=0.5%

  minictl lab up --no-cluster --managers 3 --workers 0
  minictl lab exec node1 -- minictl cluster init

The hosts have no route to a registry: use `minictl load` and `minictl push --cluster` there. A lab's \
cgroups are named after it, whatever --root and --cgroup-parent say, so its name must be unique on this machine.")]
pub(crate) struct Args {
    #[command(flatten)]
    lab: LabArgs,
    /// Start this many managers
    #[arg(long, value_name = "COUNT", default_value_t = 3)]
    managers: usize,
    /// Start this many workers (default: 2; with --cities, as many as make three nodes)
    #[arg(long, value_name = "COUNT")]
    workers: Option<usize>,
    #[command(flatten)]
    links: LinkArgs,
    /// Set the subnet of the nodes, which is visible only inside the lab
    #[arg(long, value_name = "CIDR", default_value = "10.66.0.0/24")]
    subnet: Ipv4Net,
    /// Start the hosts without forming a cluster
    #[arg(long)]
    no_cluster: bool,
    /// Run this daemon (default: minid next to minictl, or in PATH)
    #[arg(long, value_name = "PATH")]
    minid: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
}

/// Starts the lab and prints how to use it.
pub(crate) fn up(args: Args) -> Outcome {
    if args.no_cluster && args.settings.any() {
        return Err(Failure::new(
            "with --no-cluster, give the settings of the cluster to `minictl cluster init`",
        ));
    }
    let mut daemons = Daemons(ClusterSpec::standard());
    args.settings.apply(&mut daemons.0);
    let cluster: &dyn Cluster = &daemons;
    let begun = Instant::now();
    let workers = match args.workers {
        Some(workers) => workers,
        None if args.links.cities => CITIES.len().saturating_sub(args.managers),
        None => 2,
    };
    let spec = Spec {
        name: args.lab.name.clone(),
        managers: args.managers,
        workers,
        links: args.links.links(args.managers + workers)?,
        subnet: args.subnet,
        minid: minid(args.minid)?,
    };
    let labs = args.lab.labs()?;
    let lab = labs.up(&spec, (!args.no_cluster).then_some(cluster))?;
    print(&format!(
        "lab {}: {} up in {:.1} s\n",
        spec.name,
        counted(lab.plan().nodes.len(), "node"),
        begun.elapsed().as_secs_f64()
    ))?;
    if args.links.cities {
        for (node, (city, _)) in lab.plan().nodes.iter().zip(CITIES) {
            print(&format!("{} is in {city}\n", node.name))?;
        }
    }
    Ok(0)
}

/// The daemon's program, absolute.
fn minid(given: Option<PathBuf>) -> Result<PathBuf, Failure> {
    if let Some(path) = given {
        return Ok(std::path::absolute(path)?);
    }
    sys::program::find("minid").ok_or_else(|| {
        Failure::new("minid not found next to minictl or in PATH; give its path with --minid")
    })
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
