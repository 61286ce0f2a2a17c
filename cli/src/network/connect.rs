//! `minictl network connect`: one more network for a container that exists.

use engine::predefined;
use spec::network::NetworkEndpoint;

use crate::container::request::address;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print_error};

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
    };
    let warnings = context.engine()?.connect(&args.container, endpoint)?;
    warnings.iter().for_each(|warning| print_error(warning));
    Ok(0)
}
