//! The errors of this crate. Each names the operation and the object.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};

use ipnet::{IpNet, Ipv4Net};

use crate::protocol::Protocol;

/// The result of everything in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A refusal or a failure of the network.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A value that a person gave is not acceptable.
    #[error("invalid {what} {value:?}: {reason}")]
    Invalid {
        /// What the value was meant to be, e.g. `network name`.
        what: &'static str,
        /// The value as it was given.
        value: String,
        /// Why it is refused and what is valid.
        reason: String,
    },

    /// A value that a person gave can't be read.
    #[error(transparent)]
    Parse(#[from] spec::ParseError),

    /// Something that an ordinary user can't do, or not on this host. The message says what to do.
    #[error("{0}")]
    Rootless(String),

    /// The networks of this host are managed from another run root.
    #[error(
        "the networks of this host are in use by containers with the run root {0}; use that --run-root, or --network none or host"
    )]
    OtherRunRoot(String),
    /// No network has this name or id.
    #[error("no such network: {0}")]
    NetworkNotFound(String),

    /// An id prefix that fits several networks.
    #[error("network ID {prefix:?} is ambiguous: it matches {}", .names.join(", "))]
    Ambiguous {
        /// The prefix as given.
        prefix: String,
        /// The names of the networks it fits.
        names: Vec<String>,
    },

    /// A network of this name exists.
    #[error("network {0:?} already exists")]
    NameTaken(String),

    /// The subnet asked for overlaps one in use.
    #[error("subnet {subnet} overlaps {other} of {owner}")]
    Overlap {
        /// The subnet asked for.
        subnet: IpNet,
        /// The one it collides with.
        other: IpNet,
        /// Whose it is, e.g. `network "bridge"` or `a route of this host`.
        owner: String,
    },

    /// This host uses the range of a network of the cluster for something else.
    #[error(
        "range {subnet} of the cluster's network {network:?} overlaps {other} of {owner} on this host: create the network again with \
         another --subnet, or remove what overlaps it"
    )]
    RangeInUse {
        /// The network's name.
        network: String,
        /// The range of the network.
        subnet: IpNet,
        /// What it collides with.
        other: IpNet,
        /// The owner of the range that it collides with.
        owner: String,
    },

    /// A network of the cluster that only the cluster's own endpoints may join.
    #[error(
        "network {0:?} accepts only services of the cluster; create it with --attachable to let other containers join"
    )]
    NotAttachable(String),

    /// Every address of this host's slices of a network of the cluster is leased.
    #[error(
        "network {network:?} has no free address left on this host, in {}: waiting for the managers to assign more",
        .slices.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    NoAddressHere {
        /// The network's name.
        network: String,
        /// This host's slices of it.
        slices: Vec<Ipv4Net>,
    },

    /// Every subnet of the pools is taken.
    #[error(
        "no free subnet is left for network {0:?}; remove a network, or set a subnet with --subnet"
    )]
    NoSubnetLeft(String),

    /// The network still has endpoints.
    #[error("network {network:?} is in use by {}", .endpoints.join(", "))]
    InUse {
        /// The network's name.
        network: String,
        /// The ids of its endpoints.
        endpoints: Vec<String>,
    },

    /// The default network, which is always there, was to be removed.
    #[error("network {0:?} is predefined and can't be removed")]
    Predefined(String),

    /// The address asked for is leased.
    #[error("address {address} of network {network:?} is in use by {owner}")]
    AddressTaken {
        /// The network's name.
        network: String,
        /// The address.
        address: IpAddr,
        /// The id of the endpoint that holds it.
        owner: String,
    },

    /// Every address of the network is leased.
    #[error("network {network:?} has no free address left in {subnet}")]
    NoAddressLeft {
        /// The network's name.
        network: String,
        /// The subnet of the network.
        subnet: IpNet,
    },

    /// The endpoint is already connected to that network.
    #[error("endpoint {id} is already connected to network {network:?}")]
    AlreadyConnected {
        /// The endpoint's id.
        id: String,
        /// The network's name.
        network: String,
    },

    /// A port to publish is taken.
    #[error("port {}/{protocol} is already in use{}", SocketAddr::new(*.address, *.port), Held(.holder))]
    PortTaken {
        /// The host address asked for (0.0.0.0 for any).
        address: IpAddr,
        /// The host port asked for.
        port: u16,
        /// The protocol of the port: TCP or UDP.
        protocol: Protocol,
        /// The holder of the port, if that can be found out.
        holder: Option<Holder>,
    },

    /// The host has no such address to publish a port on.
    #[error("publish port {port}/{protocol}: this host has no address {address}")]
    NoSuchHostAddress {
        /// The host address asked for.
        address: IpAddr,
        /// The host port asked for.
        port: u16,
        /// The protocol of the port: TCP or UDP.
        protocol: Protocol,
    },

    /// The resolver of user-made networks did not come up.
    #[error("start the resolver for network {network:?}: {reason}")]
    Resolver {
        /// The network that needed it.
        network: String,
        /// The failure that was seen.
        reason: String,
    },

    /// A state file does not hold what it should.
    #[error("read {path}: not a valid record")]
    Corrupt {
        /// The file.
        path: String,
        /// What the parser says.
        source: serde_json::Error,
    },

    /// The definition of a network can't be read.
    #[error(
        "the definition of network {name:?} is damaged ({why}); remove it with `minictl network rm {name}`, then create it again"
    )]
    DamagedNetwork {
        /// The network's name.
        name: String,
        /// What is wrong with it.
        why: serde_json::Error,
    },

    /// The kernel or the file system refused.
    #[error("{operation} {object}")]
    System {
        /// What was being done, e.g. `create link`.
        operation: &'static str,
        /// The object of the operation.
        object: String,
        /// The cause.
        source: io::Error,
    },
}

