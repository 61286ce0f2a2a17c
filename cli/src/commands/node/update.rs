//! `minictl node update`.

use std::collections::BTreeSet;

use model::{Availability, NodeRole};

use super::evacuation;
use super::role::Role;
use crate::commands::cluster::messages::availability;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Update a node
#[derive(Debug, Default, clap::Args)]
#[command(after_help = "\
Examples:
  minictl node update --label-add region=singapore node2
  minictl node update --availability drain --wait node2")]
pub(crate) struct Args {
    /// Add or change a label
    #[arg(long, value_name = "KEY[=VALUE]")]
    label_add: Vec<String>,
    /// Remove a label
    #[arg(long, value_name = "KEY")]
    label_rm: Vec<String>,
    /// Set the availability: active, pause (no new tasks) or drain (no tasks)
    #[arg(long, value_name = "WORD", value_parser = availability)]
    availability: Option<Availability>,
    /// Wait until all tasks that can move have left the node (with --availability drain)
    #[arg(long, requires = "availability")]
    wait: bool,
    /// Set the role: worker, manager or witness (a manager that only votes, and is drained)
    #[arg(long, value_name = "ROLE", value_parser = Role::parse)]
    role: Option<Role>,
    /// Name or ID; 'self' is this host's node
    #[arg(value_name = "NODE")]
    node: String,
}

impl Args {
    pub(super) fn draining(node: String) -> Args {
        Args {
            availability: Some(Availability::Drain),
            wait: true,
            node,
            ..Args::default()
        }
    }
}

pub(crate) fn update(args: &Args, invocation: &Invocation) -> Outcome {
    if args.label_add.is_empty()
        && args.label_rm.is_empty()
        && args.availability.is_none()
        && args.role.is_none()
    {
        return Err(Failure::new(
            "no changes given; see `minictl node update --help`",
        ));
    }
    let drains = args.availability == Some(Availability::Drain) || args.role == Some(Role::Witness);
    if args.wait && !drains {
        return Err(Failure::new("--wait needs --availability drain"));
    }
    let client = invocation.client()?;
    let (node, _) = super::requests::get(&client, &args.node)?;
    let mut slots = if drains {
        evacuation::warn_of_folders(&client, &node)?;
        evacuation::slots(&client, &node)?
    } else {
        BTreeSet::new()
    };
    super::requests::change(&client, &node.id, |spec| {
        for key in &args.label_rm {
            if spec.labels.remove(key).is_none() {
                return Err(Failure::new(format!(
                    "node {} has no label `{key}`",
                    args.node
                )));
            }
        }
        for label in &args.label_add {
            let (key, value) = label.split_once('=').unwrap_or((label, ""));
            spec.labels.insert(key.to_owned(), value.to_owned());
        }
        if let Some(role) = args.role {
            role.give(spec);
        }
        if let Some(availability) = args.availability {
            spec.availability = availability.into();
        }
        Ok(())
    })?;
    let was_worker = node.spec.role() == NodeRole::Worker;
    let changes_managers = args
        .role
        .is_some_and(|role| (role == Role::Worker) != was_worker);
    if changes_managers && was_worker {
        super::requests::await_vote(&client, &node)?;
    }
    print(&format!("{}\n", args.node))?;
    if changes_managers {
        super::requests::warn_of_even(&client)?;
    }
    if drains {
        // A task may have been assigned to the node just before.
        slots.extend(evacuation::slots(&client, &node)?);
    }
    if args.wait {
        evacuation::move_volumes(&client, &node)?;
    }
    evacuation::follow(&client, &node, &slots, args.wait)
}
