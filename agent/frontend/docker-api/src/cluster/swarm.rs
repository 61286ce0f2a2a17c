//! `/swarm`, and the cluster's part of `/info` and `/_ping`.

use api::v1::host_client::HostClient;
use api::v1::host_reply::State as HostState;
use api::v1::{
    ClusterView, GetClusterRequest, GetJoinTokensRequest, GetUnlockKeyRequest, HostReply,
    InitRequest, JoinRequest, LeaveRequest, RotateJoinTokenRequest, RotateRootRequest,
    UnlockRequest, UpdateClusterRequest,
};
use bollard_stubs::models as docker;
use docker_objects::object::{number, object, read_map, read_ms, refuse, show_ns, some};
use http::{Method, StatusCode};
use model::{Availability, ClusterSpec, NodeRole};
use serde::Deserialize;
use serde_json::{Value, json};

use super::managers::version;
use super::managers::{Managers, ask, daemon, host, is_manager};
use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, parse_json, response};
use crate::state::State;

/// The UDP port of VXLAN.
const DATA_PATH_PORT: u32 = 4789;

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/swarm", inspect),
        Route::new(Method::POST, "/swarm/init", init),
        Route::new(Method::POST, "/swarm/join", join),
        Route::new(Method::POST, "/swarm/leave", leave),
        Route::new(Method::POST, "/swarm/update", update),
        Route::new(Method::GET, "/swarm/unlockkey", unlock_key),
        Route::new(Method::POST, "/swarm/unlock", unlock),
    ]
}

/// The value of the header `Swarm`, by which the docker command decides which commands it offers.
pub(crate) async fn header(state: &State) -> String {
    match host(&daemon(state)).await {
        Ok(host) if host.state() == HostState::Active => format!("active/{}", host.role()),
        Ok(host) => state_name(&host),
        Err(_) => "error".to_owned(),
    }
}

/// The field `Swarm` of `/info`.
pub(crate) async fn info(state: &State) -> Value {
    let host = host(&daemon(state))
        .await
        .unwrap_or_else(|error| HostReply {
            state: HostState::Error.into(),
            error: error.message,
            ..HostReply::default()
        });
    let address = host.advertise_address.rsplit_once(':');
    let address = address.map_or(host.advertise_address.as_str(), |(address, _)| address);
    let managers = host.manager_addresses.iter();
    let managers = managers.map(|address| json!({ "NodeID": "", "Addr": address }));
    let mut info = json!({
        "NodeID": host.node_id,
        "NodeAddr": address.trim_matches(['[', ']']),
        "LocalNodeState": state_name(&host),
        "ControlAvailable": is_manager(&host),
        "Error": host.error,
        "RemoteManagers": some(managers.collect::<Vec<_>>()),
    });
    if let Ok(managers) = Managers::of(state).await {
        info["Nodes"] = json!(host.nodes);
        info["Managers"] = json!(host.managers);
        match ask!(managers, get_cluster, GetClusterRequest {}).await {
            Ok(cluster) => info["Cluster"] = show(&cluster),
            Err(status) => info["Error"] = json!(status.message()),
        }
    }
    info
}

fn state_name(host: &HostReply) -> String {
    host.state().as_str_name().to_lowercase()
}

async fn inspect(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let mut shown = show(&ask!(managers, get_cluster, GetClusterRequest {}).await?);
    let tokens = ask!(managers, get_join_tokens, GetJoinTokensRequest {}).await?;
    let tokens = tokens.tokens.unwrap_or_default();
    shown["JoinTokens"] = json!({ "Worker": tokens.worker, "Manager": tokens.manager });
    Ok(response::json(&shown))
}

/// The fields of a request to create or join a cluster that the published schema lacks.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    availability: Option<String>,
    auto_lock_managers: Option<bool>,
}

impl Entry {
    fn availability(&self) -> Result<i32> {
        let name = self
            .availability
            .as_deref()
            .and_then(some)
            .unwrap_or("active");
        Ok(name
            .parse::<Availability>()
            .map_err(ApiError::invalid)?
            .into())
    }
}

