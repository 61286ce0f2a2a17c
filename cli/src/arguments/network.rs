//! The arguments of `minictl network`.

use clap::Subcommand;
use spec::network_driver::Driver;

use crate::arguments::reach::Reach;

/// Manage networks
#[derive(Debug, Subcommand)]
pub(crate) enum NetworkCommand {
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    Create(CreateArgs),
    Connect(ConnectArgs),
    Disconnect(DisconnectArgs),
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    Inspect(InspectArgs),
    Prune(PruneArgs),
}

/// Connect a container to a network, at once if it runs
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network connect --alias db backend postgres")]
pub(crate) struct ConnectArgs {
    /// Add another name for the container on the network
    #[arg(long = "alias", value_name = "NAME")]
    pub(crate) aliases: Vec<String>,
    /// Set the IPv4 address on the network
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) ip: Option<String>,
    /// Set the IPv6 address
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) ip6: Option<String>,
    /// Add a link-local address, such as 169.254.0.5
    #[arg(long = "link-local-ip", value_name = "ADDRESS")]
    pub(crate) link_local_ips: Vec<String>,
    /// Reach another container by a name: CONTAINER[:ALIAS]
    #[arg(long = "link", value_name = "LINK")]
    pub(crate) links: Vec<String>,
    /// Set an option of the interface: com.docker.network.endpoint.ifname=NAME or .sysctls=LIST
    #[arg(long = "driver-opt", value_name = "OPTION")]
    pub(crate) options: Vec<String>,
    /// Name or ID of the network
    pub(crate) network: String,
    /// Name or ID of the container
    pub(crate) container: String,
}

/// Create a network
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl network create --subnet 10.20.0.0/24 backend
  minictl network create -d macvlan -o parent=eth0 --subnet 192.168.1.0/24 --ip-range 192.168.1.192/27 lan
  minictl network create -d overlay shared
  minictl network create -d overlay --ipv6 shop

Services on different nodes communicate over a network of the cluster (--driver overlay, --scope swarm or --attachable).")]
pub(crate) struct CreateArgs {
    /// Set the driver: bridge (the default), macvlan or ipvlan on this host, or overlay in the
    /// cluster
    #[arg(short, long, value_name = "DRIVER")]
    pub(crate) driver: Option<Driver>,
    /// Set the scope: local (this host) or swarm (the cluster)
    #[arg(long, value_name = "SCOPE", value_parser = ["local", "swarm"])]
    pub(crate) scope: Option<String>,
    /// Let standalone containers join the cluster's network
    #[arg(long)]
    pub(crate) attachable: bool,
    /// Enable IPv6 beside IPv4
    #[arg(long)]
    pub(crate) ipv6: bool,
    /// Add a subnet, such as 10.20.0.0/24 or fd00:1:2:3::/64 (default: the next free one)
    #[arg(long = "subnet", value_name = "CIDR")]
    pub(crate) subnets: Vec<String>,
    /// Set the gateway of a subnet (default: its first address)
    #[arg(long = "gateway", value_name = "ADDRESS")]
    pub(crate) gateways: Vec<String>,
    /// Take automatic addresses only from this part of a subnet
    #[arg(long = "ip-range", value_name = "CIDR")]
    pub(crate) ip_ranges: Vec<String>,
    /// Keep an address from being given to containers: NAME=ADDRESS
    #[arg(long = "aux-address", value_name = "ADDRESS", value_parser = spec::fields::pair)]
    pub(crate) aux_addresses: Vec<(String, String)>,
    /// Block traffic between the network and the outside
    #[arg(long)]
    pub(crate) internal: bool,
    /// Add a label: KEY=VALUE
    #[arg(long = "label", value_name = "LABEL")]
    pub(crate) labels: Vec<String>,
    /// Set a driver option: KEY=VALUE, or 'encrypted' for a network of the cluster
    #[arg(short, long = "opt", value_name = "OPTION")]
    pub(crate) options: Vec<String>,
    /// Name of the network
    pub(crate) name: String,
}

/// Disconnect a container from a network, at once if it runs
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network disconnect backend postgres")]
pub(crate) struct DisconnectArgs {
    /// Ignore a container that is not connected
    #[arg(short, long)]
    pub(crate) force: bool,
    /// Name or ID of the network
    pub(crate) network: String,
    /// Name or ID of the container
    pub(crate) container: String,
}

/// Show details of networks
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network inspect backend")]
pub(crate) struct InspectArgs {
    /// Format the output: json, or a template such as '{{.Name}}'
    #[arg(short, long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Names or IDs
    #[arg(required = true, value_name = "NETWORK")]
    pub(crate) networks: Vec<String>,
}

/// List networks
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network ls --format '{{.Name}}'")]
pub(crate) struct LsArgs {
    /// Print only IDs
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Don't truncate IDs
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Show only networks that match: name, id, label, driver, scope, type=builtin|custom or
    /// dangling=true|false
    #[arg(short, long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
}

/// Remove unused networks
#[derive(Debug, clap::Args)]
#[command(
    after_help = "On a manager, this also removes unused networks of the cluster, except attachable ones.\n\nExample: minictl network prune -f"
)]
pub(crate) struct PruneArgs {
    /// Remove only networks that match: until=TIME|AGE (created before), label=KEY[=VALUE] or
    /// label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) force: bool,
}

/// Remove networks
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network rm backend")]
pub(crate) struct RmArgs {
    /// Ignore missing networks
    #[arg(short, long)]
    pub(crate) force: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "NETWORK")]
    pub(crate) networks: Vec<String>,
}

impl NetworkCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Ls(LsArgs {
                quiet: _,
                no_trunc: _,
                format: _,
                filters: _,
            }) => Reach::host_or_cluster(),
            Self::Create(CreateArgs {
                driver: _,
                scope: _,
                attachable: _,
                ipv6: _,
                subnets: _,
                gateways: _,
                ip_ranges: _,
                aux_addresses: _,
                internal: _,
                labels: _,
                options: _,
                name: _,
            }) => Reach::host_or_cluster(),
            Self::Connect(ConnectArgs {
                aliases: _,
                ip: _,
                ip6: _,
                link_local_ips: _,
                links: _,
                options: _,
                network: _,
                container: _,
            }) => Reach::host(),
            Self::Disconnect(DisconnectArgs {
                force: _,
                network: _,
                container: _,
            }) => Reach::host(),
            Self::Rm(RmArgs {
                force: _,
                networks: _,
            }) => Reach::host_or_cluster(),
            Self::Inspect(InspectArgs {
                format: _,
                networks: _,
            }) => Reach::host_or_cluster(),
            Self::Prune(PruneArgs {
                filters: _,
                force: _,
            }) => Reach::host(),
        }
    }
}
