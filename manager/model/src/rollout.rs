//! Rollouts: the replacement of a service's tasks by those of its newest revision.

use spec::Timestamp;

/// A rollout. It is stored, so that a new leader continues it.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Rollout {
    /// The state of the rollout.
    #[prost(enumeration = "RolloutState", tag = "1")]
    pub state: i32,
    /// The revision that it leads to.
    #[prost(uint64, tag = "2")]
    pub to: u64,
    /// The revision that it came from.
    #[prost(uint64, tag = "3")]
    pub from: u64,
    /// When it began.
    #[prost(message, required, tag = "4")]
    pub started_at: Timestamp,
    /// When it ended; `None` before.
    #[prost(message, optional, tag = "5")]
    pub completed_at: Option<Timestamp>,
    /// What it waits for, or why it stopped, for people.
    #[prost(string, tag = "6")]
    pub message: String,
    /// IDs of the new tasks that failed while they were monitored.
    #[prost(string, repeated, tag = "7")]
    pub failed: Vec<String>,
    /// When the last batch began.
    #[prost(message, optional, tag = "8")]
    pub last_batch_at: Option<Timestamp>,
    /// Why it is being rolled back, for people; empty if a person requested it.
    #[prost(string, tag = "9")]
    pub reason: String,
    /// Whether it has continued after its canaries.
    #[prost(bool, tag = "10")]
    pub approved: bool,
    /// What `message` is about.
    #[prost(enumeration = "RolloutWait", tag = "11")]
    pub waits_for: i32,
    /// How the new tasks serve worse than the old ones, for people; empty if they don't.
    #[prost(string, tag = "12")]
    pub regression: String,
    /// How far its trial has come; `None` before that has begun, and if it has none.
    #[prost(message, optional, tag = "13")]
    pub trial: Option<TrialProgress>,
    /// The `--timeout` for the tasks that it replaces, in milliseconds.
    #[prost(uint64, optional, tag = "90")]
    pub stop_timeout_ms: Option<u64>,
}

/// What the sites of an application have shown about an update so far.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TrialProgress {
    /// The sites that answered before any task was replaced.
    #[prost(message, repeated, tag = "1")]
    pub baseline: Vec<SiteBaseline>,
    /// Whether they have answered with the first new task, so that old tasks may stop.
    #[prost(bool, tag = "2")]
    pub passed: bool,
    /// Whether those answers are known to be the new version's, so that the update may end.
    #[prost(bool, tag = "3")]
    pub confirmed: bool,
}

/// How the front page of a site answered before an update.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SiteBaseline {
    /// The name of the site's service.
    #[prost(string, tag = "1")]
    pub site: String,
    /// Whether the status was below 500. If not, any answer of the new version will do.
    #[prost(bool, tag = "2")]
    pub works: bool,
    /// The page that the new version has to match; `None` if any will do.
    #[prost(message, optional, tag = "3")]
    pub page: Option<crate::http::Page>,
}

/// What a rollout waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum RolloutWait {
    /// Nothing, or something that its message explains, such as a gate or a slow task.
    Other = 0,
    /// The rollout only waits for its tasks, which are replaced at the usual pace.
    Tasks = 1,
    /// The rollout waits for a person to approve its canaries.
    Approval = 2,
    /// The rollout would stop a member of a group, and waits for the other members.
    Turn = 3,
}

impl Rollout {
    /// Whether the old tasks have to stay because the sites have yet to answer with the new ones.
    pub fn is_on_trial(&self) -> bool {
        matches!(self.state(), RolloutState::Updating | RolloutState::Paused)
            && self.trial.as_ref().is_some_and(|trial| !trial.passed)
    }

    /// Whether nothing holds it up.
    pub fn goes_well(&self) -> bool {
        self.state().moves() && (self.message.is_empty() || self.waits_for() == RolloutWait::Tasks)
    }

    /// Whether its canaries are running and a person has to approve them.
    pub fn waits_for_approval(&self) -> bool {
        self.state() == RolloutState::Updating
            && !self.approved
            && self.waits_for() == RolloutWait::Approval
    }
}

/// What a rollout does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum RolloutState {
    /// The rollout is in progress.
    Updating = 0,
    /// Too many tasks failed, and a person has to act.
    Paused = 1,
    /// Every task is of the new revision.
    Completed = 2,
    /// Too many tasks failed, and it is being rolled back.
    RollingBack = 3,
    /// The rollback failed too, and a person has to act.
    RollbackPaused = 4,
    /// It was rolled back.
    RolledBack = 5,
}

impl RolloutState {
    /// Whether tasks are being replaced.
    pub fn moves(self) -> bool {
        matches!(self, RolloutState::Updating | RolloutState::RollingBack)
    }
}

impl std::fmt::Display for RolloutState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            RolloutState::Updating => "updating",
            RolloutState::Paused => "paused",
            RolloutState::Completed => "completed",
            RolloutState::RollingBack => "rollback_started",
            RolloutState::RollbackPaused => "rollback_paused",
            RolloutState::RolledBack => "rollback_completed",
        })
    }
}
