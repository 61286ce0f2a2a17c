//! `minictl cluster update`.

use api::v1::{GetClusterRequest, GetUnlockKeyRequest, UpdateClusterRequest};

use super::init::unlock_key_message;
use super::settings::Settings;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::remote::Client;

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
pub(crate) fn update(args: &Args, context: &Context) -> Outcome {
    if !args.settings.any() {
        return Err(Failure::new(
            "no changes given; see `minictl cluster update --help`",
        ));
    }
    let client = Client::of(context)?;
    let mut locks = false;
    let prepare = || {
        let cluster = client.call(GetClusterRequest {}, |channel, request| async move {
            api::control(channel).get_cluster(request).await
        })?;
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
    client.update(prepare, |channel, request| async move {
        api::control(channel).update_cluster(request).await
    })?;
    print("Cluster updated.\n")?;
    if locks {
        let key = client.call(GetUnlockKeyRequest {}, |channel, request| async move {
            api::control(channel).get_unlock_key(request).await
        })?;
        print(&unlock_key_message(&key.key))?;
    }
    Ok(0)
}
