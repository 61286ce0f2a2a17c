//! `minictl node inspect`.

use api::v1::{GetClusterRequest, NodeView};
use client::Client;
use docker_objects::object::extended;
use model::{Node, NodeRole};
use serde_json::{Value, json};
use spec::units::binary;

use super::requests::{get, membership};
use crate::failure::{Failure, Outcome, for_each, or_warn, print};
use crate::invocation::Invocation;
use crate::output::inspect::several;
use crate::output::table::Table;

/// Show details of nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl node inspect node2")]
pub(crate) struct Args {
    /// Format the output: json, or a template such as '{{.Status.Addr}}'
    #[arg(short, long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Print the details in a readable form
    #[arg(long, conflicts_with = "format")]
    pretty: bool,
    /// Names or IDs; 'self' is this host's node
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

/// Prints those that exist; 1 when one doesn't.
pub(crate) fn inspect(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    if args.pretty {
        return for_each(&args.nodes, |name| {
            let (node, view) = get(&client, name)?;
            print(&pretty(&node, &view))
        });
    }
    several(&args.nodes, args.format.as_deref(), |name| {
        object_of(&client, name)
    })
}

/// The node of this name, as JSON.
pub(crate) fn object_of(client: &Client, name: &str) -> Result<Value, Failure> {
    let (node, view) = get(client, name)?;
    let cluster = client.get_cluster(GetClusterRequest {});
    let roots_pem = or_warn("the root certificates", cluster).roots_pem;
    let docker = docker_objects::node::show(&node, &view, &roots_pem);
    Ok(extended(docker, extra(&node, &view)))
}

/// What Docker doesn't show.
fn extra(node: &Node, view: &NodeView) -> Value {
    let mut object = json!({
        "Spec": { "Membership": membership(node), "Witness": node.spec.is_witness() },
        "Description": { "KernelVersion": node.description.kernel },
        "Status": { "Detail": node.status.message },
        "Certificate": { "Serial": node.certificate.serial, "Role": node.certificate.role().to_string(), "NotAfter": node.certificate.not_after.to_string() },
    });
    let problems: Vec<&str> = view
        .problems
        .iter()
        .map(|problem| problem.text.as_str())
        .collect();
    object["Problems"] = json!(problems);
    let paths = view.paths.iter();
    let round_trips =
        paths.filter_map(|path| Some((path.hostname.clone(), json!(path.round_trip_ms()?))));
    object["RoundTripsMs"] = Value::Object(round_trips.collect());
    if let Some(place) = &node.member {
        object["ManagerStatus"] = json!({ "RaftID": place.raft_id.to_string() });
    }
    object
}

fn pretty(node: &Node, view: &NodeView) -> String {
    let mut table = Table::bare();
    table.row(["ID:", &node.id]);
    table.row(["Hostname:", &node.description.hostname]);
    table.row(["Joined at:", &node.meta.created_at.to_string()]);
    table.row(["Status:", &node.status.state().to_string()]);
    if !node.status.message.is_empty() {
        table.row(["  Message:", &node.status.message]);
    }
    for problem in &view.problems {
        table.row(["  Problem:", &problem.text]);
    }
    table.row(["Availability:", &node.spec.availability().to_string()]);
    table.row(["Address:", &node.status.address]);
    table.row(["Role:", &node.spec.role_name()]);
    if !view.paths.is_empty() {
        table.row(["Round trips:", &api::paths::round_trips(&view.paths)]);
    }
    table.row(["Labels:", &crate::output::joined(&node.spec.labels)]);
    if node.spec.role() == NodeRole::Manager || node.member.is_some() {
        let place = node.member.clone().unwrap_or_default();
        table.row([
            "Manager:",
            if view.leader {
                "leader"
            } else if view.reachable {
                "reachable"
            } else {
                "unreachable"
            },
        ]);
        table.row(["  Address:", &place.address]);
    }
    table.row([
        "Platform:",
        &format!(
            "{}/{}",
            node.description.platform.os, node.description.platform.architecture
        ),
    ]);
    table.row(["Kernel:", &node.description.kernel]);
    table.row([
        "CPUs:",
        &(node.description.resources.nano_cpus / 1_000_000_000).to_string(),
    ]);
    table.row([
        "Memory:",
        &binary(u64::try_from(node.description.resources.memory_bytes).unwrap_or(0)),
    ]);
    table.row(["Version:", &node.description.version]);
    table.row([
        "Certificate until:",
        &node.certificate.not_after.to_string(),
    ]);
    format!("{table}\n")
}
