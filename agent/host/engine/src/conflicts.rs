//! Errors that name the container that is in the way. The network and the image store know only its
//! id; people read its name.

use std::net::SocketAddr;

use crate::base::Base;
use crate::error::Error;
use crate::record::{records, short};

/// An error of the network, with the names of containers.
pub(crate) fn of_network(base: &Base, error: network::Error) -> Error {
    let name = |id: &str| container_name(base, id);
    match error {
        network::Error::PortTaken {
            address,
            port,
            protocol,
            holder: Some(network::Holder::Endpoint(id)),
        } => Error::State {
            operation: "publish",
            object: format!("port {}/{protocol}", SocketAddr::new(address, port)),
            why: format!(
                "it is already in use by container {}; stop that container, or choose another port",
                name(&id)
            ),
        },
        network::Error::InUse { network, endpoints } => Error::State {
            operation: "remove",
            object: format!("network {network}"),
            why: format!(
                "it is in use by {}; stop or remove the container first",
                endpoints
                    .iter()
                    .map(|id| name(id))
                    .collect::<Vec<_>>()
                    .join(", ")
            ),
        },
        network::Error::AddressTaken {
            network,
            address,
            owner,
        } => Error::State {
            operation: "join",
            object: format!("network {network}"),
            why: format!(
                "address {address} is in use by container {}; choose another one",
                name(&owner)
            ),
        },
        other => other.into(),
    }
}

/// An error of the image store, with the name of the container.
pub(crate) fn of_image(base: &Base, error: images::StoreError) -> Error {
    match error {
        images::StoreError::InUse { image, container } => Error::State {
            operation: "remove",
            object: format!("image {image}"),
            why: format!(
                "it is in use by container {}; remove the container first",
                container_name(base, &container)
            ),
        },
        other => other.into(),
    }
}

/// The name of a container, or its short id if its record can't be read.
fn container_name(base: &Base, id: &str) -> String {
    match records::read(&base.layout, id) {
        Ok(Some(record)) => record.name,
        _ => short(id).to_owned(),
    }
}
