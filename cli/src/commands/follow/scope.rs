//! Chooses between what the cluster follows and what this host follows.

use follow::Store;

use crate::failure::Failure;
use crate::invocation::Invocation;

/// Returns the store of this host's projects.
pub(crate) fn host_store(invocation: &Invocation) -> Result<Store, Failure> {
    let engine = invocation.engine_without_heal()?;
    Ok(Store::Host(Box::new(engine.config().clone())))
}

/// Returns the store of the cluster's stacks.
pub(crate) fn cluster_store(invocation: &Invocation) -> Result<Store, Failure> {
    Ok(Store::Cluster(Box::new(invocation.client()?)))
}

/// Returns the stores that a command can reach: that of this host first, then that of its cluster.
pub(crate) fn all_stores(invocation: &Invocation) -> Result<Vec<Store>, Failure> {
    let mut stores = Vec::new();
    if invocation.is_local() {
        stores.push(host_store(invocation)?);
    }
    stores.extend(
        invocation
            .manager()?
            .map(|client| Store::Cluster(Box::new(client))),
    );
    Ok(stores)
}

/// Returns the store that has the follower of an application.
pub(super) fn store_of(name: &str, invocation: &Invocation) -> Result<Store, Failure> {
    // A project doesn't depend on the managers, which may have no leader.
    if invocation.is_local() {
        let host = host_store(invocation)?;
        if host.load()?.followers.contains_key(name) || !invocation.is_member() {
            return Ok(host);
        }
    }
    cluster_store(invocation)
}
