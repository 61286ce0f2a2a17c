//! `minictl network create`: a network of this host, or of the cluster.

use api::v1::CreateNetworkRequest;
use engine::{Driver, NetworkSpec, predefined};
use spec::subnet::SubnetKeys;

use crate::context::Context;
use crate::failure::{Failure, Outcome, print_id};
use crate::output::pairs;
use crate::remote::Client;

/// Create a network
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl network create --subnet 10.20.0.0/24 backend
  minictl network create -d macvlan -o parent=eth0 --subnet 192.168.1.0/24 --ip-range 192.168.1.192/27 lan
  minictl network create -d overlay shared
  minictl network create -d overlay --ipv6 shop

Services on different nodes communicate over a network of the cluster (--driver overlay, --scope swarm or --attachable).")]
pub(crate) struct Args {
    /// Set the driver: bridge (the default), macvlan or ipvlan on this host, or overlay in the
    /// cluster
    #[arg(short, long, value_name = "DRIVER")]
    driver: Option<Driver>,
    /// Set the scope: local (this host) or swarm (the cluster)
    #[arg(long, value_name = "SCOPE", value_parser = ["local", "swarm"])]
    scope: Option<String>,
    /// Let standalone containers join the cluster's network
    #[arg(long)]
    attachable: bool,
    /// Enable IPv6 beside IPv4
    #[arg(long)]
    ipv6: bool,
    /// Add a subnet, such as 10.20.0.0/24 or fd00:1:2:3::/64 (default: the next free one)
    #[arg(long = "subnet", value_name = "CIDR")]
    subnets: Vec<String>,
    /// Set the gateway of a subnet (default: its first address)
    #[arg(long = "gateway", value_name = "ADDRESS")]
    gateways: Vec<String>,
    /// Take automatic addresses only from this part of a subnet
    #[arg(long = "ip-range", value_name = "CIDR")]
    ip_ranges: Vec<String>,
    /// Keep an address from being given to containers: NAME=ADDRESS
    #[arg(long = "aux-address", value_name = "ADDRESS", value_parser = spec::fields::pair)]
    aux_addresses: Vec<(String, String)>,
    /// Block traffic between the network and the outside
    #[arg(long)]
    internal: bool,
    /// Add a label: KEY=VALUE
    #[arg(long = "label", value_name = "LABEL")]
    labels: Vec<String>,
    /// Set a driver option: KEY=VALUE, or 'encrypted' for a network of the cluster
    #[arg(short, long = "opt", value_name = "OPTION")]
    options: Vec<String>,
    /// Name of the network
    name: String,
}

/// Creates the network and prints its id.
pub(crate) fn create(args: Args, context: &Context) -> Outcome {
    if predefined::find(&args.name).is_some() {
        return Err(Failure::new(format!(
            "{} is a predefined network; choose another name",
            args.name
        )));
    }
    if args.is_of_cluster()? {
        of_cluster(args, context)
    } else {
        of_host(args, context)
    }
}

impl Args {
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

fn of_host(args: Args, context: &Context) -> Outcome {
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
    let network = context.engine()?.create_network(&spec)?;
    print_id(
        &network.id,
        &format!("network {} was created", network.name),
    )?;
    Ok(0)
}

fn of_cluster(args: Args, context: &Context) -> Outcome {
    if !(args.gateways.is_empty() && args.ip_ranges.is_empty() && args.aux_addresses.is_empty()) {
        return Err(Failure::new(
            "--gateway, --ip-range and --aux-address can't be used for a network of the cluster: the managers choose its addresses",
        ));
    }
    let request = CreateNetworkRequest {
        spec: Some(spec_of_cluster(args)),
    };
    let reply = Client::of(context)?.call(request, |channel, request| async move {
        api::control(channel).create_network(request).await
    })?;
    let id = reply.network.unwrap_or_default().id;
    print_id(&id, &format!("network {id} was created"))?;
    Ok(0)
}

fn spec_of_cluster(args: Args) -> model::NetworkSpec {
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
        args: Args,
    }

    fn read(line: &str) -> Args {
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
