//! The kinds of problems. A host and a cluster use the same ones.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Whether a person has to act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// It won't get better by itself. It is shown in red, counted, and sent to the webhook.
    Problem,
    /// It is worth knowing, but nothing is broken.
    Notice,
}

/// Defines [`Kind`] from one table, so that no kind can be missing from [`Kind::ALL`].
macro_rules! kinds {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $severity:ident;)*) => {
        /// What sort of thing is wrong. Unlike its cause, it stays the same while a problem lasts.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum Kind {
            $($(#[$doc])* #[serde(rename = $name)] $variant,)*
        }

        impl Kind {
            /// All kinds of problems.
            pub const ALL: &[Kind] = &[$(Kind::$variant),*];

            /// Returns its name in metrics, webhooks and JSON.
            pub fn name(self) -> &'static str {
                match self {
                    $(Kind::$variant => $name,)*
                }
            }

            /// Returns whether a person has to act on it.
            pub fn severity(self) -> Severity {
                match self {
                    $(Kind::$variant => Severity::$severity,)*
                }
            }
        }
    };
}

kinds! {
    /// A container or the tasks of a service crash, are unhealthy, or can't start.
    Failing = "failing", Problem;
    /// One node runs all replicas of a service, or half of the members of a group.
    Redundancy = "redundancy", Problem;
    /// An update has paused, or was interrupted.
    Deployment = "deployment", Problem;
    /// A commit of a followed branch or an automatic update has failed, or can't be fetched.
    Follow = "follow", Problem;
    /// The last run of a scheduled job has failed, or is late.
    Job = "job", Problem;
    /// A page of a site is broken, most requests to it fail, or some keep failing.
    Requests = "requests", Problem;
    /// A site answers much more slowly than before.
    Slow = "slow", Problem;
    /// A program listens on none of its published ports.
    Port = "port", Problem;
    /// The ingress can't serve a site, for example because its port is taken.
    Site = "site", Problem;
    /// The certificate of a site can't be obtained, or expires soon.
    Certificate = "certificate", Problem;
    /// A volume is not backed up or replicated as it should be, or data can't leave a node.
    Volume = "volume", Problem;
    /// The cluster's own backups fail, are late, or are damaged.
    ClusterBackup = "cluster-backup", Problem;
    /// Stacks or workers may know a key that opens the cluster's state.
    ExposedKey = "exposed-key", Problem;
    /// A network, a route or a published port can't be set up.
    Network = "network", Problem;
    /// A disk will soon be full, or is full or read-only.
    Disk = "disk", Problem;
    /// A host has hardly any memory left for containers.
    Memory = "memory", Problem;
    /// The receiver of a log doesn't accept it.
    Log = "log", Problem;
    /// The record of a container, a volume or a network is damaged.
    Record = "record", Problem;
    /// The host lacks something that containers need.
    Setup = "setup", Problem;
    /// A `minid` doesn't run, is locked, or doesn't follow its cluster.
    Daemon = "daemon", Problem;
    /// A node is down or doesn't answer.
    Unreachable = "unreachable", Problem;
    /// A node waits for approval, was refused, or has to be removed.
    Membership = "membership", Problem;
    /// Too few managers answer to elect a leader.
    Quorum = "quorum", Problem;
    /// Alerts or their heartbeat are not delivered.
    Webhook = "webhook", Problem;
    /// A check has failed, so the list may be incomplete.
    Unchecked = "unchecked", Problem;
    /// An update has failed, and the previous version works again.
    RolledBack = "rolled-back", Notice;
    /// The visitors of a site get its maintenance page.
    Maintenance = "maintenance", Notice;
    /// The tag of a service's image refers to a newer one.
    Outdated = "outdated", Notice;
    /// The history shows something unusual, such as an OOM kill or throttling.
    Incident = "incident", Notice;
    /// It doesn't serve yet, and may still come to that by itself.
    Starting = "starting", Notice;
    /// It doesn't run, and nothing says that it should.
    Stopped = "stopped", Notice;
    /// A fact that may help to explain something else.
    Detail = "detail", Notice;
}

impl Kind {
    /// Whether the managers only know of such a problem if its host tells them.
    pub fn is_only_seen_by_host(self) -> bool {
        matches!(self, Kind::Log | Kind::Record | Kind::Setup)
    }

    /// Returns the kind with this [name](Kind::name).
    pub fn named(name: &str) -> Option<Kind> {
        Kind::ALL.iter().copied().find(|kind| kind.name() == name)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
