//! Creating a cluster on this host from a backup.

use api::v1::restore_request::OldNodes as Requested;
use api::v1::{InitReply, InitRequest, ListClusterBackupsReply, RestoreReply, RestoreRequest};
use identity::{DataKey, Identity, new_id};
use model::ClusterBackups;
use safeguards::backup::{Action, Backup, BackupSelector, Failure};
use server::backup::{self, BootstrapManager, DataWithoutBackups, OldNodes, Repositories};
use store::State;
use tonic::Status;

use super::Host;
use super::create::reply;
use crate::addresses::ManagerAddresses;
use crate::files::NodeState;
use crate::manager::new_raft_id;

const UNKNOWN_OLD_SERVER: &str = "the backup is that of a single server, which can't be asked whether it still runs; \
    if it does, it may have newer data than the backups, and it keeps running its jobs";

/// A state that is ready for its new cluster.
pub(super) struct Prepared {
    state: State,
    /// The addresses of the manager; `None` for a cluster that stays closed.
    addresses: Option<ManagerAddresses>,
    /// The ID of the node in the backup that this host continues to be.
    own_node: Option<String>,
    /// The backup in the repository that it comes from.
    backup: Option<Backup>,
    warnings: Vec<String>,
}

/// Names the paths that services only read, and that this host lacks. No backup has those, and a
/// task would get an empty folder in their place.
fn missing_folders(state: &State) -> Vec<String> {
    let mut warnings = Vec::new();
    for service in state.services().iter() {
        for mount in &service.spec.task.container.mounts {
            let is_created =
                mount.kind() == model::MountKind::Bind && mount.read_only && mount.create_source;
            if is_created && !std::path::Path::new(&mount.source).exists() {
                warnings.push(format!(
                    "{name} starts with an empty folder in place of {}, which this host lacks; put its files there, and run `minictl service update --force {name}`",
                    mount.source,
                    name = service.spec.name
                ));
            }
        }
    }
    warnings
}

impl Host {
    /// Gets the state from a repository or from the `file`. Nothing changes yet but this host's
    /// images, so a caller can give up.
    pub(super) async fn prepare_restore(
        &self,
        request: &RestoreRequest,
        file: Vec<u8>,
    ) -> Result<Prepared, Status> {
        // A download may take long, so what is known to fail afterwards fails now.
        self.must_be_inactive()?;
        let init = request.init.clone().unwrap_or_default();
        let has_address = !init.listen_address.is_empty() || !init.advertise_address.is_empty();
        if has_address {
            self.addresses_of(&init)?;
        }
        let (mut state, backup) = match &request.repository {
            Some(backups) => {
                let wanted = BackupSelector::new(
                    &request.backup_id,
                    spec::Timestamp::from_millis(request.at_ms),
                );
                let repositories = self.0.repositories();
                let restored = repositories.restore(backups.repository(String::new()), wanted);
                let (state, backup) = restored.await.map_err(refused)?;
                (state, Some(backup))
            }
            None => {
                let read = backup::read(&file.into());
                let state = read.map_err(|error| Status::invalid_argument(error.to_string()))?;
                (state, None)
            }
        };
        let own_node = self.find_own_node(request, &state).await?;
        let old_nodes = match own_node {
            Some(_) => OldNodes::Keep,
            None => old_nodes(request, &state).await?,
        };
        let was_closed = backup::is_closed(&state);
        let addresses = if was_closed && !has_address {
            None
        } else {
            Some(self.addresses_of(&init)?)
        };

        let mut warnings = backup::inherit(&mut state, old_nodes)?;
        if old_nodes != OldNodes::Keep || own_node.is_some() {
            warnings.extend(missing_folders(&state));
        }
        if was_closed && own_node.is_none() && request.old_nodes() == Requested::ForgetIfSilent {
            warnings.push(UNKNOWN_OLD_SERVER.to_owned());
        }
        Ok(Prepared {
            addresses,
            own_node,
            state,
            backup,
            warnings,
        })
    }

    /// Returns the ID of the only node in a backup, if this host is that node and has lost only its
    /// log. Its volumes then stay as they are, because they are newer than their backups.
    async fn find_own_node(
        &self,
        request: &RestoreRequest,
        state: &State,
    ) -> Result<Option<String>, Status> {
        let Some(node) = backup::only_node(state) else {
            return Ok(None);
        };

        let is_own = match request.old_nodes() {
            Requested::Forget => false,
            // The node of a closed cluster has no other way to come back.
            Requested::Keep if backup::is_closed(state) => true,
            Requested::Keep | Requested::ForgetIfSilent => {
                let here = self.0.machine().volume_ids().map_err(Status::internal)?;
                let mut volumes = state.volumes().iter();
                // A clone of the disk has the volumes too, but then the original answers.
                volumes.any(|volume| here.contains(&volume.id))
                    && backup::answering_nodes(state).await.is_empty()
            }
        };
        Ok(is_own.then(|| node.id.clone()))
    }

