//! `minictl key ls`.

use std::time::SystemTime;

use api::v1::ListKeysRequest;
use model::DeployKey;
use model::key::Resource;
use serde_json::{Value, json};
use spec::Timestamp;

use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::age::moment_of;
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Stack", "STACK"),
        ("Access", "ACCESS"),
        ("Expires", "EXPIRES"),
        ("CreatedBy", "CREATED BY"),
        ("Quotas", "QUOTAS"),
        ("Allows", "ALLOWS"),
    ],
    shown: &[
        "Name",
        "Stack",
        "Access",
        "Expires",
        "CreatedBy",
        "Quotas",
        "Allows",
    ],
};

/// List the deploy keys; with a key, show what that may do
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl key ls")]
pub(crate) struct Args {
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let reply = invocation.client()?.list_keys(ListKeysRequest {})?;
    let rows: Vec<Value> = reply.keys.iter().map(row).collect();
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(0)
}

fn row(key: &DeployKey) -> Value {
    let access = match key.read_only {
        _ if key.expires_at <= SystemTime::now().into() => "expired",
        true => "read-only",
        false => "deploy",
    };
    let quota = |(name, amount): (&String, &u64)| {
        Some(format!("{name}={}", Resource::named(name)?.show(*amount)))
    };
    let quotas: Vec<String> = key.quotas.iter().filter_map(quota).collect();
    json!({
        "Name": key.name,
        "Stack": key.stacks.join(","),
        "Access": access,
        "Expires": moment_of(Timestamp::from_secs(key.expires_at.as_secs())),
        "CreatedBy": key.creator,
        "Quotas": quotas.join(","),
        "Allows": key.allowances.join(","),
    })
}
