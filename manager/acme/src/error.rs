//! Why there is no new certificate.

use sys::error::chain;

const UNREACHABLE: &str =
    "can't reach the ACME server (see --directory and --ca-file of `minictl certificate settings`)";

/// The kind decides when the next attempt is made.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A setting or a secret can't be used.
    #[error("{0}")]
    Invalid(String),
    /// The authority has not counted it. An order in progress is continued soon.
    #[error("{0}")]
    Temporary(String),
    /// The authority has refused the order, and may count that against its limits.
    #[error("the ACME server has refused: {0}")]
    Rejected(String),
    /// The ACME server has refused a request because a rate limit is reached.
    #[error("a rate limit of the ACME server is reached: {0}")]
    RateLimited(String),
    /// The account has to be created again.
    #[error("the ACME server no longer knows the account")]
    NoAccount,
}

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    pub(crate) fn temporary<E: std::error::Error + 'static>(
        operation: &str,
    ) -> impl Fn(E) -> Error {
        move |error| Error::Temporary(format!("{operation}: {}", chain(&error)))
    }
}

impl From<instant_acme::Error> for Error {
    fn from(error: instant_acme::Error) -> Error {
        let instant_acme::Error::Api(problem) = error else {
            return Error::temporary(UNREACHABLE)(error);
        };
        let kind = problem
            .r#type
            .as_deref()
            .and_then(|urn| urn.rsplit(':').next())
            .unwrap_or_default();
        let text = format!("{:.500} ({kind})", problem.detail.unwrap_or_default())
            .replace(char::is_control, " ");
        match (kind, problem.status) {
            ("accountDoesNotExist", _) => Error::NoAccount,
            ("badNonce" | "serverInternal", _) | (_, Some(500..)) => {
                Error::Temporary(format!("the ACME server has failed: {text}"))
            }
            ("rateLimited", _) => Error::RateLimited(text),
            ("externalAccountRequired", _) => Error::Rejected(format!(
                "{text}; see --eab-file of `minictl certificate settings`"
            )),
            _ => Error::Rejected(text),
        }
    }
}

impl From<rcgen::Error> for Error {
    fn from(error: rcgen::Error) -> Error {
        Error::temporary("create a key or a certificate")(error)
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        Error::temporary("store the certificates")(error)
    }
}
