//! Why an object can't be read.

pub(crate) type Result<T, E = Invalid> = std::result::Result<T, E>;

/// A client has sent a field that is wrong or not supported.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Invalid {
    pub(crate) message: String,
}

impl Invalid {
    pub(crate) fn new(message: impl ToString) -> Invalid {
        let message = message.to_string();
        Invalid { message }
    }
}
