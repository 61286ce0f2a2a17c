//! Deploy keys: credentials that are limited to one stack.

/// The feature level that deploy keys need. Older managers would forget them.
pub const KEYS_LEVEL: u32 = 11;

/// The record of a deploy key. It has nothing secret: the holder has a certificate with this ID.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct DeployKey {
    /// Random, so that a new key with the same name doesn't make a revoked one valid again.
    #[prost(string, tag = "1")]
    pub id: String,
    /// Unique.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The name of its stack, which need not exist.
    #[prost(string, tag = "3")]
    pub stack: String,
    /// Whether it can only inspect the stack and plan deployments.
    #[prost(bool, tag = "4")]
    pub read_only: bool,
    /// What the stack may use beyond its own objects, as `KIND=VALUE`; sorted.
    #[prost(string, repeated, tag = "5")]
    pub allowances: Vec<String>,
    /// When it expires: milliseconds since 1970 (UTC).
    #[prost(int64, tag = "6")]
    pub expires_ms: i64,
    /// Who created it.
    #[prost(string, tag = "7")]
    pub creator: String,
}
