//! The files of a node: `<data root>/cluster/` with `node.json` (identity), `state.json`
//! (addresses), `raft/` (a manager's log and snapshots).

use std::fs;
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use api::v1::RaftTimings;
use identity::Vault;
use model::FEATURE_LEVEL;
use serde::{Deserialize, Serialize};
use sys::files::{self, Durable};

use crate::addresses::ManagerAddresses;
use crate::error::{Error, Result};

/// The saved state of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NodeState {
    /// Its Raft id while it is a manager.
    pub(crate) raft_id: Option<u64>,
    /// The new Raft id, while a forced new cluster is unfinished.
    pub(crate) forcing: Option<u64>,
    /// Whether another host was found to be this node. Until the managers accept this one after
    /// all, it runs neither tasks nor a manager, also after a reboot.
    pub(crate) is_clone: bool,
    /// Whether its cluster is still being created. Nobody has been told that it exists.
    pub(crate) is_founding: bool,
    /// Whether it is the only node of its cluster. It then opens no ports for other nodes.
    pub(crate) is_alone: bool,
    /// `host:port` where others reach it, or the [local address](api::connect::is_local) of
    /// a closed cluster.
    pub(crate) advertise: String,
    /// Whether the daemon has chosen that address itself. It may then replace it by a public one.
    pub(crate) is_default_address: bool,
    /// The original address, while another one is used instead.
    pub(crate) first_address: Option<IpAddr>,
    /// The interface that has that address; empty if there is none, or before the lookup.
    pub(crate) interface: String,
    /// The listen address.
    pub(crate) listen: String,
    /// The last known managers.
    pub(crate) managers: Vec<String>,
    /// The root that issued its certificate: SHA-256, hexadecimal.
    pub(crate) issuer: String,
    /// The Raft heartbeat interval.
    pub(crate) heartbeat_ms: u32,
    /// The Raft election timeout.
    pub(crate) election_ms: u32,
    /// The highest feature level that was in use. Earlier versions of this program can't read these
    /// files.
    pub(crate) feature_level: u32,
}

impl NodeState {
    /// Returns whether this is the node of a closed cluster: no other host can connect to it.
    pub(crate) fn is_closed(&self) -> bool {
        api::connect::is_local(&self.advertise)
    }

    /// Sets the addresses of a node that is the only manager.
    pub(crate) fn set_addresses(&mut self, addresses: &ManagerAddresses) {
        self.listen.clone_from(&addresses.listen);
        self.advertise.clone_from(&addresses.advertise);
        self.is_default_address = addresses.is_default;
        self.managers = vec![addresses.advertise.clone()];
        self.first_address = None;
    }

    /// Records the timings that a manager of this cluster starts with, if they were sent.
    pub(crate) fn set_timings(&mut self, timings: Option<RaftTimings>) {
        if let Some(timings) = timings {
            self.heartbeat_ms = timings.heartbeat_ms;
            self.election_ms = timings.election_ms;
        }
    }

    /// Records the cluster's feature level, capped at the one that this version supports.
    pub(crate) fn reach(&mut self, cluster: u32) {
        self.feature_level = self.feature_level.max(cluster.min(FEATURE_LEVEL));
    }
}

/// The directory.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    directory: PathBuf,
}

impl Files {
    pub(crate) fn under(data_root: &Path) -> Self {
        Files {
            directory: data_root.join("cluster"),
        }
    }

    /// Creates the directory, only for root.
    pub(crate) fn prepare(&self) -> Result<()> {
        let made = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.directory);
        made.map_err(Error::io("create the directory", self.directory.display()))
    }

    pub(crate) fn vault(&self) -> Vault {
        Vault::at(self.directory.join("node.json"))
    }

    /// A manager's log and snapshots.
    pub(crate) fn raft(&self) -> PathBuf {
        self.directory.join("raft")
    }

    pub(crate) fn load(&self) -> Result<NodeState> {
        let path = self.directory.join("state.json");
        match fs::read(&path) {
            Ok(bytes) => {
                serde_json::from_slice(&bytes).map_err(|error| Error::Damaged(path, error))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(NodeState::default()),
            Err(error) => Err(Error::io("read", path.display())(error)),
        }
    }

    /// Refuses files of a later version of this program.
    pub(crate) fn refuse_later(&self) -> Result<()> {
        match self.load() {
            Ok(state) if state.feature_level > FEATURE_LEVEL => Err(Error::LaterVersion(
                self.directory.clone(),
                state.feature_level,
            )),
            // Errors are reported when the node starts.
            _ => Ok(()),
        }
    }

    pub(crate) fn save(&self, state: &NodeState) -> Result<()> {
        let path = self.directory.join("state.json");
        serde_json::to_vec_pretty(state)
            .map_err(io::Error::from)
            .and_then(|bytes| files::replace(&path, &bytes, Durable::Yes))
            .map_err(Error::io("write", path.display()))
    }

    /// Forgets the managers' log and snapshots.
    pub(crate) fn forget_raft(&self) -> Result<()> {
        remove(&self.raft())
    }

    /// Deletes everything, the identity first: after a crash in between, the host belongs to no
    /// cluster.
    pub(crate) fn forget(&self) -> Result<()> {
        self.vault().remove()?;
        remove(&self.directory)
    }
}

fn remove(directory: &Path) -> Result<()> {
    files::remove_tree(directory)
        .and_then(|()| files::if_there(files::sync_parent(directory)).map(drop))
        .map_err(Error::io("remove", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_a_later_version_are_refused() {
        fn check(text: &str, refused: Option<&str>) {
            let home = tempfile::tempdir().expect("a directory");
            let files = Files::under(home.path());
            files.prepare().expect("prepared");
            fs::write(home.path().join("cluster/state.json"), text).expect("written");
            match (files.refuse_later(), refused) {
                (Ok(()), None) => {}
                (Err(reason), Some(words)) => {
                    assert!(reason.to_string().contains(words), "{reason}")
                }
                (other, _) => panic!("{text}: {other:?}"),
            }
        }
        let of = |level: u32| format!("{{\"feature_level\": {level}}}");
        check("{}", None);
        check("not json", None);
        check(&of(FEATURE_LEVEL), None);
        check(&of(FEATURE_LEVEL + 1), Some("install the previous version"));
        let nothing = tempfile::tempdir().expect("a directory");
        assert!(Files::under(nothing.path()).refuse_later().is_ok());
    }

    #[test]
    fn a_level_that_was_reached_is_kept_and_never_above_our_own() {
        let mut state = NodeState::default();
        for (told, kept) in [
            (0, 0),
            (FEATURE_LEVEL - 1, FEATURE_LEVEL - 1),
            (FEATURE_LEVEL + 5, FEATURE_LEVEL),
            (1, FEATURE_LEVEL),
        ] {
            state.reach(told);
            assert_eq!(state.feature_level, kept, "{told}");
        }
    }
}
