//! `minictl compose port`.

use std::net::{Ipv4Addr, SocketAddr};

use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::{Outcome, print};

/// Print the address of the host on which a port of a service is published
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose port web 80")]
pub(crate) struct Args {
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    index: Option<u64>,
    /// Set the protocol
    #[arg(long, default_value = "tcp", value_parser = ["tcp", "udp"])]
    protocol: String,
    /// Service
    service: String,
    /// Port in the container
    port: u16,
}

pub(super) fn port(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (_, container) = project.running(&args.service, args.index, context)?;
    let mut ports = container
        .endpoints
        .iter()
        .flat_map(|endpoint| &endpoint.ports);
    let found = ports.find(|port| {
        port.container_port == args.port && port.protocol.to_string() == args.protocol
    });
    let Some(found) = found else {
        let name = container.name();
        let port = args.port;
        let protocol = &args.protocol;
        return Err(format!("container {name} does not publish port {port}/{protocol}").into());
    };
    let address = found.host_ip.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
    print(&format!("{}\n", SocketAddr::new(address, found.host_port)))?;
    Ok(0)
}
