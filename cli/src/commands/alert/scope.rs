//! Chooses between the alerts of the cluster and those of this host.

use alerts::{Files, Store};
use diagnosis::Problem;

use crate::arguments::alert::ScopeArgs;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::problems;

impl ScopeArgs {
    pub(super) fn open(&self, invocation: &Invocation) -> Result<Store, Failure> {
        if self.local || (invocation.is_local() && !invocation.is_member()) {
            host_store(invocation)
        } else {
            invocation
                .client()
                .map(|client| Store::Cluster(Box::new(client)))
        }
    }
}

pub(super) fn host_store(invocation: &Invocation) -> Result<Store, Failure> {
    invocation.require_local()?;
    let config = invocation.config()?;
    // The engine creates these. If they exist, it must be possible to report that it fails.
    if !config.data_root.is_dir() || !config.run_root.is_dir() {
        invocation.engine_without_heal()?;
    }
    engine::rootless::enter(&config)?;

    let files = Files::new(checkup::alert_files(&config));
    Ok(Store::of_host(files, &config.run_root)?)
}

/// Returns the problems that these alerts are for.
pub(super) fn problems_for(
    store: &Store,
    invocation: &Invocation,
) -> Result<Vec<Problem>, Failure> {
    let mut list = match store {
        Store::Cluster(client) => problems::of_cluster(client, false)?,
        // Nodes and services of a cluster are left to its leader.
        Store::Host(..) => problems::of_host(invocation)?.problems,
    };
    list.retain(Problem::needs_action);
    Ok(list)
}
