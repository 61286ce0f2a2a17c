//! Lets a viewer log in with a deploy key.
//!
//! Such a viewer gets a dashboard of its own, whose requests and commands carry that key. So the
//! managers decide what it sees and may do, as they do for its `minictl`.

use std::time::Duration;

use api::v1::host_client::HostClient;
use api::v1::{GetHostRequest, ListKeysRequest};
use identity::{DeployCredential, client_config, server_name};
use model::DeployKey;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

use crate::feed::{Dashboard, KeyHolder, Setup};

/// How long the managers may take to accept a key.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(8);
/// How often they are asked whether it is still valid.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

const ENDED: &str = "this key has expired, or it has been revoked";
const NOT_ACCEPTED: &str = "this key belongs to another cluster, or the managers don't answer";

/// Whether the text of a login is a deploy key, and not a token.
pub(super) fn is_key(text: &str) -> bool {
    DeployCredential::decode(text).is_ok()
}

/// Returns a dashboard with the rights of a key, or why the key is refused. It follows nothing yet.
pub(super) async fn open(own: &Dashboard, text: &str) -> Result<Dashboard, &'static str> {
    let credential = DeployCredential::decode(text).map_err(|_| NOT_ACCEPTED)?;
    let config = client_config(&credential.credential).map_err(|_| NOT_ACCEPTED)?;

    // The addresses in the key are the viewer's choice, and may be those of a forged cluster.
    let host = HostClient::new(own.daemon())
        .get_host(GetHostRequest {})
        .await;
    let managers = host
        .map_err(|_| NOT_ACCEPTED)?
        .into_inner()
        .manager_addresses
        .join(",");
    let daemon = api::connect::tls(&managers, move || config.clone(), server_name());

    let record = match timeout(LOGIN_TIMEOUT, record_of(daemon.clone())).await {
        Ok(Ok(record)) => record,
        Ok(Err(status)) if status.code() == Code::Unauthenticated => return Err(ENDED),
        Ok(Err(_)) | Err(_) => return Err(NOT_ACCEPTED),
    };
    Ok(Dashboard::new(Setup {
        daemon,
        engine: None,
        minictl: vec![
            own.program().to_owned(),
            format!("--host=tcp://{managers}").into(),
        ],
        key: Some(KeyHolder {
            record,
            text: Some(text.to_owned()),
        }),
    }))
}

/// Waits until the key of a dashboard has expired or was revoked.
pub(super) async fn invalidated(dashboard: &Dashboard) -> &'static str {
    loop {
        sleep(CHECK_INTERVAL).await;
        let answer = record_of(dashboard.daemon()).await;
        if answer.is_err_and(|status| status.code() == Code::Unauthenticated) {
            return ENDED;
        }
    }
}

async fn record_of(daemon: tonic::transport::Channel) -> Result<DeployKey, Status> {
    let reply = api::control(daemon).list_keys(ListKeysRequest {}).await?;
    reply
        .into_inner()
        .keys
        .pop()
        .ok_or_else(|| Status::unauthenticated(ENDED))
}
