//! The errors of a simulated node.

/// The reason why a simulated node fails at a step. It reports the message to the managers.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum NodeError {
    #[error("no space left on device")]
    DiskFull,
    #[error("read-only file system")]
    ReadOnly,
    #[error("{node} has no {role} of {volume}")]
    NoCopy {
        node: String,
        role: String,
        volume: String,
    },
    #[error("it does not have {volume}")]
    NoVolume { volume: String },
    #[error("its copy has changed since it was checked")]
    CopyChanged,
    #[error("the volume has gone back in time")]
    Outdated,
    #[error("the copy has writes that the volume lacks")]
    CopyIsAhead,
    #[error("this host has another volume with that name")]
    NameTaken,
    #[error("the volume has gone meanwhile")]
    VolumeGone,
    #[error("this node has no lease for the volume")]
    NoVolumeLease,
    #[error("it got no lease")]
    NoTaskLease,
    #[error("the registry does not answer")]
    RegistryAway,
    #[error("volume {volume} does not exist on {node}")]
    MissingVolume { volume: String, node: String },
    #[error("volume {volume} no longer exists")]
    RemovedVolume { volume: String },
    #[error("{node} can't be reached")]
    Unreachable { node: String },
    #[error("{node} does not expect it")]
    Unexpected { node: String },
    #[error("a container runs with it")]
    InUse,
    #[error("it is in use")]
    Mounted,
    #[error("{0}")]
    OtherWriter(String),
}

spec::into_message!(NodeError);
