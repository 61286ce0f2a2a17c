//! A manager that had to stop (a full disk, a port in use, an entry of a later version) is
//! restarted until it runs.

use std::time::Duration;

use server::Divergence;

use crate::daemon::{Daemon, Phase};
use crate::member::Member;

/// The pause before it is started again: doubled each time.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_secs(1);
pub(crate) const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// How often a manager checks that its certificate is valid.
const CERTIFICATE_INTERVAL: Duration = Duration::from_secs(5);

/// Why a manager is not restarted.
const LED_ALONE: &str = "this host has returned from a disk image that is older than the other managers, and would run a second cluster: \
    run `minictl cluster leave --force` here, remove this node with `minictl node demote` and `minictl node rm --force` on another manager, and join again";

const LEADER_LACKS_CHANGES: &str = "this host has acknowledged changes that the other managers have lost, probably because one of them has returned from an older disk image: \
    to keep them, stop minid on the other managers, run `minictl cluster init --force-new-cluster` here, and let those leave and join again; \
    to give them up, run `minictl cluster leave --force` here, remove this node on another manager, and join again";

/// Restarts the manager whenever it has stopped because of an error.
pub(crate) async fn watch_manager(daemon: Daemon, member: Member) {
    let mut managers = member.watch_manager();
    loop {
        let now = managers.borrow_and_update().clone();
        let stopped = async {
            match &now {
                Some(manager) => manager.stopped().await,
                None => None,
            }
        };
        let reason = tokio::select! {
            reason = stopped => reason,
            changed = managers.changed() => if changed.is_ok() { continue } else { return },
        };
        // A manager's log stays locked for as long as anything refers to that manager.
        let divergence = now.and_then(|manager| manager.divergence());
        match reason {
            Some(reason) => restart_manager(&daemon, &member, &reason).await,
            None if let Some(divergence) = divergence => {
                let message = match divergence {
                    Divergence::LedAlone => LED_ALONE,
                    Divergence::LeaderLacksEntries => LEADER_LACKS_CHANGES,
                };
                tracing::error!("{message}");
                member.set_manager_error(message);
                let _changing = daemon.lock().await;
                daemon.stop_manager(&member).await;
            }
            // There is none, or it was stopped on purpose: wait for the next one.
            None => {
                if managers.changed().await.is_err() {
                    return;
                }
            }
        }
    }
}

/// Restarts a manager whose certificate has ended while it ran, so that it issues itself another.
/// That happens after months without a quorum, after a suspension, or when the clock is set.
pub(crate) async fn watch_certificate(daemon: Daemon, member: Member) {
    let mut tried_serial = None;
    loop {
        tokio::time::sleep(CERTIFICATE_INTERVAL).await;
        let peer = member.peer();
        if peer.is_valid_at(jiff::Timestamp::now()) {
            tried_serial = None;
        } else if member.manager().is_some() && tried_serial.as_ref() != Some(&peer.serial) {
            tried_serial = Some(peer.serial);
            restart_manager(&daemon, &member, "its certificate is not valid now").await;
        }
    }
}

/// Stops and restarts a manager until it runs or isn't needed any more.
pub(crate) async fn restart_manager(daemon: &Daemon, member: &Member, reason: &str) {
    tracing::error!(reason, "this manager had to stop; it will be restarted");
    member.set_manager_error(reason);
    {
        let _changing = daemon.lock().await;
        daemon.stop_manager(member).await;
    }
    let mut pause = FIRST_PAUSE;
    loop {
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
        let _changing = daemon.lock().await;
        // Meanwhile the node may have left, been demoted, or started its manager at the leader's
        // request.
        if !wants_manager(daemon, member) {
            return;
        }
        match daemon.start_manager(member).await {
            Ok(_) => return,
            Err(error) => {
                let reason = error.to_string();
                tracing::error!(reason, "this manager can't start");
                member.set_manager_error(&reason);
            }
        }
    }
}

/// Whether this node should have a manager and has none.
fn wants_manager(daemon: &Daemon, member: &Member) -> bool {
    let same = matches!(daemon.phase(), Phase::Member(now) if now.is_same(member));
    let state = member.state();
    same && state.raft_id.is_some() && !state.is_clone && member.manager().is_none()
}
