//! `minictl cluster update`.

use api::v1::{GetClusterRequest, GetUnlockKeyRequest, ListNodesRequest, UpdateClusterRequest};
use client::Client;
use model::Peer;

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
    let mut encrypts = false;
    let prepare = || -> Result<_, Failure> {
        let cluster = client.get_cluster(GetClusterRequest {})?;
        let mut spec = cluster.spec.unwrap_or_default();
        let locked = spec.autolock;
        let was_clear = spec.encrypt_public == Some(false);
        args.settings.apply(&mut spec);
        encrypts = was_clear && spec.encrypt_public == Some(true);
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
    if encrypts {
        warn_of_missing_tunnels(&client)?;
    }
    Ok(0)
}

fn warn_of_missing_tunnels(client: &Client) -> Result<(), Failure> {
    let listed = client.list_nodes(ListNodesRequest {})?.nodes;
    let nodes = listed.iter().filter_map(|shown| shown.node.as_ref());
    let peers: Vec<Peer> = nodes.map(|node| Peer::of(node, None)).collect();

    for peer in peers.iter().filter(|peer| peer.tunnel_key.is_empty()) {
        let mut others = peers.iter().filter(|other| other.node_id != peer.node_id);
        if others.any(|other| peer.has_public_path_to(other)) {
            console::warn(&format!(
                "{} has no WireGuard, so the packets of tasks no longer cross its public paths; run `modprobe wireguard` there, or go back with --encrypt-public=false",
                peer.hostname
            ));
        }
    }
    Ok(())
}
