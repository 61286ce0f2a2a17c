//! A release: the way from one deployment of a stack to the next. It succeeds or is undone as a
//! whole.

use spec::Timestamp;

use crate::{DeploymentOutcome, PortSpec, ServiceSpec, SiteBaseline};

/// The state of a release. It is stored in its deployment, so that a new leader continues it.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Release {
    /// How far it has come.
    #[prost(enumeration = "Phase", tag = "1")]
    pub phase: i32,
    /// When that phase began.
    #[prost(message, required, tag = "2")]
    pub phase_since: Timestamp,
    /// The services that it changes. There are none if it has nothing to return to, as in a first
    /// deployment.
    #[prost(message, repeated, tag = "3")]
    pub members: Vec<Member>,
    /// Why all its services are updated task by task, for people; `None` if they are not.
    #[prost(string, optional, tag = "4")]
    pub rolls_because: Option<String>,
    /// The time that replaces the `monitor` of its services, in milliseconds.
    #[prost(uint64, optional, tag = "5")]
    pub monitor_ms: Option<u64>,
    /// The sites that have to answer with the new version.
    #[prost(message, repeated, tag = "6")]
    pub baseline: Vec<SiteBaseline>,
    /// The version of the cluster's state at which all new tasks but the workers ran.
    #[prost(uint64, optional, tag = "7")]
    pub started_at_version: Option<u64>,
    /// The IDs of the revisions whose tasks get no new connections and are stopped.
    #[prost(string, repeated, tag = "8")]
    pub retired: Vec<String>,
    /// What it waits for, for people; empty if that is only its tasks.
    #[prost(string, tag = "9")]
    pub message: String,
    /// Set once it has failed.
    #[prost(message, optional, tag = "10")]
    pub failure: Option<ReleaseFailure>,
    /// Whether it stays in [`Phase::Prepare`] while the nodes check the snapshots of a rollback.
    /// The services only stop if all of them can be restored.
    #[prost(bool, tag = "11")]
    pub checks_snapshots: bool,
    /// The tasks through which it probes new services behind sites that stay as they are.
    #[prost(message, repeated, tag = "12")]
    pub probe_tasks: Vec<ProbeTask>,
}

/// One more task of a site that a release doesn't change. It runs on the new side during
/// [`Phase::Prove`], and gets only probes.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ProbeTask {
    /// The full name of the site's service.
    #[prost(string, tag = "1")]
    pub site: String,
    /// The number of its revision. That is a copy of the site's, since a side has whole revisions.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// Whether the release goes on without it, because it doesn't run.
    #[prost(bool, tag = "3")]
    pub is_given_up: bool,
    /// The full name of the changed service that it calls; the first one, if there are several.
    #[prost(string, tag = "4")]
    pub behind: String,
}

/// The phases of a release. It passes them in order, except that it can fail in any of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Phase {
    /// Nodes pull the images, and the old sites are probed. No route or running task changes.
    Prepare = 0,
    /// The new tasks start in the order of their dependencies.
    Start = 1,
    /// New images start on the data that no other new task needs. That can't be undone, so it
    /// comes last.
    Replace = 2,
    /// The new side has to last, and to answer its probes.
    Prove = 3,
    /// The workers are replaced.
    Switch = 4,
    /// The new side is current, and the old one stands by.
    Watch = 5,
    /// The old side stops, and the sites are judged again. An unchanged proxy may have kept its
    /// connections to the old tasks until then.
    Confirm = 6,
    /// The new version stays, and what is left of the old one is removed.
    Commit = 7,
    /// The old version is current again, and what is left of the new one is removed.
    Abort = 8,
}

