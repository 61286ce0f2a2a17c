//! `minictl internal check-repository`: looks for new commits, branches and tags.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use api::v1::ListStacksRequest;
use client::Client;
use follow::{Store, Workspace};

use crate::cluster_volumes;
use crate::commands::stack::source::stored_variables;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

pub(crate) fn check(address: &str, invocation: &Invocation) -> Outcome {
    super::background::become_background_work();
    let config = invocation.config()?;
    let store = Store::new(invocation.client()?);
    let following = store.load()?;

    // A preview is removed with its data, so it must not take over anybody else's.
    let names = LazyCell::new(|| names_in_use(store.client()));
    let is_taken = |name: &str| {
        let is_free = names.as_ref().is_ok_and(|names| !names.contains(name))
            && stored_variables(store.client(), name).is_ok_and(|all| all.values.is_empty());
        !is_free
    };

    let workspace = Workspace::of(&config, address);
    follow::check::check(&store, address, &following, &workspace, &is_taken)?;
    Workspace::remove_unused(&config, &following)?;
    Ok(0)
}

/// Returns the names of the stacks, and of the applications that have left volumes.
pub(super) fn names_in_use(client: &Client) -> Result<BTreeSet<String>, Failure> {
    let stacks = client.list_stacks(ListStacksRequest::default())?.stacks;
    let stacks = stacks.into_iter().filter_map(|view| view.stack);
    let mut names: BTreeSet<String> = stacks.map(|stack| stack.name).collect();

    for volume in cluster_volumes::list(client)? {
        names.extend([volume.stack, volume.project]);
    }
    Ok(names)
}
