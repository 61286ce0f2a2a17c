//! The service for `minictl` on this host.

mod create;
mod leave;
mod open;
mod rejoin;
mod restore;

use api::v1::host_reply::State;
use api::v1::host_server::Host as Service;
use api::v1::*;
use identity::{DataKey, Identity, Role, UnlockKey};
use model::NodeRole;
use tonic::{Request, Response, Status, Streaming};

use leave::report_departure;

use crate::daemon::{Daemon, Phase};
use crate::description::hostname;
use crate::files::NodeState;
use crate::member::{Admission, Member};
use crate::session::join_group;
use crate::ui::Ui;
use crate::{addresses, join};

/// The maximum size of a backup.
const LARGEST_BACKUP: usize = 1 << 30;

pub(crate) struct Host(pub(crate) Daemon);

/// The gRPC service.
pub(crate) struct HostService {
    pub(crate) host: Host,
    pub(crate) ui: Option<Ui>,
}

impl HostService {
    fn ui(&self) -> Result<&Ui, Status> {
        self.ui.as_ref().ok_or_else(|| Status::failed_precondition("this minid serves no dashboard: start it with --ui ADDRESS, or use `minictl ui --web`"))
    }
}

type RpcResult<T> = Result<Response<T>, Status>;

fn internal(error: impl std::fmt::Display) -> Status {
    Status::internal(error.to_string())
}

#[tonic::async_trait]
impl Service for HostService {
    async fn get_host(&self, _: Request<GetHostRequest>) -> RpcResult<HostReply> {
        Ok(Response::new(self.host.describe()))
    }

    async fn init(&self, request: Request<InitRequest>) -> RpcResult<InitReply> {
        let daemon = self.host.0.clone();
        // If the client disconnects, finish anyway: a cluster must not be half created.
        let made = tokio::spawn(async move {
            let request = request.into_inner();
            let made = Host(daemon.clone()).make_cluster(request).await?;
            daemon.wait_ready().await;
            Ok(Response::new(made))
        });
        made.await.map_err(internal)?
    }

    async fn ensure_cluster(
        &self,
        _: Request<EnsureClusterRequest>,
    ) -> RpcResult<EnsureClusterReply> {
        let daemon = self.host.0.clone();
        let ensured = tokio::spawn(async move {
            let created = Host(daemon.clone()).ensure_cluster().await?;
            if created.is_some() {
                daemon.wait_ready().await;
            }
            Ok(Response::new(EnsureClusterReply { created }))
        });
        ensured.await.map_err(internal)?
    }

    async fn open_cluster(
        &self,
        request: Request<OpenClusterRequest>,
    ) -> RpcResult<OpenClusterReply> {
        let host = Host(self.host.0.clone());
        // If the client disconnects, finish anyway: the manager must not stay stopped.
        let opening = tokio::spawn(async move { host.open_cluster(request.get_ref()).await });
        let opened = opening.await.map_err(internal)??;
        Ok(Response::new(OpenClusterReply { opened }))
    }

    async fn join(&self, request: Request<JoinRequest>) -> RpcResult<JoinReply> {
        let daemon = self.host.0.clone();
        let joined = tokio::spawn(async move {
            let host = Host(daemon.clone());
            let request = request.into_inner();
            if let Some(member) = host.disconnected_member().await {
                return host.rejoin(&member, request).await.map(Response::new);
            }

            let joined = host.join_cluster(request).await?;
            daemon.wait_ready().await;
            Ok(Response::new(joined))
        });
        joined.await.map_err(internal)?
    }

    async fn leave(&self, request: Request<LeaveRequest>) -> RpcResult<LeaveReply> {
        let request = request.into_inner();
        // This part ends if the client goes away. The rest must not.
        let left_behind = self.host.hand_over_volumes(&request).await?;
        let daemon = self.host.0.clone();
        let leaving = tokio::spawn(async move { Host(daemon).leave_cluster(request.force).await });
        let left_running = leaving.await.map_err(internal)??;
        Ok(Response::new(LeaveReply {
            left_running,
            left_behind,
        }))
    }

