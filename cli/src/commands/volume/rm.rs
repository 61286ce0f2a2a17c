//! `minictl volume rm`: a volume and all that is in it.

use console::warn;
use model::OperationKind;

use super::cluster;
use crate::arguments::volume::local::RmArgs;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn remove(args: RmArgs, invocation: &Invocation) -> Outcome {
    if args.node.is_some() {
        let client = invocation.client()?;
        return for_each(&args.volumes, |name| {
            cluster::run(
                &client,
                &cluster::request(OperationKind::Remove, name, args.node.as_ref()),
            )?;
            print(&format!("{name}\n"))
        });
    }
    let engine = invocation.engine()?;
    for_each(&args.volumes, |name| {
        if let Some(place) = cluster::elsewhere(&engine, name, invocation) {
            let message = format!("{place}; to remove it there, add --node");
            if args.force {
                warn(&message)
            } else {
                return Err(Failure::new(message));
            }
        }
        engine.volumes().remove(name, args.force)?;
        if engine
            .copies()
            .list()?
            .iter()
            .any(|copy| copy.volume.name == name)
        {
            warn(&format!(
                "this host still has copies of {name}; see `minictl volume snapshots --local`"
            ));
        }
        print(&format!("{name}\n"))
    })
}
