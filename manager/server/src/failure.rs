//! Errors as callers see them.

use api::refusal;
use consensus::{MembershipError, ProposeError, ReadError};
use identity::IdentityError;
use orchestrator::exposure::ExposureError;
use store::Refusal;
use store::transaction::RefusalKind;
use tonic::Status;

pub(crate) fn proposal(error: ProposeError) -> Status {
    match error {
        ProposeError::NotLeader(_) => refusal::not_yet(error.to_string()),
        ProposeError::Unknown(_) => Status::unknown(error.to_string()),
    }
}

pub(crate) fn read(error: ReadError) -> Status {
    refusal::not_yet(error.to_string())
}

pub(crate) fn refusal(refusal: Refusal) -> Status {
    match RefusalKind::try_from(refusal.kind) {
        Ok(RefusalKind::Missing) => Status::not_found(refusal.message),
        Ok(RefusalKind::Exists) => Status::already_exists(refusal.message),
        Ok(RefusalKind::Conflict) => Status::aborted(refusal.message),
        Ok(RefusalKind::Fenced) => refusal::not_yet(refusal.message),
        Ok(RefusalKind::Invalid) | Err(_) => Status::invalid_argument(refusal.message),
    }
}

pub(crate) fn membership(error: MembershipError) -> Status {
    match error {
        MembershipError::NotLeader(_) | MembershipError::Busy => {
            refusal::not_yet(error.to_string())
        }
        MembershipError::Refused(_) => Status::failed_precondition(error.to_string()),
        MembershipError::Unknown(_) => Status::unknown(error.to_string()),
    }
}

pub(crate) fn identity(error: IdentityError) -> Status {
    Status::invalid_argument(error.to_string())
}

/// Converts the refusal to let stacks or workers know a key of the cluster.
pub(crate) fn exposure(error: ExposureError) -> Status {
    Status::invalid_argument(error.to_string())
}
