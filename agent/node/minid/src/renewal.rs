//! Renews the certificate of this node: in time with the leader's help, and on a manager also after
//! it has expired.

use std::time::Duration;

use api::v1::IssueRequest;
use api::v1::authority_client::AuthorityClient;
use identity::{Credential, NodeKey, TrustBundle};
use jiff::{SignedDuration, Timestamp};
use rand::RngExt;
use tonic::Status;

use crate::error::{Error, Result};
use crate::files::Files;
use crate::join::with_cause;
use crate::member::Member;

/// How often to check at least whether the certificate needs renewal: the clock may be changed
/// meanwhile.
pub(crate) const CLOCK_INTERVAL: Duration = Duration::from_secs(3600);

/// The time of the next certificate renewal.
pub(crate) struct Renewal {
    /// The certificate's serial.
    pub(crate) serial: String,
    at: Timestamp,
}

impl Renewal {
    /// Chooses a random time, so that nodes that joined together don't renew together.
    pub(crate) fn of(member: &Member) -> Self {
        let at = member.tls().credential().renew_at(rand::rng().random());
        Renewal {
            serial: member.peer().serial,
            at: at.unwrap_or_default(),
        }
    }

    /// Chooses the time for a certificate that has just arrived. By a clock that is a week ahead,
    /// each new one would be due at once.
    pub(crate) fn of_new(member: &Member) -> Self {
        let now = Timestamp::now();
        let remaining = member.peer().not_after.duration_since(now);
        let pause = (remaining / 2).min(SignedDuration::from_hours(1));

        let mut renewal = Renewal::of(member);
        renewal.at = renewal.at.max(now + pause);
        renewal
    }

    pub(crate) fn is_due(&self) -> bool {
        self.at <= Timestamp::now()
    }

    pub(crate) fn wait(&self) -> Duration {
        let wait = self.at.duration_since(Timestamp::now());
        // Don't retry a failed renewal all the time.
        let least = Duration::from_millis(100);
        Duration::try_from(wait)
            .unwrap_or(least)
            .clamp(least, CLOCK_INTERVAL)
    }
}

/// Asks for another certificate with the one that the node has.
pub(crate) async fn renew(member: &Member, address: &str) -> Result<(), Status> {
    let invalid = |error: identity::IdentityError| Status::internal(error.to_string());
    let key = NodeKey::generate().map_err(invalid)?;
    let request = IssueRequest {
        request_pem: key.request_pem().map_err(invalid)?,
        ..IssueRequest::default()
    };

    let reply = AuthorityClient::new(member.channel(address))
        .issue(request)
        .await
        .map_err(with_cause)?
        .into_inner();

    let bundle = TrustBundle::from_pem(&reply.roots_pem).map_err(invalid)?;
    let credential = Credential {
        key_pem: key.pem(),
        chain_pem: reply.chain_pem,
        bundle,
    };
    member
        .replace_credential(credential)
        .map_err(Status::internal)?;

    tracing::info!(role = %member.peer().role, until = %member.peer().not_after, "renewed the certificate of this node");
    Ok(())
}

/// Lets a manager that is about to start issue its own certificate, unless it has a valid one.
pub(crate) async fn renew_from_disk(member: &Member, files: &Files) -> Result<()> {
    let peer = member.peer();
    if peer.is_valid_at(Timestamp::now()) {
        return Ok(());
    }

    let key = member.data_key().clone();
    let stored = server::stored_cluster(&files.raft(), key, &peer.cluster_id).await;
    let Some(cluster) = stored.map_err(Error::StartManager)? else {
        // It has never caught up, so it needs a token, as a worker does.
        return Ok(());
    };

    let old = member.tls().credential();
    use_until_next_session(
        member,
        server::interim_credential(&cluster, &old, Timestamp::now())?,
    )?;
    tracing::warn!(ended = %peer.not_after, "this manager has renewed its own certificate");
    Ok(())
}

/// Uses a credential that has an old key. The next session replaces both.
pub(crate) fn use_until_next_session(member: &Member, credential: Credential) -> Result<()> {
    member.change_state(|state| state.issuer.clear())?;
    member.replace_credential(credential)
}

/// Says what to do if the certificate is not valid now.
pub(crate) fn why_invalid(member: &Member) -> Option<String> {
    let peer = member.peer();
    (!peer.is_valid_at(Timestamp::now())).then(|| {
        format!(
            "the certificate of this node is only valid from {} to {}: if the clock is right, run here the command that \
             `minictl cluster join-token {}` prints on a manager; the node keeps its identity and its volumes",
            peer.not_before, peer.not_after, peer.role
        )
    })
}
