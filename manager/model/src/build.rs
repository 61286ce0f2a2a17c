//! The builds of followed commits.

use spec::Timestamp;

use crate::Meta;

/// A follower's attempt to build and deploy a commit. Unlike a deployment, it also exists while the
/// images are being built, and if that has failed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Build {
    /// The ID of the build: `<stack>.<number>`.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The name of its application, which need not be a stack yet.
    #[prost(string, tag = "3")]
    pub stack: String,
    /// Counts the builds of the application, from 1.
    #[prost(uint64, tag = "4")]
    pub number: u64,
    /// The whole ID of the commit; or the name that was asked for, if it could not be fetched.
    #[prost(string, tag = "5")]
    pub commit: String,
    /// The first line of the commit's message.
    #[prost(string, tag = "6")]
    pub subject: String,
    /// The name of the commit's author, as the commit claims it.
    #[prost(string, tag = "7")]
    pub author: String,
    /// The actor who has asked for it; `None` if a push has caused it.
    #[prost(string, optional, tag = "8")]
    pub actor: Option<String>,
    /// When it has ended; `None` while it runs.
    #[prost(message, optional, tag = "9")]
    pub ended_at: Option<Timestamp>,
    /// Why it has failed, in one line.
    #[prost(string, optional, tag = "10")]
    pub error: Option<String>,
    /// The end of the output of its image builds and its deployment.
    #[prost(string, tag = "11")]
    pub log: String,
}

impl Build {
    /// Returns the name of the application in the ID of a build.
    pub fn stack_of(id: &str) -> &str {
        id.split_once('.').map_or(id, |(stack, _)| stack)
    }

    /// Whether it has made this deployment.
    pub fn has_made(&self, deployment: &crate::Deployment) -> bool {
        let created_at = deployment.meta.created_at;
        self.is_of(&deployment.spec.commit)
            && deployment.rollback_to.is_none()
            && self.meta.created_at <= created_at
            && self.ended_at.is_none_or(|end| created_at <= end)
    }

    /// Whether the ID of its commit begins like this.
    pub fn is_of(&self, commit: &str) -> bool {
        !commit.is_empty() && self.commit.starts_with(commit)
    }
}
