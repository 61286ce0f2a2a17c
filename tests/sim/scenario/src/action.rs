//! What a driver has to do.

use std::time::Duration;

use crate::file::File;
use crate::observation::{Container, Disk, Link, Node, Observation, Schema};

/// The place where scripts run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The real store and orchestrator, with nodes that pretend. It has no projects and no ssh.
    Simulation,
    /// Real programs on the hosts of a lab. Their clocks can't jump.
    Lab,
}

/// A new cluster with one manager and three workers, for one script.
pub trait Driver {
    /// What it runs on.
    const STAGE: Stage;

    /// Begins actions a moment after each other, and returns their replies when all have ended.
    fn perform(&mut self, actions: &[Action]) -> Vec<Reply>;

    /// Lets the cluster notice what has happened, and then has every container append a row.
    fn write_rows(&mut self, line: usize);

    /// Looks at everything.
    fn observe(&mut self) -> Observation;

    /// Lets some time pass. Returns the time since the last pause, or since the rows were written.
    fn pause(&mut self) -> Duration;
}

/// A step whose names are resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// `stack up`, which waits for the result.
    Deploy {
        /// The name of the stack.
        stack: String,
        /// The file that is deployed.
        file: File,
        /// Whether services that have left the file are removed.
        prune: bool,
        /// Whether the file is pushed to a followed branch instead, and the leader deploys it.
        is_pushed: bool,
    },
    /// `stack up --detach` of a stack with each of these files.
    DeployEach(String, Vec<File>),
    /// `rollback` of the stack with this name.
    Rollback(String),
    /// `stack down` of the stack with this name.
    RemoveStack(String),
    /// `service scale` of the service with this full name.
    Scale(String, u64),
    /// `compose stop` in a stack, of this service.
    Stop(String, &'static str),
    /// `compose start` in a stack, of this service.
    Start(String, &'static str),
    /// `compose up` of the project with this name.
    ProjectUp(String, Node, File),
    /// `compose run` of the service `tool`.
    ProjectRun(String, Node, File),
    /// `compose run` in a stack.
    StackRun {
        /// The name of the stack.
        stack: String,
        /// The name of the service in the file.
        service: &'static str,
    },
    /// `compose restart` of the stack with this name.
    Restart(String),
    /// `run --detach` with this volume.
    Run(Node, String),
    /// Removes the projects of all running hosts, and the containers that were started by hand.
    Tidy,
    /// An operation on the volume with this name.
    Volume(String, VolumeAction),
    /// `volume prune --all` on a host.
    Prune(Node),
    /// `node drain` of a node.
    Drain(Node),
    /// Makes a drained node active.
    Activate(Node),
    /// `cluster leave`, without force.
    Leave(Node),
    /// `node rm`, with `--force` if the host is up and `--allow-duplicate-tasks` if it isn't.
    RemoveNode(Node),
    /// Joins a host again, and removes its old entry.
    Rejoin(Node),
    /// `cluster backup`, which saves the managers' state.
    SaveManagers,
    /// Replaces the manager by one that is restored from the last backup.
    RestoreManagers,
    /// Switches a host off, cuts it off, or brings it back.
    SetLink(Node, Link),
    /// Fills, breaks or repairs a disk.
    SetDisk(Node, Disk),
    /// Takes an image of the volumes and copies of a host.
    SaveDisk(Node),
    /// Switches a host off, puts that image back, and switches it on.
    RestoreDisk(Node),
    /// Starts a clone of a host, stops the daemon of the original until that is down, and removes
    /// the clone. It fails if the clone was not reported, or has taken the place of the original.
    Clone(Node),
    /// Moves the clock of a host by so many milliseconds.
    JumpClock(Node, i64),
    /// Stops or starts the registry.
    SetRegistry {
        /// Whether it is stopped.
        is_away: bool,
    },
    /// Lets enough time pass for a failover.
    Wait,
    /// Creates a volume with this name on a host, over ssh.
    CreateOverSsh(Node, String),
    /// Makes the site of the stack `shop` answer its visitors with errors, or ends that.
    SetSite {
        /// Whether it answers with errors.
        fails: bool,
    },
}

/// A verb of `minictl volume` that the managers carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeAction {
    /// Moves it to a node.
    Move(Node),
    /// Fails over to the copy of a node, or the one that the managers choose.
    Failover(Option<Node>),
    /// Cancels its move, failover or restore.
    Cancel,
    /// Takes a snapshot with this name.
    Snapshot(String),
    /// Restores the snapshot with this name.
    RestoreSnapshot(String),
    /// Backs up the volume.
    Backup {
        /// Whether it may write to the repository of an earlier volume with its name.
        takes_over: bool,
        /// Counts the backups of the script, from 0.
        number: usize,
    },
    /// Reads its backups back.
    Verify,
    /// Starts its service's image on the latest backup.
    Drill,
    /// Restores the latest backup.
    RestoreBackup,
    /// Restores the backup with this number by its ID. It is refused if that one has failed.
    RestoreById(usize),
    /// Removes it, or its replica, from a node.
    Remove(Node),
}

/// What a command has said.
#[derive(Clone, Debug)]
pub struct Reply {
    /// How it has ended.
    pub outcome: Outcome,
    /// The warnings of the command.
    pub warnings: Vec<String>,
    /// Why it was refused, or has failed.
    pub error: String,
    /// The containers that ran on reachable hosts when a deployment returned. It is `None` in the
    /// simulation, which does not have the code that decides when `minictl` returns.
    pub running: Option<Vec<Container>>,
    /// The schemas at the moment when it returned.
    pub schemas: Vec<Schema>,
}

/// How a command has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It says that it has done what was asked.
    Done,
    /// It has changed nothing.
    Refused,
    /// It has begun, and says that it has failed.
    Failed,
    /// It had no result in time.
    TimedOut,
}

impl Reply {
    /// Returns a reply without warnings.
    pub fn new(outcome: Outcome, error: impl Into<String>) -> Reply {
        Reply {
            outcome,
            warnings: Vec::new(),
            error: error.into(),
            running: None,
            schemas: Vec::new(),
        }
    }

    /// Returns the reply of a command that has succeeded silently.
    pub fn done() -> Reply {
        Reply::new(Outcome::Done, "")
    }

    pub(crate) fn warns_about(&self, name: &str) -> bool {
        self.warnings.iter().any(|line| line.contains(name))
    }
}
