//! Why a service gets no ports or addresses.

use ipnet::Ipv4Net;

/// The reason why a service can't have the ports or addresses that it asks for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AllocationError {
    #[error(
        "port {port}{protocol} belongs to service `{holder}`: publish another port, or remove that service"
    )]
    PortTaken {
        port: u32,
        protocol: String,
        holder: String,
    },
    #[error("no port from {first} to {last} is free; choose one outside this range")]
    NoFreePort { first: u32, last: u32 },
    #[error("network `{name}` does not exist; create it or remove it from the service")]
    NoSuchNetwork { name: String },
    #[error("network `{name}` can't be used: {error}")]
    UnusableNetwork { name: String, error: String },
    #[error(
        "network `{name}` ({range}) has no address {requested}; choose another one or another subnet"
    )]
    AddressOutside {
        name: String,
        range: Ipv4Net,
        requested: String,
    },
    #[error("address {requested} of network `{name}` is in use; choose another one")]
    AddressTaken { requested: String, name: String },
    #[error("network `{name}` ({range}) has no address left; create it again with a larger subnet")]
    NetworkFull { name: String, range: Ipv4Net },
}
