//! The status of the group.

use std::time::Duration;

use openraft::metrics::RaftMetrics;
use openraft::{LogIdOptionExt, ServerState};

use crate::distance::Distances;
use crate::machine::Position;
use crate::member::Member;
use crate::quorum::{quorum, tolerance};
use crate::record::Group;

/// A member that is close by and has not answered for this long counts as silent.
const SILENT_AFTER: Duration = Duration::from_secs(2);
/// How many more round trips a distant member gets before it counts as silent. TCP needs them to
/// repair two losses in a row.
const SILENT_ROUND_TRIPS: u32 = 6;

/// The role of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// It receives entries, but has no vote yet.
    Learner,
    /// It follows a leader.
    Follower,
    /// The member requests votes.
    Candidate,
    /// The member is the leader.
    Leader,
    /// The member has stopped.
    Stopped,
}

/// The leader, as far as this member knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The term.
    pub term: u64,
    /// Raft id of the leader, while one is known.
    pub leader: Option<u64>,
    /// Whether that is this member.
    pub is_self: bool,
}

/// The status of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The Raft ID of the member.
    pub id: u64,
    /// Its node and address.
    pub member: Member,
    /// Whether it votes; a learner does not.
    pub voter: bool,
    /// The last entry that matches the leader's log; only known to the leader.
    pub matched: Option<u64>,
    /// The time since its last reply to the leader; only known to the leader.
    pub silent_for: Option<Duration>,
    /// Whether it acknowledges heartbeats and entries in time; only known to the leader, for which
    /// it is true.
    pub acknowledges: bool,
    /// Whether it answers, but needs older entries before it can help to commit new ones; only
    /// known to the leader.
    pub catches_up: bool,
    /// The round trip from this member to that one, once it is measured.
    pub round_trip: Option<Duration>,
}

/// The group as a member sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Raft ID of this member.
    pub id: u64,
    /// The role of this member.
    pub role: MemberRole,
    /// What this member knows about who leads.
    pub leadership: Leadership,
    /// Last entry in its log.
    pub last_index: Option<u64>,
    /// Last committed entry that it knows.
    pub committed: Option<u64>,
    /// Last entry that was applied to its state machine.
    pub applied: Option<u64>,
    /// Last entry in its newest snapshot.
    pub snapshot: Option<u64>,
    /// All members, sorted by Raft ID.
    pub members: Vec<MemberStatus>,
    /// The time since the last reply of a majority; only known to the leader.
    pub quorum_acknowledged: Option<Duration>,
    /// How long a member may take to answer before it counts as silent.
    pub max_wait: Duration,
    /// The error if it has stopped.
    pub failure: Option<String>,
}

impl Status {
    /// The number of voters.
    pub fn voters(&self) -> usize {
        self.members.iter().filter(|member| member.voter).count()
    }

    /// The size of a majority.
    pub fn quorum(&self) -> usize {
        quorum(self.voters())
    }

    /// How many voters may fail.
    pub fn tolerance(&self) -> usize {
        tolerance(self.voters())
    }

    /// The position of its state machine.
    pub fn position(&self) -> Position {
        Position {
            term: self.leadership.term,
            index: self.applied.unwrap_or(0),
        }
    }
}

pub(crate) fn leadership(metrics: &RaftMetrics<Group>) -> Leadership {
    let is_self = metrics.state == ServerState::Leader;
    Leadership {
        term: metrics.current_term,
        leader: metrics.current_leader,
        is_self,
    }
}

pub(crate) fn status(metrics: &RaftMetrics<Group>, distances: &Distances) -> Status {
    let clock = distances.clock();
    let max_wait = SILENT_AFTER + distances.longest() * SILENT_ROUND_TRIPS;
    let membership = metrics.membership_config.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let matched = |id: &u64| {
        metrics
            .replication
            .as_ref()
            .and_then(|all| all.get(id))
            .and_then(|at| at.as_ref().map(|at| at.index))
    };
    let heard = |id: &u64| {
        metrics
            .heartbeat
            .as_ref()
            .and_then(|all| all.get(id))
            .and_then(|at| at.as_ref().map(|at| clock.real_since(**at)))
    };
    let mut members: Vec<MemberStatus> = membership
        .nodes()
        .map(|(id, member)| {
            let path = distances.path(*id);
            let is_leader = *id == metrics.id && metrics.state == ServerState::Leader;
            let answers = heard(id).is_some_and(|silent| silent < max_wait);
            let is_stuck = path.drops_entries && matched(id) < metrics.last_log_index;
            let catches_up = answers && matched(id) < path.lacked.min(metrics.last_log_index);
            MemberStatus {
                id: *id,
                member: member.clone(),
                voter: voters.contains(id),
                matched: matched(id),
                silent_for: heard(id),
                acknowledges: is_leader || (answers && !is_stuck && !catches_up),
                catches_up,
                round_trip: path.round_trip(),
            }
        })
        .collect();
    members.sort_by_key(|member| member.id);
    Status {
        id: metrics.id,
        role: match metrics.state {
            ServerState::Learner => MemberRole::Learner,
            ServerState::Follower => MemberRole::Follower,
            ServerState::Candidate => MemberRole::Candidate,
            ServerState::Leader => MemberRole::Leader,
            ServerState::Shutdown => MemberRole::Stopped,
        },
        leadership: leadership(metrics),
        last_index: metrics.last_log_index,
        committed: metrics.cluster_committed.index(),
        applied: metrics.last_applied.index(),
        snapshot: metrics.snapshot.index(),
        members,
        quorum_acknowledged: metrics
            .last_quorum_acked
            .as_ref()
            .map(|at| clock.real_since(**at)),
        max_wait,
        failure: metrics
            .running_state
            .as_ref()
            .err()
            .map(ToString::to_string),
    }
}
