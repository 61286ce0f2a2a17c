//! `minictl network ls`: lists the networks of this host, and those of the cluster if there is a
//! manager.

use engine::docker::filter::name_matches;
use engine::{CLUSTER_NETWORK_LABEL, Network};
use serde_json::{Value, json};

use crate::container::view::moment;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print, print_error, warn};
use crate::network::cluster;
use crate::network::inspect::scope;
use crate::network::predefined;
use crate::output::filter;
use crate::output::format::{Columns, listing};
use crate::output::{joined, short_id};

/// List networks
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network ls --format '{{.Name}}'")]
pub(crate) struct Args {
    /// Print only IDs
    #[arg(short, long)]
    quiet: bool,
    /// Don't truncate IDs
    #[arg(long)]
    no_trunc: bool,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Show only networks that match: name, id, label, driver or scope
    #[arg(short, long = "filter", value_name = "FILTER")]
    filters: Vec<String>,
}

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "NETWORK ID"),
        ("Name", "NAME"),
        ("Driver", "DRIVER"),
        ("Scope", "SCOPE"),
        ("Internal", "INTERNAL"),
        ("Labels", "LABELS"),
        ("CreatedAt", "CREATED AT"),
        ("Subnet", "SUBNET"),
    ],
    shown: &["ID", "Name", "Driver", "Scope"],
};

pub(crate) fn list(args: Args, context: &Context) -> Outcome {
    let filters = filter::parse_all(&args.filters, &["name", "id", "label", "driver", "scope"])?;
    let mut networks = Vec::new();
    if context.is_local() {
        let engine = context.engine()?;
        networks = engine.networks()?;
        for error in engine.damaged_networks()? {
            Failure::from(error).report();
        }
    }
    let of_cluster = cluster::all(context)?;
    if !context.is_local() {
        warn("only the networks of the cluster are listed, not those of the other host itself");
    }
    // The cluster lists its own networks: one may have been removed a moment ago.
    let is_shown = |network: &&Network| {
        of_cluster.is_none() || !network.labels.contains_key(CLUSTER_NETWORK_LABEL)
    };
    let mut rows: Vec<Value> = networks
        .iter()
        .filter(is_shown)
        .map(|network| row(network, args.no_trunc))
        .collect();
    rows.extend(
        engine::predefined::ALL
            .iter()
            .filter(|_| context.is_local())
            .map(|network| predefined::row(network, short_id(network.id, args.no_trunc))),
    );
    let of_cluster = of_cluster.iter().flatten();
    rows.extend(
        of_cluster
            .clone()
            .map(|network| cluster::row(network, args.no_trunc)),
    );
    rows.sort_by(|a, b| text(a, "Name").cmp(text(b, "Name")));
    rows.retain(|row| {
        let id = text(row, "ID");
        let local = networks.iter().find(|network| network.id.starts_with(id));
        let shared = of_cluster
            .clone()
            .find(|network| network.id.starts_with(id));
        let labels = local
            .map(|network| &network.labels)
            .or(shared.map(|network| &network.spec.labels));
        filter::passes(&filters, |key, value| match key {
            "name" => name_matches(text(row, "Name"), value),
            "id" => id.starts_with(short_id(value, args.no_trunc)),
            "driver" => text(row, "Driver") == value,
            "scope" => text(row, "Scope") == value,
            _ => labels.is_some_and(|labels| filter::has_label(labels, value)),
        })
    });
    if args.quiet && args.format.is_none() {
        print(
            &rows
                .iter()
                .map(|row| format!("{}\n", text(row, "ID")))
                .collect::<String>(),
        )?;
        return Ok(0);
    }
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    if args.format.is_none() && filters.is_empty() {
        for network in of_cluster.filter(|network| !network.trouble.is_empty()) {
            let name = &network.spec.name;
            print_error(&format!("warning: network {name}: {}", network.trouble));
        }
    }
    Ok(0)
}

fn row(network: &Network, full: bool) -> Value {
    json!({
        "ID": short_id(&network.id, full),
        "Name": network.name,
        "Driver": network.driver.to_string(),
        "Scope": scope(network),
        "Internal": network.internal.to_string(),
        "Labels": joined(&network.labels),
        "CreatedAt": moment(network.created),
        "Subnet": network.subnet.to_string(),
    })
}

fn text<'a>(row: &'a Value, field: &str) -> &'a str {
    row[field].as_str().unwrap_or_default()
}
