//! `minictl cluster backups`.

use api::v1::ListClusterBackupsRequest;
use console::instant::last_verified;
use console::warn;
use spec::Timestamp;

use super::repository::RepositoryArgs;
use crate::backups::listing::Listed;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// List the backups of the cluster, oldest first
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster backups
  minictl cluster backups --repo s3:https://s3.example.org/cluster --secret-file cluster.env

With --repo, the host need not be in a cluster.")]
pub(crate) struct Args {
    /// Format the output: table, json, or a template such as '{{.Time}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    #[command(flatten)]
    repository: RepositoryArgs,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let given = args.repository.given()?;
    let client = invocation.client()?;
    let reply = match given {
        Some(backups) => client.list_repository(backups),
        None => client.list_cluster_backups(ListClusterBackupsRequest {}),
    }?;
    if reply.backups.is_empty() {
        warn("there are no backups of a cluster in that place");
    }
    let listed = Listed {
        backups: reply.backups.into_iter().map(Into::into).collect(),
        warnings: reply.warnings,
        owner_id: reply.owner_id,
        last_verified: last_verified(reply.verified_ms.and_then(Timestamp::from_field), None),
    };
    listed.print("cluster", args.format.as_deref())?;
    Ok(0)
}
