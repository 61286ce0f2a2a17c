//! Heartbeats and election timeouts.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// The default number of entries between two snapshots.
pub(crate) const SNAPSHOT_EVERY: u64 = 10_000;

/// The longest round trip at which a member gets a vote.
pub const MAX_ROUND_TRIP: Duration = Duration::from_millis(500);

/// The time that a heartbeat gets beside its way through the network.
const HEARTBEAT_MARGIN: Duration = Duration::from_millis(25);

/// Heartbeats and election timeouts among members that are close to each other. They must be the
/// same on every member. At a distance, all of them are [stretched](Timings::slowdown).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timings {
    /// How often a leader sends a heartbeat.
    pub heartbeat: Duration,
    /// The shortest election timeout. Each follower chooses a random one between this and
    /// `election_max`.
    pub election_min: Duration,
    /// The longest election timeout.
    pub election_max: Duration,
}

impl Default for Timings {
    fn default() -> Self {
        Timings {
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(300),
        }
    }
}

/// Invalid timings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingsError {
    /// Followers would time out between two heartbeats of a healthy leader.
    #[error(
        "the election timer of {election_min:?} must be at least twice the heartbeat of {heartbeat:?}"
    )]
    ElectionTooShort {
        /// The given value.
        heartbeat: Duration,
        /// The given value.
        election_min: Duration,
    },
    /// The range of election timeouts is empty.
    #[error(
        "the longest election timer, {max:?}, must be above the shortest, {min:?}: members that draw the same number block each other"
    )]
    NoElectionRange {
        /// The shortest election timeout.
        min: Duration,
        /// The longest election timeout.
        max: Duration,
    },
    /// The heartbeat interval is below 10 ms.
    #[error("a heartbeat of {0:?} is too short: use at least 10 ms")]
    TooShort(Duration),
}

impl Timings {
    /// Checks that a group can work with these timings.
    pub fn check(&self) -> Result<(), TimingsError> {
        if self.heartbeat < Duration::from_millis(10) {
            return Err(TimingsError::TooShort(self.heartbeat));
        }
        if self.election_min < self.heartbeat * 2 {
            return Err(TimingsError::ElectionTooShort {
                heartbeat: self.heartbeat,
                election_min: self.election_min,
            });
        }
        if self.election_max <= self.election_min {
            return Err(TimingsError::NoElectionRange {
                min: self.election_min,
                max: self.election_max,
            });
        }
        Ok(())
    }

    /// Returns the factor by which the timings are stretched for this round trip. openraft waits
    /// for the answer to a heartbeat only until the next one is due, so the interval has to be
    /// longer than the round trip with its jitter.
    pub fn slowdown(&self, round_trip: Duration) -> f64 {
        let needed = round_trip.min(MAX_ROUND_TRIP * 2) * 3 / 2 + HEARTBEAT_MARGIN;
        needed.div_duration_f64(self.heartbeat).max(1.0)
    }

    pub(crate) fn openraft(&self, group: &str, snapshot_every: u64) -> Config {
        Config {
            cluster_name: group.to_owned(),
            heartbeat_interval: millis(self.heartbeat),
            election_timeout_min: millis(self.election_min),
            election_timeout_max: millis(self.election_max),
            enable_pre_vote: Some(true),
            // A restarted leader may have lost entries that the others have, because it sends them
            // before they are on its own disk: staying leader in the same term would reuse their
            // indexes.
            enable_leader_restore: Some(false),
            // A member that has lost entries gets them again: see `reversion.rs`.
            allow_log_reversion: Some(true),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_every),
            // A follower that was unreachable for a moment catches up from the log, not from a
            // snapshot.
            max_in_snapshot_log_to_keep: snapshot_every / 2,
            purge_batch_size: 256,
            replication_lag_threshold: snapshot_every / 2,
            install_snapshot_timeout: 60_000,
            max_payload_entries: 512,
            ..Config::default()
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::{Timings, TimingsError};
    use std::time::Duration;

    #[test]
    fn timings_are_stretched_only_at_a_distance() {
        for (round_trip_ms, heartbeat_ms) in [(0, 50), (16, 50), (60, 115), (220, 355), (300, 475)]
        {
            let timings = Timings::default();
            let slowdown = timings.slowdown(Duration::from_millis(round_trip_ms));
            assert_eq!((50.0 * slowdown).round() as u64, heartbeat_ms);
        }
    }

    #[test]
    fn timings_that_cannot_work_are_refused() {
        let ms = Duration::from_millis;
        let with = |heartbeat, election_min, election_max| Timings {
            heartbeat: ms(heartbeat),
            election_min: ms(election_min),
            election_max: ms(election_max),
        };
        assert_eq!(Timings::default().check(), Ok(()));
        assert!(matches!(
            with(100, 150, 300).check(),
            Err(TimingsError::ElectionTooShort { .. })
        ));
        assert!(matches!(
            with(50, 300, 300).check(),
            Err(TimingsError::NoElectionRange { .. })
        ));
        assert!(matches!(
            with(1, 150, 300).check(),
            Err(TimingsError::TooShort(_))
        ));
        assert!(
            Timings::default()
                .openraft("group", 10_000)
                .validate()
                .is_ok()
        );
    }
}
