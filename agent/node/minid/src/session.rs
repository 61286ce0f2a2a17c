//! The node's session with the managers: it registers, sends heartbeats, and changes its
//! certificate or role when they ask.

use std::time::Duration;

use api::refusal::{self, Reason};
use api::retry::{self, is_outcome_unknown};
use api::v1::dispatcher_client::DispatcherClient;
use api::v1::membership_client::MembershipClient;
use api::v1::{HeartbeatRequest, JoinGroupRequest, SessionMessage};
use identity::{Credential, Role, TrustBundle};
use model::NodeRole;
use rand::RngExt;
use rand::seq::SliceRandom;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::addresses;
use crate::daemon::Daemon;
use crate::error::Result;
use crate::host_state::{self, HostState};
use crate::join::with_cause;
use crate::manager::new_raft_id;
use crate::member::{Admission, Member};
use crate::renewal::{CLOCK_INTERVAL, Renewal, renew, why_invalid};
use crate::storage::StorageScanner;
use crate::work::WorkerStreams;

/// The maximum pause before the next attempt, doubled each time. Usually an election takes less.
/// Random, so that thousands of nodes don't reconnect at the same time.
const FIRST_PAUSE: Duration = Duration::from_millis(400);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// How long a manager may take to begin a session: it may be waiting for a leader itself.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the managers hear about an image that is travelling.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// How long a manager tries to join the group.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// Keeps a session with any manager while the host is a node.
pub(crate) async fn run(daemon: Daemon, member: Member) {
    // Wait until the host has joined: before that, the cluster may not know it.
    drop(daemon.lock().await);
    let mut pause = FIRST_PAUSE;
    let mut managers = Vec::new();
    let mut connection: Option<ManagerConnection> = None;
    // Whether no known manager has answered.
    let mut is_lost = false;
    let mut storage = daemon.machine().scan_storage(&member);
    loop {
        if managers.is_empty() {
            managers = candidates(&member, is_lost);
            managers.shuffle(&mut rand::rng());
            is_lost = true;
        }
        let mut current = match connection.take().filter(|connection| connection.is_good) {
            Some(connection) => connection,
            None => {
                let Some(address) = managers.pop() else {
                    tokio::time::sleep(LONGEST_PAUSE).await;
                    continue;
                };
                ManagerConnection::new(&member, address)
            }
        };
        let status = run_one(&daemon, &member, &mut current, &mut storage, &mut pause).await;
        storage.ask(None);
        is_lost &= !current.is_good;
        current.is_good &= is_answer(&status);
        let address = current.address.clone();
        let status = with_cause(status);
        connection = Some(current);
        if let Some(reason) = why_invalid(&member) {
            if member.session_error() != reason {
                tracing::error!("{reason}");
            }
            member.set_session_error(&reason);
            tokio::time::sleep(LONGEST_PAUSE).await;
            continue;
        }
        member.set_session_error(&format!("{address}: {}", status.message()));
        let reason = status.message();
        match refusal::reason(&status) {
            Reason::Removed => {
                tracing::error!(
                    address,
                    reason,
                    "this node was removed, and stops its tasks"
                );
                // They were replaced by now, or aren't needed.
                member.worker().removed();
                member.set_admission(Admission::Removed);
                member.set_gossip_keys(None);
                if member.manager().is_some() {
                    // It was demoted before, but didn't learn that. Its data stays on disk until
                    // the node leaves.
                    let _changing = daemon.lock().await;
                    daemon.stop_manager(&member).await;
                }
                // Keep retrying slowly: a backup that knows the node may be restored.
                pause = LONGEST_PAUSE;
            }
            Reason::DuplicateIdentity => {
                tracing::error!(address, reason, "this host is no longer the same node");
                let _changing = daemon.lock().await;
                daemon.stand_down(&member, reason).await;
                pause = LONGEST_PAUSE;
            }
            Reason::LaterChanges => {
                tracing::error!(address, reason, "the managers refuse this node");
                // With other former managers, it would continue the old cluster. A person may have
                // forced a new one here meanwhile.
                let _changing = daemon.lock().await;
                if member.state().managers.contains(&address) {
                    member.set_manager_error(reason);
                    daemon.stop_manager(&member).await;
                }
                pause = LONGEST_PAUSE;
            }
            _ if is_refusal(&status) => {
                tracing::error!(address, reason, "the managers refuse this node");
                pause = LONGEST_PAUSE;
            }
            _ => tracing::debug!(address, reason, "no session"),
        }
        let drawn = pause.mul_f64(rand::rng().random_range(0.5..1.0));
        tokio::time::sleep(drawn).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// The last known managers. If none of them answers, their addresses may have changed: then also
/// other nodes, because one of them may be a manager. Its certificate proves that.
fn candidates(member: &Member, is_lost: bool) -> Vec<String> {
    let mut managers = member.manager_addresses();
    if is_lost {
        let port = managers
            .first()
            .and_then(|manager| manager.rsplit_once(':'));
        let port = port.map_or(api::CLUSTER_PORT.to_string(), |(_, port)| port.to_owned());
        let peers = member.gossip_peers().into_iter();
        managers.extend(peers.map(|address| format!("{address}:{port}")));
    }
    managers
}

/// A manager and the channel to it. If it still answers after a session has ended, it is tried
/// first: when a leader is lost, thousands of nodes reconnect, and new connections are the most
/// expensive part.
struct ManagerConnection {
    address: String,
    channel: Channel,
    /// Serial number of the certificate that the channel shows.
    serial: String,
    /// Whether the last session was established and ended with an answer.
    is_good: bool,
}

impl ManagerConnection {
    fn new(member: &Member, address: String) -> Self {
        ManagerConnection {
            channel: member.channel(&address),
            serial: member.peer().serial,
            address,
            is_good: false,
        }
    }

    /// Reconnects after a renewal, because a connection is only valid as long as its original
    /// certificate.
    fn renew(&mut self, member: &Member) {
        let serial = member.peer().serial;
        if self.serial != serial {
            self.channel = member.channel(&self.address);
            self.serial = serial;
        }
    }
}

/// Whether the status comes from a manager, and not from a connection error or a timeout.
pub(crate) fn is_answer(status: &Status) -> bool {
    let of_connection = std::error::Error::source(status).is_some();
    !of_connection && status.code() != Code::DeadlineExceeded
}

/// Whether the managers reject this node, so that trying another one, or sooner, won't help.
fn is_refusal(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unauthenticated | Code::AlreadyExists | Code::InvalidArgument
    )
}

/// Runs one session, and returns why it ended.
async fn run_one(
    daemon: &Daemon,
    member: &Member,
    connection: &mut ManagerConnection,
    storage: &mut StorageScanner,
    pause: &mut Duration,
) -> Status {
    connection.renew(member);
    connection.is_good = false;
    let address = connection.address.clone();
    let mut dispatcher = DispatcherClient::new(connection.channel.clone());
    let mut reported = HostState::read(daemon, member);
    let mut messages = match answer_within(
        BEGIN_TIMEOUT,
        dispatcher.session(reported.to_request(member)),
    )
    .await
    {
        Ok(messages) => messages.into_inner(),
        Err(status) => return status,
    };
    let mut session_id = String::new();
    let mut heartbeat = None;
    let mut level = None;
    let mut heartbeats = tokio::time::interval(CLOCK_INTERVAL);
    let mut renewal = Renewal::of(member);
    let mut streams = WorkerStreams::default();
    let addresses = daemon.machine().watch_addresses();
    let mut host_meter = dashboard::HostMeter::default();
    let mut count_round = 0;
    let mut storage_report = None;
    let mut paths = member.paths();
    let mut progress = tokio::time::interval(PROGRESS_INTERVAL);
    let mut has_downloads = false;
    loop {
        if renewal.serial != member.peer().serial {
            // Connections from now on use the new certificate.
            renewal = Renewal::of_new(member);
            connection.renew(member);
            dispatcher = DispatcherClient::new(connection.channel.clone());
            if !session_id.is_empty() {
                streams.open(member, &connection.channel, &session_id);
            }
        }
        tokio::select! {
            message = messages.message() => match message {
                Ok(Some(message)) => {
                    *pause = FIRST_PAUSE;
                    connection.is_good = true;
                    member.set_admission(if message.pending { Admission::Pending } else { Admission::Accepted });
                    member.set_session_error("");
                    let is_new = session_id != message.session_id;
                    let interval = period(message.heartbeat_ms);
                    if is_new || heartbeat != Some(interval) {
                        heartbeat = Some(interval);
                        heartbeats = tokio::time::interval(interval);
                    }
                    if is_new {
                        session_id.clone_from(&message.session_id);
                        streams.open(member, &connection.channel, &session_id);
                    }
                    let keys = gossip::Keys::from_bytes(&message.gossip_key, &message.next_gossip_key);
                    member.set_gossip_keys(keys);
                    let began_at = *level.get_or_insert(message.feature_level);
                    if began_at < message.feature_level {
                        // The managers have kept only what they all understood when this node
                        // registered.
                        return Status::unavailable("the cluster's feature level was raised");
                    }
                    storage.ask(message.storage_query.clone());
                    if std::mem::replace(&mut count_round, message.count_round) < count_round {
                        member.worker().probe_sites(message.sites_to_probe.clone());
                        heartbeats.reset_immediately();
                    }
                    if message.speak {
                        // Others cannot reach this node: the leader wants a heartbeat now.
                        heartbeats.reset_immediately();
                    }
                    if let Err(reason) = apply(daemon, member, &address, &message).await {
                        let reason = reason.to_string();
                        tracing::warn!(reason, "the managers' instructions can't be carried out now");
                        return Status::aborted(reason);
                    }
                }
                Ok(None) => return Status::unavailable("the manager ended the session"),
                Err(status) => return status,
            },
            _ = heartbeats.tick() => {
                if session_id.is_empty() {
                    continue;
                }
                let now = HostState::read(daemon, member);
                if now.address != reported.address {
                    return address_changed();
                }
                let has_changed = now.has_changed_since(&reported);
                let requests = member.worker().requests(heartbeat.unwrap_or_default() / 10).await;
                let downloads = member.worker().downloads();
                has_downloads = !downloads.is_empty();
                let request = HeartbeatRequest {
                    session_id: session_id.clone(),
                    usage: member.worker().usage(),
                    count_round: requests.as_ref().map_or(0, |_| count_round),
                    requests: requests.unwrap_or_default(),
                    host: daemon.machine().usage(&mut host_meter),
                    changed: has_changed.then(|| now.to_request(member)),
                    storage: storage_report.take(),
                    paths: paths.borrow_and_update().clone(),
                    downloads,
                    shutdown: daemon.host_shutdown().phase().into(),
                };
                // Another manager can still be found before the leader has missed too many.
                let timeout = heartbeat.unwrap_or(BEGIN_TIMEOUT);
                let reply = match answer_within(timeout, dispatcher.heartbeat(request)).await {
                    Ok(reply) => reply.into_inner(),
                    Err(status) => return status,
                };
                daemon.host_shutdown().note(reply.shutdown);
                let next = period(reply.next_ms);
                if has_changed {
                    reported = now;
                }
                if heartbeat != Some(next) {
                    heartbeat = Some(next);
                    heartbeats = tokio::time::interval_at(tokio::time::Instant::now() + next, next);
                }
            }
            report = storage.next_report() => {
                storage_report = Some(report);
                heartbeats.reset_immediately();
            }
            Ok(()) = paths.changed() => heartbeats.reset_immediately(),
            () = daemon.host_shutdown().heartbeat_due() => heartbeats.reset_immediately(),
            _ = progress.tick() => if has_downloads || !member.worker().downloads().is_empty() {
                heartbeats.reset_immediately();
            },
            () = addresses.changed() => {
                if host_state::address(member) != reported.address {
                    return address_changed();
                }
            }
            status = streams.ended() => return status,
            () = tokio::time::sleep(renewal.wait()) => {
                if renewal.is_due() && let Err(status) = renew(member, &address).await {
                    return status;
                }
            }
        }
    }
}

/// Ends the session after the host's address has changed, because messages would go to the old one.
/// Counts as a timeout, so that the connection isn't reused.
fn address_changed() -> Status {
    Status::deadline_exceeded("this host has another address")
}

/// How often to send a heartbeat, as a manager wants it.
fn period(ms: u32) -> Duration {
    Duration::from_millis(u64::from(ms.max(50)))
}

/// The manager's answer, or a timeout.
async fn answer_within<T>(
    timeout: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(timeout, call).await {
        Ok(answer) => answer,
        Err(_) => Err(Status::deadline_exceeded(format!(
            "no answer within {timeout:?}"
        ))),
    }
}

/// Applies a message of the managers.
async fn apply(
    daemon: &Daemon,
    member: &Member,
    address: &str,
    message: &SessionMessage,
) -> Result<()> {
    member.change_state(|state| {
        if !message.manager_addresses.is_empty() {
            state.managers.clone_from(&message.manager_addresses);
        }
        state.is_clone = false;
        state.reach(message.feature_level);
        state.set_timings(message.timings);
    })?;
    let credential = member.tls().credential();
    if credential.bundle.pem() != message.roots_pem {
        let bundle = TrustBundle::from_pem(&message.roots_pem)?;
        member.replace_credential(Credential {
            bundle,
            ..credential
        })?;
    }
    let role = if message.role() == NodeRole::Manager {
        Role::Manager
    } else {
        Role::Worker
    };
    let mut address = address;
    if role == Role::Worker && member.manager().is_some() {
        // It isn't a member of the group any more. Stop the manager first, because the renewal may
        // fail.
        let _changing = daemon.lock().await;
        tracing::info!("this node is no longer a manager");
        daemon.remove_manager(member).await?;
        if address == member.state().advertise
            && let Some(other) = message.manager_addresses.first()
        {
            // The session was with its own manager.
            address = other;
        }
    }
    let current = member.peer().role;
    if role != current || member.state().issuer != message.issuer {
        renew(member, address).await?;
        member.change_state(|state| state.issuer.clone_from(&message.issuer))?;
    }
    if member.peer().role != Role::Manager || member.manager().is_some() {
        return Ok(());
    }
    let _changing = daemon.lock().await;
    tracing::info!("this node becomes a manager");
    join_group(daemon, member, &message.manager_addresses).await?;
    Ok(())
}

/// Starts a manager and lets it join the managers' group. Returns how many have a vote then.
pub(crate) async fn join_group(
    daemon: &Daemon,
    member: &Member,
    managers: &[String],
) -> Result<u32, Status> {
    if member.state().raft_id.is_none() {
        member
            .change_state(|state| state.raft_id = Some(new_raft_id()))
            .map_err(Status::internal)?;
    }
    prepare_address(daemon, member)?;
    let manager = daemon
        .start_manager(member)
        .await
        .map_err(Status::failed_precondition)?;
    let state = member.state();
    let request = JoinGroupRequest {
        raft_id: manager.raft_id(),
        address: state.advertise.clone(),
    };

    let others: Vec<&String> = managers
        .iter()
        .filter(|address| **address != state.advertise)
        .collect();
    let mut others = others.iter().cycle();
    let joined = retry::repeat(JOIN_TIMEOUT, is_outcome_unknown, || {
        let channel = others.next().map(|address| member.channel(address));
        let request = request.clone();
        async move {
            let channel = channel.ok_or_else(|| {
                Status::failed_precondition("no manager is known that could take this one in")
            })?;
            MembershipClient::new(channel).join(request).await
        }
    });
    Ok(joined.await.map_err(with_cause)?.into_inner().voters)
}

/// Chooses addresses for a worker that becomes a manager and has none yet.
fn prepare_address(daemon: &Daemon, member: &Member) -> Result<(), Status> {
    let state = member.state();
    if !state.listen.is_empty() && !state.advertise.is_empty() {
        return Ok(());
    }
    let (listen, advertise) = addresses::choose(daemon.options(), &state.listen, &state.advertise)?;
    let kept = member
        .change_state(|state| (state.listen, state.advertise) = (listen.to_string(), advertise));
    kept.map_err(Status::internal)
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::is_answer;

    #[test]
    fn only_what_a_manager_has_said_is_an_answer() {
        let broken = std::io::Error::other("broken pipe");
        let table = [
            (Status::unavailable("no manager leads"), true),
            (Status::unauthenticated("this node was removed"), true),
            (Status::deadline_exceeded("no answer within 5s"), false),
            (Status::from_error(Box::new(broken)), false),
        ];
        for (status, expected) in table {
            assert_eq!(is_answer(&status), expected, "{status}");
        }
    }
}
