//! The branches and tags that a cluster follows, and what has come of that.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use spec::Timestamp;

use crate::Meta;

/// All that is followed. A cluster has at most one of these in its store.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Following {
    /// The ID of the cluster.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The followed branches, by the name of their application.
    #[prost(btree_map = "string, message", tag = "3")]
    pub followers: BTreeMap<String, Follower>,
    /// What is known of the tags of images, by the name of their service.
    #[prost(btree_map = "string, message", tag = "4")]
    pub tags: BTreeMap<String, TagCheck>,
    /// The repositories of the followers, by their addresses without a password.
    #[prost(btree_map = "string, message", tag = "5")]
    pub repositories: BTreeMap<String, Repository>,
}

/// The credentials for a repository. It contains secrets, and is never printed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(skip_debug)]
pub struct Repository {
    /// Its address, which may contain a password.
    #[prost(string, tag = "1")]
    pub url: String,
    /// Its key for ssh and for SOPS, in the format of OpenSSH; empty if it has none.
    #[prost(string, tag = "2")]
    pub private_key: String,
    /// The public half, as a line of `authorized_keys`.
    #[prost(string, tag = "3")]
    pub public_key: String,
    /// The keys of its ssh server, as in `known_hosts`.
    #[prost(string, tag = "4")]
    pub known_hosts: String,
}

/// Deploys an application from a repository. If it [makes previews](Self::makes_previews), it
/// deploys nothing itself, and each preview has a follower of its own.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Follower {
    /// What the operator has asked for.
    #[prost(message, required, tag = "1")]
    pub spec: FollowerSpec,
    /// The newest commit, according to the last check that has found one.
    #[prost(message, optional, tag = "2")]
    pub head: Option<Head>,
    /// The last head that was deployed, has failed, or was skipped.
    #[prost(message, optional, tag = "3")]
    pub handled: Option<Head>,
    /// The files that the last deployment of a head has read, not counting commits that have failed
    /// before they changed anything. `None` if that is in doubt, so that no commit is skipped.
    #[prost(message, optional, tag = "4")]
    pub inputs: Option<Inputs>,
    /// Whether it deploys nothing for now.
    #[prost(bool, tag = "5")]
    pub paused: bool,
    /// Its last deployment.
    #[prost(message, optional, tag = "6")]
    pub attempt: Option<DeployAttempt>,
    /// Set while the repository can't be read, or lacks the branch.
    #[prost(message, optional, tag = "7")]
    pub outage: Option<Outage>,
    /// Counts the checks that were asked for with `follow now`.
    #[prost(uint64, tag = "8")]
    pub requested: u64,
    /// The value that `requested` had when the last finished check began.
    #[prost(uint64, tag = "9")]
    pub answered: u64,
    /// A deployment that the operator has asked for, and that has not begun yet.
    #[prost(message, optional, tag = "10")]
    pub order: Option<Order>,
    /// Set if its application is a preview.
    #[prost(message, optional, tag = "11")]
    pub preview: Option<Preview>,
    /// If it makes previews: a sentence for each of the first few branches that have none.
    #[prost(string, repeated, tag = "12")]
    pub omitted: Vec<String>,
    /// The attempt that `attempt` has replaced, while that may yet turn out to change nothing.
    #[prost(message, optional, tag = "13")]
    pub previous: Option<DeployAttempt>,
}

/// The settings of a [`Follower`]. They contain secrets, and are never printed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(skip_debug)]
pub struct FollowerSpec {
    /// The address of its [repository](Following::repositories), without a password.
    #[prost(string, tag = "1")]
    pub repository: String,
    /// The full name of a branch or a tag, such as `refs/heads/main`. It may have one `*`.
    #[prost(string, tag = "2")]
    pub reference: String,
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
    /// The [allowances](crate::DeployKey::allowances) of its deploy key.
    #[prost(string, repeated, tag = "8")]
    pub allowances: Vec<String>,
    /// The [quotas](crate::DeployKey::quotas) of its deploy key.
    #[prost(btree_map = "string, uint64", tag = "9")]
    pub quotas: BTreeMap<String, u64>,
    /// `USER:PASSWORD` in Base64, by the name of the registry.
    #[prost(btree_map = "string, string", tag = "10")]
    pub logins: BTreeMap<String, String>,
    /// Set if it makes previews, and for each of those.
    #[prost(message, optional, tag = "11")]
    pub previews: Option<PreviewSpec>,
}

