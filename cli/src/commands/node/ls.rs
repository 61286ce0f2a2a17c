//! `minictl node ls`.

use api::v1::{ListNodesRequest, NodeView};
use console::{print_error, warn};
use docker_objects::node::{FILTERS, matches};
use model::{Node, NodeRole, NodeState};
use serde_json::{Value, json};

use super::requests::membership;
use crate::commands::cluster::messages::even_managers_warning;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::filter::{Filter, parse_all, passes};
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "ID"),
        ("Hostname", "HOSTNAME"),
        ("Status", "STATUS"),
        ("Availability", "AVAILABILITY"),
        ("ManagerStatus", "MANAGER STATUS"),
        ("EngineVersion", "ENGINE VERSION"),
        ("Self", "SELF"),
        ("Role", "ROLE"),
        ("Address", "ADDRESS"),
        ("Labels", "LABELS"),
        ("Problems", "PROBLEMS"),
        ("RoundTrips", "ROUND TRIPS"),
    ],
    shown: &[
        "ID",
        "Hostname",
        "Status",
        "Availability",
        "ManagerStatus",
        "EngineVersion",
    ],
};

/// The columns for a cluster that has a round trip of more than [`DISTANT_MS`].
const WITH_ROUND_TRIPS: Columns = Columns {
    all: COLUMNS.all,
    shown: &[
        "ID",
        "Hostname",
        "Status",
        "Availability",
        "ManagerStatus",
        "EngineVersion",
        "RoundTrips",
    ],
};
const DISTANT_MS: f64 = 20.0;

/// List nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl node ls")]
pub(crate) struct Args {
    /// Print only IDs
    #[arg(short, long)]
    quiet: bool,
    /// Show only nodes that match: id, name, role, label, node.label, membership or availability
    #[arg(short, long, value_name = "KEY=VALUE")]
    filter: Vec<String>,
    /// Format the output: table, json, or a template such as '{{.Hostname}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let filters = parse_all(&args.filter, &[FILTERS, &["availability"]].concat())?;
    let client = invocation.client()?;
    let nodes = client.list_nodes(ListNodesRequest {})?.nodes;
    // The TCP endpoint of a manager doesn't report its own host.
    let own = client.host_once().map(|host| host.node_id);
    let own = own.unwrap_or_default();
    let mut fitting: Vec<(&NodeView, &Node)> = nodes
        .iter()
        .filter_map(|view| Some((view, view.node.as_ref()?)))
        .filter(|(_, node)| fits(&filters, node))
        .collect();
    fitting.sort_by(|(_, one), (_, other)| {
        (&one.description.hostname, &one.id).cmp(&(&other.description.hostname, &other.id))
    });
    if args.quiet {
        for (_, node) in fitting {
            print(&format!("{}\n", node.id))?;
        }
        return Ok(0);
    }
    let plain = args.format.is_none();
    let rows: Vec<Value> = fitting
        .iter()
        .map(|(view, node)| row(view, node, node.id == own, plain))
        .collect();
    let mut paths = nodes.iter().flat_map(|view| &view.paths);
    let is_wide = paths.any(|path| path.round_trip_ms().is_some_and(|ms| ms > DISTANT_MS));
    let columns = if is_wide { &WITH_ROUND_TRIPS } else { &COLUMNS };
    print(&listing(&rows, columns, args.format.as_deref())?)?;
    if plain {
        for (view, node) in &fitting {
            for problem in &view.problems {
                let name = &node.description.hostname;
                print_error(&format!("warning: {name}: {}", problem.text));
            }
        }
    }
    let managers = nodes
        .iter()
        .filter_map(|view| view.node.as_ref())
        .filter(|node| node.spec.role() == NodeRole::Manager)
        .count();
    if let Some(cost) = even_managers_warning(managers).filter(|_| plain && filters.is_empty()) {
        warn(&cost);
    }
    Ok(0)
}

fn fits(filters: &[Filter], node: &Node) -> bool {
    passes(filters, |key, value| match key {
        "availability" => node.spec.availability().to_string() == value,
        _ => matches(node, key, value),
    })
}

fn row(view: &NodeView, node: &Node, own: bool, plain: bool) -> Value {
    let manager = match (
        node.spec.role() == NodeRole::Manager || node.member.is_some(),
        view.leader,
        view.reachable,
    ) {
        (false, _, _) => "",
        (_, true, _) => "Leader",
        (_, _, true) => "Reachable",
        (_, _, false) => "Unreachable",
    };
    let problems: Vec<&str> = view
        .problems
        .iter()
        .map(|problem| problem.text.as_str())
        .collect();
    let id = if own && plain {
        format!("{} *", node.id)
    } else {
        node.id.clone()
    };
    json!({
        "ID": id,
        "Hostname": node.description.hostname,
        "Status": match (view.suspected, node.status.state()) {
            (true, _) => "Suspected".to_owned(),
            (false, NodeState::Ready) if node.status.shutdown.is_some() => "Stopping".to_owned(),
            // As Docker has it.
            (false, NodeState::Disconnected) => "Down".to_owned(),
            (false, state) => capital(&state.to_string()),
        },
        "Availability": match node.pending {
            true => capital(membership(node)),
            false if node.spec.is_witness() => "Witness".to_owned(),
            false => capital(&node.spec.availability().to_string()),
        },
        "ManagerStatus": manager,
        "EngineVersion": node.description.version,
        "Self": own,
        "Role": node.spec.role_name(),
        "Address": node.status.address,
        "Labels": crate::output::joined(&node.spec.labels),
        "Problems": problems.join("; "),
        "RoundTrips": api::paths::round_trips(&view.paths),
    })
}

/// The word with a capital, as Docker prints it.
fn capital(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map_or_else(String::new, |first| {
        first.to_uppercase().chain(letters).collect()
    })
}
