//! Creating a cluster on this host: a new one, or the rest of an old one.

use api::v1::*;
use identity::{
    Credential, DataKey, GossipKey, Identity, JoinToken, NodeKey, Role, RootCa, TrustBundle,
    UnlockKey, Validity, new_id,
};
use jiff::{SignedDuration, Timestamp};
use model::{
    Availability, Certificate, Cluster, ClusterSpec, JoinTokens, ManagerMember, Node, NodeRole,
    NodeSpec, NodeState as Seen, NodeStatus,
};
use store::Change;
use tonic::Status;

use super::{Host, internal};
use crate::addresses::ManagerAddresses;
use crate::daemon::Phase;
use crate::files::NodeState;
use crate::manager::new_raft_id;

impl Host {
    pub(super) async fn make_cluster(&self, request: InitRequest) -> Result<InitReply, Status> {
        let _changing = self.0.lock().await;
        if request.force_new_cluster {
            return self.force_cluster(&request).await;
        }
        self.must_be_inactive()?;
        let addresses = self.addresses_of(&request)?;
        let spec = request.spec.unwrap_or_else(ClusterSpec::standard);
        self.found(spec, request.availability, Some(addresses))
            .await
    }

    /// Creates a closed cluster. Returns `None` if this host belongs to a cluster already.
    pub(super) async fn ensure_cluster(&self) -> Result<Option<InitReply>, Status> {
        // A cluster that another request is creating counts only when that is done.
        if matches!(self.0.phase(), Phase::Member(member) if !member.state().is_founding) {
            return Ok(None);
        }
        let _changing = self.0.lock().await;
        if !matches!(self.0.phase(), Phase::Inactive) {
            return Ok(None);
        }

        let availability = Availability::Active.into();
        let created = self.found(ClusterSpec::standard(), availability, None);
        created.await.map(Some)
    }

    /// Returns the addresses that a request names, or the default ones.
    pub(super) fn addresses_of(&self, request: &InitRequest) -> Result<ManagerAddresses, Status> {
        ManagerAddresses::open(
            self.0.options(),
            &request.listen_address,
            &request.advertise_address,
        )
    }

    /// Makes this host the first node of a new cluster, which is closed if it gets no `addresses`.
    /// The daemon's lock is held.
    async fn found(
        &self,
        spec: ClusterSpec,
        availability: i32,
        addresses: Option<ManagerAddresses>,
    ) -> Result<InitReply, Status> {
        server::check_spec(&spec)?;
        let founded = NewCluster::new(spec)?;
        let (mut node, credential) = self.first_node(&founded.cluster, new_id(), availability)?;
        server::check_pools(&founded.cluster.spec, [&node].into_iter())?;

        let addresses = addresses.unwrap_or_else(|| ManagerAddresses::closed(self.0.options()));
        let raft_id = new_raft_id();
        node.member = Some(ManagerMember {
            raft_id,
            address: addresses.advertise.clone(),
        });
        let mut state = NodeState {
            raft_id: Some(raft_id),
            is_founding: true,
            is_alone: true,
            issuer: founded.fingerprint.clone(),
            heartbeat_ms: founded.cluster.spec.heartbeat_ms,
            election_ms: founded.cluster.spec.election_ms,
            ..NodeState::default()
        };
        state.set_addresses(&addresses);

        let identity = Identity {
            credential,
            data_key: DataKey::generate(),
        };
        let member = self
            .install(identity, &founded.cluster.unlock_key, &state)
            .await?;
        let objects = vec![
            Change::create(founded.cluster.clone()),
            Change::create(node.clone()),
        ];
        let manager = member
            .manager()
            .ok_or_else(|| Status::internal("the manager did not start"))?;
        let stored = manager.found(objects).await.and_then(|_| {
            member
                .change_state(|state| state.is_founding = false)
                .map_err(Status::internal)
        });
        if let Err(status) = stored {
            self.0.reset().await.map_err(Status::internal)?;
            return Err(status);
        }
        Ok(reply(&founded.cluster, &node.id, addresses.advertise))
    }

