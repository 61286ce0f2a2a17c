//! Services, networks, secrets and configs that are deployed together, with their history.

use std::collections::BTreeMap;

use crate::{ConfigSpec, Meta, NetworkSpec, Release, ReleaseSnapshot, SecretSpec, ServiceSpec};

/// A stack.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Stack {
    /// Drawn when it was made.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The unique name of the stack.
    #[prost(string, tag = "3")]
    pub name: String,
    /// Number of the newest deployment, from 1; 0 if it has none.
    #[prost(uint64, tag = "4")]
    pub deployment: u64,
    /// Whether it is being removed: services in reverse order of their dependencies, then the
    /// stack.
    #[prost(bool, tag = "5")]
    pub removing: bool,
}

impl Stack {
    /// Whether it exists only because services have its label, as after `docker stack deploy`.
    pub fn is_implicit(&self) -> bool {
        self.deployment == 0
    }
}

/// One deployment of a stack. The newest ten are kept, and the last one that worked.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Deployment {
    /// The ID of the deployment: `<stack id>.<number>`.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The stack.
    #[prost(string, tag = "3")]
    pub stack_id: String,
    /// The number of the deployment, from 1.
    #[prost(uint64, tag = "4")]
    pub number: u64,
    /// What was asked for.
    #[prost(message, required, tag = "5")]
    pub spec: StackSpec,
    /// The reason for the deployment, for people: `stack up`, `rollback to 3`.
    #[prost(string, tag = "6")]
    pub reason: String,
    /// A line for each service that it has changed, for people: `web: image, env`.
    #[prost(string, repeated, tag = "20")]
    pub changes: Vec<String>,
    /// How it ended and why, for people: `rolled back: shop/web: 1 of 3 tasks failed`. It is empty
    /// if the deployment is pending or has succeeded.
    #[prost(string, tag = "7")]
    pub error: String,
    /// The actor who requested the deployment, such as `root@node1` or `key ci`; empty if that is
    /// unknown.
    #[prost(string, tag = "8")]
    pub actor: String,
    /// The result of the deployment. Once that is final, it never changes.
    #[prost(enumeration = "DeploymentOutcome", tag = "9")]
    pub outcome: i32,
    /// The [generation](crate::Service::generation) that it gave each of its services, by name.
    #[prost(btree_map = "string, uint64", tag = "10")]
    pub generations: BTreeMap<String, u64>,
    /// Whether it didn't succeed, but all its services ran when the next deployment replaced it.
    #[prost(bool, tag = "11")]
    pub recovered: bool,
    /// The request that made it, so that a repeated request finds it. Clients don't see it.
    #[prost(string, tag = "12")]
    pub request_id: String,
    /// The number of the earlier deployment that it restores, if it is a rollback.
    #[prost(uint64, optional, tag = "30")]
    pub rollback_to: Option<u64>,
    /// The snapshots that hold its data as it was when later releases began.
    #[prost(message, repeated, tag = "31")]
    pub snapshots: Vec<ReleaseSnapshot>,
    /// The snapshots that this rollback has yet to restore. Its services rest until then.
    #[prost(message, repeated, tag = "32")]
    pub restores: Vec<ReleaseSnapshot>,
    /// Its release, until the last task of the version that has lost was told to stop.
    #[prost(message, optional, tag = "33")]
    pub release: Option<Release>,
    /// The full name of the service that has made it fail; empty if none has.
    #[prost(string, tag = "34")]
    pub failed_service: String,
    /// The IDs of the services that it has added. Their logs stay readable if it is undone.
    #[prost(string, repeated, tag = "35")]
    pub added_service_ids: Vec<String>,
    /// The full names of the services that had containers after it, but were not started. A
    /// rollback to it doesn't start them either.
    #[prost(string, repeated, tag = "36")]
    pub not_started: Vec<String>,
}

/// The result of a deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum DeploymentOutcome {
    /// The result is not known yet.
    Pending = 0,
    /// Its tasks work, and its sites answer.
    Succeeded = 1,
    /// A service won't run without a change.
    Failed = 2,
    /// Its tasks run, but the requests to one of its sites fail.
    RequestsFailed = 3,
    /// Its release has failed, and was undone.
    RolledBack = 4,
    /// A later deployment or command came before the result was known.
    Replaced = 5,
}

impl DeploymentOutcome {
    /// Returns the word with which [`Deployment::error`] begins; `None` if this is no failure.
    pub fn failure_word(self) -> Option<&'static str> {
        match self {
            Self::Failed | Self::RequestsFailed => Some("failed"),
            Self::RolledBack => Some("rolled back"),
            Self::Replaced => Some("incomplete"),
            Self::Pending | Self::Succeeded => None,
        }
    }
}

impl Deployment {
    /// Whether its result is still to be decided.
    pub fn is_pending(&self) -> bool {
        self.outcome() == DeploymentOutcome::Pending
    }

