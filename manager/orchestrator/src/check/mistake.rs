//! The mistakes for which a service is refused.

use model::{FileKind, HostIpError};
use spec::schedule::ScheduleError;

use crate::allocator::AllocationError;
use crate::constraint::{ConstraintError, SyntaxError};
use crate::data::DataError;
use crate::volumes::PolicyError;

/// The name of a stack, a separator, and the name of a service. DNS labels have at most 63
/// characters.
pub(super) const MAX_NAME_LENGTH: usize = 63 + 1 + 63;
/// More tasks than any cluster runs, so probably a mistake.
pub(super) const MAX_REPLICAS: u64 = 1_000_000;

/// A rule that the specification of a service breaks. The message follows the name of the service,
/// and says what to write instead.
#[derive(Debug, thiserror::Error)]
pub(super) enum ValidationError {
    #[error("a service needs a name")]
    NoName,
    #[error(
        "it is a one-off command, which only `minictl compose run` creates, and nothing changes"
    )]
    OneOff,
    #[error("the mount on `{0}` does not describe files of a project; deploy it with `minictl up`")]
    ProjectFiles(String),
    #[error(
        "its name must have only letters, digits and _ . -, and begin with a letter or a digit"
    )]
    InvalidName,
    #[error("its name is too long: {length} characters; the maximum is {MAX_NAME_LENGTH}")]
    NameTooLong { length: usize },
    #[error(
        "service `{other}` has the same name in DNS; choose another name, or remove that service first"
    )]
    SameInSwarm { other: String },
    #[error("{what} is {number}; the maximum is {MAX_REPLICAS}")]
    TooManyTasks { what: String, number: u64 },
    #[error("it has no mode; use replicated, global, replicated-job or global-job")]
    NoMode,
    #[error("its {resource} {what} is too low; the minimum is {least}")]
    ResourceTooLow {
        resource: &'static str,
        what: &'static str,
        least: &'static str,
    },
    #[error("its CPU reservation is above its CPU limit; raise the limit or lower the reservation")]
    CpuReservationAboveLimit,
    #[error(
        "its memory reservation is above its memory limit; raise the limit or lower the reservation"
    )]
    MemoryReservationAboveLimit,
    #[error("its limit of processes is below 0; use 0 for unlimited")]
    NegativeProcessLimit,
    #[error("{kind} `{name}` does not exist; create it with `minictl {kind} create {name}`")]
    NoSuchFile { kind: FileKind, name: String },
    #[error("two {kind}s have the target `{target}`; give one of them another")]
    SameTarget { kind: FileKind, target: String },
    #[error("{kind} `{name}` has a mode above 7777; use one such as 0440")]
    InvalidFileMode { kind: FileKind, name: String },
    #[error("spread preference: {error}")]
    InvalidPreference { error: SyntaxError },
    #[error(
        "max replicas per node is only for replicated services; remove it, because a global service has one task per node"
    )]
    MaxReplicasOfGlobal,
    #[error("rebalancing is only for replicated services; remove it")]
    RebalanceNeedsReplicas,
    #[error("a network needs a name")]
    UnnamedNetwork,
    #[error("network `{name}` can't be combined with other networks")]
    ExclusiveNetwork { name: String },
    #[error(
        "network `{name}` does not exist; create it with `minictl network create` or name another one"
    )]
    NoSuchNetwork { name: String },
    #[error("network `{name}` is listed twice")]
    NetworkTwice { name: String },
    #[error("address `{address}` on network `{network}` is not an IPv4 address")]
    InvalidAddress { address: String, network: String },
    #[error(
        "the service has the address {address} on network `{network}`, but is not attached to it"
    )]
    AddressWithoutNetwork { address: String, network: String },
    #[error(
        "address {address} on network `{network}` needs endpoint mode vip, because dnsrr has no virtual address"
    )]
    AddressWithoutVip { address: String, network: String },
    #[error("{port} is not a valid container port; use one from 1 to 65535")]
    InvalidTargetPort { port: u32 },
    #[error("port {port}: {why}")]
    InvalidHostIp { port: u32, why: HostIpError },
    #[error("published port {port} is not valid; use one from 1 to 65535, or 0 for any free port")]
    InvalidPublishedPort { port: u32 },
    #[error("port {port} is published twice; choose another one")]
    PublishedTwice { port: String },
    #[error(
        "mini.cloud-metadata is a label of containers; move it from `deploy.labels` to `labels`, or use --container-label"
    )]
    CloudMetadataOfService,
    #[error(transparent)]
    OwnPort(#[from] spec::own_ports::OwnPort),
    #[error("port {port}/{protocol} of the container is published twice in the same way")]
    TargetPublishedTwice { port: u32, protocol: String },
    #[error("port {port} has mode http, which always uses tcp; remove its protocol")]
    HttpWithoutTcp { port: String },
    #[error(
        "port {port} can't be published on every node with endpoint mode dnsrr: use mode=host or endpoint mode vip"
    )]
    PublishedWithoutVip { port: String },
    #[error("{conflict}; change one of the two")]
    SiteConflict { conflict: String },
    #[error("max failure ratio of its {what} is {ratio}; it must be from 0 to 1")]
    InvalidFailureRatio { what: String, ratio: f64 },
    #[error("a failed rollback can't be rolled back; use pause or continue as its failure action")]
    RollbackOfRollback,
    #[error("a job can't have canaries, because an update starts it again; remove the canary")]
    CanaryOfJob,
    #[error("its canary has 0 replicas; use at least 1")]
    EmptyCanary,
    #[error("a dependency needs the name of a service")]
    UnnamedDependency,
    #[error("dependency cycle detected: {name} -> {name}; remove it from its own dependencies")]
    DependsOnItself { name: String },
    #[error("it depends on `{name}` twice")]
    DependencyTwice { name: String },
    #[error("min healthy is {least}, but the service has {most} replicas; use at most {most}")]
    MinHealthyTooHigh { least: u64, most: u64 },
    #[error("autoscaling is only for replicated services; remove it")]
    AutoscaleNeedsReplicas,
    #[error("the autoscaling maximum must be from 1 to {MAX_REPLICAS}, but is {max}")]
    InvalidAutoscaleMaximum { max: u64 },
    #[error("the autoscaling minimum {min} is above the maximum {max}")]
    AutoscaleMinimumTooHigh { min: u64, max: u64 },
    #[error("the autoscaling target for {what} must be above 0, but is {target}")]
    InvalidAutoscaleTarget { what: &'static str, target: f64 },
    #[error("autoscaling needs a target: cpu, memory or requests per second")]
    NoAutoscaleTarget,
    #[error("autoscaling by memory needs a memory reservation or limit")]
    AutoscaleWithoutMemory,
    #[error("a schedule is only for jobs; use mode replicated-job or global-job, or remove it")]
    ScheduleNeedsJob,
    #[error("schedule `{schedule}`: {error}")]
    InvalidSchedule {
        schedule: String,
        error: ScheduleError,
    },
    #[error("one of its hooks has no command")]
    EmptyHook,
    #[error("it can have only one replica, because it has {0}")]
    OnlyOneReplica(&'static str),
    #[error("it shares a namespace or the volumes of `{0}`, so it must depend on that service")]
    OwnerIsNoDependency(String),
    #[error("it shares the network of `{0}`, so it can't have other networks, or publish ports")]
    SharedNetwork(String),
    #[error(
        "its IPv6 address on network `{0}` follows from its IPv4 address; remove `ipv6_address`, and use the service's name"
    )]
    ChosenIpv6Address(String),
    #[error("{0}")]
    UnservableSite(String),
    #[error(transparent)]
    Allocation(#[from] AllocationError),
    #[error(transparent)]
    Constraint(#[from] ConstraintError),
    #[error(transparent)]
    Container(#[from] model::ContainerError),
    #[error(transparent)]
    Data(#[from] DataError),
    #[error(transparent)]
    File(#[from] model::FileError),
    #[error(transparent)]
    Http(#[from] model::http::RulesError),
    #[error(transparent)]
    Policy(#[from] PolicyError),
    #[error(transparent)]
    Value(#[from] spec::ParseError),
}