    pub(super) async fn force_cluster(&self, request: &InitRequest) -> Result<InitReply, Status> {
        let known = match self.0.phase() {
            Phase::Member(member) => Ok(member),
            Phase::Inactive => Err(
                "this node is not part of a cluster: --force-new-cluster works only on a manager"
                    .to_owned(),
            ),
            Phase::Locked(_) => Err(
                "this manager is locked: unlock it first with `minictl cluster unlock`".to_owned(),
            ),
            Phase::Failed(reason) => Err(format!(
                "this node can't take part in its cluster, so --force-new-cluster can't be used here: {reason}"
            )),
        };
        let member = known.map_err(Status::failed_precondition)?;
        if member.state().raft_id.is_none() {
            return Err(Status::failed_precondition(
                "this node is a worker: --force-new-cluster works only on a manager",
            ));
        }
        if let Some(manager) = member.manager() {
            server::refuse_beside_majority(&manager).await?;
        }
        if !request.advertise_address.is_empty() || !request.listen_address.is_empty() {
            let addresses = self.addresses_of(request)?;
            member
                .change_state(|state| state.set_addresses(&addresses))
                .map_err(Status::internal)?;
        }
        self.0.stop_manager(&member).await;
        self.0
            .force_new_cluster(&member, new_raft_id())
            .await
            .map_err(Status::failed_precondition)?;
        let manager = self.0.manager()?;
        let view = manager.replica().view();
        let cluster = view
            .cluster()
            .ok_or_else(|| Status::internal("the cluster is gone"))?;
        Ok(reply(cluster, manager.node_id(), member.state().advertise))
    }

    /// This host as the first manager of a cluster.
    pub(super) fn first_node(
        &self,
        cluster: &Cluster,
        id: String,
        availability: i32,
    ) -> Result<(Node, Credential), Status> {
        let root = RootCa::from_pem(&cluster.root.certificate_pem, &cluster.root.key_pem)
            .map_err(internal)?;
        let bundle = TrustBundle::from_pem(&cluster.root.bundle_pem).map_err(internal)?;
        let key = NodeKey::generate().map_err(internal)?;
        let life = SignedDuration::from_secs(
            i64::try_from(cluster.spec.certificate_life_s).unwrap_or(i64::MAX / 4),
        );
        let validity = Validity::from(Timestamp::now(), life);
        let leaf = root
            .issue(
                &key.request_pem().map_err(internal)?,
                &id,
                Role::Manager,
                &cluster.id,
                validity,
            )
            .map_err(internal)?;
        let credential = Credential {
            key_pem: key.pem(),
            chain_pem: leaf,
            bundle,
        };
        let seen = credential.peer().map_err(internal)?;
        let node = Node {
            id,
            spec: NodeSpec {
                role: NodeRole::Manager.into(),
                availability,
                ..NodeSpec::default()
            },
            description: self.0.machine().describe(),
            status: NodeStatus {
                state: Seen::Unknown.into(),
                ..NodeStatus::default()
            },
            certificate: Certificate {
                serial: seen.serial,
                role: NodeRole::Manager.into(),
                not_before: seen.not_before.into(),
                not_after: seen.not_after.into(),
                issuer: root.fingerprint(),
                key_digest: identity::key_digest(&credential.chain_pem).map_err(internal)?,
            },
            ..Node::default()
        };
        Ok((node, credential))
    }
}

/// A cluster that is being created.
struct NewCluster {
    cluster: Cluster,
    fingerprint: String,
}

impl NewCluster {
    fn new(spec: ClusterSpec) -> Result<Self, Status> {
        let id = new_id();
        let root = RootCa::generate(&id, Timestamp::now()).map_err(internal)?;
        let bundle = TrustBundle::from_pem(root.certificate_pem()).map_err(internal)?;
        let token = || JoinToken::generate(bundle.digest()).to_string();
        let unlock_key = if spec.autolock {
            UnlockKey::generate().to_string()
        } else {
            String::new()
        };
        let cluster = Cluster {
            id,
            spec,
            root: model::RootCa {
                certificate_pem: root.certificate_pem().to_owned(),
                key_pem: root.key_pem(),
                bundle_pem: bundle.pem().to_owned(),
                ..model::RootCa::default()
            },
            tokens: JoinTokens {
                worker: token(),
                manager: token(),
            },
            unlock_key,
            feature_level: model::FEATURE_LEVEL,
            gossip_key: GossipKey::generate().bytes().to_vec(),
            ..Cluster::default()
        };
        Ok(NewCluster {
            cluster,
            fingerprint: root.fingerprint(),
        })
    }
}

pub(super) fn reply(cluster: &Cluster, node_id: &str, address: String) -> InitReply {
    InitReply {
        node_id: node_id.to_owned(),
        worker_token: cluster.tokens.worker.clone(),
        manager_token: cluster.tokens.manager.clone(),
        address,
        unlock_key: cluster.unlock_key.clone(),
        ..InitReply::default()
    }
}