    async fn unlock(&self, request: Request<UnlockRequest>) -> RpcResult<UnlockReply> {
        let _changing = self.host.0.lock().await;
        let Phase::Locked(locked) = self.host.0.phase() else {
            return Err(Status::failed_precondition("this node is not locked"));
        };
        let key: UnlockKey =
            request
                .get_ref()
                .key
                .parse()
                .map_err(|error: identity::IdentityError| {
                    Status::invalid_argument(error.to_string())
                })?;
        let identity = locked
            .unlock(&key)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        match self.host.0.activate(identity, Some(key)).await {
            Phase::Failed(reason) => Err(Status::failed_precondition(reason)),
            phase => {
                self.host.0.set_phase(phase);
                Ok(Response::new(UnlockReply {}))
            }
        }
    }

    async fn restore(
        &self,
        request: Request<Streaming<RestoreRequest>>,
    ) -> RpcResult<RestoreReply> {
        let mut messages = request.into_inner();
        let first = messages.message().await?.unwrap_or_default();
        let mut data = first.data.to_vec();
        while let Some(message) = messages.message().await? {
            if data.len() + message.data.len() > LARGEST_BACKUP {
                return Err(Status::invalid_argument(format!(
                    "the backup is larger than {LARGEST_BACKUP} bytes"
                )));
            }
            data.extend_from_slice(&message.data);
        }
        // This part ends if the client goes away. The rest must not.
        let prepared = self.host.prepare_restore(&first, data).await?;
        let daemon = self.host.0.clone();
        let init = first.init.unwrap_or_default();
        let restored = tokio::spawn(async move {
            let restored = Host(daemon.clone()).restore_cluster(init, prepared).await?;
            daemon.wait_ready().await;
            Ok(Response::new(restored))
        });
        restored.await.map_err(internal)?
    }

    async fn list_repository(
        &self,
        request: Request<model::ClusterBackups>,
    ) -> RpcResult<ListClusterBackupsReply> {
        let listed = self.host.list_repository(request.get_ref()).await;
        listed.map(Response::new)
    }

    async fn has_stack(&self, request: Request<HasStackRequest>) -> RpcResult<HasStackReply> {
        let Phase::Member(member) = self.host.0.phase() else {
            // Its error says why.
            self.host.0.manager()?;
            return Err(Status::failed_precondition(
                "this node is not connected to its cluster",
            ));
        };
        let request = request.get_ref();
        let answer = leave::call(&member, |mut managers| async move {
            managers.has_stack(request.clone()).await
        });
        answer
            .await
            .ok_or_else(|| Status::failed_precondition("no manager answers"))?
    }

    async fn shut_down(&self, request: Request<ShutDownRequest>) -> RpcResult<ShutDownReply> {
        let daemon = &self.host.0;
        let Phase::Member(member) = daemon.phase() else {
            return Err(Status::failed_precondition(
                "this node is not connected to its cluster",
            ));
        };

        let phase = request.get_ref().phase();
        let warnings = daemon.host_shutdown().enter(phase, member.worker()).await;
        Ok(Response::new(ShutDownReply { warnings }))
    }

    async fn create_ui_token(
        &self,
        request: Request<CreateUiTokenRequest>,
    ) -> RpcResult<UiTokenReply> {
        self.ui()?
            .create_token(request.get_ref().valid_ms)
            .map(Response::new)
    }

    async fn revoke_ui_tokens(
        &self,
        _: Request<RevokeUiTokensRequest>,
    ) -> RpcResult<RevokeUiTokensReply> {
        self.ui()?.revoke_tokens()?;
        Ok(Response::new(RevokeUiTokensReply {}))
    }
}

