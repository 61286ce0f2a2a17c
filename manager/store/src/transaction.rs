//! Transactions: changes that are applied together or not at all.

use model::Timestamp;

use crate::change::Change;

/// Changes that are applied together or not at all.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "model::wire")]
pub struct Transaction {
    /// Chosen by the client. A second transaction with the same ID changes nothing and gets the
    /// same reply, unless the first was refused. May be empty.
    #[prost(string, tag = "1")]
    pub request_id: String,
    /// The feature level that is needed to apply it.
    #[prost(uint32, tag = "2")]
    pub feature_level: u32,
    /// The term of the leader that has built it. It is refused in another term.
    #[prost(uint64, tag = "3")]
    pub term: u64,
    /// The leader's time.
    #[prost(message, required, tag = "4")]
    pub at: Timestamp,
    /// The changes, in order.
    #[prost(message, repeated, tag = "5")]
    pub changes: Vec<Change>,
    /// The actor who requested the transaction, such as `root@node1` or `key ci`; empty for the
    /// cluster itself.
    #[prost(string, tag = "6")]
    pub actor: String,
    /// What the actor has asked for, such as `restarted`; empty if the changes show that.
    #[prost(string, tag = "7")]
    pub action: String,
}

/// A log entry: independent transactions that were proposed together.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Batch {
    /// The transactions, in the order in which they are applied.
    #[prost(message, repeated, tag = "1")]
    pub transactions: Vec<Transaction>,
}

/// The result of a transaction.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TransactionReply {
    /// Index of its log entry, which is the version of all objects that it has changed.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// The reason if it was refused.
    #[prost(message, optional, tag = "2")]
    pub refusal: Option<Refusal>,
}

/// The replies to a batch.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct BatchReply {
    /// The replies, in the order of the batch.
    #[prost(message, repeated, tag = "1")]
    pub replies: Vec<TransactionReply>,
}

/// Why a transaction was refused.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Refusal {
    /// The [`RefusalKind`] of the refusal.
    #[prost(enumeration = "RefusalKind", tag = "1")]
    pub kind: i32,
    /// The message for people.
    #[prost(string, tag = "2")]
    pub message: String,
}

/// Why a transaction was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum RefusalKind {
    /// The request is invalid.
    Invalid = 0,
    /// An object does not exist.
    Missing = 1,
    /// An ID or a name exists already.
    Exists = 2,
    /// An object was changed since it was read.
    Conflict = 3,
    /// Another manager leads now.
    Fenced = 4,
}

impl Refusal {
    fn new(kind: RefusalKind, message: String) -> Self {
        Refusal {
            kind: kind.into(),
            message,
        }
    }

    /// The request is invalid.
    pub fn invalid(message: impl Into<String>) -> Self {
        Refusal::new(RefusalKind::Invalid, message.into())
    }

    /// An object does not exist.
    pub fn missing(noun: &str, id: &str) -> Self {
        Refusal::new(RefusalKind::Missing, format!("no such {noun}: {id}"))
    }

    /// An ID or a name exists already.
    pub fn exists(noun: &str, name: &str) -> Self {
        Refusal::new(
            RefusalKind::Exists,
            format!("{noun} `{name}` already exists"),
        )
    }

    pub(crate) fn conflict(noun: &str, id: &str, based_on: u64, now: u64) -> Self {
        let message = format!(
            "{noun} `{id}` was changed in the meantime (version {now}, this change is based on {based_on}); check it and try again"
        );
        Refusal::new(RefusalKind::Conflict, message)
    }

    pub(crate) fn fenced(built: u64, now: u64) -> Self {
        Refusal::new(
            RefusalKind::Fenced,
            format!("the leader of term {built} was replaced in term {now}"),
        )
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Refusal {}
