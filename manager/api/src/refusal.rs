//! Refusals that programs react to. The reason is in the details of the status, so the message can
//! change.

use prost::Message;
use tonic::{Code, Status};

use crate::v1::Refusal;
pub use crate::v1::refusal::Reason;

/// A status that carries a reason.
pub fn refuse(code: Code, reason: Reason, message: impl Into<String>) -> Status {
    let details = Refusal {
        reason: reason.into(),
    };
    Status::with_details(code, message, details.encode_to_vec().into())
}

/// The reason that a status carries; [`Reason::Unspecified`] when it has none.
pub fn reason(status: &Status) -> Reason {
    let details = Refusal::decode(status.details());
    details.map_or(Reason::Unspecified, |details| details.reason())
}

/// Refuses a request that has met an election, a start or a change of the managers. It must have
/// had no effect, because [`retry`](crate::retry) sends it again even if it is not idempotent.
pub fn not_yet(message: impl Into<String>) -> Status {
    refuse(Code::Unavailable, Reason::NotYet, message)
}

/// Returns whether a status was made by [`not_yet`].
pub fn is_not_yet(status: &Status) -> bool {
    reason(status) == Reason::NotYet
}

/// Tells a node that it was removed from the cluster.
pub fn removed(node_id: &str) -> Status {
    let message = format!(
        "node {node_id} was removed from the cluster; to join again, leave first (`minictl cluster leave --force`)"
    );
    refuse(Code::Unauthenticated, Reason::Removed, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_survives_the_wire() {
        let sent = removed("n1").into_http::<()>();
        let heard = Status::from_header_map(sent.headers()).expect("a status");
        assert_eq!(reason(&heard), Reason::Removed);
        assert_eq!(heard.code(), Code::Unauthenticated);
        let others = [
            Status::unauthenticated("node n1 was removed from the cluster"),
            Status::with_details(Code::Unavailable, "", vec![0xff].into()),
        ];
        for other in others {
            assert_eq!(reason(&other), Reason::Unspecified, "{other}");
        }
    }
}
