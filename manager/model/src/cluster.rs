//! The cluster as a whole.

use std::collections::BTreeMap;

use safeguards::backup::{BackupSubject, History, Repository};
use spec::Timestamp;

use crate::volume::{BackupHistory, BackupPolicy};
use crate::{Meta, SecretSpec};

/// The cluster: settings, certificate authority and join tokens. There is exactly one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Cluster {
    /// Drawn by `cluster init`.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The settings of the cluster.
    #[prost(message, required, tag = "3")]
    pub spec: ClusterSpec,
    /// The certificate authority.
    #[prost(message, required, tag = "4")]
    pub root: RootCa,
    /// What lets nodes in.
    #[prost(message, required, tag = "5")]
    pub tokens: JoinTokens,
    /// The key that unlocks a manager after a restart; empty without autolock.
    #[prost(string, tag = "6")]
    pub unlock_key: String,
    /// What all managers understand.
    #[prost(uint32, tag = "7")]
    pub feature_level: u32,
    /// Certificates that were revoked before they expired.
    #[prost(message, repeated, tag = "8")]
    pub revoked: Vec<Revocation>,
    /// The key that encrypts gossip between nodes: 32 bytes. Empty in a cluster that was created
    /// before there was gossip.
    #[prost(bytes = "vec", tag = "9")]
    pub gossip_key: Vec<u8>,
    /// The next gossip key, used as soon as every node has it: 32 bytes. Empty if the key is not
    /// being replaced.
    #[prost(bytes = "vec", tag = "10")]
    pub next_gossip_key: Vec<u8>,
    /// The longest validity that certificates had before it was shortened, in seconds; 0 if it
    /// never was.
    #[prost(uint64, tag = "12")]
    pub longest_life_s: u64,
    /// Whether a removed node knows the next key, so that it has to be replaced again after it
    /// comes into use.
    #[prost(bool, tag = "13")]
    pub replace_next_gossip_key: bool,
    /// How the certificates of sites are obtained.
    #[prost(message, optional, boxed, tag = "14")]
    pub issuer: Option<Box<crate::site::Issuer>>,
    /// The deploy keys that were not revoked.
    #[prost(message, repeated, tag = "15")]
    pub deploy_keys: Vec<crate::DeployKey>,
    /// Its own backups, if they are scheduled.
    #[prost(message, optional, boxed, tag = "16")]
    pub backups: Option<Box<ClusterBackups>>,
    /// Drawn when it is restored or forced, so that it is not taken for the original, which has the
    /// same ID.
    #[prost(string, tag = "17")]
    pub incarnation: String,
    /// The keys that stacks or workers may know, until all of them have been replaced.
    #[prost(message, optional, boxed, tag = "30")]
    pub exposure: Option<Box<Exposure>>,
    /// The passwords of its earlier backups, oldest first. Those backups may still exist.
    #[prost(string, repeated, tag = "31")]
    pub former_passwords: Vec<String>,
    /// The [digests](safeguards::backup::Keys::digest) of the passwords and S3 keys that the
    /// backups of volumes have had, oldest first. Stacks and workers may still know them.
    #[prost(string, repeated, tag = "32")]
    pub volume_key_digests: Vec<String>,
}

/// The keys of a cluster that stacks or workers may know.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Exposure {
    /// Which key was found in which object, for people.
    #[prost(string, tag = "1")]
    pub cause: String,
    /// The values of the keys, including those that have been replaced since.
    #[prost(string, repeated, tag = "2")]
    pub keys: Vec<String>,
}

/// Where and when a cluster backs itself up, and how that has gone.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ClusterBackups {
    /// The destination, the schedule, and which backups stay. It names no secret.
    #[prost(message, required, tag = "1")]
    pub policy: BackupPolicy,
    /// The password and the keys.
    #[prost(message, required, tag = "2")]
    pub secret: SecretSpec,
    /// The results.
    #[prost(message, required, tag = "3")]
    pub history: BackupHistory,
}

impl ClusterBackups {
    /// Returns its repository, for the writer with this ID.
    pub fn repository(&self, owner_id: String) -> Repository {
        Repository {
            destination: self.policy.destination(&self.secret),
            of: BackupSubject::Cluster,
            owner_id,
            history: History::from(&self.history),
        }
    }
}

