//! `minictl certificate ls`.

use model::CertificateSummary;
use serde_json::{Value, json};

use super::wait::time;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};

/// List the certificates of sites, with the last error of each
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl certificate ls")]
pub(crate) struct Args {
    /// Format the output: table, json, or a template such as '{{.Names}} {{.Renews}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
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

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let reply = invocation.client()?.certificates(Default::default())?;
    print(&listing(
        &reply.certificates.iter().map(row).collect::<Vec<_>>(),
        &COLUMNS,
        args.format.as_deref(),
    )?)?;
    Ok(0)
}

fn row(certificate: &CertificateSummary) -> Value {
    let status = match &*certificate.problem {
        "" if certificate.is_pending => "ordering",
        "" => "valid",
        problem => problem,
    };
    json!({
        "Names": certificate.names.join(","),
        "Services": certificate.services.join(","),
        "Source": certificate.source,
        "Issuer": certificate.issuer,
        "Expires": time(certificate.ends_at),
        "Renews": time(certificate.renew_at),
        "Status": status,
    })
}
