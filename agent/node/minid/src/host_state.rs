//! Detects changes of this host (address, name, resources) and reports them to the managers.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use api::refusal::{self, Reason};
use api::v1::membership_client::MembershipClient;
use api::v1::{JoinGroupRequest, SessionRequest};
use model::NodeDescription;
use model::endpoint::is_public;
use server::HostAddress;
use tonic::Status;

use crate::addresses;
use crate::daemon::Daemon;
use crate::member::Member;
use crate::repair;

/// How often a manager checks whether the others know its address.
const LOOK: Duration = Duration::from_secs(2);
/// Memory is reported again when it differs by more than this part of it: a balloon in a virtual
/// machine moves all the time.
const MEMORY: i64 = 32;

/// What this host reports of itself to the managers.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct HostState {
    description: NodeDescription,
    boot_id: u64,
    /// Where other nodes reach it, without port; empty where the managers see it.
    pub(crate) address: String,
}

impl HostState {
    /// Reads the current state of this host.
    pub(crate) fn read(daemon: &Daemon, member: &Member) -> Self {
        HostState {
            address: address(member),
            description: daemon.machine().describe(),
            boot_id: daemon.boot_id(),
        }
    }

    /// Whether it differs from `reported` in a way that the managers must know.
    pub(crate) fn has_changed_since(&self, reported: &HostState) -> bool {
        let now = self.description.resources.memory_bytes;
        let before = reported.description.resources.memory_bytes;
        let mut same_memory = self.clone();
        same_memory.description.resources.memory_bytes = before;
        same_memory != *reported || (now - before).abs() > before / MEMORY
    }

    pub(crate) fn to_request(&self, member: &Member) -> SessionRequest {
        let status = member.manager().map(|manager| manager.status());
        SessionRequest {
            description: Some(self.description.clone()),
            address: self.address.clone(),
            boot_id: self.boot_id,
            log_end: status
                .as_ref()
                .and_then(|status| status.last_index)
                .unwrap_or(0),
            term: status.map_or(0, |status| status.leadership.term),
        }
    }
}

/// Where other nodes reach this host now, without port; empty where the managers see it.
pub(crate) fn address(member: &Member) -> String {
    update_address(member);
    let state = member.state();
    if state.is_closed() {
        return Ipv4Addr::LOCALHOST.to_string();
    }
    let address = state.advertise.rsplit_once(':');
    address.map_or_else(String::new, |(address, _)| address.to_owned())
}

/// Remembers where this host is reached, when that has changed since it joined.
pub(crate) fn update_address(member: &Member) {
    let state = member.state();
    let Ok(advertised) = state.advertise.parse::<SocketAddr>() else {
        // The managers detect the address, or the user gave a name.
        return;
    };
    let local = addresses::local();
    let first = state.first_address;
    let source = || addresses::source_address(&state.managers);
    let current = addresses::current(advertised, first, &state.interface, &local, source);
    let Some((address, interface)) = current else {
        return;
    };
    let before = state.advertise.clone();
    let now = address.to_string();
    if before != now {
        tracing::warn!(before, now, "this host has another address");
    }
    let first = first.unwrap_or(advertised.ip());
    let saved = member.change_state(|state| {
        state.first_address = (first != address.ip()).then_some(first);
        for manager in state
            .managers
            .iter_mut()
            .filter(|manager| **manager == before)
        {
            manager.clone_from(&now);
        }
        if let Ok(mut listen) = state.listen.parse::<SocketAddr>()
            && listen.ip() == advertised.ip()
        {
            listen.set_ip(address.ip());
            state.listen = listen.to_string();
        }
        (state.advertise, state.interface) = (now, interface);
    });
    if let Err(reason) = saved {
        tracing::error!(
            reason = reason.to_string(),
            "the new address of this host can't be kept"
        );
    }
}

