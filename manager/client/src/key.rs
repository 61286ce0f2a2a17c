//! Connects to the managers with the deploy key in `MINI_KEY`.

use identity::{DeployCredential, client_config, server_name};
use tonic::transport::Channel;

use crate::error::Error;

const VARIABLE: &str = "MINI_KEY";

/// An empty value counts too: a CI job whose secret is missing must not act on its own host.
pub(crate) fn is_set() -> bool {
    std::env::var_os(VARIABLE).is_some()
}

/// The managers that the key names, in the notation of `-H`.
pub(crate) fn host() -> Result<String, Error> {
    Ok(format!("tcp://{}", read()?.managers.join(",")))
}

/// A channel to the first of these managers that answers and belongs to the key's cluster.
pub(crate) fn channel(addresses: &str) -> Result<Channel, Error> {
    let config = client_config(&read()?.credential).map_err(|error| Error::of(&error))?;
    let with_port = |address: &str| {
        if address.contains(':') || api::connect::is_local(address) {
            address.to_owned()
        } else {
            format!("{address}:{}", api::CLUSTER_PORT)
        }
    };
    let addresses = addresses
        .split(',')
        .map(with_port)
        .collect::<Vec<_>>()
        .join(",");
    Ok(api::connect::tls(
        &addresses,
        move || config.clone(),
        server_name(),
    ))
}

fn read() -> Result<DeployCredential, Error> {
    let text = std::env::var_os(VARIABLE).unwrap_or_default();
    DeployCredential::decode(&text.to_string_lossy())
        .map_err(|error| Error::setting(format!("{VARIABLE}: {error}")))
}
