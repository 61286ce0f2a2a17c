//! The settings of a container that Docker Compose has, and Swarm lacks.

use std::collections::BTreeMap;

use spec::ParseError;
use spec::mode::{CgroupMode, UsernsMode, UtsMode};
use spec::network::{ContainerLink, MacAddress};
use spec::port::ExposedPort;
use spec::resources::Resources;

use super::config::{each, some};

/// Further settings of a container, in the notations of `minictl run`. Fields that are empty use
/// the default.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ContainerOptions {
    /// The permissions that its processes take away from new files, from 0 to 0o777.
    #[prost(uint32, optional, tag = "1")]
    pub umask: Option<u32>,
    /// The UTS namespace: `host` shares that of the node.
    #[prost(string, tag = "2")]
    pub uts: String,
    /// The cgroup namespace: `host` or `private`.
    #[prost(string, tag = "3")]
    pub cgroup: String,
    /// The user namespace: `host` or `auto`.
    #[prost(string, tag = "4")]
    pub userns: String,
    /// The name of an OCI runtime that is installed on the node.
    #[prost(string, tag = "5")]
    pub runtime: String,
    /// Annotations for the runtime.
    #[prost(btree_map = "string, string", tag = "6")]
    pub annotations: BTreeMap<String, String>,
    /// Rules of the device cgroup, such as `c 42:* rmw`.
    #[prost(string, repeated, tag = "7")]
    pub device_cgroup_rules: Vec<String>,
    /// Its MAC address on its first network.
    #[prost(string, tag = "8")]
    pub mac_address: String,
    /// Exposed ports beside those of the image, such as `80` or `53/udp`.
    #[prost(string, repeated, tag = "9")]
    pub expose: Vec<String>,
    /// Names for containers of the node, as `CONTAINER[:ALIAS]`.
    #[prost(string, repeated, tag = "10")]
    pub external_links: Vec<String>,
    /// The processors that it may run on, such as `0-3,7`.
    #[prost(string, tag = "11")]
    pub cpuset: String,
    /// The period of `cpu_rt_runtime`, in microseconds.
    #[prost(uint64, optional, tag = "12")]
    pub cpu_rt_period: Option<u64>,
    /// The processor time for real-time processes in each period, in microseconds.
    #[prost(uint64, optional, tag = "13")]
    pub cpu_rt_runtime: Option<u64>,
    /// Its tendency to swap, from 0 to 100.
    #[prost(uint64, optional, tag = "14")]
    pub memory_swappiness: Option<u64>,
    /// Whether its processes wait at the memory limit, instead of being killed.
    #[prost(bool, tag = "15")]
    pub oom_kill_disable: bool,
    /// Its share of the disks.
    #[prost(message, required, tag = "16")]
    pub block_io: BlockIo,
}

/// The limits of a container's disk access. Each entry of a list is `/dev/NAME:NUMBER`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct BlockIo {
    /// Its weight on all devices, from 10 to 1000.
    #[prost(uint32, optional, tag = "1")]
    pub weight: Option<u32>,
    /// Its weights on single devices.
    #[prost(string, repeated, tag = "2")]
    pub weight_device: Vec<String>,
    /// The bytes that it may read per second.
    #[prost(string, repeated, tag = "3")]
    pub read_bps: Vec<String>,
    /// The bytes that it may write per second.
    #[prost(string, repeated, tag = "4")]
    pub write_bps: Vec<String>,
    /// The read operations per second.
    #[prost(string, repeated, tag = "5")]
    pub read_iops: Vec<String>,
    /// The write operations per second.
    #[prost(string, repeated, tag = "6")]
    pub write_iops: Vec<String>,
}

/// The [`ContainerOptions`] that [`spec::ContainerConfig`] has no place for, with their types.
#[derive(Clone, Debug, PartialEq)]
pub struct ParsedOptions {
    /// The UTS namespace.
    pub uts: UtsMode,
    /// The cgroup namespace.
    pub cgroup: CgroupMode,
    /// The user namespace.
    pub userns: UsernsMode,
    /// The name of the OCI runtime; `None` for the default one.
    pub runtime: Option<String>,
    /// The MAC address on the first network.
    pub mac_address: Option<MacAddress>,
    /// The exposed ports.
    pub expose: Vec<ExposedPort>,
    /// The names for containers of the node.
    pub external_links: Vec<ContainerLink>,
}

impl ContainerOptions {
    /// Parses the options that are no limits, or says which one is invalid.
    pub fn parse(&self) -> Result<ParsedOptions, ParseError> {
        if self.runtime.contains('/') {
            let why = "it is a path, and only an installed runtime may run as root on the host";
            return Err(ParseError::new("runtime", &self.runtime, why, "runsc"));
        }

        let mac_address = some(&self.mac_address).map(|text| text.parse());
        Ok(ParsedOptions {
            uts: self.uts.parse()?,
            cgroup: self.cgroup.parse()?,
            userns: self.userns.parse()?,
            runtime: some(&self.runtime),
            mac_address: mac_address.transpose()?,
            expose: each(&self.expose)?,
            external_links: each(&self.external_links)?,
        })
    }

    /// Parses the options that are limits. The other limits of the result are not set.
    pub(super) fn limits(&self) -> Result<Resources, ParseError> {
        let block_io = &self.block_io;
        let cpuset = some(&self.cpuset).map(|text| text.parse());

        // A number that is too large for its type stays too large for the check of the limits.
        Ok(Resources {
            cpuset_cpus: cpuset.transpose()?,
            cpu_rt_period: self.cpu_rt_period,
            cpu_rt_runtime: self
                .cpu_rt_runtime
                .map(|time| i64::try_from(time).unwrap_or(i64::MAX)),
            memory_swappiness: self.memory_swappiness,
            oom_kill_disable: self.oom_kill_disable,
            blkio_weight: block_io
                .weight
                .map(|weight| u16::try_from(weight).unwrap_or(u16::MAX)),
            blkio_weight_device: each(&block_io.weight_device)?,
            device_read_bps: each(&block_io.read_bps)?,
            device_write_bps: each(&block_io.write_bps)?,
            device_read_iops: each(&block_io.read_iops)?,
            device_write_iops: each(&block_io.write_iops)?,
            ..Resources::default()
        })
    }
}