/// Settings of a cluster.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ClusterSpec {
    /// The validity of node certificates, in seconds.
    #[prost(uint64, tag = "1")]
    pub certificate_life_s: u64,
    /// Whether managers need the unlock key after a restart.
    #[prost(bool, tag = "2")]
    pub autolock: bool,
    /// The address ranges from which networks get theirs, in CIDR notation, in order of preference.
    #[prost(string, repeated, tag = "3")]
    pub address_pools: Vec<String>,
    /// The prefix length of a network's range.
    #[prost(uint32, tag = "4")]
    pub subnet_length: u32,
    /// The interval of Raft heartbeats, in milliseconds.
    #[prost(uint32, tag = "5")]
    pub heartbeat_ms: u32,
    /// The shortest election timeout, in milliseconds; the longest is twice as long.
    #[prost(uint32, tag = "6")]
    pub election_ms: u32,
    /// How many ended tasks each slot keeps.
    #[prost(uint32, tag = "7")]
    pub task_history: u32,
    /// The interval of node heartbeats, in milliseconds.
    #[prost(uint32, tag = "8")]
    pub node_heartbeat_ms: u32,
    /// The labels of the cluster.
    #[prost(btree_map = "string, string", tag = "9")]
    pub labels: BTreeMap<String, String>,
    /// Whether new workers wait until a person approves them. `None` if an earlier `minictl` sent
    /// the request, which doesn't know this field.
    #[prost(bool, optional, tag = "10")]
    pub approve_workers: Option<bool>,
    /// Whether all traffic of tasks is encrypted between nodes of which one has a public address.
    /// `None` means yes, and in a request no change.
    #[prost(bool, optional, tag = "11")]
    pub encrypt_public: Option<bool>,
    /// The limits for old logs and images. `None` means the defaults, and in a request no change.
    #[prost(message, optional, boxed, tag = "40")]
    pub retention: Option<Box<crate::DiskRetention>>,
}

/// The certificate authority of a cluster.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct RootCa {
    /// The certificate of the issuing root, PEM.
    #[prost(string, tag = "1")]
    pub certificate_pem: String,
    /// The private key of the authority, as PEM.
    #[prost(string, tag = "2")]
    pub key_pem: String,
    /// All trusted roots, PEM. There are several while the root is being rotated.
    #[prost(string, tag = "3")]
    pub bundle_pem: String,
    /// A rotation under way.
    #[prost(message, optional, tag = "4")]
    pub rotation: Option<RootRotation>,
    /// How often the root was replaced.
    #[prost(uint64, tag = "5")]
    pub rotations: u64,
}

/// An old root, trusted until every node has a certificate from the new one.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct RootRotation {
    /// SHA-256 of the old root, hexadecimal.
    #[prost(string, tag = "1")]
    pub old_fingerprint: String,
    /// The new root, signed by the old one, PEM.
    #[prost(string, tag = "2")]
    pub cross_signed_pem: String,
    /// When it began.
    #[prost(message, required, tag = "3")]
    pub started_at: Timestamp,
}

/// What lets nodes in.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct JoinTokens {
    /// The token to join as a worker.
    #[prost(string, tag = "1")]
    pub worker: String,
    /// The token to join as a manager.
    #[prost(string, tag = "2")]
    pub manager: String,
}

/// A revoked certificate.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Revocation {
    /// The node that had it. All of its certificates are revoked.
    #[prost(string, tag = "1")]
    pub node_id: String,
    /// When the last of them expires, so that this entry can be removed.
    #[prost(message, required, tag = "2")]
    pub until: Timestamp,
}

/// The default validity of certificates, in seconds: 90 days.
const DEFAULT_LIFE_S: u64 = 90 * 24 * 3600;

impl Cluster {
    /// Returns the ID under which its own backups are written.
    pub fn backup_owner(&self) -> String {
        safeguards::backup::owner_id(&[&self.id, &self.incarnation])
    }

    /// Replaces the settings, but keeps those that an earlier `minictl` doesn't know. Certificates
    /// that were already issued keep their validity.
    pub fn replace_spec(&mut self, spec: ClusterSpec) {
        if spec.certificate_life_s < self.spec.certificate_life_s {
            self.longest_life_s = self.longest_life_s.max(self.spec.certificate_life_s);
        }
        let approve_workers = spec.approve_workers.or(self.spec.approve_workers);
        self.spec = ClusterSpec {
            approve_workers,
            encrypt_public: spec.encrypt_public.or(self.spec.encrypt_public),
            retention: spec.retention.or(self.spec.retention.take()),
            ..spec
        };
    }

    /// The longest validity of certificates that are in use, in seconds. At least the default,
    /// because earlier settings may not have been recorded.
    pub fn longest_life(&self) -> u64 {
        let known = self.longest_life_s.max(self.spec.certificate_life_s);
        known.max(DEFAULT_LIFE_S)
    }
}

impl ClusterSpec {
    /// The default settings.
    pub fn standard() -> Self {
        ClusterSpec {
            certificate_life_s: DEFAULT_LIFE_S,
            autolock: false,
            address_pools: ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"]
                .map(str::to_owned)
                .to_vec(),
            subnet_length: 20,
            heartbeat_ms: 50,
            election_ms: 150,
            task_history: 5,
            node_heartbeat_ms: 5000,
            labels: BTreeMap::new(),
            approve_workers: None,
            encrypt_public: None,
            retention: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_omitted_setting_is_not_changed() {
        let mut cluster = Cluster::default();
        for (sent, kept) in [
            (None, None),
            (Some(true), Some(true)),
            (None, Some(true)),
            (Some(false), Some(false)),
        ] {
            cluster.replace_spec(ClusterSpec {
                approve_workers: sent,
                ..ClusterSpec::standard()
            });
            assert_eq!(cluster.spec.approve_workers, kept, "{sent:?}");
        }
    }
}
