//! `minictl secret ls`.

use api::v1::ListSecretsRequest;

use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::stored_file;

/// List secrets
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl secret ls --filter label=env=prod")]
pub(crate) struct Args {
    /// Print only IDs
    #[arg(short, long)]
    quiet: bool,
    /// Show only secrets that match: id, name or label
    #[arg(short, long, value_name = "KEY=VALUE")]
    filter: Vec<String>,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    stored_file::list(&args.filter, args.quiet, args.format.as_deref(), || {
        let request = ListSecretsRequest {};
        let reply = invocation.client()?.list_secrets(request)?;
        Ok(reply.secrets)
    })
}
