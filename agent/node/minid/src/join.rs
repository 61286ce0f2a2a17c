//! Becoming a node: from a token and an address to a certificate.

use std::time::Duration;

use api::v1::authority_client::AuthorityClient;
use api::v1::{GetRootsRequest, IssueReply, IssueRequest};
use identity::{
    Credential, JoinToken, NodeKey, TrustBundle, anonymous_config, server_name, unverified_config,
};
use model::NodeDescription;
use tonic::Status;

/// How long one manager may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to keep trying all of them: they may be electing a leader.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(10);

/// An issued certificate, with the managers' reply.
pub(crate) struct Issued {
    pub(crate) credential: Credential,
    pub(crate) reply: IssueReply,
}

/// Requests a certificate from the managers at these addresses, in turn.
pub(crate) async fn request_certificate(
    token: &str,
    addresses: &[String],
    description: &NodeDescription,
    availability: i32,
) -> Result<Issued, Status> {
    let token: JoinToken = token
        .parse()
        .map_err(|error: identity::IdentityError| Status::invalid_argument(error.to_string()))?;
    let invalid = |error: identity::IdentityError| Status::internal(error.to_string());
    let key = NodeKey::generate().map_err(invalid)?;
    // The same key for all managers, so that it becomes only one node.
    let request = IssueRequest {
        request_pem: key.request_pem().map_err(invalid)?,
        token: token.to_string(),
        // The request must be small, and a router has many ranges. The first session reports them.
        description: Some(NodeDescription {
            used_ranges: Vec::new(),
            ..description.clone()
        }),
        availability,
    };
    let deadline = tokio::time::Instant::now() + TOTAL_TIMEOUT;
    loop {
        let reasons = match try_managers(&token, addresses, &request).await? {
            Ok((reply, bundle)) => {
                let credential = Credential {
                    key_pem: key.pem(),
                    chain_pem: reply.chain_pem.clone(),
                    bundle,
                };
                return Ok(Issued { credential, reply });
            }
            Err(reasons) => reasons,
        };
        if tokio::time::Instant::now() > deadline {
            return Err(Status::unavailable(format!(
                "no manager accepted this node: {}",
                reasons.join("; ")
            )));
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

/// Asks one manager after the other. Returns the errors if none can be reached, or the first
/// refusal.
async fn try_managers(
    token: &JoinToken,
    addresses: &[String],
    request: &IssueRequest,
) -> Result<Result<(IssueReply, TrustBundle), Vec<String>>, Status> {
    let mut reasons = Vec::new();
    for address in addresses {
        match tokio::time::timeout(REQUEST_TIMEOUT, request_from(token, address, request)).await {
            Ok(Ok(issued)) => return Ok(Ok(issued)),
            Ok(Err(status)) if status.code() == tonic::Code::Unavailable => {
                reasons.push(format!("{address}: {}", status.message()))
            }
            Ok(Err(status)) => return Err(status),
            Err(_) => reasons.push(format!(
                "{address}: no answer within {} s",
                REQUEST_TIMEOUT.as_secs()
            )),
        }
    }
    Ok(Err(reasons))
}

async fn request_from(
    token: &JoinToken,
    address: &str,
    request: &IssueRequest,
) -> Result<(IssueReply, TrustBundle), Status> {
    let invalid = |error: identity::IdentityError| Status::internal(error.to_string());
    let anybody = unverified_config().map_err(invalid)?;
    let stranger = api::connect::tls(address, move || anybody.clone(), server_name());
    let roots = AuthorityClient::new(stranger)
        .get_roots(GetRootsRequest {})
        .await
        .map_err(with_cause)?
        .into_inner()
        .roots_pem;
    let bundle = TrustBundle::from_pem(&roots).map_err(invalid)?;
    if &bundle.digest() != token.digest() {
        return Err(Status::permission_denied(format!(
            "the manager at {address} does not match the token: it belongs to another cluster, or the root certificate was replaced since; \
             print a new one with `minictl cluster join-token worker` (or manager)"
        )));
    }
    let trusting = anonymous_config(&bundle).map_err(invalid)?;
    let manager = api::connect::tls(address, move || trusting.clone(), server_name());
    let reply = AuthorityClient::new(manager)
        .issue(request.clone())
        .await
        .map_err(with_cause)?
        .into_inner();
    let bundle = TrustBundle::from_pem(&reply.roots_pem).map_err(invalid)?;
    Ok((reply, bundle))
}

/// Replaces the message of a connection error by its root cause.
pub(crate) fn with_cause(status: Status) -> Status {
    match std::error::Error::source(&status) {
        Some(cause) if status.code() == tonic::Code::Unavailable => {
            Status::unavailable(sys::error::root(cause).to_string())
        }
        _ => status,
    }
}
