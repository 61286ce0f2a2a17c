//! `minictl cluster init`.

use std::path::PathBuf;

use api::v1::{InitReply, InitRequest, OpenClusterRequest};
use client::Client;
use console::{print_error, warn};
use model::{Availability, ClusterSpec};
use provision::Server;

use super::messages::{availability, join_command};
use super::settings::Settings;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Create a cluster with this host as its first manager
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster init
  minictl cluster init --advertise-addr 10.0.0.1
  minictl cluster init --autolock
  minictl cluster init --ssh ssh://root@node1 --package mini_0.2.0_amd64.deb

If this host has become a cluster of one node by itself, this opens it for other hosts. Its tasks keep running.")]
pub(crate) struct Args {
    #[command(flatten)]
    addresses: AddressArgs,
    #[command(flatten)]
    settings: Settings,
    /// Recover from the loss of most managers: continue with this one alone, and keep its state
    #[arg(long)]
    force_new_cluster: bool,
    /// Check this server, and make it the first manager instead: USER@HOST[:PORT], as root or with
    /// sudo
    #[arg(long, value_name = "URL", conflicts_with = "force_new_cluster")]
    ssh: Option<Server>,
    /// Install this Debian package of mini (or the right one in this folder) on that server first
    #[arg(long, value_name = "PATH", requires = "ssh")]
    package: Option<PathBuf>,
}

/// Where this host listens, and where it is found.
#[derive(Debug, clap::Args)]
pub(crate) struct AddressArgs {
    /// Advertise this address to other nodes: an address or interface, with an optional port
    /// [default: the host's only address]
    #[arg(
        long,
        value_name = "ADDRESS[:PORT]",
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) advertise_addr: String,
    /// Listen on this address [default: 0.0.0.0:2377]
    #[arg(
        long,
        value_name = "ADDRESS[:PORT]",
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) listen_addr: String,
    /// Set the availability of the node: active, pause or drain
    #[arg(long, value_name = "WORD", default_value = "active", value_parser = availability)]
    pub(crate) availability: Availability,
}

/// Creates the cluster and prints how to join it.
pub(crate) fn init(args: Args, invocation: &Invocation) -> Outcome {
    let mut spec = ClusterSpec::standard();
    args.settings.apply(&mut spec);
    if let Some(server) = &args.ssh {
        let daemon = server.prepare_node(
            &server.facts()?,
            args.package.as_deref(),
            !args.addresses.listen_addr.is_empty(),
        )?;
        let made = create_cluster(&daemon, &args.addresses, spec, false)?;
        print(&format!(
            "Cluster initialized: {server} is now a manager. If it has a firewall, open the managers' port (2377/tcp by default) for the other nodes.\nTo add a node, run:\n\n    minictl -H {server} node add ssh://root@HOST --package FILE\n"
        ))?;
        made.warnings.iter().for_each(|warning| warn(warning));
        if !made.unlock_key.is_empty() {
            print(&unlock_key_message(&made.unlock_key))?;
        }
        crate::commands::node::requests::remember_server(&daemon, &made.node_id, server)?;
        return Ok(0);
    }
    let made = create_cluster(
        &invocation.client()?,
        &args.addresses,
        spec,
        args.force_new_cluster,
    )?;
    print(&init_message(&made))?;
    made.warnings.iter().for_each(|warning| warn(warning));
    if args.force_new_cluster {
        print_error(OLD_TASKS_WARNING);
        warn(OTHER_LOGS_WARNING);
        warn(TAKE_OVER_WARNING);
    }
    Ok(0)
}

/// The warning after a cluster was forced: this manager may have been behind the others.
const OTHER_LOGS_WARNING: &str = "changes that only the other managers have received are missing here; \
     a manager that comes back with such changes keeps them, and `minictl doctor` reports it";

/// The warning after a cluster was forced or restored: other nodes may still run old tasks.
pub(super) const OLD_TASKS_WARNING: &str = "warning: nodes that do not reconnect by themselves keep running their old tasks, next to the tasks that replace them: \
     see `minictl node ls`, and run `minictl cluster leave --force` on the nodes that stay Down";

/// The warning after a cluster was forced or restored: it is another writer of backups.
pub(super) const TAKE_OVER_WARNING: &str = "if the cluster has scheduled backups of its own, those end until you run `minictl cluster backup --take-over`";

/// Creates a cluster on the daemon, or opens the one that it has created for itself.
pub(crate) fn create_cluster(
    client: &Client,
    addresses: &AddressArgs,
    spec: ClusterSpec,
    force: bool,
) -> Result<InitReply, Failure> {
    if !force && client.host()?.is_closed {
        return open_cluster(client, addresses, &spec);
    }

    let request = InitRequest {
        advertise_address: addresses.advertise_addr.clone(),
        listen_address: addresses.listen_addr.clone(),
        force_new_cluster: force,
        spec: Some(spec),
        availability: addresses.availability.into(),
    };
    // Not repeated: a second cluster is not the first.
    Ok(client.init(request)?)
}

/// Opens the cluster of a single server for other hosts.
fn open_cluster(
    client: &Client,
    addresses: &AddressArgs,
    spec: &ClusterSpec,
) -> Result<InitReply, Failure> {
    if *spec != ClusterSpec::standard() || addresses.availability != Availability::Active {
        return Err(Failure::new(
            "this host is a cluster of one node already, and keeps its settings; give only its addresses here, \
             and change the rest with `minictl cluster update` and `minictl node update`",
        ));
    }

    let reply = client.open_cluster(OpenClusterRequest {
        advertise_address: addresses.advertise_addr.clone(),
        listen_address: addresses.listen_addr.clone(),
        peer: String::new(),
    })?;
    reply.opened.ok_or_else(|| {
        Failure::new(
            "another command has opened the cluster meanwhile; `minictl info` shows its address",
        )
    })
}

/// The output after a cluster was created.
pub(super) fn init_message(made: &InitReply) -> String {
    let mut text = format!(
        "Cluster initialized: current node ({}) is now a manager.\n\n",
        made.node_id
    );
    if api::connect::is_local(&made.address) {
        text.push_str("It opens no port of its own. `minictl node add` adds more servers.\n");
    } else {
        text.push_str("To add a worker to this cluster, run the following command:\n\n");
        text.push_str(&join_command(&made.worker_token, &made.address));
        text.push_str("\nTo add a manager to this cluster, run 'minictl cluster join-token manager' and follow the instructions.\n");
    }
    if !made.unlock_key.is_empty() {
        text.push_str(&unlock_key_message(&made.unlock_key));
    }
    text
}

/// The output for an unlock key.
pub(super) fn unlock_key_message(key: &str) -> String {
    format!(
        "\nTo unlock a manager after it restarts, run the `minictl cluster unlock` command and provide the following key:\n\n    {key}\n\n\
         Keep it in a safe place, not on a manager: without it a locked manager can't be unlocked.\n"
    )
}
