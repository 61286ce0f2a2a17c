//! Errors, and their HTTP status.

use std::fmt::Display;
use std::io;

use docker_objects::error::Invalid;
use engine::ErrorKind;
use http::StatusCode;
use spec::filter::FilterError;

/// The result of a handler.
pub(crate) type Result<T, E = ApiError> = std::result::Result<T, E>;

/// A request that has failed. The client gets `{"message": …}`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

impl ApiError {
    pub(crate) fn new(status: StatusCode, message: impl Display) -> ApiError {
        let message = crate::wording::for_docker(&message.to_string());
        ApiError { status, message }
    }

    /// 400: the request is wrong, or asks for an option that is not supported.
    pub(crate) fn invalid(message: impl Display) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, message)
    }

    /// 404, in the words that clients search for: `No such container: web`.
    pub(crate) fn no_such(what: &str, name: &str) -> ApiError {
        ApiError::new(StatusCode::NOT_FOUND, format!("No such {what}: {name}"))
    }

    /// 409: the object is in the wrong state.
    pub(crate) fn conflict(message: impl Display) -> ApiError {
        ApiError::new(StatusCode::CONFLICT, message)
    }

    /// 500: the request is valid, but this host could not carry it out.
    pub(crate) fn internal(message: impl Display) -> ApiError {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    }
}

impl From<engine::Error> for ApiError {
    fn from(error: engine::Error) -> ApiError {
        // Clients recognize these by their words.
        match &error {
            engine::Error::NotFound { what, name } => return ApiError::no_such(what, name),
            engine::Error::NoImage(name) => return ApiError::no_such("image", name),
            engine::Error::NameTaken { name, id } => {
                return ApiError::conflict(format!(
                    "Conflict. The container name \"/{name}\" is already in use by container \"{id}\". Remove or rename that container, or choose another name."
                ));
            }
            _ => {}
        }
        let status = match error.kind() {
            _ if error.is_unauthorized() => StatusCode::UNAUTHORIZED,
            _ if error.is_registry_unavailable() => StatusCode::BAD_GATEWAY,
            ErrorKind::NotFound => StatusCode::NOT_FOUND,
            ErrorKind::Conflict => StatusCode::CONFLICT,
            ErrorKind::Refused => StatusCode::FORBIDDEN,
            ErrorKind::Invalid | ErrorKind::CommandNotFound | ErrorKind::CommandNotExecutable => {
                StatusCode::BAD_REQUEST
            }
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        ApiError::new(status, sys::error::chain(&error))
    }
}

impl From<images::Error> for ApiError {
    fn from(error: images::Error) -> ApiError {
        engine::Error::from(error).into()
    }
}

impl From<builder::Error> for ApiError {
    fn from(error: builder::Error) -> ApiError {
        let message = error.report();
        match error {
            builder::Error::Instruction { .. } | builder::Error::Invalid(_) => {
                ApiError::invalid(message)
            }
            builder::Error::External { .. } => ApiError::new(StatusCode::BAD_GATEWAY, message),
            builder::Error::Engine(error) => (*error).into(),
            _ => ApiError::internal(message),
        }
    }
}

impl From<spec::ParseError> for ApiError {
    fn from(error: spec::ParseError) -> ApiError {
        ApiError::invalid(error)
    }
}

impl From<FilterError> for ApiError {
    fn from(error: FilterError) -> ApiError {
        ApiError::invalid(error)
    }
}

impl From<Invalid> for ApiError {
    fn from(error: Invalid) -> ApiError {
        ApiError::invalid(error)
    }
}

impl From<io::Error> for ApiError {
    fn from(error: io::Error) -> ApiError {
        ApiError::internal(sys::error::chain(&error))
    }
}
