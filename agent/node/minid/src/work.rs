//! The node's worker: the executor that it runs containers with, and its streams beside a session.

use std::sync::Arc;
use std::time::Duration;

use api::v1::dispatcher_client::DispatcherClient;
use engine::Config;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::transport::Channel;
use worker::{EngineExecutor, Executor, NodeInfo, UnavailableExecutor, Worker};

use crate::description::hostname;
use crate::images;
use crate::member::Member;
use crate::options::Options;

/// How long a node that leaves waits for its containers to end.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often to check meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The settings of the engine.
pub(crate) fn config(options: &Options) -> Config {
    Config {
        data_root: options.data_root.clone(),
        run_root: options.run_root.clone(),
        cgroup_parent: options.cgroup_parent.clone(),
        minirun: options.minirun.clone(),
        minictl: options.minictl.clone(),
        insecure_registries: options.insecure_registries.clone(),
    }
}

/// Starts the thread that repairs this host's networks, in a cluster and outside of one.
pub(crate) fn keep_networks_repaired(options: &Options) -> std::io::Result<()> {
    let options = options.clone();
    let repair = move || {
        if let Err(failure) = worker::keep_repaired(&options.data_root, &options.run_root) {
            tracing::info!(%failure, "changes of this host's networks are not watched");
        }
    };
    std::thread::Builder::new()
        .name("networks".to_owned())
        .spawn(repair)
        .map(drop)
}

/// Warns when tasks of a cluster run on a host that belongs to none any more: others have taken
/// their place.
pub(crate) fn warn_of_stray_tasks(options: &Options) {
    match worker::running_tasks(config(options)) {
        Ok(names) if !names.is_empty() => tracing::warn!(
            containers = names.join(", "),
            "this host is not part of a cluster, but runs tasks of one: remove them with `minictl rm -f`"
        ),
        Ok(_) => {}
        Err(failure) => tracing::debug!(%failure, "can't look for tasks"),
    }
}

/// The executor for containers. If it can't be opened, one that rejects all tasks with the reason.
pub(crate) fn executor(options: &Options, node_id: &str) -> Arc<dyn Executor> {
    let id = node_id.to_owned();
    let own = options.clone();
    let node = move || NodeInfo {
        id: id.clone(),
        hostname: hostname(&own),
    };
    let tunnel = options.tunnel();
    if let Err(failure) = tunnel.public_key() {
        tracing::warn!(%failure, "this node is given no tasks of encrypted networks");
    }
    match EngineExecutor::open(config(options), node, options.mini_ingress.clone(), tunnel) {
        Ok(executor) => Arc::new(executor),
        Err(failure) => {
            tracing::warn!(%failure, "this node takes part, and rejects tasks");
            Arc::new(UnavailableExecutor(failure.to_string()))
        }
    }
}

/// Stops and removes all containers of the cluster. Returns the ids of those that still run after
/// the timeout.
pub(crate) async fn remove_tasks(worker: &Worker) -> Vec<String> {
    if tokio::time::timeout(LEAVE_TIMEOUT, worker.leave())
        .await
        .is_ok()
    {
        return Vec::new();
    }
    let left: Vec<String> = worker.living().into_values().collect();
    tracing::warn!(
        containers = left.join(", "),
        "some tasks have not ended; remove their containers with `minictl rm -f`"
    );
    left
}

/// Waits, with a timeout, for the tasks that the managers are stopping.
pub(crate) async fn wait_for_tasks(worker: &Worker) {
    let all = async {
        while !worker.living().is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    // The rest is stopped without the managers.
    let _ = tokio::time::timeout(LEAVE_TIMEOUT, all).await;
}

/// Raises the descriptor limit: each watched container needs one.
pub(crate) fn raise_limits() {
    let raised = getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, most)| setrlimit(Resource::RLIMIT_NOFILE, most, most));
    if let Err(errno) = raised {
        tracing::debug!(%errno, "the limit of open files can't be raised");
    }
}

/// The worker's streams with a manager. They last as long as the session.
#[derive(Default)]
pub(crate) struct WorkerStreams(JoinSet<Status>);

impl WorkerStreams {
    /// Opens the streams. Closes the previous ones.
    pub(crate) fn open(&mut self, member: &Member, managers: &Channel, session_id: &str) {
        self.0.abort_all();
        images::connect(member, managers);
        let worker = member.worker().clone();
        let dispatcher = DispatcherClient::new(managers.clone());
        let session_id = session_id.to_owned();
        self.0
            .spawn(async move { worker.serve(dispatcher, &session_id).await });
    }

    /// Waits until they end for a reason that ends the session too.
    pub(crate) async fn ended(&mut self) -> Status {
        loop {
            match self.0.join_next().await {
                Some(Ok(status)) => return status,
                // Newer streams have replaced them.
                Some(Err(_)) => {}
                None => std::future::pending().await,
            }
        }
    }
}
