//! Defines the interface of the two kinds of moves, and what both work with.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use engine::{Config, Engine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::docker::Docker;
use crate::error::{Result, fail};
use crate::plan::{DockerPaths, Loss, Plan};
use engine::journal::Journal;

/// Everything must stay ready for this long before a move counts as successful.
pub(crate) const SETTLING: Duration = Duration::from_secs(3);

/// Moves the groups of a host, or of a Swarm.
pub(crate) trait Mover {
    type Group: Serialize + DeserializeOwned;

    /// Plans all that has no journal yet, and prints what belongs to no group. Changes nothing.
    fn plan(&self, begun: &[Journal<Self::Group>]) -> Result<Vec<Plan<Self::Group>>>;
    /// Returns the bytes that are available for copies, by host.
    fn free_bytes(&self) -> Result<BTreeMap<String, u64>>;
    /// Continues from the journal's phase until the group is ready under mini.
    fn apply(&self, journal: &mut Journal<Self::Group>) -> Result<()>;
    /// Fails if Docker's side has been started again.
    fn check_stopped(&self, journal: &Journal<Self::Group>) -> Result<()>;
    /// Names something that an undo needs and Docker no longer has.
    fn missing(&self, journal: &Journal<Self::Group>) -> Result<Option<String>>;
    /// Goes back from any phase.
    fn undo(&self, journal: &Journal<Self::Group>) -> Result<()>;
    /// Fails unless Docker's side comes up after an undo.
    fn check_running(&self, journal: &Journal<Self::Group>) -> Result<()>;
}

/// Holds the options of `minictl adopt`, which `cli/src/commands/adopt.rs` explains and sends.
#[derive(Deserialize)]
pub(crate) struct Options {
    pub(crate) names: BTreeSet<String>,
    pub(crate) apply: bool,
    pub(crate) undo: bool,
    pub(crate) swarm: bool,
    pub(crate) node: bool,
    pub(crate) stop_first: bool,
    pub(crate) accept: BTreeSet<Loss>,
    pub(crate) wait_timeout: Duration,
    docker_socket: PathBuf,
    data_root: PathBuf,
    run_root: PathBuf,
    cgroup_parent: String,
    minictl: PathBuf,
}

/// Holds the options, and both engines of this host.
pub(crate) struct Context {
    pub(crate) options: Options,
    pub(crate) docker: Docker,
    pub(crate) engine: Engine,
}

impl Context {
    pub(crate) fn open(options: Options) -> Result<Context> {
        let docker = Docker::open(options.docker_socket.clone())?;
        let engine = Engine::open(Config {
            data_root: options.data_root.clone(),
            run_root: options.run_root.clone(),
            cgroup_parent: options.cgroup_parent.clone(),
            minictl: options.minictl.clone(),
            ..Config::defaults()?
        })?;
        Ok(Context {
            options,
            docker,
            engine,
        })
    }

    /// Returns the directory with the lock, the journals and the compose files.
    pub(crate) fn directory(&self) -> PathBuf {
        self.engine.config().data_root.join("adopt")
    }

    pub(crate) fn docker_paths(&self) -> DockerPaths {
        DockerPaths {
            socket: self.docker.socket.clone(),
            root: self.docker.info.docker_root_dir.clone(),
        }
    }
}

/// Waits until `pending` has named nothing for the time `settling`.
pub(crate) fn wait(
    timeout: Duration,
    settling: Duration,
    mut pending: impl FnMut() -> Result<Option<String>>,
) -> Result<()> {
    let began = Instant::now();
    let mut ready = None;
    loop {
        match pending()? {
            Some(what) if began.elapsed() > timeout => {
                fail!("{what} after {timeout:?}; --wait-timeout allows more time")
            }
            Some(_) => ready = None,
            None if ready.get_or_insert_with(Instant::now).elapsed() >= settling => return Ok(()),
            None => {}
        }
        std::thread::sleep(
            (began.elapsed() / 10).clamp(Duration::from_millis(10), Duration::from_millis(250)),
        );
    }
}
