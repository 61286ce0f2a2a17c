//! `minictl cluster status`.

use api::v1::{GetStatusRequest, ManagerStatus, StatusReply};
use diagnosis::quorum;
use serde_json::{Value, json};

use super::messages::even_managers_warning;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("Manager", "MANAGER"),
        ("ID", "ID"),
        ("Address", "ADDRESS"),
        ("Role", "ROLE"),
        ("Reachable", "REACHABLE"),
        ("Term", "TERM"),
        ("Last", "LAST"),
        ("Committed", "COMMITTED"),
        ("Applied", "APPLIED"),
        ("Snapshot", "SNAPSHOT"),
        ("Version", "VERSION"),
    ],
    shown: &[
        "Manager",
        "Address",
        "Role",
        "Reachable",
        "Term",
        "Last",
        "Committed",
        "Applied",
        "Snapshot",
        "Version",
    ],
};

/// Show the status of the managers
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl cluster status

Exit codes: 0 enough managers answer, 1 too few do.")]
pub(crate) struct Args {
    /// Format the output: table, json, or a template such as '{{.Manager}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

/// Prints it; fails when too few managers answer.
pub(crate) fn status(args: &Args, invocation: &Invocation) -> Outcome {
    let reply: StatusReply = invocation.client()?.get_status(GetStatusRequest {})?;
    let mut rows: Vec<Value> = reply.managers.iter().map(row).collect();
    rows.sort_by_key(|row| row["Manager"].to_string());
    if args.format.is_none() {
        print(&format!("{}\n\n", summary(&reply)))?;
    }
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    let (all, reachable) = reply.voters();
    quorum::lost(all, reachable).map_or(Ok(0), |problem| Err(Failure::new(problem.to_string())))
}

fn summary(reply: &StatusReply) -> String {
    let (all, reachable) = reply.voters();
    let mut text = format!(
        "Cluster {}, term {}: {}",
        reply.cluster_id,
        reply.term,
        quorum::fault_tolerance(all, reachable)
    );
    if let Some(cost) = even_managers_warning(all) {
        text.push_str(&format!("\n{cost}"));
    }
    text
}

fn row(manager: &ManagerStatus) -> Value {
    let role = match (manager.leader, manager.voter) {
        (true, _) => "leader",
        (false, true) => "follower",
        (false, false) => "learner",
    };
    let reachable = match (manager.reachable, manager.catches_up) {
        (true, _) => "yes",
        (false, true) => "catching up",
        (false, false) => "no",
    };
    // The values of an unreachable manager are unknown.
    let known = |number: u64| {
        if manager.reachable || manager.catches_up {
            json!(number)
        } else {
            Value::Null
        }
    };
    json!({
        "Manager": manager.hostname,
        "ID": manager.node_id,
        "Address": manager.address,
        "Role": role,
        "Reachable": reachable,
        "Term": known(manager.term),
        "Last": known(manager.last_index),
        "Committed": known(manager.committed),
        "Applied": known(manager.applied),
        "Snapshot": known(manager.snapshot),
        "Version": manager.version,
    })
}