impl Host {
    fn describe(&self) -> HostReply {
        let options = self.0.options();
        let mut reply = HostReply {
            version: sys::VERSION.to_owned(),
            hostname: hostname(options),
            ..HostReply::default()
        };
        let known = match self.0.phase() {
            Phase::Inactive => return reply,
            Phase::Failed(reason) => {
                reply.set_state(State::Error);
                reply.error = reason;
                return reply;
            }
            Phase::Locked(locked) => {
                reply.set_state(State::Locked);
                locked.peer()
            }
            Phase::Member(member) => {
                self.describe_member(&member, &mut reply);
                Ok(member.peer())
            }
        };
        if let Ok(peer) = known {
            reply.set_role(if peer.role == Role::Manager {
                NodeRole::Manager
            } else {
                NodeRole::Worker
            });
            reply.certificate_not_after_ms = peer.not_after.as_millisecond();
            (reply.node_id, reply.cluster_id) = (peer.node_id, peer.cluster_id);
        }
        reply
    }

    fn describe_member(&self, member: &Member, reply: &mut HostReply) {
        let state = member.state();
        reply.is_closed = state.is_closed();
        if !reply.is_closed {
            reply.advertise_address = state.advertise;
            reply.manager_addresses = state.managers;
        }
        reply.error = Some(member.manager_error())
            .filter(|error| !error.is_empty())
            .unwrap_or_else(|| member.session_error());
        if let Some(keys) = &*member.gossip_keys().borrow() {
            reply.membership_proofs = keys.proofs().into_iter().map(Into::into).collect();
        }
        let admission = member.admission();
        if reply.error.is_empty() && admission == Admission::Pending {
            reply.error = format!(
                "it is waiting for approval: run `minictl node approve {}` on a manager",
                member.peer().node_id
            );
        }
        let mut settled = reply.error.is_empty();
        if let Some(manager) = member.manager() {
            let status = manager.status();
            reply.leader = status.leadership.is_self;
            let view = manager.replica().view();
            let count = |managers: bool| {
                view.nodes()
                    .iter()
                    .filter(|node| !managers || node.spec.role() == NodeRole::Manager)
                    .count()
            };
            reply.managers = u32::try_from(count(true)).unwrap_or(u32::MAX);
            reply.nodes = u32::try_from(count(false)).unwrap_or(u32::MAX);
            settled |= status.leadership.leader.is_some();
        }
        reply.set_state(match admission {
            Admission::Removed => State::Error,
            _ if state.is_clone => State::Error,
            _ if settled => State::Active,
            _ => State::Pending,
        });
    }

    /// Refuses unless this host belongs to no cluster.
    fn must_be_inactive(&self) -> Result<(), Status> {
        let of = match self.0.phase() {
            Phase::Inactive => return Ok(()),
            Phase::Member(member) if member.state().is_alone => {
                return Err(Status::failed_precondition(format!(
                    "this node already belongs to the cluster {}, as its only node: leave it first with `minictl cluster leave`; \
                     or, to keep everything and only change its address, run `minictl cluster init --force-new-cluster --advertise-addr ADDRESS`",
                    member.peer().cluster_id
                )));
            }
            Phase::Member(member) => format!("the cluster {}", member.peer().cluster_id),
            Phase::Locked(_) | Phase::Failed(_) => "a cluster".to_owned(),
        };
        Err(Status::failed_precondition(format!(
            "this node already belongs to {of}: leave it first with `minictl cluster leave`"
        )))
    }

