//! Requests to the daemon of this host, and through it to the managers.

use std::time::Duration;

use api::v1::host_client::HostClient;
use api::v1::{
    GetHostRequest, HostReply, ListConfigsRequest, ListNetworksRequest, ListSecretsRequest,
    ListServicesRequest,
};
use docker_objects::names::Names;
use http::StatusCode;
use model::NodeRole;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::error::{ApiError, Result};
use crate::http::Query;
use crate::state::State;

/// How long the daemon may take to describe itself.
const HOST_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request waits for services that are being removed, and how often it asks.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(120);
const REMOVAL_INTERVAL: Duration = Duration::from_millis(200);

/// Calls a method of the control API: `ask!(managers, get_node, request).await`.
macro_rules! ask {
    ($managers:expr, $method:ident, $request:expr) => {
        $managers.call($request, |channel, request| async move {
            api::control(channel).$method(request).await
        })
    };
}
pub(super) use ask;

/// A channel to the daemon of this host. It connects when it is first used.
pub(super) fn daemon(state: &State) -> Channel {
    api::connect::unix(&state.minid_socket)
}

/// The daemon's description of this host; the default one, which is inactive, if no daemon runs.
pub(super) async fn host(daemon: &Channel) -> Result<HostReply> {
    let mut client = HostClient::new(daemon.clone());
    match timeout(HOST_TIMEOUT, client.get_host(GetHostRequest {})).await {
        Ok(Ok(reply)) => Ok(reply.into_inner()),
        Ok(Err(status)) if api::retry::connection_error(&status).is_some() => {
            Ok(HostReply::default())
        }
        Ok(Err(status)) => Err(status.into()),
        Err(_) => Err(unavailable("minid does not answer")),
    }
}

/// Whether a host is a manager that has the state of its cluster. Only those count the nodes.
pub(super) fn is_manager(host: &HostReply) -> bool {
    host.role() == NodeRole::Manager && host.nodes > 0
}

/// The control API of this host's manager.
#[derive(Debug, Clone)]
pub(super) struct Managers {
    pub(super) channel: Channel,
    /// The ID of this node.
    pub(super) node_id: String,
}

impl Managers {
    /// Fails with 503 unless this host is a manager, in the words that clients search for.
    pub(super) async fn of(state: &State) -> Result<Managers> {
        let channel = daemon(state);
        let host = host(&channel).await?;
        if host.state() == api::v1::host_reply::State::Locked {
            return Err(unavailable(
                "Swarm is encrypted and needs to be unlocked: run `docker swarm unlock`",
            ));
        }
        if !is_manager(&host) {
            return Err(unavailable(
                "This node is not a swarm manager. Ask a manager, or run `docker swarm init` while minid is running",
            ));
        }
        let node_id = host.node_id;
        Ok(Managers { channel, node_id })
    }

    /// Calls the managers, with retries. See [`ask`].
    pub(super) async fn call<Q: Clone, A, F>(
        &self,
        message: Q,
        call: impl Fn(Channel, Request<Q>) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        api::retry::call(&self.channel, &identity::new_id(), message, call).await
    }

    /// Repeats a request while a service that is being removed may be in its way.
    ///
    /// In Docker, a removed service is gone at once, and `docker stack rm` goes on to its secrets
    /// and networks. Here it keeps these and its name until its tasks have stopped.
    pub(super) async fn after_removals<A, F>(&self, attempt: impl Fn() -> F) -> Result<A, Status>
    where
        F: Future<Output = Result<A, Status>>,
    {
        let deadline = Instant::now() + REMOVAL_TIMEOUT;
        let is_in_the_way = |status: &Status| {
            matches!(
                status.code(),
                Code::FailedPrecondition | Code::AlreadyExists
            )
        };
        loop {
            match attempt().await {
                Err(status) if is_in_the_way(&status) && Instant::now() < deadline => {}
                done => return done,
            }
            let listed = ask!(self, list_services, ListServicesRequest::default()).await?;
            let mut services = listed.services.into_iter().filter_map(|view| view.service);
            if !services.any(|service| service.removing) {
                return attempt().await;
            }
            sleep(REMOVAL_INTERVAL).await;
        }
    }
}

fn unavailable(message: &str) -> ApiError {
    ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message)
}

impl From<Status> for ApiError {
    fn from(status: Status) -> ApiError {
        if api::retry::connection_error(&status).is_some() {
            return unavailable(
                "minid is not running on this host: start it with `systemctl enable --now minid`",
            );
        }
        let message = api::retry::message(&status);
        let code = match status.code() {
            // Clients that retry search for these words.
            Code::Aborted => {
                return ApiError::conflict(format!("update out of sequence: {message}"));
            }
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::AlreadyExists => StatusCode::CONFLICT,
            Code::InvalidArgument | Code::FailedPrecondition => StatusCode::BAD_REQUEST,
            Code::PermissionDenied | Code::Unauthenticated => StatusCode::FORBIDDEN,
            Code::Unavailable | Code::Unknown | Code::DeadlineExceeded => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        ApiError::new(code, message)
    }
}

/// The objects that services refer to.
pub(super) async fn load_names(managers: &Managers) -> Result<Names> {
    let (networks, secrets, configs) = tokio::try_join!(
        ask!(managers, list_networks, ListNetworksRequest {}),
        ask!(managers, list_secrets, ListSecretsRequest {}),
        ask!(managers, list_configs, ListConfigsRequest {}),
    )?;
    Ok(Names::new(
        networks.networks,
        secrets.secrets,
        configs.configs,
    ))
}

/// The parameter `version` of an update.
pub(super) fn version(query: &Query) -> Result<u64> {
    // To the managers, 0 means any version.
    let version = query.number("version")?.filter(|version| *version > 0);
    version.ok_or_else(|| {
        ApiError::invalid("the parameter version is missing: send the object's Version.Index")
    })
}
