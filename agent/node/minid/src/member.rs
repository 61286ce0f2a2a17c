//! A host that is part of a cluster: credential, saved state, manager and worker.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::v1::PeerPath;
use identity::{Credential, DataKey, Identity, Peer, UnlockKey, server_name};
use server::{HostAddress, Manager, Tls};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tonic::transport::Channel;
use worker::Worker;

use crate::error::Result;
use crate::files::{Files, NodeState};

/// A node of a cluster; clones share its state.
#[derive(Clone)]
pub(crate) struct Member(Arc<Inner>);

struct Inner {
    tls: Tls,
    files: Files,
    data_key: DataKey,
    state: Mutex<NodeState>,
    /// Follows [`NodeState::is_alone`].
    is_alone: watch::Sender<bool>,
    unlock_key: Mutex<Option<UnlockKey>>,
    manager: watch::Sender<Option<Manager>>,
    /// The listen address with which the manager was started.
    manager_listen: Mutex<String>,
    /// Keeps files of this host up to date while there is a manager.
    files_task: Mutex<Option<JoinHandle<()>>>,
    /// Why it has no manager though it should have one; empty otherwise.
    manager_error: Mutex<String>,
    /// Why it has no session with the managers; empty while it has one.
    session_error: watch::Sender<String>,
    admission: Mutex<Admission>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
    /// The gossip keys; none before the managers have sent them, and once the node was removed.
    gossip_keys: watch::Sender<Option<gossip::Keys>>,
    /// Some live nodes, known from gossip, while there is no session.
    gossip_peers: Mutex<Vec<IpAddr>>,
    /// What gossip has measured. Watchers are only notified of tests and faults.
    paths: watch::Sender<Vec<PeerPath>>,
    /// Runs the assigned tasks.
    worker: Worker,
}