    /// Puts the identity and the state of a node on disk, and starts the node. Nothing is left when
    /// that fails.
    async fn install(
        &self,
        identity: Identity,
        unlock_key: &str,
        state: &NodeState,
    ) -> Result<Member, Status> {
        let lock: Option<UnlockKey> = Some(unlock_key)
            .filter(|key| !key.is_empty())
            .map(str::parse)
            .transpose()
            .map_err(internal)?;
        let files = self.0.files();
        files.prepare().map_err(Status::internal)?;
        let written = files
            .save(state)
            .and_then(|()| Ok(files.vault().save(&identity, lock.as_ref())?));
        let phase = match written {
            Ok(()) => self.0.activate(identity, lock).await,
            Err(error) => Phase::Failed(error.to_string()),
        };
        match phase {
            Phase::Member(member) => {
                self.0.set_phase(Phase::Member(member.clone()));
                Ok(member)
            }
            Phase::Failed(reason) => {
                self.0.reset().await.map_err(Status::internal)?;
                Err(Status::failed_precondition(reason))
            }
            Phase::Inactive | Phase::Locked(_) => {
                Err(Status::internal("a node either starts or fails"))
            }
        }
    }

    async fn join_cluster(&self, request: JoinRequest) -> Result<JoinReply, Status> {
        let _changing = self.0.lock().await;
        self.must_be_inactive()?;
        let addresses = join::named_managers(&request)?;
        let explicit = !request.advertise_address.is_empty() || !request.listen_address.is_empty();
        // Only managers need an advertised address. The managers see the address of a worker.
        let chosen = addresses::choose(
            self.0.options(),
            &request.listen_address,
            &request.advertise_address,
        );
        let chosen = if explicit { Some(chosen?) } else { chosen.ok() };
        if chosen.is_none() && addresses::are_only_ipv6(&addresses) {
            return Err(Status::invalid_argument(addresses::AddressError::OnlyIpv6));
        }
        // The first session sends the rest; join requests are limited in size.
        let mut description = self.0.machine().describe();
        description.used_ranges.clear();
        // The leader may have to call back.
        self.0.machine().open_ports(true);
        let named = chosen.as_ref().filter(|_| explicit);
        let named = named.and_then(|(_, advertise)| addresses::ip_of(advertise));
        let issued =
            join::request_certificate(&request.token, &addresses, &description, &request, named)
                .await
                .inspect_err(|_| self.0.machine().open_ports(false))?;
        let reply = issued.reply;
        let found = reply.address.parse().ok();
        let chosen = found
            .map(|address| addresses::behind_nat(self.0.options(), address))
            .or(chosen);
        let (listen, advertise) = match chosen {
            Some((listen, advertise)) => (listen.to_string(), advertise),
            None if reply.role() == NodeRole::Manager => {
                let (listen, advertise) = addresses::choose(
                    self.0.options(),
                    &request.listen_address,
                    &request.advertise_address,
                )?;
                (listen.to_string(), advertise)
            }
            None => (String::new(), String::new()),
        };
        let mut managers = reply.manager_addresses.clone();
        managers.extend(
            addresses
                .into_iter()
                .filter(|address| !reply.manager_addresses.contains(address)),
        );
        let mut state = NodeState {
            advertise,
            listen,
            managers: managers.clone(),
            ..NodeState::default()
        };
        state.set_timings(reply.timings);
        let identity = Identity {
            credential: issued.credential,
            data_key: DataKey::generate(),
        };
        let member = self.install(identity, "", &state).await?;
        let mut voters = 0;
        if reply.role() == NodeRole::Manager {
            voters = match join_group(&self.0, &member, &managers).await {
                Ok(voters) => voters,
                Err(status) => {
                    // It may have been given tasks meanwhile.
                    let left = self.0.remove_tasks().await;
                    member.abort_tasks();
                    let goodbye = GoodbyeRequest {
                        left_running: !left.is_empty(),
                        join_failed: true,
                        boot_id: self.0.boot_id(),
                    };
                    report_departure(&member, goodbye).await;
                    self.0.deactivate().await.map_err(Status::internal)?;
                    return Err(status);
                }
            };
        }
        Ok(JoinReply {
            node_id: reply.node_id,
            role: reply.role,
            managers: voters,
            pending: reply.pending,
            returned: false,
        })
    }
}
