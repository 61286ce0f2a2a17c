//! `minictl network ls`: lists the networks of this host, and those of the cluster if there is a
//! manager.

use std::collections::BTreeMap;

use console::order::natural;
use console::{print_error, warn};
use docker_objects::network::replace_parts;
use engine::docker::network::{FILTERS, of_host, retain};
use serde_json::{Value, json};

use crate::arguments::network::LsArgs;
use crate::commands::container::view::moment;
use crate::commands::network::cluster;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::{filter, joined, short_id};

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "NETWORK ID"),
        ("Name", "NAME"),
        ("Driver", "DRIVER"),
        ("Scope", "SCOPE"),
        ("IPv4", "IPV4"),
        ("IPv6", "IPV6"),
        ("Internal", "INTERNAL"),
        ("Labels", "LABELS"),
        ("CreatedAt", "CREATED AT"),
        ("Subnet", "SUBNET"),
    ],
    shown: &["ID", "Name", "Driver", "Scope"],
};

pub(crate) fn list(args: LsArgs, invocation: &Invocation) -> Outcome {
    let filters = filter::parse_all(&args.filters, FILTERS)?;
    let mut networks = Vec::new();
    if invocation.is_local() {
        let engine = invocation.engine()?;
        networks = of_host(&engine, &filters)?;
        for error in engine.networks().damaged()? {
            Failure::from(error).report();
        }
    }
    let of_cluster = cluster::all(invocation)?;
    if !invocation.is_local() {
        warn("only the networks of the cluster are listed, not those of the other host itself");
    }
    if let Some(of_cluster) = &of_cluster {
        replace_parts(&mut networks, of_cluster);
    }
    retain(&mut networks, &filters)?;
    networks.sort_by_cached_key(|network| natural(text(network, "Name")));
    let rows: Vec<Value> = networks
        .iter()
        .map(|network| row(network, args.no_trunc))
        .collect();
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
        for network in of_cluster
            .iter()
            .flatten()
            .filter(|network| !network.error.is_empty())
        {
            let name = &network.spec.name;
            print_error(&format!("warning: network {name}: {}", network.error));
        }
    }
    Ok(0)
}

/// The row of a network in Docker's JSON.
pub(super) fn row(network: &Value, full: bool) -> Value {
    let labels: BTreeMap<String, String> =
        serde_json::from_value(network["Labels"].clone()).unwrap_or_default();
    json!({
        "ID": short_id(text(network, "Id"), full),
        "Name": network["Name"],
        "Driver": network["Driver"],
        "Scope": network["Scope"],
        "IPv4": network["EnableIPv4"].to_string(),
        "IPv6": network["EnableIPv6"].to_string(),
        "Internal": network["Internal"].to_string(),
        "Labels": joined(&labels),
        "CreatedAt": moment(text(network, "Created").parse().unwrap_or_default()),
        "Subnet": text(&network["IPAM"]["Config"][0], "Subnet"),
    })
}

fn text<'a>(row: &'a Value, field: &str) -> &'a str {
    row[field].as_str().unwrap_or_default()
}
