//! The errors of this crate.

use sys::error::chain;

use crate::plan::Obstacle;

/// Why a project can't become a stack, or can't come back.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The stack would not have all containers or data of the project.
    #[error(transparent)]
    Obstacle(#[from] Obstacle),
    /// A container outside the project would lose its data.
    #[error("container {0}")]
    Neighbour(String, #[source] Box<Obstacle>),
    /// This project has no interrupted move.
    #[error("no move of {0} was interrupted, so there is nothing to undo")]
    NothingToUndo(String),
    /// The move of this project has succeeded, and only its cleanup is left.
    #[error(
        "{0} is a stack already, and parts of its project are removed; remove the rest with `minictl compose adopt --apply`"
    )]
    TooLateToUndo(String),
    /// A move of this project has begun, and has not ended.
    #[error(
        "{0} is becoming a stack; if that was interrupted, complete it with `minictl compose adopt --apply`, or go back with `minictl compose adopt --undo`"
    )]
    Unfinished(String),
    /// Another command is moving this project.
    #[error("another command is making a stack of {0}; wait until it has ended")]
    Locked(String),
    /// This container belongs to a one-off command.
    #[error(
        "{0} was created by `compose run`; when you no longer need it, remove it with `minictl rm {0}`"
    )]
    OneOffContainer(String),
    /// The application with this name is a stack.
    #[error("{0} is a stack already")]
    AlreadyStack(String),
    /// No application has this name.
    #[error("this host has no containers of a project {0}; see `minictl compose ls`")]
    NoProject(String),
    /// This service differs from the files.
    #[error(
        "service {0} doesn't run as the files describe it, as after an edit or `scale`; first deploy the files with `minictl up -d`, or change them to match"
    )]
    Undeployed(String),
    /// This network has a fixed subnet.
    #[error(
        "network {0} has a fixed subnet, which the project and the stack can't both have; take its `ipam` out, and first run `minictl up -d`"
    )]
    FixedSubnet(String),
    /// A container outside the project is on one of its networks.
    #[error(
        "{0} is on network {1} too, and would not reach the stack; first run `minictl network disconnect {1} {0}`"
    )]
    SharedNetwork(String, String),
    /// A copy would overwrite a volume.
    #[error(
        "{0} would become volume {1}, but that exists; save what you need from {2}, and run `minictl volume rm {1}`"
    )]
    VolumeExists(String, String, String),
    /// A container runs another version of its image than `up` would choose.
    #[error(
        "{0} doesn't run the current version of image {1}; deploy that with `minictl up -d`, or keep the running one with `minictl tag {2:.12} {1}`"
    )]
    OutdatedImage(String, String, String),
    /// Neither a registry nor a tag has the image of a container.
    #[error(
        "{0} runs a version of image {1} that its registry no longer has; keep it with `minictl tag {2:.12} {1}`, or update it with `minictl up -d --pull always`"
    )]
    UnavailableImage(String, String, String),
    /// This data was written to after it was copied.
    #[error(
        "{0} has changed since it was copied for the stack; go back with `minictl compose adopt --undo`, which keeps both versions"
    )]
    OriginalChanged(String),
    /// A signal has ended the move.
    #[error("the move was cancelled")]
    Cancelled,
    /// This project has changed since the plan was made.
    #[error("another command has changed project {0} meanwhile; try again")]
    ProjectChanged(String),
    /// The wait for the removal of the stack was interrupted.
    #[error("the stack is still being removed")]
    StackRemains,
    /// The stack has taken a volume to another node.
    #[error("volume {0} is on {1} now; first bring it back with `minictl volume move`")]
    VolumeMoved(String, String),
    /// The node has not dropped this network in time.
    #[error("this node still has the stack's network {0}")]
    NetworkRemains(String),
    /// An undo has failed, and can be repeated.
    #[error("{}; the project is not back yet: run `minictl compose adopt --undo`", chain(.0))]
    NotUndone(Box<Error>),
    /// The [`Frontend`](crate::Frontend) has failed.
    #[error(transparent)]
    Frontend(Box<dyn std::error::Error + Send + Sync>),
    /// The name of an image is not valid.
    #[error(transparent)]
    Reference(<engine::Reference as std::str::FromStr>::Err),
    /// A request to the managers has failed.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The engine has failed.
    #[error(transparent)]
    Engine(Box<engine::Error>),
    /// A command on the project has failed.
    #[error(transparent)]
    Project(Box<project::Error>),
    /// The stack can't be waited for.
    #[error(transparent)]
    Waiting(#[from] waiting::Error),
    /// A system call has failed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl From<engine::Error> for Error {
    fn from(error: engine::Error) -> Error {
        Error::Engine(Box::new(error))
    }
}

impl From<project::Error> for Error {
    fn from(error: project::Error) -> Error {
        Error::Project(Box::new(error))
    }
}