/// Whether the managers accept this node, as they last reported.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Accepted,
    /// It waits for `minictl node approve`.
    Pending,
    Removed,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Member {
    pub(crate) fn new(
        tls: Tls,
        data_key: DataKey,
        unlock_key: Option<UnlockKey>,
        files: Files,
        state: NodeState,
        worker: Worker,
    ) -> Self {
        Member(Arc::new(Inner {
            tls,
            files,
            data_key,
            is_alone: watch::Sender::new(state.is_alone),
            state: Mutex::new(state),
            unlock_key: Mutex::new(unlock_key),
            manager: watch::Sender::new(None),
            manager_listen: Mutex::default(),
            files_task: Mutex::default(),
            manager_error: Mutex::default(),
            session_error: watch::Sender::new("it has not reached a manager yet".to_owned()),
            admission: Mutex::new(Admission::Accepted),
            tasks: Mutex::default(),
            gossip_keys: watch::Sender::default(),
            gossip_peers: Mutex::default(),
            paths: watch::Sender::default(),
            worker,
        }))
    }

    pub(crate) fn tls(&self) -> &Tls {
        &self.0.tls
    }

    pub(crate) fn peer(&self) -> Peer {
        self.0.tls.peer()
    }

    pub(crate) fn data_key(&self) -> &DataKey {
        &self.0.data_key
    }

    pub(crate) fn state(&self) -> NodeState {
        lock(&self.0.state).clone()
    }

    pub(crate) fn admission(&self) -> Admission {
        *lock(&self.0.admission)
    }

    pub(crate) fn set_admission(&self, admission: Admission) {
        *lock(&self.0.admission) = admission;
    }

    pub(crate) fn worker(&self) -> &Worker {
        &self.0.worker
    }

    pub(crate) fn is_same(&self, other: &Member) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Returns a channel to the manager at an address.
    pub(crate) fn channel(&self, address: &str) -> Channel {
        let tls = self.0.tls.clone();
        let state = self.state();
        // Not every NAT lets a host reach its own public address.
        if address == state.advertise
            && self.is_behind_nat()
            && let Ok(mut listen) = state.listen.parse::<SocketAddr>()
        {
            if listen.ip().is_unspecified() {
                listen.set_ip(Ipv4Addr::LOCALHOST.into());
            }
            return api::connect::tls(&listen.to_string(), move || tls.client(), server_name());
        }
        api::connect::tls(address, move || tls.client(), server_name())
    }

    pub(crate) fn manager(&self) -> Option<Manager> {
        self.0.manager.borrow().clone()
    }

    /// Returns the addresses of the managers. A manager may know some that no session has told of
    /// yet.
    pub(crate) fn manager_addresses(&self) -> Vec<String> {
        let of_group = self
            .manager()
            .map(|manager| server::manager_addresses(&manager.status()));
        let mut addresses = of_group.unwrap_or_default();
        for saved in self.state().managers {
            if !addresses.contains(&saved) {
                addresses.push(saved);
            }
        }
        addresses
    }

    /// Watches the running manager.
    pub(crate) fn watch_manager(&self) -> watch::Receiver<Option<Manager>> {
        self.0.manager.subscribe()
    }

    /// Returns whether a manager runs, and listens at an address that this node no longer has.
    pub(crate) fn has_stale_listener(&self) -> bool {
        let listen = self.state().listen;
        self.manager().is_some() && *lock(&self.0.manager_listen) != listen
    }

    /// Sets the running manager, which listens at `listen`. `files_task` ends with it.
    pub(crate) fn set_manager(&self, manager: Manager, listen: String, files_task: JoinHandle<()>) {
        *lock(&self.0.manager_listen) = listen;
        self.0.manager.send_replace(Some(manager));
        *lock(&self.0.files_task) = Some(files_task);
    }

    /// Takes the manager, in order to stop it.
    pub(crate) fn take_manager(&self) -> Option<Manager> {
        if let Some(task) = lock(&self.0.files_task).take() {
            task.abort();
        }
        self.0.manager.send_replace(None)
    }

    /// Why this node has no manager though it should have one; empty otherwise.
    pub(crate) fn manager_error(&self) -> String {
        lock(&self.0.manager_error).clone()
    }

    pub(crate) fn set_manager_error(&self, reason: &str) {
        reason.clone_into(&mut lock(&self.0.manager_error));
    }

    /// Why this node has no session with the managers; empty while it has one.
    pub(crate) fn session_error(&self) -> String {
        self.0.session_error.borrow().clone()
    }

    pub(crate) fn set_session_error(&self, reason: &str) {
        self.0.session_error.send_replace(reason.to_owned());
    }

    /// Waits until this node has a session.
    pub(crate) async fn connected(&self) {
        let mut error = self.0.session_error.subscribe();
        // The sender lives as long as this.
        let _ = error.wait_for(String::is_empty).await;
    }

    /// Watches the gossip keys; `None` while they are unknown.
    pub(crate) fn gossip_keys(&self) -> watch::Receiver<Option<gossip::Keys>> {
        self.0.gossip_keys.subscribe()
    }

    pub(crate) fn set_gossip_keys(&self, keys: Option<gossip::Keys>) {
        self.0.gossip_keys.send_if_modified(|known| {
            let changed = *known != keys;
            *known = keys;
            changed
        });
    }

    /// Some live nodes, known from gossip. One of them may be a manager with a new address.
    pub(crate) fn gossip_peers(&self) -> Vec<IpAddr> {
        lock(&self.0.gossip_peers).clone()
    }

    pub(crate) fn set_gossip_peers(&self, peers: Vec<IpAddr>) {
        *lock(&self.0.gossip_peers) = peers;
    }

    /// Watches the paths to the other nodes.
    pub(crate) fn paths(&self) -> watch::Receiver<Vec<PeerPath>> {
        self.0.paths.subscribe()
    }

    pub(crate) fn set_paths(&self, paths: Vec<PeerPath>) {
        let is_same = |one: &PeerPath, other: &PeerPath| {
            one.node_id == other.node_id && one.tested == other.tested && one.faults == other.faults
        };
        self.0.paths.send_if_modified(|known| {
            let before = std::mem::replace(known, paths);
            before.len() != known.len()
                || !before
                    .iter()
                    .zip(&*known)
                    .all(|(old, new)| is_same(old, new))
        });
    }

    /// Runs a task for as long as the host is this node.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        lock(&self.0.tasks).push(tokio::spawn(task));
    }

    /// Watches whether this is the only node of its cluster.
    pub(crate) fn watch_is_alone(&self) -> watch::Receiver<bool> {
        self.0.is_alone.subscribe()
    }

    /// Runs a task whenever the cluster has other nodes, and drops it when the last one has gone.
    pub(crate) fn spawn_unless_alone<F>(&self, start: impl Fn() -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send,
    {
        let mut is_alone = self.watch_is_alone();
        self.spawn(async move {
            while is_alone.wait_for(|is_alone| !is_alone).await.is_ok() {
                let task = start();
                tokio::select! {
                    () = task => return,
                    _ = is_alone.wait_for(|is_alone| *is_alone) => {}
                }
            }
        });
    }

    pub(crate) fn abort_tasks(&self) {
        for task in lock(&self.0.tasks).drain(..) {
            task.abort();
        }
    }

    /// Changes the saved state, on disk first.
    pub(crate) fn change_state(&self, change: impl FnOnce(&mut NodeState)) -> Result<()> {
        let mut state = lock(&self.0.state);
        let mut changed = state.clone();
        change(&mut changed);
        if changed != *state {
            self.0.files.save(&changed)?;
            if changed.is_alone != state.is_alone {
                self.0.is_alone.send_replace(changed.is_alone);
            }
            *state = changed;
        }
        Ok(())
    }

    /// Uses another credential from now on, on disk first.
    pub(crate) fn replace_credential(&self, credential: Credential) -> Result<()> {
        // Both writers of the identity hold this lock to the end, or each could overwrite the
        // other's change.
        let unlock_key = lock(&self.0.unlock_key);
        self.save_identity(credential.clone(), unlock_key.as_ref())?;
        Ok(self.0.tls.replace(credential)?)
    }

    /// Encrypts the identity on disk with this key from now on, or not at all.
    pub(crate) fn set_unlock_key(&self, key: Option<UnlockKey>) -> Result<()> {
        let mut known = lock(&self.0.unlock_key);
        if *known != key {
            self.save_identity(self.0.tls.credential(), key.as_ref())?;
            *known = key;
        }
        Ok(())
    }

    fn save_identity(&self, credential: Credential, key: Option<&UnlockKey>) -> Result<()> {
        let identity = Identity {
            credential,
            data_key: self.0.data_key.clone(),
        };
        Ok(self.0.files.vault().save(&identity, key)?)
    }
}
