//! `minictl node add`.

use std::path::PathBuf;
use std::time::Duration;

use api::v1::{GetJoinTokensRequest, ListNodesRequest, NodeView, PeerPath};
use client::{Client, ssh};
use model::NodeState;
use provision::{Server, wait};

use super::requests;
use super::role::Role;
use crate::commands::cluster::{AddressArgs, join_cluster, single};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// How long a node that has joined may take to be ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Check a server, install mini on it, and join it to the cluster, over ssh
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl node add ssh://root@node2 --package mini_0.2.0_amd64.deb
  minictl node add ssh://root@node3 --role manager --advertise-addr eth1
  minictl node add ssh://root@small --role witness

If it is interrupted, run it again.")]
pub(crate) struct Args {
    /// Install this Debian package of mini (or the right one in this folder) first
    #[arg(long, value_name = "PATH")]
    package: Option<PathBuf>,
    /// Set the role of the node: worker, manager or witness (a manager that only votes)
    #[arg(long, value_name = "WORD", default_value = "worker", value_parser = Role::parse)]
    role: Role,
    #[command(flatten)]
    addresses: AddressArgs,
    /// Server: USER@HOST[:PORT], as root or with sudo
    #[arg(value_name = "URL")]
    server: Server,
}

pub(crate) fn add(args: &Args, invocation: &Invocation) -> Outcome {
    let client = single::ensure(invocation)?;
    let server = &args.server;
    let id = join(args, &client, invocation)?;
    let (node, _) = requests::get(&client, &id)?;
    let name = &node.description.hostname;
    let role = Role::of(&node.spec);
    if role != args.role {
        return Err(format!(
            "{name} is a {role} already; use `minictl node update --role {} {name}`",
            args.role
        )
        .into());
    }
    // The login has shown who it is.
    if node.pending {
        requests::update(&client, &id, true, |_| Ok(()))?;
    }
    requests::remember_server(&client, &id, server)?;

    let (manager, _) = requests::get(&client, requests::SELF)?;
    let of_manager = invocation
        .ssh_host()
        .and_then(|host| format!("ssh://{host}").parse::<Server>().ok());
    let name = wait(READY_TIMEOUT, || {
        let (node, view) = requests::get(&client, &id)?;
        if node.status.state() != NodeState::Ready {
            return Err(Failure::new("it is not ready"));
        }
        server.reach(&manager.status.address)?;
        of_manager
            .iter()
            .try_for_each(|address| address.reach(&node.status.address))?;
        check_paths(&client, &view)?;
        Ok(node.description.hostname)
    })
    .map_err(|failure| {
        format!(
            "{server} has joined, but doesn't work yet: {}\nRun this command again to check it.",
            failure.into_message()
        )
    })?;
    print(&format!("Node {name} is a {role} of the cluster.\n"))?;
    if role != Role::Worker {
        requests::warn_of_even(&client)?;
    }
    Ok(0)
}

/// Fails unless a node has no problems, and the paths from and to it have passed their tests.
fn check_paths(client: &Client, view: &NodeView) -> Result<(), Failure> {
    if let Some(alert) = view.alerts.first() {
        return Err(Failure::new(alert));
    }
    if !view.untested.is_empty() {
        return Err(Failure::new(format!(
            "the paths between it and {} could not be tested; open port 7946/udp between all nodes",
            view.untested.join(", ")
        )));
    }
    let id = view.node.as_ref().map(|node| &node.id);
    let others = client.list_nodes(ListNodesRequest {})?;
    // A fault is a problem of the node that sends.
    let is_broken = |path: &PeerPath| Some(&path.node_id) == id && !path.faults.is_empty();
    match others
        .nodes
        .iter()
        .find(|other| other.paths.iter().any(is_broken))
    {
        Some(sender) => Err(Failure::new(sender.alerts.join("; "))),
        None => Ok(()),
    }
}

/// Returns the ID of the node, which may have joined in an earlier run.
fn join(args: &Args, client: &Client, invocation: &Invocation) -> Result<String, Failure> {
    let server = &args.server;
    // Only a manager knows the tokens, so this fails early on any other host.
    client.get_join_tokens(GetJoinTokensRequest {})?;
    let facts = server.facts()?;
    if !facts.node_id().is_empty() {
        return match requests::get(client, facts.node_id()) {
            Ok((node, _)) => {
                server.report("it has joined already, so nothing is installed");
                Ok(node.id)
            }
            Err(failure) if failure.is_not_found() => Err(Failure::new(format!(
                "{server} belongs to another cluster, or was removed from this one; run `minictl -H {server} cluster leave` first"
            ))),
            Err(failure) => Err(failure),
        };
    }
    let daemon = server.prepare_node(
        &facts,
        args.package.as_deref(),
        !args.addresses.listen_addr.is_empty(),
    )?;

    single::open(client, server.host_name(), invocation)?;
    let reply = client.get_join_tokens(GetJoinTokensRequest {})?;
    let tokens = reply.tokens.unwrap_or_default();
    let token = match args.role {
        Role::Worker => tokens.worker,
        Role::Manager | Role::Witness => tokens.manager,
    };
    let mut managers = reply.manager_addresses;
    // A manager behind NAT may not know yet the address at which it was reached for this command.
    let port = managers
        .first()
        .and_then(|address| address.rsplit_once(':'));
    let by_login = invocation.ssh_host().and_then(ssh::host_name).zip(port);
    let by_login = by_login.map(|(host, (_, port))| format!("{host}:{port}"));
    managers.extend(by_login);
    server.report("joining");
    let is_witness = args.role == Role::Witness;
    Ok(join_cluster(&daemon, &args.addresses, token, managers, is_witness)?.node_id)
}