impl HostAddress for Member {
    fn would_adopt(&self, public: SocketAddr) -> bool {
        let state = self.state();
        let is_private = addresses::ip_of(&state.advertise).is_some_and(|own| !is_public(own));
        state.is_default_address && is_private && !addresses::is_own(public.ip())
    }

    fn adopt(&self, public: SocketAddr) -> bool {
        let saved = self.change_state(|state| {
            state.advertise = public.to_string();
            state.managers = vec![public.to_string()];
            state.is_default_address = false;
            state.first_address = None;
            state.interface.clear();
        });
        match &saved {
            Ok(()) => {
                tracing::warn!(%public, "this host is behind NAT, and advertises its public address from now on")
            }
            Err(reason) => tracing::error!(%reason, "the new address of this host can't be kept"),
        }
        saved.is_ok()
    }

    fn is_behind_nat(&self) -> bool {
        addresses::ip_of(&self.state().advertise).is_some_and(|address| !addresses::is_own(address))
    }
}

/// Restarts the manager after the host's address has changed, and reports the new address to the
/// other managers.
pub(crate) async fn keep_manager_address(daemon: Daemon, member: Member) {
    let mut logged = String::new();
    loop {
        tokio::time::sleep(LOOK).await;
        if member.manager().is_none() {
            continue;
        }

        update_address(&member);
        if member.has_stale_listener() {
            repair::restart_manager(&daemon, &member, "its host has another address").await;
            continue;
        }

        match announce_address(&member).await {
            Err(status) if refusal::reason(&status) == Reason::DuplicateIdentity => {
                repair::restart_manager(&daemon, &member, status.message()).await;
            }
            Err(status) if status.message() != logged => {
                status.message().clone_into(&mut logged);
                tracing::warn!(
                    reason = logged,
                    "the other managers do not know yet where this one is"
                );
            }
            Ok(()) | Err(_) => {}
        }
    }
}

/// Tells the managers' group the address of this node's manager, if it has another one.
pub(crate) async fn announce_address(member: &Member) -> Result<(), Status> {
    let Some(manager) = member.manager() else {
        return Ok(());
    };
    let status = manager.status();
    let address = member.state().advertise;
    let mut members = status.members.iter();
    let own = members.find(|member| member.id == status.id && member.voter);
    let Some(own) = own.filter(|own| own.member.address != address) else {
        return Ok(());
    };

    if api::connect::is_local(&own.member.address)
        && let Ok(opened) = address.parse()
    {
        return server::move_only_manager(&manager, opened).await;
    }
    // The manager may have to restart meanwhile, and can't while its log is in use.
    drop(manager);

    let request = JoinGroupRequest {
        raft_id: status.id,
        address: address.clone(),
    };
    // Ask the local manager: it knows the leader.
    let mut own = MembershipClient::new(member.channel(&address));
    own.join(request).await?;
    tracing::info!(address, "the other managers know where this one is now");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_reported() {
        let mut reported = HostState {
            description: NodeDescription::default(),
            boot_id: 1,
            address: "192.0.2.1".to_owned(),
        };
        reported.description.resources.memory_bytes = 3200;
        let check = |change: &dyn Fn(&mut HostState), expected: bool| {
            let mut now = reported.clone();
            change(&mut now);
            assert_eq!(now.has_changed_since(&reported), expected, "{now:?}");
        };
        check(&|_| {}, false);
        check(&|now| now.address = "192.0.2.2".to_owned(), true);
        check(&|now| now.description.hostname = "other".to_owned(), true);
        check(&|now| now.description.resources.nano_cpus = 1, true);
        check(&|now| now.description.kernel = "6.1".to_owned(), true);
        let route = model::AddressRange::default();
        check(&|now| now.description.used_ranges.push(route), true);
        let label = ("disk".to_owned(), "ssd".to_owned());
        check(&|now| now.description.labels.extend([label.clone()]), true);
        for (memory, expected) in [(3100, false), (3300, false), (3099, true), (6400, true)] {
            check(
                &|now| now.description.resources.memory_bytes = memory,
                expected,
            );
        }
    }
}
