//! Decides whether a learner may get a vote. A voter that can't keep up would count towards the
//! quorum without ever helping to reach it, and nothing could be committed to remove it again.

use std::time::Duration;

use tokio::time::Instant;
use wal::Disk;

use super::{Consensus, RETRY_INTERVAL};
use crate::config::MAX_ROUND_TRIP;
use crate::machine::StateMachine;
use crate::member::Member;

/// Why a learner must not get a vote.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    /// It doesn't answer the leader.
    #[error("it does not answer the leader")]
    Silent,
    /// Its round trip is longer than [`MAX_ROUND_TRIP`].
    #[error("its round trip to the leader is {} ms, and at most {} ms work", .0.as_millis(), MAX_ROUND_TRIP.as_millis())]
    TooFar(Duration),
    /// It answers pings after this time, but doesn't acknowledge entries or heartbeats.
    #[error("it answers the leader in {} ms, but does not acknowledge changes in time", .0.as_millis())]
    Behind(Duration),
    /// It doesn't reach this member, which the leader reaches.
    #[error("it can't reach the manager at {}", .0.address)]
    CutOffFrom(Member),
}

impl<S: StateMachine, D: Disk> Consensus<S, D> {
    /// Waits until a learner has acknowledged all entries that exist now, acknowledges heartbeats,
    /// and reaches the other members. Only works on the leader.
    ///
    /// # Errors
    /// What is still missing after `max_wait`.
    pub async fn await_ready(&self, id: u64, max_wait: Duration) -> Result<(), NotReady> {
        let deadline = Instant::now() + max_wait;
        let needed = self.status().last_index;
        loop {
            match self.check_ready(id, needed) {
                Err(NotReady::Silent | NotReady::Behind(_) | NotReady::CutOffFrom(_))
                    if Instant::now() < deadline => {}
                result => return result,
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    fn check_ready(&self, id: u64, needed: Option<u64>) -> Result<(), NotReady> {
        let members = self.status().members;
        let learner = members.iter().find(|member| member.id == id);
        let learner = learner.ok_or(NotReady::Silent)?;
        let round_trip = learner.round_trip.ok_or(NotReady::Silent)?;
        if round_trip > MAX_ROUND_TRIP {
            return Err(NotReady::TooFar(round_trip));
        }
        let recently = self.distances.heartbeat() * 3;
        let takes_heartbeats = learner.silent_for.is_some_and(|silent| silent < recently);
        if learner.matched < needed || !takes_heartbeats {
            return Err(NotReady::Behind(round_trip));
        }
        let missing = self.distances.path(id).missing;
        match members
            .iter()
            .find(|other| other.voter && missing.contains(&other.id))
        {
            Some(other) => Err(NotReady::CutOffFrom(other.member.clone())),
            None => Ok(()),
        }
    }
}
