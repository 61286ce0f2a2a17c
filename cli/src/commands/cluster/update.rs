//! `minictl cluster update`.

use api::v1::{GetClusterRequest, GetUnlockKeyRequest, UpdateClusterRequest};
use client::Client;

use super::init::unlock_key_message;
use super::settings::Settings;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Update the settings of the cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster update --autolock=true
  minictl cluster update --log-retention 30d --min-free-space 10g
  minictl cluster update --default-addr-pool 172.20.0.0/14")]
pub(crate) struct Args {
    #[command(flatten)]
    settings: Settings,
}

/// Changes the settings. Prints the unlock key if autolock was enabled.
pub(crate) fn update(args: &Args, invocation: &Invocation) -> Outcome {
    if !args.settings.any() {
        return Err(Failure::new(
            "no changes given; see `minictl cluster update --help`",
        ));
    }
    let client = invocation.client()?;
    let mut locks = false;
    let prepare = || -> Result<_, Failure> {
        let cluster = client.get_cluster(GetClusterRequest {})?;
        let mut spec = cluster.spec.unwrap_or_default();
        let locked = spec.autolock;
        args.settings.apply(&mut spec);
        locks = spec.autolock && !locked;
        let version = cluster.meta.unwrap_or_default().version;
        Ok(UpdateClusterRequest {
            version,
            spec: Some(spec),
            rotate_unlock_key: false,
        })
    };
    client.update(prepare, Client::update_cluster)?;
    print("Cluster updated.\n")?;
    if locks {
        let key = client.get_unlock_key(GetUnlockKeyRequest {})?;
        print(&unlock_key_message(&key.key))?;
    }
    Ok(0)
}