/// The settings of the previews of some branches.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct PreviewSpec {
    /// The domain below which each one gets a host name; `None` if they can't have sites.
    #[prost(string, optional, tag = "1")]
    pub domain: Option<String>,
    /// The most that exist at once.
    #[prost(uint32, tag = "2")]
    pub limit: u32,
    /// The application with a copy of whose volumes each one starts.
    #[prost(string, optional, tag = "3")]
    pub data_from: Option<String>,
    /// Whether they may use the repository's key for files of SOPS.
    #[prost(bool, tag = "4")]
    pub decrypts: bool,
}

/// The state of an application that exists for as long as its branch does.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Preview {
    /// The name of the follower that has made it.
    #[prost(string, tag = "1")]
    pub parent: String,
    /// Its host name, if previews have a domain.
    #[prost(string, optional, tag = "2")]
    pub host: Option<String>,
    /// The application whose data it has yet to get a copy of.
    #[prost(string, optional, tag = "3")]
    pub awaits_data_of: Option<String>,
    /// Whether its branch is gone, so that it is being removed with its data.
    #[prost(bool, tag = "4")]
    pub is_removed: bool,
}

/// A commit, and the branch or tag that refers to it.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
pub struct Head {
    /// The whole ID of the commit.
    #[prost(string, tag = "1")]
    pub commit: String,
    /// The full name of the branch or the tag.
    #[prost(string, tag = "2")]
    pub reference: String,
}

/// A request to deploy, even if nothing has changed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Order {
    /// The value of [`Follower::requested`] whose check must have ended first.
    #[prost(uint64, tag = "1")]
    pub request: u64,
    /// The ID of a commit, its beginning, or the name of a tag; `None` for the head.
    #[prost(string, optional, tag = "2")]
    pub commit: Option<String>,
    /// Whether a warning about data doesn't stop it.
    #[prost(bool, tag = "3")]
    pub ignores_warnings: bool,
    /// The actor who has asked for it, if a person has.
    #[prost(string, optional, tag = "4")]
    pub actor: Option<String>,
}

/// The parts of a commit that a deployment has read.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
pub struct Inputs {
    /// The files, links and directories, also those that were looked for and don't exist.
    #[prost(message, repeated, tag = "1")]
    pub paths: Vec<InputPath>,
    /// Whether the files use the ID of the commit or its tag, so that each commit changes them.
    #[prost(bool, tag = "3")]
    pub uses_commit: bool,
    /// A checksum of all that, as that commit has it.
    #[prost(string, tag = "4")]
    pub checksum: String,
}

/// A file or a directory of a commit.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Message, Serialize, Deserialize)]
pub struct InputPath {
    /// Its path from the top of the repository, which has the empty one.
    #[prost(string, tag = "1")]
    pub path: String,
    /// The patterns of the paths below it that were read; all if there are none.
    #[prost(string, repeated, tag = "2")]
    pub parts: Vec<String>,
    /// The patterns of `.dockerignore` that exclude paths below it.
    #[prost(string, repeated, tag = "3")]
    pub ignored: Vec<String>,
}

/// An automatic deployment of a commit, or of a new image.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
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

    /// The first line of the commit's message.
    #[prost(string, tag = "6")]
    pub subject: String,
    /// Whether the operator has chosen the commit, which is not the head.
    #[prost(bool, tag = "7")]
    pub is_chosen: bool,
    /// How often in a row it has failed before it changed anything.
    #[prost(uint32, tag = "8")]
    pub failures: u32,
    /// When it is tried again after such a failure.
    #[prost(message, optional, tag = "9")]
    pub retry_at: Option<Timestamp>,
    /// The ID of the stack's newest deployment at its first start; empty if there was none.
    #[prost(string, tag = "10")]
    pub began_after: String,
}