    pub(super) async fn restore_cluster(
        &self,
        request: InitRequest,
        prepared: Prepared,
    ) -> Result<RestoreReply, Status> {
        let node_id = prepared.own_node.unwrap_or_else(new_id);
        let made = self
            .continue_with(request, prepared.state, node_id, prepared.addresses)
            .await?;
        Ok(RestoreReply {
            node_id: made.node_id,
            worker_token: made.worker_token,
            manager_token: made.manager_token,
            address: made.address,
            unlock_key: made.unlock_key,
            backup: prepared.backup.map(Into::into),
            warnings: prepared.warnings,
        })
    }

    pub(super) async fn list_repository(
        &self,
        backups: &ClusterBackups,
    ) -> Result<ListClusterBackupsReply, Status> {
        let repositories = self.0.repositories();
        let listed = repositories.run(backups.repository(String::new()), Action::List);
        let report = listed.await.map_err(refused)?;
        Ok(ListClusterBackupsReply {
            backups: report.backups.into_iter().map(Into::into).collect(),
            warnings: report.warnings,
            ..ListClusterBackupsReply::default()
        })
    }

    /// Makes this host the only manager of a cluster with that state.
    async fn continue_with(
        &self,
        request: InitRequest,
        restored: State,
        node_id: String,
        addresses: Option<ManagerAddresses>,
    ) -> Result<InitReply, Status> {
        let _changing = self.0.lock().await;
        self.must_be_inactive()?;
        let cluster = restored
            .cluster()
            .cloned()
            .ok_or_else(|| Status::invalid_argument("the backup contains no cluster"))?;
        let (node, credential) = self.first_node(&cluster, node_id, request.availability)?;
        let addresses = addresses.unwrap_or_else(|| ManagerAddresses::closed(self.0.options()));
        let is_alone = restored.nodes().iter().all(|other| other.id == node.id);
        let raft_id = new_raft_id();
        let founder = BootstrapManager {
            node_id: node.id.clone(),
            raft_id,
            advertise: addresses.advertise.clone(),
        };
        let identity = Identity {
            credential,
            data_key: DataKey::generate(),
        };
        let files = self.0.files();
        files.prepare().map_err(Status::internal)?;
        let written = backup::plant(
            &files.raft(),
            identity.data_key.clone(),
            &cluster.id,
            &founder,
            restored,
        )
        .await;
        let log_end = match written {
            Ok(log_end) => log_end,
            Err(error) => {
                self.0.reset().await.map_err(Status::internal)?;
                return Err(Status::failed_precondition(error.to_string()));
            }
        };
        let mut state = NodeState {
            raft_id: Some(raft_id),
            is_alone,
            issuer: node.certificate.issuer.clone(),
            heartbeat_ms: cluster.spec.heartbeat_ms,
            election_ms: cluster.spec.election_ms,
            ..NodeState::default()
        };
        state.set_addresses(&addresses);
        let member = self.install(identity, &cluster.unlock_key, &state).await?;
        let manager = member
            .manager()
            .ok_or_else(|| Status::internal("the manager did not start"))?;
        let taken_in = async {
            backup::admit(&manager, node.clone()).await?;
            backup::settle(&manager, &founder, &node.description, log_end).await
        };
        if let Err(status) = taken_in.await {
            self.0.reset().await.map_err(Status::internal)?;
            return Err(status);
        }
        Ok(reply(&cluster, &node.id, addresses.advertise))
    }
}

/// A node that still runs may have newer data than any backup, so it is only given up on request.
async fn old_nodes(request: &RestoreRequest, state: &State) -> Result<OldNodes, Status> {
    let forget = OldNodes::Forget(if request.start_empty {
        DataWithoutBackups::StartEmpty
    } else {
        DataWithoutBackups::Wait
    });
    let answering = match request.old_nodes() {
        Requested::Keep => return Ok(OldNodes::Keep),
        Requested::Forget => return Ok(forget),
        Requested::ForgetIfSilent => backup::answering_nodes(state).await,
    };
    if answering.is_empty() {
        return Ok(forget);
    }
    Err(Status::failed_precondition(format!(
        "nodes of that cluster still answer, and may have newer data than the backups: {}; add `--old-nodes keep` to go on with them if only the managers are lost, or `--old-nodes forget` to restore all volumes from their backups",
        answering.join(", ")
    )))
}

fn refused(failure: Failure) -> Status {
    Status::failed_precondition(failure.message)
}