/// The holder of a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Holder {
    /// A process of this host.
    Process {
        /// The ID of the process.
        pid: i32,
        /// Its command name, as in /proc/PID/comm.
        command: String,
    },
    /// An endpoint of ours, by id.
    Endpoint(String),
    /// This node, which needs the port for this purpose, now or later.
    Node(&'static str),
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Holder::Process { pid, command } => write!(f, "process {pid} ({command})"),
            Holder::Node(purpose) => write!(f, "this node, for {purpose}"),
            Holder::Endpoint(id) => write!(f, "endpoint {}", id.get(..12).unwrap_or(id)),
        }
    }
}

struct Held<'a>(&'a Option<Holder>);

impl fmt::Display for Held<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(holder) => write!(f, " by {holder}"),
            None => Ok(()),
        }
    }
}

/// The class of an error, which decides exit codes and retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The request is invalid.
    Invalid,
    /// The object does not exist.
    NotFound,
    /// The object exists already.
    AlreadyExists,
    /// The object is in use (network with endpoints, address, port).
    InUse,
    /// A pool is empty (subnets, addresses).
    Exhausted,
    /// Privileges are missing.
    Permission,
    /// The kernel or the disk refused.
    System,
}

impl Error {
    /// The error's class.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Invalid { .. } | Error::Ambiguous { .. } | Error::NoSuchHostAddress { .. } => {
                ErrorKind::Invalid
            }
            Error::Overlap { .. }
            | Error::RangeInUse { .. }
            | Error::NotAttachable(_)
            | Error::Parse(_)
            | Error::Predefined(_) => ErrorKind::Invalid,
            Error::NetworkNotFound(_) => ErrorKind::NotFound,
            Error::NameTaken(_) | Error::AlreadyConnected { .. } => ErrorKind::AlreadyExists,
            Error::InUse { .. } | Error::AddressTaken { .. } | Error::PortTaken { .. } => {
                ErrorKind::InUse
            }
            Error::NoSubnetLeft(_) | Error::NoAddressLeft { .. } | Error::NoAddressHere { .. } => {
                ErrorKind::Exhausted
            }
            Error::System { source, .. } if source.kind() == io::ErrorKind::PermissionDenied => {
                ErrorKind::Permission
            }
            Error::System { .. }
            | Error::Resolver { .. }
            | Error::Rootless(_)
            | Error::OtherRunRoot(_)
            | Error::Corrupt { .. }
            | Error::DamagedNetwork { .. } => ErrorKind::System,
        }
    }

    /// The message with its cause, in one sentence.
    pub fn in_full(&self) -> String {
        match std::error::Error::source(self) {
            Some(cause) => format!("{self}: {cause}"),
            None => self.to_string(),
        }
    }

    pub(crate) fn invalid(what: &'static str, value: impl ToString, why: &str) -> Error {
        Error::Invalid {
            what,
            value: value.to_string(),
            reason: why.to_owned(),
        }
    }

    /// Returns a function for `map_err` that adds the operation and its object to an I/O error.
    pub fn system<E: Into<io::Error>>(
        operation: &'static str,
        object: impl fmt::Display,
    ) -> impl FnOnce(E) -> Error {
        move |source| Error::System {
            operation,
            object: object.to_string(),
            source: source.into(),
        }
    }
}
