//! Becoming a node: from a token and an address to a certificate.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use api::retry::{self, is_outcome_unknown};
use api::v1::authority_client::AuthorityClient;
use api::v1::{GetRootsRequest, IssueReply, IssueRequest, JoinPath, JoinRequest};
use identity::{
    Credential, JoinToken, NodeKey, TrustBundle, anonymous_config, server_name, unverified_config,
};
use model::NodeDescription;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tonic::Status;

use crate::addresses;

/// How long one manager may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to keep trying all of them: they may be electing a leader.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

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
    wishes: &JoinRequest,
    chosen_address: Option<IpAddr>,
) -> Result<Issued, Status> {
    let token = parse_token(token)?;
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
        availability: wishes.availability,
        witness: wishes.witness,
        path: None,
        former_chain_pem: String::new(),
        chosen_address: chosen_address
            .map(|address| address.to_string())
            .unwrap_or_default(),
    };
    let has_address = !wishes.advertise_address.is_empty() || !wishes.listen_address.is_empty();
    let call_back = if has_address {
        None
    } else {
        CallBack::listen().await
    };
    let nonce = call_back.as_ref().map(|call_back| call_back.nonce);
    let asking = keep_asking(&token, addresses, &request, nonce);
    let (reply, bundle) = match call_back {
        None => asking.await?,
        Some(call_back) => tokio::select! {
            issued = asking => issued?,
            never = call_back.answer() => match never {},
        },
    };
    let credential = Credential {
        key_pem: key.pem(),
        chain_pem: reply.chain_pem.clone(),
        bundle,
    };
    Ok(Issued { credential, reply })
}

/// Requests a certificate for the node and the key of one that the managers no longer accept.
pub(crate) async fn request_readmission(
    token: &str,
    addresses: &[String],
    description: NodeDescription,
    former: Credential,
) -> Result<Issued, Status> {
    let token = parse_token(token)?;
    let request_pem = NodeKey::from_pem(&former.key_pem).and_then(|key| key.request_pem());
    let request = IssueRequest {
        request_pem: request_pem.map_err(|error| Status::internal(error.to_string()))?,
        token: token.to_string(),
        description: Some(NodeDescription {
            used_ranges: Vec::new(),
            ..description
        }),
        former_chain_pem: former.chain_pem,
        ..IssueRequest::default()
    };

    let (reply, bundle) = keep_asking(&token, addresses, &request, None).await?;
    let credential = Credential {
        key_pem: former.key_pem,
        chain_pem: reply.chain_pem.clone(),
        bundle,
    };
    Ok(Issued { credential, reply })
}

/// Returns the addresses of the managers that a person has named, with their ports.
pub(crate) fn named_managers(request: &JoinRequest) -> Result<Vec<String>, Status> {
    if request.manager_addresses.is_empty() {
        return Err(Status::invalid_argument(
            "no manager given: use the address that `minictl cluster join-token` prints",
        ));
    }

    let named = request.manager_addresses.iter();
    named
        .map(|address| addresses::remote(address).map_err(Status::invalid_argument))
        .collect()
}

fn parse_token(token: &str) -> Result<JoinToken, Status> {
    let parsed = token.parse::<JoinToken>();
    parsed.map_err(|error| Status::invalid_argument(error.to_string()))
}

/// What tells the leader that it has reached this host, and not another one behind the same NAT.
type Nonce = [u8; 16];

/// Answers on the image port until the host is a node and serves images there.
struct CallBack {
    listener: TcpListener,
    nonce: Nonce,
}

impl CallBack {
    /// Returns `None` if the port is taken, which the node will report itself.
    async fn listen() -> Option<CallBack> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, api::IMAGE_PORT)).await;
        Some(CallBack {
            listener: listener.ok()?,
            nonce: rand::random(),
        })
    }

    async fn answer(self) -> Infallible {
        loop {
            match self.listener.accept().await {
                // The caller notices if this fails.
                Ok((mut stream, _)) => drop(stream.write_all(&self.nonce).await),
                Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
            }
        }
    }
}

/// Describes the connection to a manager as this host sees it.
fn path_to(manager: &str, nonce: Nonce) -> Option<JoinPath> {
    let destination = addresses::resolve(&[manager.to_owned()]).find(SocketAddr::is_ipv4)?;
    let destination = destination.to_string();
    Some(JoinPath {
        source: addresses::source_address(std::slice::from_ref(&destination))?.to_string(),
        destination,
        nonce: nonce.to_vec().into(),
    })
}

/// Asks the managers until one of them answers, or the time is up.
async fn keep_asking(
    token: &JoinToken,
    addresses: &[String],
    request: &IssueRequest,
    nonce: Option<Nonce>,
) -> Result<(IssueReply, TrustBundle), Status> {
    retry::repeat(TOTAL_TIMEOUT, is_outcome_unknown, || {
        try_managers(token, addresses, request, nonce)
    })
    .await
}

/// Asks one manager after the other. Fails with the first refusal, or with `UNAVAILABLE` if none
/// can be reached.
async fn try_managers(
    token: &JoinToken,
    addresses: &[String],
    request: &IssueRequest,
    nonce: Option<Nonce>,
) -> Result<(IssueReply, TrustBundle), Status> {
    let mut reasons = Vec::new();
    let mut tried = BTreeSet::new();
    for address in addresses {
        if !tried.insert(address) {
            continue;
        }

        let request = IssueRequest {
            path: nonce.and_then(|nonce| path_to(address, nonce)),
            ..request.clone()
        };
        match tokio::time::timeout(REQUEST_TIMEOUT, request_from(token, address, &request)).await {
            Ok(Ok(issued)) => return Ok(issued),
            Ok(Err(status)) if is_outcome_unknown(&status) => {
                reasons.push(format!("{address}: {}", status.message()))
            }
            Ok(Err(status)) => return Err(status),
            Err(_) => reasons.push(format!(
                "{address}: no answer within {} s",
                REQUEST_TIMEOUT.as_secs()
            )),
        }
    }

    Err(Status::unavailable(format!(
        "no manager accepted this node: {}; if the managers have a firewall, open their port on each, for example with `ufw allow 2377/tcp`",
        reasons.join("; ")
    )))
}

async fn request_from(
    token: &JoinToken,
    address: &str,
    request: &IssueRequest,
) -> Result<(IssueReply, TrustBundle), Status> {
    let invalid = |error: identity::IdentityError| Status::internal(error.to_string());
    let anybody = unverified_config().map_err(invalid)?;
    let unauthenticated = api::connect::tls(address, move || anybody.clone(), server_name());
    let roots = AuthorityClient::new(unauthenticated)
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
