//! `minictl network rm`: a network that nothing is connected to.

use engine::{CLUSTER_NETWORK_LABEL, predefined};

use crate::context::Context;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::network::cluster;
use crate::remote::not_in_cluster;

/// Remove networks
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network rm backend")]
pub(crate) struct Args {
    /// Ignore missing networks
    #[arg(short, long)]
    force: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "NETWORK")]
    networks: Vec<String>,
}

pub(crate) fn remove(args: Args, context: &Context) -> Outcome {
    if !context.is_local() {
        // Even with --force, a missing network is an error: the other host may have its own.
        return for_each(&args.networks, |name| {
            cluster::remove(context, name).ok_or_else(|| not_in_cluster("network", name))??;
            print(&format!("{name}\n"))
        });
    }
    let engine = context.engine()?;
    for_each(&args.networks, |name| {
        if predefined::find(name).is_some() {
            return Err(Failure::new(format!(
                "{name} is a predefined network and can't be removed"
            )));
        }
        // The local part of a cluster network is removed with it.
        let local = engine.network(name).ok();
        let shared = local.and_then(|network| network.labels.get(CLUSTER_NETWORK_LABEL).cloned());
        if let Some(removed) = shared.and_then(|id| cluster::remove(context, &id)) {
            removed?;
            return print(&format!("{name}\n"));
        }
        match engine.remove_network(name) {
            Err(error) if error.kind() == engine::ErrorKind::NotFound => {
                match cluster::remove(context, name) {
                    Some(removed) => removed?,
                    None if args.force => return Ok(()),
                    None => return Err(error.into()),
                }
            }
            other => other?,
        }
        print(&format!("{name}\n"))
    })
}