async fn init(mut call: Call) -> Result<Response> {
    let body = call.bytes().await?;
    let (init, entry): (docker::SwarmInitRequest, Entry) = (parse_json(&body)?, parse_json(&body)?);
    let availability = entry.availability()?;
    let port = init.data_path_port.and_then(some);
    refuse(&[
        ("DataPathAddr", init.data_path_addr.and_then(some).is_some()),
        (
            "DataPathPort",
            port.is_some_and(|port| port != DATA_PATH_PORT),
        ),
    ])?;
    let mut spec = read(init.spec.unwrap_or_default(), ClusterSpec::standard())?;
    spec.autolock |= entry.auto_lock_managers == Some(true);
    // As in Docker, the size counts only with pools: the docker command always sends one.
    if let Some(pools) = init.default_addr_pool.and_then(some) {
        spec.address_pools = pools;
        spec.subnet_length = init
            .subnet_size
            .and_then(some)
            .unwrap_or(spec.subnet_length);
    }
    let request = InitRequest {
        advertise_address: init.advertise_addr.unwrap_or_default(),
        listen_address: init.listen_addr.unwrap_or_default(),
        force_new_cluster: init.force_new_cluster.unwrap_or_default(),
        spec: Some(spec),
        availability,
    };
    let reply = HostClient::new(daemon(&call.state))
        .init(request)
        .await
        .map_err(of_membership)?;
    Ok(response::json(&reply.into_inner().node_id))
}

async fn join(mut call: Call) -> Result<Response> {
    let body = call.bytes().await?;
    let (join, entry): (docker::SwarmJoinRequest, Entry) = (parse_json(&body)?, parse_json(&body)?);
    let availability = entry.availability()?;
    refuse(&[("DataPathAddr", join.data_path_addr.and_then(some).is_some())])?;
    let request = JoinRequest {
        witness: false,
        token: join.join_token,
        manager_addresses: join.remote_addrs,
        advertise_address: join.advertise_addr.unwrap_or_default(),
        listen_address: join.listen_addr,
        availability,
    };
    HostClient::new(daemon(&call.state))
        .join(request)
        .await
        .map_err(of_membership)?;
    Ok(response::empty(StatusCode::OK))
}

async fn leave(call: Call) -> Result<Response> {
    let force = call.query.flag("force");
    HostClient::new(daemon(&call.state))
        .leave(LeaveRequest {
            force,
            without_volumes: false,
        })
        .await
        .map_err(of_membership)?;
    Ok(response::empty(StatusCode::OK))
}

/// Docker answers 503 if the host is in the wrong state to join or leave, and libraries expect
/// that.
fn of_membership(status: tonic::Status) -> ApiError {
    match status.code() {
        tonic::Code::FailedPrecondition => {
            ApiError::new(StatusCode::SERVICE_UNAVAILABLE, status.message())
        }
        _ => status.into(),
    }
}

async fn update(mut call: Call) -> Result<Response> {
    let version = version(&call.query)?;
    let spec: docker::SwarmSpec = call.json().await?;
    // It is always shown as 0, and `docker swarm ca --rotate` adds 1.
    let rotates_root = spec.ca_config.as_ref().and_then(|ca| ca.force_rotate) > Some(0);
    let managers = Managers::of(&call.state).await?;
    let current = ask!(managers, get_cluster, GetClusterRequest {}).await?;
    let request = UpdateClusterRequest {
        version,
        spec: Some(read(spec, current.spec.unwrap_or_default())?),
        rotate_unlock_key: call.query.flag("rotateManagerUnlockKey"),
    };
    ask!(managers, update_cluster, request).await?;
    let tokens = [
        ("rotateWorkerToken", NodeRole::Worker),
        ("rotateManagerToken", NodeRole::Manager),
    ];
    for (parameter, role) in tokens {
        if call.query.flag(parameter) {
            let role = role.into();
            ask!(managers, rotate_join_token, RotateJoinTokenRequest { role }).await?;
        }
    }
    if rotates_root {
        ask!(managers, rotate_root, RotateRootRequest {}).await?;
    }
    Ok(response::empty(StatusCode::OK))
}

async fn unlock_key(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let reply = ask!(managers, get_unlock_key, GetUnlockKeyRequest {}).await?;
    Ok(response::json(&json!({ "UnlockKey": reply.key })))
}