/// A service that a release changes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Member {
    /// The full name of the service.
    #[prost(string, tag = "1")]
    pub service: String,
    /// How it changes.
    #[prost(enumeration = "MemberRole", tag = "2")]
    pub role: i32,
    /// The phase in which its new tasks start.
    #[prost(enumeration = "Phase", tag = "3")]
    pub starts_in: i32,
    /// The specification that it returns to if the release fails; `None` if it is removed then, or
    /// has returned. Clients don't see it.
    #[prost(message, optional, tag = "4")]
    pub before: Option<ServiceSpec>,
    /// The ports that were allocated for `before`.
    #[prost(message, repeated, tag = "5")]
    pub ports_before: Vec<PortSpec>,
    /// The number of the revision that belongs to `before`.
    #[prost(uint64, tag = "6")]
    pub old_revision: u64,
    /// The number of the revision that the release leads to.
    #[prost(uint64, tag = "7")]
    pub new_revision: u64,
    /// Whether a failure of this service ends the release without undoing it.
    #[prost(bool, tag = "8")]
    pub keeps_failure: bool,
    /// Whether an old task had a long upload or download when the new version was kept. The result
    /// then waits for that task, so that it can say what became of the transfer.
    #[prost(bool, tag = "9")]
    pub had_transfers: bool,
    /// Whether each old task stops first, because no node has room for a new one beside it.
    #[prost(bool, tag = "10")]
    pub lacks_room: bool,
}

/// How a release changes a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum MemberRole {
    /// Its tasks stay.
    Adjusted = 0,
    /// All its new tasks run beside all its old ones, as two sides.
    Beside = 1,
    /// Its old tasks stop before its new ones start.
    InPlace = 2,
    /// Its tasks are replaced at the pace of its update config, with a trial of their own.
    Rolling = 3,
    /// It runs to completion.
    Job = 4,
    /// It is new, and gets its site and its ports at the switch.
    Added = 5,
    /// It serves until the switch, and is removed at the end.
    Removed = 6,
    /// It is removed before new tasks start, because they need its port, name or data, or would do
    /// its work a second time.
    Displaced = 7,
}

/// Why a release has failed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ReleaseFailure {
    /// The result that its deployment gets.
    #[prost(enumeration = "DeploymentOutcome", tag = "1")]
    pub outcome: i32,
    /// The cause, followed by whatever could not be undone, for people.
    #[prost(string, repeated, tag = "2")]
    pub reasons: Vec<String>,
    /// The full name of the service that has failed; empty if none has.
    #[prost(string, tag = "3")]
    pub service: String,
}

impl Release {
    /// Returns the member with this full name.
    pub fn member(&self, service: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.service == service)
    }

    /// Returns the members with this role.
    pub fn members_with(&self, role: MemberRole) -> impl Iterator<Item = &Member> {
        let members = self.members.iter();
        members.filter(move |member| member.role() == role)
    }

    /// Returns the probe tasks that are still needed.
    pub fn active_probe_tasks(&self) -> impl Iterator<Item = &ProbeTask> {
        let probes = self.probe_tasks.iter();
        probes.filter(|probe| !probe.is_given_up && self.phase() <= Phase::Prove)
    }

    /// Whether any service runs its new tasks beside its old ones.
    pub fn has_sides(&self) -> bool {
        self.members_with(MemberRole::Beside).next().is_some()
    }

    /// Whether visitors have yet to be moved to the new version, or have been moved back.
    pub fn is_old_side_current(&self) -> bool {
        self.phase() <= Phase::Switch || self.phase() == Phase::Abort
    }

    /// Whether it is known if the new version stays.
    pub fn is_decided(&self) -> bool {
        self.phase() >= Phase::Commit
    }
}

impl Member {
    /// Whether it gets new tasks.
    pub fn has_new_tasks(&self) -> bool {
        !matches!(
            self.role(),
            MemberRole::Adjusted | MemberRole::Removed | MemberRole::Displaced
        )
    }

    /// Whether the release removes it.
    pub fn is_leaving(&self) -> bool {
        matches!(self.role(), MemberRole::Removed | MemberRole::Displaced)
    }
}
