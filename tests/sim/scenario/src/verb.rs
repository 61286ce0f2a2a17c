//! The vocabulary of scripts.

use crate::action::Stage;

/// What a step does. The volume of a step is that of the stack that was deployed last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verb {
    Up,
    UpPrune,
    /// Commits the file to a branch that the cluster follows.
    Push,
    /// Deploys more broken versions in a row than the history of a stack keeps.
    KeepFailing,
    Rollback,
    Down,
    ScaleToZero,
    ScaleToOne,
    ScaleWeb,
    /// Stops the service with the volume.
    Stop,
    Start,
    ProjectUp,
    /// Runs a one-off command that depends on the service with the volume.
    ProjectRun,
    /// Runs a one-off command with the settings of the stack's service that has the volume.
    StackRun,
    Restart,
    /// Starts a container by hand that mounts the volume.
    Run,
    /// Removes all projects, and the containers that were started by hand.
    Tidy,
    Move,
    Failover,
    FailoverOn,
    Cancel,
    Snapshot,
    RestoreSnapshot,
    Backup,
    TakeOver,
    Verify,
    Drill,
    RestoreBackup,
    /// Restores the backup before the last one, or the only one.
    RestoreById,
    Prune,
    RemoveVolume,
    Drain,
    Activate,
    Leave,
    RemoveNode,
    Rejoin,
    SaveManagers,
    RestoreManagers,
    PowerOff,
    CutOff,
    /// Brings back the host that has been off or cut off for the longest time.
    ReturnFirst,
    ReturnLast,
    FillDisk,
    BreakDisk,
    RepairDisk,
    /// Takes an image of the volumes and copies of a host.
    SaveDisk,
    /// Restarts the host of the last image with the volumes and copies of that.
    OldDisk,
    /// Starts a clone of a host, and stops the daemon of the original for a while.
    Clone,
    ClockAhead,
    ClockBack,
    RegistryAway,
    RegistryBack,
    /// Lets enough time pass for a failover.
    Wait,
    Ssh,
    /// Makes the site answer with errors, while its tasks keep running.
    BreakSite,
    RepairSite,
}

/// What follows a verb in a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operands {
    Nothing,
    Name,
    NameAndEdits,
    Place,
    NamePlaceAndEdits,
}

/// A row of [`VERBS`].
pub(crate) struct Entry {
    pub(crate) verb: Verb,
    pub(crate) word: &'static str,
    pub(crate) operands: Operands,
    /// How often it is drawn in the simulation, and in a lab; 0 if that stage can't do it.
    weights: (u32, u32),
    /// The commands of `minictl` that it types in a lab.
    commands: &'static [&'static str],
}

impl Entry {
    pub(crate) fn weight(&self, stage: Stage) -> u32 {
        match stage {
            Stage::Simulation => self.weights.0,
            Stage::Lab => self.weights.1,
        }
    }
}

impl Verb {
    pub(crate) fn entry(self) -> &'static Entry {
        let found = VERBS.iter().find(|entry| entry.verb == self);
        found.expect("every verb is in the table")
    }
}

/// Returns the commands of `minictl` that steps type, such as `volume move`.
pub fn typed_commands() -> Vec<&'static str> {
    let commands = VERBS.iter().flat_map(|entry| entry.commands);
    commands.copied().collect()
}

const fn entry(
    verb: Verb,
    word: &'static str,
    operands: Operands,
    weights: (u32, u32),
    commands: &'static [&'static str],
) -> Entry {
    Entry {
        verb,
        word,
        operands,
        weights,
        commands,
    }
}

