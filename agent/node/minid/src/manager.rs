//! Starting and stopping the manager of a node, and forcing a new cluster.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use identity::UnlockKey;
use server::backup::{self, BootstrapManager};
use server::{Listening, Manager, ManagerSetup, timings};

use crate::backups::HostRepositories;
use crate::daemon::Daemon;
use crate::description::hostname;
use crate::error::{Error, Result};
use crate::files::NodeState;
use crate::member::Member;
use crate::{addresses, images, renewal, stack_names, work};

impl Daemon {
    /// Starts the manager of a node that is in the Raft group.
    pub(crate) async fn start_manager(&self, member: &Member) -> Result<Manager> {
        let state = member.state();
        let raft_id = state.raft_id.ok_or(Error::NoRaftId)?;
        renewal::renew_from_disk(member, self.files())
            .await
            .map_err(|error| error.with_way_back(&state))?;

        let listening = if state.is_closed() {
            let socket = Path::new(&state.listen);
            Listening::locally(socket).map_err(Error::io("listen on", &state.listen))?
        } else {
            listen_unless_cloned(member, &state, raft_id).await?
        };

        let mut spec = model::ClusterSpec::standard();
        if state.heartbeat_ms > 0 && state.election_ms > 0 {
            (spec.heartbeat_ms, spec.election_ms) = (state.heartbeat_ms, state.election_ms);
        }
        let setup = ManagerSetup {
            directory: self.files().raft(),
            raft_id,
            hostname: hostname(self.options()),
            version: sys::VERSION.to_owned(),
            advertise: state.advertise.clone(),
            tls: member.tls().clone(),
            data_key: member.data_key().clone(),
            timings: timings(&spec),
            snapshot_every: self.options().snapshot_every,
            host_services: images::upload_service(member),
            repositories: Some(Arc::new(self.repositories())),
            host_address: Some(Arc::new(member.clone())),
        };
        let manager = Manager::start(setup, listening)
            .await
            .map_err(|error| Error::StartManager(error).with_way_back(&state))?;
        member.set_manager_error("");

        let run_root = self.options().run_root.clone();
        let files_task = tokio::spawn(keep_files(member.clone(), manager.clone(), run_root));
        member.set_manager(manager.clone(), state.listen, files_task);
        Ok(manager)
    }

    /// Returns the part of this host that works on the backups of a cluster.
    pub(crate) fn repositories(&self) -> HostRepositories {
        HostRepositories(work::config(self.options()))
    }

    /// Stops the manager of a node that was demoted, and deletes its data.
    pub(crate) async fn remove_manager(&self, member: &Member) -> Result<()> {
        self.stop_manager(member).await;
        member.change_state(|state| state.raft_id = None)?;
        self.files().forget_raft()?;
        stack_names::forget(&self.options().run_root);
        // Autolock only applies to managers.
        member.set_unlock_key(None)
    }

    /// Stops the manager and keeps its data.
    pub(crate) async fn stop_manager(&self, member: &Member) {
        if let Some(manager) = member.take_manager() {
            manager.stop().await;
            // An open cluster has no such file, and a closed one replaces it at its next start.
            let _ = std::fs::remove_file(addresses::local_socket(self.options()));
        }
    }

    /// Makes this manager the only member of its group, with a new Raft id.
    pub(crate) async fn force_new_cluster(&self, member: &Member, raft_id: u64) -> Result<()> {
        member.change_state(|state| state.forcing = Some(raft_id))?;
        let peer = member.peer();
        let founder = BootstrapManager {
            node_id: peer.node_id,
            raft_id,
            advertise: member.state().advertise,
        };
        let key = member.data_key().clone();
        let forced = backup::force(&self.files().raft(), key, &peer.cluster_id, &founder).await;
        let forced = forced.map_err(Error::ForceCluster)?;
        tracing::warn!(
            last = forced.last.index,
            replayed = forced.replayed,
            "this manager is the only one of its cluster now"
        );
        member.change_state(|state| state.raft_id = Some(raft_id))?;
        let manager = self.start_manager(member).await?;
        let description = self.machine().describe();
        backup::settle(&manager, &founder, &description, forced.last).await?;
        backup::secede(&manager).await?;
        member.change_state(|state| {
            state.forcing = None;
            state.managers = vec![state.advertise.clone()];
        })
    }
}

/// Binds the managers' port, unless another host runs this same manager.
async fn listen_unless_cloned(
    member: &Member,
    state: &NodeState,
    raft_id: u64,
) -> Result<Listening> {
    let listen: SocketAddr = state
        .listen
        .parse()
        .map_err(|error| Error::ListenAddress(state.listen.clone(), error))?;

    // A clone soon advertises an address of its own, and the original stays at the first one.
    let port = state.advertise.parse().unwrap_or(listen).port();
    let first = state
        .first_address
        .map(|first| SocketAddr::new(first, port).to_string());
    for address in first.into_iter().chain([state.advertise.clone()]) {
        if server::runs_elsewhere(member.tls(), &address, raft_id).await {
            return Err(Error::Clone(address));
        }
    }

    Listening::on(listen).map_err(Error::io("listen on", listen))
}

/// A random Raft id; never 0.
pub(crate) fn new_raft_id() -> u64 {
    use rand::RngExt;
    rand::rng().random_range(1..=u64::MAX >> 1)
}

/// Keeps the files of this host up to date that follow from the state of the cluster.
async fn keep_files(member: Member, manager: Manager, run_root: PathBuf) {
    tokio::join!(
        keep_settings(&member, &manager),
        stack_names::keep_listed(&manager, &run_root)
    );
}

/// Saves the cluster settings that the node needs at its next start: the unlock key, the Raft
/// timing, and whether there are other nodes.
async fn keep_settings(member: &Member, manager: &Manager) {
    let mut version = manager.replica().version();
    loop {
        version.borrow_and_update();
        let view = manager.replica().view();
        if let Some(cluster) = view.cluster() {
            let key = Some(cluster.unlock_key.as_str()).filter(|key| !key.is_empty());
            // Until it has a leader, a manager may have only a snapshot from when it was alone.
            let mut nodes = view.nodes().iter();
            let is_alone = nodes.all(|node| node.id == manager.node_id())
                && manager.status().members.len() <= 1;
            let kept = key
                .map(str::parse::<UnlockKey>)
                .transpose()
                .map_err(Error::from)
                .and_then(|key| {
                    member.set_unlock_key(key)?;
                    member.change_state(|state| {
                        state.heartbeat_ms = cluster.spec.heartbeat_ms;
                        state.election_ms = cluster.spec.election_ms;
                        state.is_alone = is_alone;
                    })
                });
            if let Err(reason) = kept {
                tracing::error!(
                    reason = reason.to_string(),
                    "the cluster's settings can't be kept on disk"
                );
            }
        }
        drop(view);

        if version.changed().await.is_err() {
            return;
        }
    }
}
