//! The arguments of `port-forward`, `debug` and `maintenance`, which act on the application in the
//! working directory.

use std::net::IpAddr;

use clap::builder::NonEmptyStringValueParser;
use remote::Hangup;

use super::reach::Reach;

/// The option that names another application.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct ApplicationArgs {
    /// Use the services of this application (default: that of the compose file in this directory)
    #[arg(short, long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) project_name: Option<String>,
}

/// The options that choose one running container or task.
#[derive(Debug, clap::Args)]
pub(crate) struct ReplicaArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Use the replica with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    pub(crate) index: Option<u64>,
    /// A service, such as web or shop/web, or a container
    #[arg(value_name = "SERVICE")]
    pub(crate) name: String,
}

/// Forward a local port to a service, until you press Ctrl-C
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl port-forward db 5432
  minictl -H root@prod port-forward db 15432:5432

The port needn't be published. Each connection goes to a replica that runs at that moment, on any node.")]
pub(crate) struct PortForwardArgs {
    #[command(flatten)]
    pub(crate) replica: ReplicaArgs,
    /// The TCP port of the service, after the local port if that differs; 0 picks a free one
    #[arg(value_name = "[LOCAL_PORT:]PORT", value_parser = ports)]
    pub(crate) ports: Ports,
    /// Listen on this address
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub(crate) address: IpAddr,
    /// Do one step for the command that listens
    #[arg(long, hide = true)]
    pub(crate) internal_step: Option<ForwardStep>,
}

/// The two ends of a forwarded port.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ports {
    pub(crate) local: u16,
    pub(crate) target: u16,
}

/// The parts of `port-forward` that run on the host that was named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ForwardStep {
    /// Only find a replica
    Check,
    /// Connect standard input and output to its port
    Connect,
}

fn ports(text: &str) -> Result<Ports, String> {
    let (local, target) = text.split_once(':').unwrap_or((text, text));
    match (local.parse(), target.parse()) {
        (Ok(local), Ok(target @ 1..)) => Ok(Ports { local, target }),
        _ => Err("use a port such as 5432, or two such as 15432:5432".to_owned()),
    }
}

/// Open a shell with tools beside a replica of a service
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl debug web
  minictl debug --image nicolaka/netshoot web tcpdump port 80

The shell runs in a temporary container that shares the processes and the network of the replica. The files of the replica are in /proc/1/root.")]
pub(crate) struct DebugArgs {
    #[command(flatten)]
    pub(crate) replica: ReplicaArgs,
    /// Take the tools from this image
    #[arg(long, default_value = "busybox")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) image: String,
    /// The command and its arguments (default: that of the image)
    #[arg(trailing_var_arg = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

/// Show visitors a maintenance page, or serve them again
#[derive(Debug, clap::Subcommand)]
pub(crate) enum MaintenanceCommand {
    /// Answer all requests with a page and status 503; deployments don't end this
    #[command(after_help = "Example: minictl maintenance on --page 'Back at noon'")]
    On {
        #[command(flatten)]
        sites: SitesArgs,
        /// Answer with this text or HTML
        #[arg(long, value_name = "HTML", default_value = model::Maintenance::DEFAULT_PAGE)]
        page: String,
    },
    /// Pass requests on to the services again
    #[command(after_help = "Example: minictl maintenance off")]
    Off {
        #[command(flatten)]
        sites: SitesArgs,
    },
}

/// The options that choose the sites of an application.
#[derive(Debug, clap::Args)]
pub(crate) struct SitesArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Services (default: all that have a site)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Declares where `debug` and the steps of `port-forward` run. A hangup ends them in order, so that
/// no temporary container stays.
pub(crate) fn reach_of_session() -> Reach {
    Reach::host_or_cluster()
        .naming_services()
        .on_hangup(Hangup::Undo)
}
