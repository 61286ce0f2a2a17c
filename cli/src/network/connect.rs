//! `minictl network connect`: one more network for a container that exists.

use engine::predefined;
use spec::network::NetworkEndpoint;

use crate::container::request::{address, all};
use crate::context::Context;
use crate::failure::{Failure, Outcome, print_error};
use crate::output::pairs;

/// Connect a container to a network, at once if it runs
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network connect --alias db backend postgres")]
pub(crate) struct Args {
    /// Add another name for the container on the network
    #[arg(long = "alias", value_name = "NAME")]
    aliases: Vec<String>,
    /// Set the IPv4 address on the network
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
    /// Set the IPv6 address
    #[arg(long, value_name = "ADDRESS")]
    ip6: Option<String>,
    /// Add a link-local address, such as 169.254.0.5
    #[arg(long = "link-local-ip", value_name = "ADDRESS")]
    link_local_ips: Vec<String>,
    /// Reach another container by a name: CONTAINER[:ALIAS]
    #[arg(long = "link", value_name = "LINK")]
    links: Vec<String>,
    /// Set an option of the interface: com.docker.network.endpoint.ifname=NAME or .sysctls=LIST
    #[arg(long = "driver-opt", value_name = "OPTION")]
    options: Vec<String>,
    /// Name or ID of the network
    network: String,
    /// Name or ID of the container
    container: String,
}

pub(crate) fn connect(args: Args, context: &Context) -> Outcome {
    if predefined::find(&args.network).is_some() {
        return Err(Failure::new(format!(
            "an existing container can't be connected to {}; create it with `minictl run --network {0}`",
            args.network
        )));
    }
    let endpoint = NetworkEndpoint {
        network: args.network,
        aliases: args.aliases,
        ip: args.ip.map(|text| address(&text)).transpose()?,
        mac: None,
        ip6: args.ip6.as_deref().map(address).transpose()?,
        link_local_ips: args
            .link_local_ips
            .iter()
            .map(|text| address(text))
            .collect::<Result<_, _>>()?,
        links: all(&args.links)?,
        options: pairs(&args.options),
    };
    let warnings = context.engine()?.connect(&args.container, endpoint)?;
    warnings.iter().for_each(|warning| print_error(warning));
    Ok(0)
}
