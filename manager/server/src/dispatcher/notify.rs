//! Reads each event once, and wakes the streams of the nodes that it affects.

use std::sync::{Arc, PoisonError, RwLockWriteGuard};
use std::time::Duration;

use api::v1::assignment_key::Kind as ObjectKind;
use identity::TrustBundle;
use store::{Event, EventObject, View};

use super::ClusterInfo;
use super::topology::{AffectedNodes, Topology};
use crate::manager::{Manager, manager_addresses};

/// How often to check the addresses of the managers, for which there are no events.
const MANAGERS_INTERVAL: Duration = Duration::from_secs(1);

/// Wakes streams until it is stopped. Runs on the leader.
pub(crate) async fn notify_streams(manager: Manager) {
    let mut follower = manager.replica().follow();
    let mut version = manager.replica().version();
    let mut look = tokio::time::interval(MANAGERS_INTERVAL);
    look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        version.borrow_and_update();
        let (view, new_events) = follower.take();
        let mut common_changed = false;
        match &new_events {
            None => {
                common_changed = true;
                rebuild_topology(&manager, &view);
                for streams in manager.sessions().all_streams() {
                    streams.wake_session();
                    streams.wake_topology();
                }
            }
            Some(batches) => {
                let events = || batches.iter().flat_map(|batch| batch.iter());
                let affected = topology(&manager).note(&view, events());
                wake_concerned(&manager, &affected);
                for event in events() {
                    common_changed |= matches!(event.object, EventObject::Cluster(_));
                    wake(&manager, event);
                }
            }
        }
        manager.dispatcher().set_looked(view.version());
        if common_changed {
            publish_cluster_info(&manager, &view);
        }
        tokio::select! {
            changed = version.changed() => if changed.is_err() { return },
            _ = look.tick() => publish_cluster_info(&manager, &view),
        }
    }
}

/// Computes again what nodes have to know about each other.
pub(crate) fn rebuild_topology(manager: &Manager, view: &View) {
    *topology(manager) = Topology::new(view);
}

fn topology(manager: &Manager) -> RwLockWriteGuard<'_, Topology> {
    let topology = manager.dispatcher().topology();
    topology.write().unwrap_or_else(PoisonError::into_inner)
}

fn wake_concerned(manager: &Manager, affected: &AffectedNodes) {
    if affected.all {
        for streams in manager.sessions().all_streams() {
            streams.wake_topology();
        }
    } else if !affected.nodes.is_empty() {
        let sessions = manager.sessions();
        for streams in affected.nodes.iter().filter_map(|id| sessions.streams(id)) {
            streams.wake_topology();
        }
    }
}

fn wake(manager: &Manager, event: &Event) {
    let removed = event.kind == store::EventKind::Removed;
    match &event.object {
        EventObject::Node(node) => {
            if removed {
                manager.dispatcher().usages().forget(&node.id);
            }
            if let Some(streams) = manager.sessions().streams(&node.id) {
                streams.wake_session();
            }
        }
        EventObject::Task(task) => {
            if removed {
                manager.dispatcher().usages().forget(&task.id);
            }
            let streams = manager.sessions().streams(&task.node_id);
            if let Some(streams) = streams
                && (removed || !streams.sent().has_current(task))
            {
                streams.wake_assignments();
            }
        }
        EventObject::Secret(secret) => wake_holders(manager, ObjectKind::Secret, &secret.id),
        EventObject::Config(config) => wake_holders(manager, ObjectKind::Config, &config.id),
        EventObject::Network(network) => wake_holders(manager, ObjectKind::Network, &network.id),
        EventObject::Cluster(_)
        | EventObject::Service(_)
        | EventObject::Revision(_)
        | EventObject::Stack(_)
        | EventObject::Deployment(_)
        | EventObject::ClusterImage(_)
        | EventObject::Alerting(_)
        | EventObject::Following(_)
        | EventObject::Build(_)
        | EventObject::DataClaim(_)
        | EventObject::SiteCertificate(_)
        | EventObject::Volume(_)
        | EventObject::VolumeOperation(_) => {}
    }
}

/// Wakes the nodes that have received an object.
fn wake_holders(manager: &Manager, kind: ObjectKind, id: &str) {
    for streams in manager.sessions().all_streams() {
        if streams.sent().has(kind, id) {
            streams.wake_assignments();
        }
    }
}

/// Publishes the settings that are the same for every node, if they have changed.
pub(crate) fn publish_cluster_info(manager: &Manager, view: &View) {
    let Some(cluster) = view.cluster() else {
        return;
    };
    let addresses = manager_addresses(&manager.status());
    let common = manager.dispatcher().cluster_info();
    let is_current = {
        let current = common.borrow();
        current.roots_pem == cluster.root.bundle_pem
            && current.manager_addresses == addresses
            && current.heartbeat_ms == cluster.spec.node_heartbeat_ms
            && current.certificate_pem == cluster.root.certificate_pem
            && current.gossip_key == cluster.gossip_key
            && current.next_gossip_key == cluster.next_gossip_key
            && current.feature_level == cluster.feature_level
    };
    if is_current {
        return;
    }
    let issuer = TrustBundle::from_pem(&cluster.root.certificate_pem)
        .map(|bundle| bundle.fingerprints().remove(0));
    common.send_replace(Arc::new(ClusterInfo {
        roots_pem: cluster.root.bundle_pem.clone(),
        issuer: issuer.unwrap_or_default(),
        certificate_pem: cluster.root.certificate_pem.clone(),
        manager_addresses: addresses,
        heartbeat_ms: cluster.spec.node_heartbeat_ms,
        gossip_key: cluster.gossip_key.clone(),
        next_gossip_key: cluster.next_gossip_key.clone(),
        feature_level: cluster.feature_level,
    }));
}
