//! The branches and tags that a cluster or a host follows, and what has come of that.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use spec::Timestamp;

use crate::Meta;

/// All that is followed. A cluster has at most one of these in its store, and a host in a file.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[serde(default)]
pub struct Following {
    /// The ID of the cluster.
    #[prost(string, tag = "1")]
    #[serde(skip)]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    #[serde(skip)]
    pub meta: Meta,
    /// The followed branches, by the name of their application.
    #[prost(btree_map = "string, message", tag = "3")]
    pub followers: BTreeMap<String, Follower>,
    /// What is known of the tags of images, by the name of their service.
    #[prost(btree_map = "string, message", tag = "4")]
    pub tags: BTreeMap<String, TagCheck>,
}

/// Deploys the commits of a branch. It contains secrets, and is never printed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[prost(skip_debug)]
#[serde(default)]
pub struct Follower {
    /// What the operator has asked for.
    #[prost(message, required, tag = "1")]
    pub spec: FollowerSpec,
    /// Its key for ssh and for SOPS, in the format of OpenSSH; empty if it has none.
    #[prost(string, tag = "2")]
    pub private_key: String,
    /// The public half, as a line of `authorized_keys`.
    #[prost(string, tag = "3")]
    pub public_key: String,
    /// The keys of the ssh servers that it has met, as in `known_hosts`.
    #[prost(string, tag = "4")]
    pub known_hosts: String,
    /// Whether it deploys nothing for now.
    #[prost(bool, tag = "5")]
    pub paused: bool,
    /// The deployment of the last commit that it has seen.
    #[prost(message, optional, tag = "6")]
    pub attempt: Option<DeployAttempt>,
    /// Set while the repository can't be read.
    #[prost(message, optional, tag = "7")]
    pub outage: Option<Outage>,
    /// Counts the checks that were asked for with `follow now`.
    #[prost(uint64, tag = "8")]
    pub requested: u64,
    /// The value that `requested` had when the last finished check began.
    #[prost(uint64, tag = "9")]
    pub answered: u64,
    /// Whether the next check deploys its commit even if that was tried before.
    #[prost(bool, tag = "10")]
    pub forced: bool,
}

/// The settings of a [`Follower`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[prost(skip_debug)]
#[serde(default)]
pub struct FollowerSpec {
    /// The address of the repository. It may contain a password.
    #[prost(string, tag = "1")]
    pub url: String,
    /// The name of the branch, without `refs/heads/`.
    #[prost(string, tag = "2")]
    pub branch: String,
    /// The directory of the compose files in the repository; empty for the top.
    #[prost(string, tag = "3")]
    pub directory: String,
    /// Whether the operator has chosen the application's name, which then overrides the files.
    #[prost(bool, tag = "4")]
    pub is_named: bool,
    /// The values of `--file` for `up`.
    #[prost(string, repeated, tag = "5")]
    pub files: Vec<String>,
    /// The values of `--env-file` for `up`.
    #[prost(string, repeated, tag = "6")]
    pub env_files: Vec<String>,
    /// The time between two checks, in milliseconds.
    #[prost(uint64, tag = "7")]
    pub interval_ms: u64,
    /// In a cluster, the [allowances](crate::DeployKey::allowances) of its deploy key.
    #[prost(string, repeated, tag = "8")]
    pub allowances: Vec<String>,
    /// In a cluster, the [quotas](crate::DeployKey::quotas) of its deploy key.
    #[prost(btree_map = "string, uint64", tag = "9")]
    pub quotas: BTreeMap<String, u64>,
}

/// An automatic deployment of a commit, or of a new image.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[prost(prost_path = "crate::wire")]
#[serde(default)]
pub struct DeployAttempt {
    /// The ID of the commit, or the digest of the image.
    #[prost(string, tag = "1")]
    pub version: String,
    /// How often it was started. That is more than once only after an interruption.
    #[prost(uint32, tag = "2")]
    pub starts: u32,
    /// When it has ended; `None` if it is running or was interrupted.
    #[prost(message, optional, tag = "3")]
    pub ended_at: Option<Timestamp>,
    /// Why it has failed, in one line.
    #[prost(string, optional, tag = "4")]
    pub error: Option<String>,
    /// The end of the output of `up`, with that of its builds.
    #[prost(string, tag = "5")]
    pub log: String,
}

/// A time in which all checks have failed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[prost(prost_path = "crate::wire")]
#[serde(default)]
pub struct Outage {
    /// When the first of them has failed.
    #[prost(message, required, tag = "1")]
    pub since: Timestamp,
    /// Why, in one line.
    #[prost(string, tag = "2")]
    pub error: String,
}

/// What a registry has said about the tag of a service's image.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[prost(prost_path = "crate::wire")]
#[serde(default)]
pub struct TagCheck {
    /// The name of the image, with its tag.
    #[prost(string, tag = "1")]
    pub image: String,
    /// The digest of the image that the service ran then.
    #[prost(string, tag = "2")]
    pub running: String,
    /// The digest that the tag referred to; empty if that is not known.
    #[prost(string, tag = "3")]
    pub latest: String,
    /// Whether that is another image than the running one.
    #[prost(bool, tag = "4")]
    pub has_moved: bool,
    /// When the last periodic check has ended.
    #[prost(message, optional, tag = "5")]
    pub checked_at: Option<Timestamp>,
    /// Set while the periodic checks of a service with automatic updates fail.
    #[prost(message, optional, tag = "6")]
    pub outage: Option<Outage>,
    /// The last automatic update.
    #[prost(message, optional, tag = "7")]
    pub update: Option<DeployAttempt>,
}

impl FollowerSpec {
    /// Returns the time between two checks.
    pub fn interval(&self) -> Duration {
        Duration::from_millis(self.interval_ms)
    }
}

impl TagCheck {
    /// Ends the problems of automatic updates, for a service that no longer gets any.
    pub fn forget_failures(&mut self) {
        self.outage = None;
        if let Some(update) = &mut self.update {
            update.error = None;
        }
    }
}

impl fmt::Debug for Follower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Follower").finish_non_exhaustive()
    }
}

impl fmt::Debug for FollowerSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FollowerSpec").finish_non_exhaustive()
    }
}
