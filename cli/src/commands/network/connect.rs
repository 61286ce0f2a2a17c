//! `minictl network connect`: one more network for a container that exists.

use console::print_error;
use engine::predefined;
use spec::network::NetworkEndpoint;

use crate::arguments::network::ConnectArgs;
use crate::commands::container::request::{address, all};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::output::pairs;

pub(crate) fn connect(args: ConnectArgs, invocation: &Invocation) -> Outcome {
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
    let warnings = invocation
        .engine()?
        .containers()
        .connect(&args.container, endpoint)?;
    for warning in &warnings {
        print_error(warning);
    }
    Ok(0)
}
