//! `minictl compose port`.

use std::net::{Ipv4Addr, SocketAddr};

use crate::arguments::compose::information::PortArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn port(args: &PortArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let (_, container) = project.running(&args.service, args.index, invocation)?;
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
