//! Properties of requests: the caller, the request ID, and whether names and sizes are valid.

use api::metadata::REQUEST_ID;
use api::v1::UpdateFileRequest;
use prost::Message;
use store::Change;
use tonic::{Request, Status};

use crate::access::Caller;
use crate::access::MAX_ID_LENGTH;

/// The maximum size of one change, in bytes. Managers have to replicate and sync it within a
/// heartbeat.
const MAX_CHANGE_BYTES: usize = 4 << 20;

/// Refuses what is too large for one transaction.
pub(super) fn check_size(what: &str, changes: &[Change]) -> Result<(), Status> {
    let bytes: usize = changes.iter().map(Change::encoded_len).sum();
    if bytes <= MAX_CHANGE_BYTES {
        return Ok(());
    }
    Err(Status::invalid_argument(format!(
        "{what} is too large: {bytes} bytes; the maximum is {MAX_CHANGE_BYTES}; move large contents into configs, or split it"
    )))
}

/// Refuses an invalid name.
pub(super) fn check_name(noun: &str, name: &str) -> Result<(), Status> {
    let allowed = |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
    if name.is_empty() || name.len() > 64 || !name.chars().all(allowed) {
        return Err(Status::invalid_argument(format!(
            "`{name}` is not a valid name for a {noun}: use 1 to 64 of a-z A-Z 0-9 . _ -"
        )));
    }
    Ok(())
}

/// The caller that the access check has identified.
pub(super) fn caller<T>(request: &Request<T>) -> Result<Caller, Status> {
    request
        .extensions()
        .get::<Caller>()
        .cloned()
        .ok_or_else(|| Status::internal("a request that passed no access check"))
}

/// The request ID, which makes a request idempotent; empty if there is none.
pub(super) fn request_id<T>(request: &Request<T>) -> Result<String, Status> {
    let Some(id) = request.metadata().get(REQUEST_ID) else {
        return Ok(String::new());
    };
    let id = id
        .to_str()
        .map_err(|_| Status::invalid_argument("the request ID is not text"))?;
    if id.len() > MAX_ID_LENGTH {
        return Err(Status::invalid_argument(format!(
            "the request ID is longer than {MAX_ID_LENGTH} characters"
        )));
    }
    Ok(id.to_owned())
}

/// Refuses an update of a secret or config that changes more than its labels, or is based on
/// another version.
pub(super) fn check_file_update(
    noun: &str,
    request: &UpdateFileRequest,
    version: u64,
    name: &str,
    data: &[u8],
) -> Result<(), Status> {
    if request.version != 0 && request.version != version {
        return Err(Status::aborted(format!(
            "{noun} `{name}` was changed in the meantime; check it and try again"
        )));
    }
    let keeps_name = request.name.is_empty() || request.name == name;
    let keeps_data = request.data.is_empty() || request.data == data;
    if keeps_name && keeps_data {
        Ok(())
    } else {
        Err(Status::invalid_argument(format!(
            "only the labels of {noun} `{name}` can be changed; create a {noun} with another name"
        )))
    }
}
