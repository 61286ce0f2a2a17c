#![forbid(unsafe_code)]
//! The objects of a cluster, as they are stored and sent. This crate has no logic that needs a
//! clock, files or a network.
//!
//! The types have Protocol Buffers tags, so the same definition is used in code, on disk and on the
//! wire. The `.proto` files in `manager/api/proto` have the same definitions for other languages,
//! and a test compares them. Fields are only ever added.

pub mod alerting;
mod attachment;
pub mod autoscale;
mod build;
pub mod claim;
pub mod cluster;
pub mod config;
pub mod container;
pub mod endpoint;
pub mod following;
pub mod gate;
mod hook;
mod hosts;
pub mod http;
pub mod image;
mod job;
pub mod key;
mod meta;
mod naming;
pub mod network;
pub mod node;
pub mod notation;
pub mod periodic;
pub mod pinning;
mod placement;
mod port;
pub mod readiness;
pub mod reason;
pub mod release;
mod release_data;
pub mod restart;
pub mod retention;
pub mod rollout;
pub mod secret;
pub mod service;
mod share;
pub mod site;
pub mod stack;
pub mod storage;
mod suspended;
pub mod suspension;
pub mod task;
pub mod template;
mod triggers;
mod update;
pub mod volume;
pub mod wire;

pub use alerting::Alerting;
pub use attachment::{NetworkAttachment, NodeAttachment, NodeNetwork};
pub use autoscale::{Autoscale, Autoscaled};
pub use build::Build;
pub use claim::{ClaimState, DataAccess, DataClaim, anonymous_volume, is_anonymous_volume_of};
pub use cluster::{
    Cluster, ClusterBackups, ClusterSpec, Exposure, JoinTokens, Revocation, RootCa, RootRotation,
};
pub use config::{Config, ConfigSpec};
pub use container::{
    BlockIo, CommandLine, ContainerError, ContainerOptions, ContainerSpec, FileError, FileKind,
    FileReference, FilesContent, Folder, HealthCheck, MountKind, MountSpec, MountedFile,
    ParsedOptions, ProjectFiles, RegistryAuth,
};
pub use endpoint::{
    Endpoint, EndpointAddress, EndpointRole, EndpointState, MemberEndpoint, MemberState, Peer,
    ServiceEndpoints, ServiceNetwork, StandbySide,
};
pub use following::Following;
pub use gate::{GateWait, Latch};
pub use hook::{Hook, PreStart};
pub use hosts::{NodeHost, NodeHosts, Presence, Registration};
pub use http::{HttpRules, Maintenance, PageProbes, ResponseCounts};
pub use image::{ClusterImage, ImageBlob};
pub use key::{BuildSpec, DeployKey};
pub use meta::Meta;
pub use naming::{
    ComposeNaming, ComposeOrigin, full_name, is_named_after, short_name, spellings, swarm_name,
    variables_owner, variables_secret,
};
pub use network::{Network, NetworkSpec, Slice};
pub use node::{
    AddressRange, Availability, Certificate, ManagerMember, Node, NodeDescription, NodeRole,
    NodeShutdown, NodeSpec, NodeState, NodeStatus, Resources, ShutdownPhase,
};
pub use periodic::PeriodicJob;
pub use placement::{Placement, Platform, SpreadPreference};
pub use port::{HostIpError, PortProtocol, PortSpec, PublishMode};
pub use readiness::{ExpectedPorts, Listening};
pub use reason::{Reason, ReasonKind};
pub use release::Release;
pub use release_data::{
    PendingSnapshot, ReleaseSnapshot, ServiceRelease, SkippedRun, SnapshotStage,
};
pub use retention::DiskRetention;
pub use rollout::{Rollout, RolloutState, SiteBaseline, TrialProgress};
pub use secret::{Secret, SecretSpec};
pub use service::{
    Canary, Dependency, DependencyCondition, EndpointMode, EndpointSpec, GateSpec, Global,
    GlobalJob, OneOff, Replicated, ReplicatedJob, ResourceSpec, RestartCondition, RestartPolicy,
    Revision, Service, ServiceAllocation, ServiceMode, ServiceSpec, SlotAddress, TaskSpec,
    VirtualAddress,
};
pub use share::{Share, ShareKind};
pub use site::{AcmeSettings, CertificateSummary, Issuer, SiteCertificate};
pub use spec::Timestamp;
pub use stack::{
    DataWarnings, Deployment, DeploymentOutcome, GROUP_LABEL, IGNORE_DOWN_LABEL, STACK_LABEL,
    Stack, StackSpec, StartMode,
};
pub use storage::NodeStorage;
pub use suspension::{KeptContainer, Suspension, SuspensionKind};
pub use task::{Cause, Health, Membership, StopPolicy, Task, TaskAddress, TaskState, TaskStatus};
pub use triggers::{JobSchedule, NotManual, Triggers};
pub use update::{FailureAction, UpdateConfig, UpdateOrder};
pub use volume::{
    BackupAccess, BackupResult, OperationKind, OperationPhase, StepReport, StoredAttempt,
    StoredBackup, StoredOverride, Volume, VolumeOperation, VolumeOrders, VolumePolicy,
    VolumeRequest,
};

spec::into_message!(
    ContainerError,
    FileError,
    HostIpError,
    http::RouteError,
    http::RulesError,
    notation::NotationError,
    notation::SettingError
);

/// The feature level of this program. The cluster's level is raised when every manager supports it,
/// and a manager refuses to start if the cluster's level is higher than its own.
///
/// Nothing depends on a lower level yet. A feature that an earlier release would misread raises it.
pub const FEATURE_LEVEL: u32 = 13;
