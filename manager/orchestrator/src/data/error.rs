//! Why a service is refused because of its data.

/// A way in which a service could lose, split or damage the data that it mounts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DataError {
    #[error(
        "no node has the external volume `{volume}`; create it with `minictl volume create {volume}` on the node that should have it"
    )]
    NoExternalVolume { volume: String },
    #[error(
        "{data} is on {node}, which the constraints exclude; change them, or make the service stateless to start without that data"
    )]
    ExcludedByConstraints { data: String, node: String },
    #[error(
        "{node} doesn't answer, and may have the data in {path}; bring that node back, remove it, or exclude it with a constraint"
    )]
    SilentNode { node: String, path: String },
    #[error(
        "each replica would get its own {data}, and its node could no longer take over the replicated one; keep one replica, or put {{{{.Task.Slot}}}} in the name of the volume"
    )]
    SeparateCopies { data: String },
    #[error(
        "it has data in {data}, and would get a new copy of {path} instead; keep the old source, or take the data along: deploy with the old mount and with the new source at another path, copy the files from {target} there with `minictl compose exec`, and then replace the old mount"
    )]
    ReplacesData {
        data: String,
        target: String,
        path: String,
    },
    #[error(
        "{path} would become a new volume, and the data of {old_path} in volume `{volume}` would not be mounted; if they are the same, go on writing {old_path}, or mount both for one deployment and copy the data with `minictl compose exec`; if that belongs to another profile, enable it too; if you no longer need its data, first deploy without {path}, and run `minictl volume rm --node {node} {volume}`"
    )]
    UnmountedData {
        path: String,
        old_path: String,
        volume: String,
        node: String,
    },
    #[error("volume `{volume}`: {why}")]
    OtherWriter { volume: String, why: String },
    #[error("volume `{volume}` on {node}: {why}")]
    ProjectWrites {
        volume: String,
        node: String,
        why: String,
    },
    #[error("service `{service}`: volume `{volume}`: {why}")]
    OrphanWrites {
        service: String,
        volume: String,
        why: String,
    },
}