/// Steps that make a lab wait for a timeout of the product are drawn less often there.
#[rustfmt::skip]
pub(crate) const VERBS: &[Entry] = {
    use Operands::{Name, NameAndEdits, NamePlaceAndEdits, Nothing, Place};
    &[
        entry(Verb::Up, "up", NameAndEdits, (24, 20), &["stack up"]),
        entry(Verb::UpPrune, "up-prune", NameAndEdits, (12, 12), &["stack up"]),
        entry(Verb::Push, "push", NameAndEdits, (0, 8), &["follow add"]),
        entry(Verb::KeepFailing, "keep-failing", Name, (1, 1), &["stack up"]),
        entry(Verb::Rollback, "rollback", Name, (6, 6), &["rollback"]),
        entry(Verb::Down, "down", Name, (4, 4), &["stack down"]),
        entry(Verb::ScaleToZero, "scale-to-0", Name, (3, 3), &["service scale"]),
        entry(Verb::ScaleToOne, "scale-to-1", Name, (10, 10), &["service scale"]),
        entry(Verb::ScaleWeb, "scale-web", Name, (1, 2), &["service scale"]),
        entry(Verb::Stop, "stop", Name, (3, 3), &["compose stop"]),
        entry(Verb::Start, "start", Name, (10, 10), &["compose start"]),
        entry(Verb::ProjectUp, "project-up", NamePlaceAndEdits, (0, 6), &["compose up"]),
        entry(Verb::ProjectRun, "project-run", NamePlaceAndEdits, (0, 4), &["compose run"]),
        entry(Verb::StackRun, "stack-run", Name, (0, 4), &["compose run"]),
        entry(Verb::Restart, "restart", Name, (0, 3), &["compose restart"]),
        entry(Verb::Run, "run", Nothing, (2, 2), &["run"]),
        entry(Verb::Tidy, "tidy", Nothing, (10, 12), &["compose down", "rm"]),
        entry(Verb::Move, "move", Place, (12, 12), &["volume move"]),
        entry(Verb::Failover, "failover", Nothing, (8, 6), &["volume failover"]),
        entry(Verb::FailoverOn, "failover-on", Place, (3, 2), &["volume failover"]),
        entry(Verb::Cancel, "cancel", Nothing, (1, 1), &["volume cancel"]),
        entry(Verb::Snapshot, "snapshot", Nothing, (4, 4), &["volume snapshot"]),
        entry(Verb::RestoreSnapshot, "restore-snapshot", Nothing, (5, 5), &["volume restore"]),
        entry(Verb::Backup, "backup", Nothing, (4, 3), &["volume backup"]),
        entry(Verb::TakeOver, "take-over", Nothing, (1, 1), &["volume backup"]),
        entry(Verb::Verify, "verify", Nothing, (1, 1), &["volume verify"]),
        entry(Verb::Drill, "drill", Nothing, (1, 2), &["volume drill"]),
        entry(Verb::RestoreBackup, "restore-backup", Nothing, (5, 4), &["volume restore"]),
        entry(Verb::RestoreById, "restore-by-id", Nothing, (4, 3), &["volume restore"]),
        entry(Verb::Prune, "prune", Place, (5, 5), &["volume prune"]),
        entry(Verb::RemoveVolume, "remove-volume", Place, (2, 2), &["volume rm"]),
        entry(Verb::Drain, "drain", Place, (5, 5), &["node drain"]),
        entry(Verb::Activate, "activate", Nothing, (12, 16), &["node update"]),
        entry(Verb::Leave, "leave", Place, (3, 3), &["cluster leave"]),
        entry(Verb::RemoveNode, "remove-node", Place, (3, 2), &["node rm"]),
        entry(Verb::Rejoin, "rejoin", Nothing, (16, 30), &["cluster join", "cluster join-token"]),
        entry(Verb::SaveManagers, "save-managers", Nothing, (4, 4), &["cluster backup"]),
        entry(Verb::RestoreManagers, "restore-managers", Nothing, (4, 3), &["cluster restore"]),
        entry(Verb::PowerOff, "power-off", Place, (7, 3), &[]),
        entry(Verb::CutOff, "cut-off", Place, (4, 1), &[]),
        entry(Verb::ReturnFirst, "return-first", Nothing, (12, 20), &[]),
        entry(Verb::ReturnLast, "return-last", Nothing, (6, 10), &[]),
        entry(Verb::FillDisk, "fill-disk", Place, (2, 2), &[]),
        entry(Verb::BreakDisk, "break-disk", Place, (2, 1), &[]),
        entry(Verb::RepairDisk, "repair-disk", Nothing, (10, 16), &[]),
        entry(Verb::SaveDisk, "save-disk", Place, (6, 6), &[]),
        entry(Verb::OldDisk, "old-disk", Nothing, (8, 8), &[]),
        entry(Verb::Clone, "clone", Place, (0, 3), &[]),
        entry(Verb::ClockAhead, "clock-ahead", Place, (2, 0), &[]),
        entry(Verb::ClockBack, "clock-back", Place, (2, 0), &[]),
        entry(Verb::RegistryAway, "registry-away", Nothing, (2, 1), &[]),
        entry(Verb::RegistryBack, "registry-back", Nothing, (12, 24), &[]),
        entry(Verb::Wait, "wait", Nothing, (8, 3), &[]),
        entry(Verb::Ssh, "ssh", Place, (0, 5), &["volume create"]),
        entry(Verb::BreakSite, "break-site", Nothing, (0, 3), &[]),
        entry(Verb::RepairSite, "repair-site", Nothing, (0, 30), &[]),
    ]
};