/// A time in which all checks have failed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Outage {
    /// When the first of them has failed.
    #[prost(message, required, tag = "1")]
    pub since: Timestamp,
    /// Why, in one line.
    #[prost(string, tag = "2")]
    pub error: String,
}

/// What a registry has said about the tag of a service's image.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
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

/// The beginning of the full name of a branch.
pub const BRANCHES: &str = "refs/heads/";
/// The beginning of the full name of a tag.
pub const TAGS: &str = "refs/tags/";

/// The variable with the ID of the commit that is being deployed.
pub const COMMIT_VARIABLE: &str = "MINI_COMMIT";
/// The variable with the name of its branch.
pub const BRANCH_VARIABLE: &str = "MINI_BRANCH";
/// The variable with the name of its tag.
pub const TAG_VARIABLE: &str = "MINI_TAG";
/// The variable with the host name of a preview.
pub const PREVIEW_HOST_VARIABLE: &str = "MINI_PREVIEW_HOST";

impl Following {
    /// Removes the credentials of the repositories that have no follower.
    pub fn forget_unused_repositories(&mut self) {
        self.repositories.retain(|address, _| {
            let mut followers = self.followers.values();
            followers.any(|follower| follower.spec.repository == *address)
        });
    }
}

impl Follower {
    /// Whether a deployment has begun and not ended. It may have been interrupted.
    pub fn is_deploying(&self) -> bool {
        self.attempt.iter().any(|last| last.ended_at.is_none())
    }

    /// Whether the follower with this name has made it.
    pub fn is_preview_of(&self, parent: &str) -> bool {
        self.preview.iter().any(|preview| preview.parent == parent)
    }

    /// Whether it makes an application of each branch that matches its pattern.
    pub fn makes_previews(&self) -> bool {
        self.spec.previews.is_some() && self.preview.is_none()
    }

    /// Drops an attempt that has failed before it changed anything, as if it had never begun.
    pub fn forget_failure(&mut self) {
        if self.attempt.iter().any(|last| last.retry_at.is_some()) && self.previous.is_some() {
            self.attempt = self.previous.take();
        }
    }

    /// Asks for a check of its repository, and returns the number of that request.
    pub fn request_check(&mut self) -> u64 {
        self.requested += 1;
        self.requested
    }

    /// Asks for a check. A commit that waits for its next try gets it then.
    pub fn check_now(&mut self) {
        self.request_check();
        if let Some(last) = self.attempt.as_mut().filter(|last| last.retry_at.is_some()) {
            last.retry_at = last.ended_at;
        }
    }

    /// Whether Git takes a text for the name of a commit, and for nothing more.
    pub fn is_revision(text: &str) -> bool {
        let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "._-+/".contains(letter);
        !text.is_empty() && text.len() <= 255 && text.chars().all(is_letter)
    }

    /// Asks for a check, and then for a deployment of `commit`, or else of the head.
    pub fn order(&mut self, commit: Option<String>, ignores_warnings: bool) -> u64 {
        let request = self.request_check();
        self.order = Some(Order {
            request,
            commit,
            ignores_warnings,
            actor: None,
        });
        request
    }
}

impl FollowerSpec {
    /// Returns the name of its branch or its tag as people write it, such as `main`.
    pub fn short_reference(&self) -> &str {
        let reference = &self.reference;
        let short = reference
            .strip_prefix(BRANCHES)
            .or(reference.strip_prefix(TAGS));
        short.unwrap_or(reference)
    }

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

impl fmt::Debug for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Repository").finish_non_exhaustive()
    }
}

impl fmt::Debug for FollowerSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FollowerSpec").finish_non_exhaustive()
    }
}
