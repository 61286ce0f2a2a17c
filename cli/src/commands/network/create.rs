//! `minictl network create`: a network of this host, or of the cluster.

use api::v1::CreateNetworkRequest;
use engine::{Driver, NetworkSpec, predefined};
use spec::subnet::SubnetKeys;

use crate::arguments::network::CreateArgs;
use crate::failure::{Failure, Outcome, print_id};
use crate::invocation::Invocation;
use crate::output::pairs;

/// Creates the network and prints its id.
pub(crate) fn create(args: CreateArgs, invocation: &Invocation) -> Outcome {
    if predefined::find(&args.name).is_some() {
        return Err(Failure::new(format!(
            "{} is a predefined network; choose another name",
            args.name
        )));
    }
    if args.is_of_cluster()? {
        of_cluster(args, invocation)
    } else {
        of_host(args, invocation)
    }
}

impl CreateArgs {
    fn is_of_cluster(&self) -> Result<bool, Failure> {
        let driver = self.driver;
        let scope = self.scope.as_deref();
        let cluster = driver == Some(Driver::Overlay) || scope == Some("swarm") || self.attachable;
        let host = driver.is_some_and(|driver| driver != Driver::Overlay) || scope == Some("local");
        match (cluster, host) {
            (true, true) => Err(Failure::new(
                "a network belongs to this host (--driver bridge, --scope local) or to the cluster (--driver overlay, --scope \
                 swarm, --attachable), not both",
            )),
            _ => Ok(cluster),
        }
    }
}

fn of_host(args: CreateArgs, invocation: &Invocation) -> Outcome {
    let keys = SubnetKeys {
        subnets: args.subnets,
        gateways: args.gateways,
        ip_ranges: args.ip_ranges,
        aux_addresses: args.aux_addresses,
    };
    let spec = NetworkSpec {
        name: args.name,
        driver: args.driver.unwrap_or_default(),
        subnets: keys.check().map_err(|why| Failure::of(&why))?,
        ipv6: args.ipv6,
        internal: args.internal,
        labels: pairs(&args.labels),
        options: pairs(&args.options),
    };
    let network = invocation.engine()?.networks().create(&spec)?;
    print_id(
        &network.id,
        &format!("network {} was created", network.name),
    )?;
    Ok(0)
}

fn of_cluster(args: CreateArgs, invocation: &Invocation) -> Outcome {
    if !(args.gateways.is_empty() && args.ip_ranges.is_empty() && args.aux_addresses.is_empty()) {
        return Err(Failure::new(
            "--gateway, --ip-range and --aux-address can't be used for a network of the cluster: the managers choose its addresses",
        ));
    }
    // Containers without root can't join a network of the cluster.
    let is_needed_here =
        args.attachable && invocation.is_local() && sys::user_namespace::ordinary_user().is_none();
    let request = CreateNetworkRequest {
        spec: Some(spec_of_cluster(args)),
    };
    let reply = invocation.client()?.create_network(request)?;
    let id = reply.network.unwrap_or_default().id;
    if is_needed_here
        && let Some(warning) = invocation.engine()?.networks().wait_for_overlay(&id)?
    {
        console::warn(&warning);
    }
    print_id(&id, &format!("network {id} was created"))?;
    Ok(0)
}

fn spec_of_cluster(args: CreateArgs) -> model::NetworkSpec {
    let mut options = pairs(&args.options);
    let encrypted = options.remove("encrypted");
    model::NetworkSpec {
        name: args.name,
        labels: pairs(&args.labels),
        internal: args.internal,
        attachable: args.attachable,
        ipv6: args.ipv6,
        subnets: args.subnets,
        encrypted: encrypted.is_some_and(|value| value != "false"),
        options,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    #[command(no_binary_name = true)]
    struct Line {
        #[command(flatten)]
        args: CreateArgs,
    }

    fn read(line: &str) -> CreateArgs {
        Line::try_parse_from(line.split(' ')).unwrap().args
    }

    #[test]
    fn the_flags_say_whose_network_it_is() {
        fn check(line: &str, expected: Option<bool>) {
            assert_eq!(read(line).is_of_cluster().ok(), expected, "{line}");
        }
        check("n", Some(false));
        check("-d bridge n", Some(false));
        check("-d overlay n", Some(true));
        check("--scope swarm n", Some(true));
        check("--attachable n", Some(true));
        check("-d bridge --attachable n", None);
        check("-d overlay --scope local n", None);
        check("--ipv6 n", Some(false));
    }

    #[test]
    fn encryption_is_an_option_of_the_driver() {
        let spec = spec_of_cluster(read(
            "-d overlay --opt encrypted -o mtu=1400 --subnet 10.9.0.0/16 n",
        ));
        assert!(spec.encrypted);
        assert_eq!(spec.options.get("mtu").map(String::as_str), Some("1400"));
        assert_eq!(
            (spec.options.len(), spec.subnets.as_slice()),
            (1, &["10.9.0.0/16".to_owned()][..])
        );
    }
}
