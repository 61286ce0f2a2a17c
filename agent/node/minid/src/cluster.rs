//! How this host joins and leaves a cluster. Changes are serialized.

use std::time::Duration;

use identity::{Identity, UnlockKey};
use server::Tls;
use worker::Worker;

use crate::addresses::ManagerAddresses;
use crate::daemon::{Daemon, Phase};
use crate::error::{Error, Result};
use crate::machine::Machine;
use crate::member::Member;
use crate::options::Options;
use crate::repair::{self, FIRST_PAUSE, LONGEST_PAUSE};
use crate::{host_state, images, session, work};

/// How long to wait for the managers to see a new node as ready.
const READY: Duration = Duration::from_secs(3);
/// How long another manager may take to lead before this one stops anyway.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);

/// Why the manager of a clone doesn't start after a restart of its daemon.
const KNOWN_CLONE: &str = "this host is a clone of another manager: if that one works, run `minictl cluster leave --force` here and join again, \
    or `minictl cluster init --force-new-cluster` if all other managers are lost";

impl Daemon {
    /// Restores the state from when the daemon last ran.
    pub(crate) async fn start(options: Options, machine: Box<dyn Machine>) -> Self {
        let daemon = Daemon::new(options, machine);
        let phase = daemon.load().await;
        if matches!(phase, Phase::Inactive) {
            daemon.machine().warn_of_stray_tasks();
        }
        let failed = matches!(phase, Phase::Failed(_));
        daemon.set_phase(phase);
        if failed {
            tokio::spawn(load_again(daemon.clone()));
        }
        daemon
    }

    /// Loads and starts the node from disk.
    async fn load(&self) -> Phase {
        let phase = match self.files().vault().load() {
            Ok(None) => Phase::Inactive,
            Ok(Some(_)) if self.files().load().is_ok_and(|state| state.is_founding) => {
                tracing::warn!("the creation of a cluster was interrupted, and is undone");
                match self.files().forget() {
                    Ok(()) => Phase::Inactive,
                    Err(error) => Phase::Failed(error.to_string()),
                }
            }
            Ok(Some(Err(locked))) => Phase::Locked(locked),
            Ok(Some(Ok(identity))) => self.activate(identity, None).await,
            Err(error) => Phase::Failed(error.to_string()),
        };
        if let Phase::Failed(reason) = &phase {
            tracing::error!(reason, "this node can't take part in its cluster");
        }
        phase
    }

    /// Starts the node that has this identity.
    pub(crate) async fn activate(&self, identity: Identity, unlock: Option<UnlockKey>) -> Phase {
        match self.start_member(identity, unlock).await {
            Ok(member) => Phase::Member(member),
            Err(error) => Phase::Failed(error.to_string()),
        }
    }

    async fn start_member(&self, identity: Identity, unlock: Option<UnlockKey>) -> Result<Member> {
        let state = self.files().load()?;
        let tls = Tls::new(identity.credential)?;
        let node_id = tls.peer().node_id;
        let worker = Worker::start(self.machine().executor(&node_id), &node_id);
        let member = Member::new(
            tls,
            identity.data_key,
            unlock,
            self.files().clone(),
            state.clone(),
            worker,
        );
        // It may have changed while the daemon did not run.
        host_state::update_address(&member);
        if state.is_closed() {
            let addresses = ManagerAddresses::closed(self.options());
            member.change_state(|state| state.set_addresses(&addresses))?;
        }
        if let Some(raft_id) = state.forcing {
            self.force_new_cluster(&member, raft_id).await?;
        } else if state.is_clone {
            self.stand_down(&member, KNOWN_CLONE).await;
        } else if state.raft_id.is_some() {
            self.start_manager_unless_cloned(&member).await?;
        }
        self.machine().start_networking(&member);
        member.spawn(session::run(self.clone(), member.clone()));
        images::start(&member, self.options().image_bandwidth);
        member.spawn(repair::watch_manager(self.clone(), member.clone()));
        member.spawn(repair::watch_certificate(self.clone(), member.clone()));
        member.spawn(host_state::keep_manager_address(
            self.clone(),
            member.clone(),
        ));
        Ok(member)
    }

    /// A clone goes on without its manager, so that the leader hears of it and can report it.
    async fn start_manager_unless_cloned(&self, member: &Member) -> Result<()> {
        let started = self.start_manager(member).await;
        let Err(error @ Error::Clone(original)) = &started else {
            return started.map(drop);
        };

        let reason = error.to_string();
        tracing::error!(reason, "this manager can't start");
        self.stand_down(member, &reason).await;
        member.change_state(|state| state.managers.push(original.clone()))
    }

    /// Ends all that this host does as a node, because another host is that node.
    pub(crate) async fn stand_down(&self, member: &Member, reason: &str) {
        if let Err(error) = member.change_state(|state| state.is_clone = true) {
            tracing::error!(%error, "can't note that this host is a clone");
        }

        member.worker().removed();
        if let Some(volumes) = member.worker().volumes() {
            volumes.disconnect();
        }
        member.set_gossip_keys(None);

        if member.state().raft_id.is_some() {
            member.set_manager_error(reason);
            self.stop_manager(member).await;
        }
    }

    /// Shuts the daemon down: hands over the leadership and stops the manager. Containers keep
    /// running.
    pub(crate) async fn shutdown(&self) {
        let _changing = self.lock().await;
        if let Phase::Member(member) = self.phase() {
            member.abort_tasks();
            if let Some(manager) = member.manager() {
                manager.hand_over(HAND_OVER_TIMEOUT).await;
            }
            self.stop_manager(&member).await;
        }
    }

    /// Stops and removes the cluster's tasks. Returns the ids of containers that are still running.
    pub(crate) async fn remove_tasks(&self) -> Vec<String> {
        match self.phase() {
            Phase::Inactive => Vec::new(),
            Phase::Member(member) => work::remove_tasks(member.worker()).await,
            Phase::Locked(_) | Phase::Failed(_) => {
                work::remove_tasks(&Worker::start(self.machine().executor(""), "")).await
            }
        }
    }

    /// Removes the cluster's tasks and all data of the cluster.
    pub(crate) async fn reset(&self) -> Result<()> {
        self.remove_tasks().await;
        self.deactivate().await
    }

    /// Leaves the cluster on this host. Its tasks have been removed before.
    pub(crate) async fn deactivate(&self) -> Result<()> {
        if let Phase::Member(member) = self.phase() {
            member.abort_tasks();
            self.stop_manager(&member).await;
        }
        self.set_phase(Phase::Inactive);
        self.machine().open_ports(false);
        crate::stack_names::forget(&self.options().run_root);
        self.files().forget()
    }

    /// Waits briefly until the managers see this host as ready, if it is a node.
    pub(crate) async fn wait_ready(&self) {
        if let Phase::Member(member) = self.phase() {
            // `minictl info` shows whether they do.
            let _ = tokio::time::timeout(READY, member.connected()).await;
        }
    }
}

/// Retries to start a node that failed to start with the daemon.
async fn load_again(daemon: Daemon) {
    let mut pause = FIRST_PAUSE;
    loop {
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
        let _changing = daemon.lock().await;
        if !matches!(daemon.phase(), Phase::Failed(_)) {
            return;
        }
        let phase = daemon.load().await;
        daemon.set_phase(phase);
    }
}
