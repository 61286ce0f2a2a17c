//! `minictl certificate renew`.

use api::v1::CertificatesRequest;

use super::wait::wait_for;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Order new certificates now, and wait for them
///
/// Certificates are renewed automatically. Use this after you have corrected a DNS record, or if a
/// key has leaked. Let's Encrypt issues five certificates for the same name in a week.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl certificate renew example.org")]
pub(crate) struct Args {
    /// Host names
    #[arg(required = true, value_name = "NAME", value_parser = |name: &str| name.to_ascii_lowercase().parse::<String>())]
    names: Vec<String>,
}

pub(crate) fn renew(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    client.certificates(CertificatesRequest {
        renew: args.names.clone(),
        ..CertificatesRequest::default()
    })?;
    wait_for(&client, &args.names, true, None)
}
