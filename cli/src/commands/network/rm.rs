//! `minictl network rm`: a network that nothing is connected to.

use engine::{CLUSTER_NETWORK_LABEL, predefined};

use crate::arguments::network::RmArgs;
use crate::commands::network::cluster;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;
use crate::manager::not_in_cluster;

pub(crate) fn remove(args: RmArgs, invocation: &Invocation) -> Outcome {
    if !invocation.is_local() {
        // Even with --force, a missing network is an error: the other host may have its own.
        return for_each(&args.networks, |name| {
            cluster::remove(invocation, name).ok_or_else(|| not_in_cluster("network", name))??;
            print(&format!("{name}\n"))
        });
    }
    let engine = invocation.engine()?;
    for_each(&args.networks, |name| {
        if predefined::find(name).is_some() {
            return Err(Failure::new(format!(
                "{name} is a predefined network and can't be removed"
            )));
        }
        // The local part of a cluster network is removed with it.
        let local = engine.networks().get(name).ok();
        let shared = if cluster::has_id(invocation, name)? {
            Some(name.to_owned())
        } else {
            local.and_then(|network| network.labels.get(CLUSTER_NETWORK_LABEL).cloned())
        };
        if let Some(removed) = shared.and_then(|id| cluster::remove(invocation, &id)) {
            removed?;
            return print(&format!("{name}\n"));
        }
        match engine.networks().remove(name) {
            Err(error) if error.kind() == engine::ErrorKind::NotFound => {
                match cluster::remove(invocation, name) {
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