async fn unlock(mut call: Call) -> Result<Response> {
    let request: docker::SwarmUnlockRequest = call.json().await?;
    let key = request.unlock_key.unwrap_or_default();
    HostClient::new(daemon(&call.state))
        .unlock(UnlockRequest { key })
        .await?;
    Ok(response::empty(StatusCode::OK))
}

/// Applies the settings that `requested` has to `spec`.
fn read(requested: docker::SwarmSpec, mut spec: ClusterSpec) -> Result<ClusterSpec> {
    let raft = requested.raft.unwrap_or_default();
    let snapshots = [
        raft.snapshot_interval,
        raft.keep_old_snapshots,
        raft.log_entries_for_slow_followers,
    ];
    let ticks = [raft.election_tick, raft.heartbeat_tick];
    let ca = requested.ca_config.unwrap_or_default();
    let log_driver = requested.task_defaults.unwrap_or_default().log_driver;
    let name = requested.name.and_then(some);
    refuse(&[
        (
            "a Name other than default",
            name.is_some_and(|name| name != "default"),
        ),
        (
            "changing Raft's snapshots",
            snapshots.iter().any(|count| *count > Some(0)),
        ),
        (
            "changing Raft's ticks",
            ticks.iter().any(|count| *count > Some(0)),
        ),
        ("ExternalCAs", ca.external_cas.and_then(some).is_some()),
        ("SigningCACert", ca.signing_ca_cert.and_then(some).is_some()),
        ("SigningCAKey", ca.signing_ca_key.and_then(some).is_some()),
        (
            "TaskDefaults.LogDriver",
            log_driver.and_then(some).is_some(),
        ),
    ])?;
    if requested.labels.is_some() {
        spec.labels = read_map(requested.labels);
    }
    let orchestration = requested.orchestration.unwrap_or_default();
    if let limit @ Some(_) = orchestration.task_history_retention_limit {
        spec.task_history = number("TaskHistoryRetentionLimit", limit)?;
    }
    let heartbeat = requested.dispatcher.unwrap_or_default().heartbeat_period;
    if let Some(ms) = some(read_ms("HeartbeatPeriod", heartbeat)?) {
        spec.node_heartbeat_ms = u32::try_from(ms).unwrap_or(u32::MAX);
    }
    if let Some(ms) = some(read_ms("NodeCertExpiry", ca.node_cert_expiry)?) {
        spec.certificate_life_s = ms.div_ceil(1000);
    }
    let encryption = requested.encryption_config.unwrap_or_default();
    spec.autolock = encryption.auto_lock_managers.unwrap_or(spec.autolock);
    Ok(spec)
}

fn show(cluster: &ClusterView) -> Value {
    let spec = cluster.spec.clone().unwrap_or_default();
    let fields = json!({
        "Spec": {
            "Name": "default",
            "Labels": spec.labels,
            "Orchestration": { "TaskHistoryRetentionLimit": spec.task_history },
            "Raft": {},
            "Dispatcher": { "HeartbeatPeriod": show_ns(spec.node_heartbeat_ms.into()) },
            "CAConfig": { "NodeCertExpiry": show_ns(spec.certificate_life_s.saturating_mul(1000)) },
            "TaskDefaults": {},
            "EncryptionConfig": { "AutoLockManagers": spec.autolock },
        },
        "TLSInfo": { "TrustRoot": cluster.roots_pem },
        "RootRotationInProgress": cluster.rotating_root,
        "DataPathPort": DATA_PATH_PORT,
        "DefaultAddrPool": spec.address_pools,
        "SubnetSize": spec.subnet_length,
    });
    object(&cluster.id, &cluster.meta.unwrap_or_default(), fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_were_shown_are_read_back() {
        let spec = ClusterSpec {
            certificate_life_s: 3600,
            autolock: true,
            task_history: 0,
            node_heartbeat_ms: 1500,
            labels: [("a".to_owned(), "b".to_owned())].into(),
            ..ClusterSpec::standard()
        };
        let cluster = ClusterView {
            spec: Some(spec.clone()),
            ..ClusterView::default()
        };
        let shown = serde_json::from_value(show(&cluster)["Spec"].take()).unwrap();
        assert_eq!(read(shown, ClusterSpec::standard()), Ok(spec));
    }
}
