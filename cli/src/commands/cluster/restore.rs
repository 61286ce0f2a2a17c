//! `minictl cluster restore`.

use std::path::PathBuf;

use api::v1::restore_request::OldNodes as Requested;
use api::v1::{InitReply, InitRequest, RestoreReply, RestoreRequest};
use console::instant::{age, time};
use console::{print_error, warn};
use safeguards::backup::{Backup, LATEST};

use super::init::{AddressArgs, OLD_TASKS_WARNING, TAKE_OVER_WARNING, init_message};
use super::recovery;
use super::repository::RepositoryArgs;
use crate::backups::ChoiceArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Bytes sent at once.
const CHUNK: usize = 256 << 10;

/// Restore a cluster from a backup, with this host as its only manager
///
/// With --repo, it brings back the stacks with their secrets, certificates and images, restores
/// each volume from its last backup, and waits until the services run and their sites answer as
/// they did. A service doesn't start before it has its data.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster restore --repo s3:https://s3.example.org/cluster --secret-file cluster.env
  minictl cluster restore --advertise-addr 192.0.2.1 cluster.backup

The restored cluster has the same tokens and root certificate. It only reads the backups of the old one until you run \
'minictl cluster backup --take-over'.

If the old nodes are kept, former managers are workers until they join again, and running nodes find this manager if it has \
the address of a former one.

Exit codes: 0 all services are back, 1 some are not, or nothing was restored.")]
pub(crate) struct Args {
    #[command(flatten)]
    addresses: AddressArgs,
    #[command(flatten)]
    repository: RepositoryArgs,
    #[command(flatten)]
    choice: ChoiceArgs,
    /// Set what becomes of the nodes in the backup [default: keep for a file; otherwise forget,
    /// unless one of them answers]
    #[arg(long, value_name = "WORD")]
    old_nodes: Option<OldNodes>,
    /// Give up the data that has no `x-backup`, instead of letting its services wait
    #[arg(long)]
    start_empty: bool,
    /// Don't wait for the volumes and services
    #[arg(short, long)]
    detach: bool,
    /// Backup file
    #[arg(value_name = "FILE", required_unless_present = "repo", conflicts_with_all = ["repo", "at", "backup"])]
    file: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum OldNodes {
    /// They can reconnect with their volumes
    Keep,
    /// They are removed, and their volumes are restored from backups
    Forget,
}

pub(crate) fn restore(args: &Args, invocation: &Invocation) -> Outcome {
    let old_nodes = match args.old_nodes {
        Some(OldNodes::Keep) => Requested::Keep,
        Some(OldNodes::Forget) => Requested::Forget,
        None if args.file.is_some() => Requested::Keep,
        None => Requested::ForgetIfSilent,
    };
    if args.start_empty && old_nodes == Requested::Keep {
        return Err(Failure::new("--start-empty needs `--old-nodes forget`"));
    }
    let messages = messages(args, old_nodes)?;
    let client = invocation.client()?;
    let restored = client.restore(tokio_stream::iter(messages))?;
    let address = restored.address.clone();
    show(restored)?;
    let is_open = !api::connect::is_local(&address);
    if is_open {
        print(&format!(
            "\nDeploy keys have the addresses of the old managers. If those have changed, set MINI_HOST=tcp://{address} beside MINI_KEY.\n"
        ))?;
    }

    let awaits_nodes = is_open && old_nodes == Requested::Keep;
    if awaits_nodes {
        print_error(OLD_TASKS_WARNING);
    }
    let code = if awaits_nodes || args.detach {
        0
    } else {
        recovery::follow(&client)?
    };
    if args.file.is_none() || old_nodes != Requested::Keep {
        print(
            "\nThis cluster only reads the backups of the old one. If that is gone for good, run `minictl cluster backup --take-over`.\n",
        )?;
    } else {
        warn(TAKE_OVER_WARNING);
    }
    Ok(code)
}

fn messages(args: &Args, old_nodes: Requested) -> Result<Vec<RestoreRequest>, Failure> {
    let init = InitRequest {
        advertise_address: args.addresses.advertise_addr.clone(),
        listen_address: args.addresses.listen_addr.clone(),
        availability: args.addresses.availability.into(),
        ..InitRequest::default()
    };
    let mut messages = vec![RestoreRequest {
        init: Some(init),
        repository: args.repository.given()?,
        backup_id: args.choice.backup.clone().unwrap_or_default(),
        at_ms: args.choice.at.unwrap_or(LATEST).as_millis(),
        old_nodes: old_nodes.into(),
        start_empty: args.start_empty,
        ..RestoreRequest::default()
    }];
    if let Some(path) = &args.file {
        let data = std::fs::read(path)
            .map_err(|error| Failure::new(format!("read {}: {error}", path.display())))?;
        messages.extend(data.chunks(CHUNK).map(|chunk| RestoreRequest {
            data: chunk.to_vec().into(),
            ..RestoreRequest::default()
        }));
    }
    Ok(messages)
}

fn show(restored: RestoreReply) -> Result<(), Failure> {
    if let Some(backup) = restored.backup.map(Backup::from) {
        print(&format!(
            "Restored the cluster from backup {}, as of {} ({} ago)\n",
            backup.short_id(),
            time(backup.taken_at),
            age(backup.taken_at)
        ))?;
    }
    print(&init_message(&InitReply {
        node_id: restored.node_id,
        worker_token: restored.worker_token,
        manager_token: restored.manager_token,
        address: restored.address,
        unlock_key: restored.unlock_key,
        ..InitReply::default()
    }))?;
    for warning in &restored.warnings {
        warn(warning);
    }
    Ok(())
}
