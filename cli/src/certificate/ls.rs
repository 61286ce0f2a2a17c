//! `minictl certificate ls`.

use model::CertificateSummary;
use serde_json::{Value, json};

use super::scope::{ScopeArgs, time};
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::output::format::{Columns, listing};

/// List the certificates of sites, with the last error of each
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl certificate ls")]
pub(crate) struct Args {
    /// Format the output: table, json, or a template such as '{{.Names}} {{.Renews}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    #[command(flatten)]
    scope: ScopeArgs,
}

const COLUMNS: Columns = Columns {
    all: &[
        ("Names", "NAMES"),
        ("Services", "SERVICES"),
        ("Source", "SOURCE"),
        ("Issuer", "ISSUER"),
        ("Expires", "EXPIRES"),
        ("Renews", "RENEWS"),
        ("Status", "STATUS"),
    ],
    shown: &["Names", "Services", "Issuer", "Expires", "Renews", "Status"],
};

pub(crate) fn list(args: &Args, context: &Context) -> Outcome {
    let reply = args
        .scope
        .with(context, |scope| scope.ask(Default::default()))?;
    print(&listing(
        &Vec::from_iter(reply.certificates.iter().map(row)),
        &COLUMNS,
        args.format.as_deref(),
    )?)?;
    Ok(0)
}

fn row(it: &CertificateSummary) -> Value {
    let status = match &*it.problem {
        "" if it.is_pending => "ordering",
        "" => "valid",
        problem => problem,
    };
    json!({
        "Names": it.names.join(","),
        "Services": it.services.join(","),
        "Source": it.source,
        "Issuer": it.issuer,
        "Expires": time(it.end_ms),
        "Renews": time(it.renew_ms),
        "Status": status,
    })
}
