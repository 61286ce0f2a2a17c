//! How a service wants its volumes protected.

use std::time::Duration;

use safeguards::backup::{Destination, Drill, Plan, RetentionPolicy};

use crate::SecretSpec;

/// The replication and the backups of one volume. Changing them replaces no task.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct VolumePolicy {
    /// The name of the volume, as in its mount.
    #[prost(string, tag = "1")]
    pub source: String,
    /// `None` for no copies.
    #[prost(message, optional, tag = "2")]
    pub replication: Option<ReplicationPolicy>,
    /// `None` for no backups.
    #[prost(message, optional, tag = "3")]
    pub backup: Option<BackupPolicy>,
}

/// Copies of a volume on other nodes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct ReplicationPolicy {
    /// How many other nodes have one.
    #[prost(uint32, tag = "1")]
    pub copies: u32,
    /// The time from one snapshot to the next.
    #[prost(uint64, tag = "2")]
    pub every_ms: u64,
    /// The maximum age of a copy that the managers fail over to if the node is lost; 0 for no
    /// failover.
    #[prost(uint64, tag = "3")]
    pub failover_age_ms: u64,
    /// The most bytes per second for each copy.
    #[prost(uint64, tag = "4")]
    pub bandwidth: u64,
}

/// Scheduled backups of a volume.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct BackupPolicy {
    /// A [`safeguards::backup::Location`].
    #[prost(string, tag = "1")]
    pub to: String,
    /// A [`spec::schedule::Schedule`].
    #[prost(string, tag = "2")]
    pub schedule: String,
    /// The name of the secret with the [`safeguards::backup::Keys`].
    #[prost(string, tag = "3")]
    pub secret: String,
    /// The rules for which backups are kept.
    #[prost(message, required, tag = "4")]
    pub keep: Retention,
    /// How they are tried out.
    #[prost(message, optional, tag = "5")]
    pub drill: Option<DrillPolicy>,
    /// The mounts of its services that need no backup, by their paths in the containers.
    #[prost(string, repeated, tag = "6")]
    pub without: Vec<String>,
}

/// The stored form of [`Drill`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct DrillPolicy {
    /// When a drill begins by itself.
    #[prost(string, optional, tag = "1")]
    pub schedule: Option<String>,
    /// A shell command that must succeed in the container.
    #[prost(string, optional, tag = "2")]
    pub check: Option<String>,
    /// How long the container may take to become healthy and to pass its check.
    #[prost(uint64, optional, tag = "3")]
    pub timeout_ms: Option<u64>,
}

/// The stored form of [`RetentionPolicy`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct Retention {
    /// The number of newest backups that are kept.
    #[prost(uint32, tag = "1")]
    pub last: u32,
    /// The last one of each hour.
    #[prost(uint32, tag = "2")]
    pub hourly: u32,
    /// The last one of each day.
    #[prost(uint32, tag = "3")]
    pub daily: u32,
    /// The last one of each week.
    #[prost(uint32, tag = "4")]
    pub weekly: u32,
    /// The last one of each month.
    #[prost(uint32, tag = "5")]
    pub monthly: u32,
    /// The last one of each year.
    #[prost(uint32, tag = "6")]
    pub yearly: u32,
}

impl VolumePolicy {
    /// Whether the managers fail over to a copy by themselves if the volume's node is lost.
    pub fn fails_over(&self) -> bool {
        self.replication
            .is_some_and(|replication| replication.failover_age_ms > 0)
    }
}

impl BackupPolicy {
    /// Returns when backups are made and tried out.
    pub fn plan(&self) -> Plan {
        let drill = self.drill.clone().unwrap_or_default();
        Plan {
            cron: self.schedule.clone(),
            drill: Drill {
                schedule: drill.schedule,
                check: drill.check,
                timeout: drill.timeout_ms.map(Duration::from_millis),
            },
            without: self.without.clone(),
        }
    }

    /// Returns the destination of the backups, given the policy's secret.
    pub fn destination(&self, secret: &SecretSpec) -> Destination {
        let Retention {
            last,
            hourly,
            daily,
            weekly,
            monthly,
            yearly,
        } = self.keep;
        Destination {
            to: self.to.clone(),
            secret: String::from_utf8_lossy(&secret.data).into_owned(),
            keep: RetentionPolicy {
                last,
                hourly,
                daily,
                weekly,
                monthly,
                yearly,
            },
        }
    }
}
