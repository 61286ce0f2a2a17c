//! The ways in which a promise can be broken.

use std::time::Duration;

use crate::action::Stage;

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The kind of promise that is broken.
    pub kind: Kind,
    /// The volume, service or host. A run reports each kind once for each subject.
    pub subject: String,
    /// The description of what was seen.
    pub detail: String,
}

/// The kinds of violations, in the order of the promises in `tests/README.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A command over ssh has acted on another host than the one that was named.
    WrongHost,
    /// Two services of one stack or project, of which one has left the file, wrote to a volume.
    FormerServiceWrites,
    /// Two tasks of one service wrote to a volume, although updates stop the old one first.
    TwoVersionsWrite,
    /// Two stacks wrote to a volume.
    TwoStacksWrite,
    /// A stack and a project wrote to a volume.
    StackAndProjectWrite,
    /// Two projects wrote to a volume without a warning.
    TwoProjectsWriteSilently,
    /// A volume is written to on two hosts.
    TwoHostsWrite,
    /// The clone of a host was not reported, or has taken the place of the original.
    CloneUnnoticed,
    /// A service runs on older rows than a node that answers had.
    OlderCopyWins,
    /// A service runs on older rows, although nobody has asked for a failover or allowed failover.
    WentBackSilently,
    /// A service runs on an empty volume that has the name of the one with its rows.
    VolumeEmptied,
    /// A service mounts a new, empty volume in place of its old one, without a warning.
    MountEmptiedSilently,
    /// Rows are on no disk any more, and nobody has asked for that.
    RowsDestroyed,
    /// A service doesn't run, although a node in good order has its newest rows.
    DataNotFound,
    /// A node has left without handing over a volume.
    LeftWithVolume,
    /// A node that was up was removed without handing over a volume.
    RemovedWithVolume,
    /// A volume can't be moved from a full or read-only disk.
    StuckOnBadDisk,
    /// A node has a current copy of a volume, but not the image of its service.
    CopyWithoutImage,
    /// A volume is no longer replicated, without a warning or a problem.
    ReplicationEndedSilently,
    /// A volume is no longer backed up, without a warning or a problem.
    BackupsEndedSilently,
    /// A move, drain, snapshot or restore has reported a success that is not on the disks.
    FalseVolumeSuccess,
    /// A service lacks tasks, and is not on the list of problems.
    ProblemMissing,
    /// The requests to a site fail, and it is not on the list of problems.
    FailingSiteMissing,
    /// A service in good order is on the list of problems.
    ProblemInvented,
    /// The sources of problems disagree about a service.
    ProblemsDisagree,
    /// A deployment has reported success, although its version does not run.
    FalseSuccess,
    /// A good deployment has reported a failure, although nothing was in its way.
    FalseFailure,
    /// A deployment has reported success while tasks that it replaces were running.
    OldTasksRemain,
    /// A rollback after a failed deployment has not restored the last good one.
    LastGoodLost,
    /// A deployment, restore or failover has reported success on an older schema than the code's.
    SuccessOnOldSchema,
    /// A stack runs on an older schema than its code needs, and has no problem.
    OldSchemaUnnoticed,
    /// The product or the driver has panicked.
    Panic,
}

impl Kind {
    /// Returns how long the state may last before it counts. An observation of a lab is not one
    /// instant, so even what must never happen has to be seen twice.
    pub(crate) fn max_wait(self, stage: Stage) -> Duration {
        let needs_time = matches!(
            self,
            Kind::DataNotFound
                | Kind::CopyWithoutImage
                | Kind::ReplicationEndedSilently
                | Kind::BackupsEndedSilently
                | Kind::ProblemMissing
                | Kind::ProblemInvented
                | Kind::ProblemsDisagree
                | Kind::TwoHostsWrite
                | Kind::OldSchemaUnnoticed
        );
        Duration::from_secs(match (stage, needs_time) {
            (Stage::Simulation, true) => 200,
            (Stage::Simulation, false) => 0,
            (Stage::Lab, _) if self == Kind::FailingSiteMissing => 90,
            (Stage::Lab, true) => 20,
            (Stage::Lab, false) => 1,
        })
    }
}

impl Violation {
    pub(crate) fn new(kind: Kind, subject: &str, detail: String) -> Violation {
        Violation {
            kind,
            subject: subject.to_owned(),
            detail,
        }
    }
}