    /// Whether it is a rollback that is checking or restoring snapshots.
    pub fn is_returning_data(&self) -> bool {
        let release = self.release.as_ref();
        !self.restores.is_empty() && release.is_some_and(|release| release.failure.is_none())
    }

    /// Whether it is a rollback that is restoring snapshots, for which its services are stopped.
    pub fn is_replacing_volumes(&self) -> bool {
        let release = self.release.as_ref();
        self.is_returning_data() && release.is_some_and(|release| !release.checks_snapshots)
    }

    /// Whether a rollback may choose it.
    pub fn has_worked(&self) -> bool {
        self.outcome() == DeploymentOutcome::Succeeded || self.recovered
    }

    /// Returns how it has ended and why, if it has not succeeded.
    pub fn error_parts(&self) -> Option<(&str, &str)> {
        let ending = self.outcome().failure_word()?;
        let why = self.error.strip_prefix(ending).unwrap_or(&self.error);
        Some((ending, why.trim_start_matches(": ")))
    }

    /// The id of a stack's deployment.
    pub fn id_of(stack_id: &str, number: u64) -> String {
        format!("{stack_id}.{number}")
    }
}

/// The specification of a stack. Names are full ones: `<stack>_<name>`.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct StackSpec {
    /// Name of the stack.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The services of the stack.
    #[prost(message, repeated, tag = "2")]
    pub services: Vec<ServiceSpec>,
    /// The networks of the stack.
    #[prost(message, repeated, tag = "3")]
    pub networks: Vec<NetworkSpec>,
    /// The secrets of the stack. Their names end with a version, so that changed content makes a
    /// new secret. In stored deployments, the content is empty.
    #[prost(message, repeated, tag = "4")]
    pub secrets: Vec<SecretSpec>,
    /// The configs of the stack. Their names end with a version, so that changed content makes a
    /// new config. In stored deployments, the content is empty.
    #[prost(message, repeated, tag = "5")]
    pub configs: Vec<ConfigSpec>,
    /// The git commit of the files, such as `1a2b3c4` or `1a2b3c4-dirty`; empty if there is none.
    #[prost(string, tag = "20")]
    pub commit: String,
    /// The services of the files that `up SERVICE` leaves as they are. A request doesn't have them
    /// in `services`. A stored deployment has them there as they ran, for a rollback.
    #[prost(string, repeated, tag = "21")]
    pub untouched: Vec<String>,
    /// Whether services that are no longer listed are removed.
    #[prost(bool, tag = "6")]
    pub prune: bool,
    /// Whether a service may be updated stop-first if start-first is not possible.
    #[prost(bool, tag = "7")]
    pub allow_dip: bool,
    /// Which services a request starts. A stored deployment doesn't have this.
    #[prost(enumeration = "StartMode", tag = "90")]
    pub start: i32,
    /// The `--timeout` of a request for the tasks that it replaces, in milliseconds.
    #[prost(uint64, optional, tag = "91")]
    pub stop_timeout_ms: Option<u64>,
    /// Whether a request leaves the settings of existing services as they are (`--no-recreate`).
    #[prost(bool, tag = "92")]
    pub keeps_existing: bool,
    /// The `--monitor` of a request, in milliseconds, which replaces that of all services.
    #[prost(uint64, optional, tag = "93")]
    pub monitor_ms: Option<u64>,
    /// Whether a request replaces tasks one by one and pauses at a failure, as Swarm does.
    #[prost(bool, tag = "94")]
    pub rolls_like_swarm: bool,
    /// What a warning about data does to a request.
    #[prost(enumeration = "DataWarnings", tag = "95")]
    pub data_warnings: i32,
}

/// What happens to a deployment that would replace data with an empty volume, or end its backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum DataWarnings {
    /// It goes on, and a person reads the warning.
    Shown = 0,
    /// It is refused, because nobody would read the warning.
    Refused = 1,
    /// It goes on, because the operator has accepted that, or the data is that of a preview.
    Ignored = 2,
}

/// The services that a deployment starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum StartMode {
    /// All that it lists, as `up` does.
    Listed = 0,
    /// Only those that it changes. Other services stay stopped or paused.
    Changed = 1,
    /// None. New and changed services only get their containers, as with `compose create`.
    Nothing = 2,
}

/// The label by which a stack's objects are known, as in Docker.
pub const STACK_LABEL: &str = "com.docker.stack.namespace";

/// The label that `x-group` gives a service: the name of its group, or `false` for none.
pub const GROUP_LABEL: &str = "mini.group";

/// While a service has this label with the value `true`, the rest of its group doesn't wait for
/// those of its slots that are down.
pub const IGNORE_DOWN_LABEL: &str = "mini.group.ignore-down";

impl StackSpec {
    /// The labels that every object of a stack has.
    pub fn labels(name: &str) -> BTreeMap<String, String> {
        BTreeMap::from([(STACK_LABEL.to_owned(), name.to_owned())])
    }
}
