//! What can be wrong with the value of an HTTP label.

/// A value that a label can't have. The message follows the name of the label.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum InvalidValue {
    #[error("{value:?} is not http1, h2c, https or h2")]
    Protocol { value: String },
    #[error("{value:?} is not a port from 1 to 65535")]
    Port { value: String },
    #[error("must name a secret with the output of `htpasswd -nB USER`")]
    BasicAuth,
    #[error("needs 1 to {most} names in `host`")]
    NumberOfNames { most: usize },
    #[error("{choice:?} is not auto, acme or internal")]
    Authority { choice: String },
    #[error("{value:?} is not a number from 0 to {most}")]
    Number { value: String, most: u32 },
    #[error("{value:?} is not a valid duration up to 24h: use 500ms, 30s or 5m")]
    TimeLimit { value: String },
    #[error("{value:?} is not true or false")]
    Flag { value: String },
    #[error("must be a duration such as 365d")]
    Hsts,
    /// It is a list, where only one path is possible.
    #[error("only one path can be probed; choose one that needs all that the site depends on")]
    SeveralPaths,
    #[error("{value:?} is not a URL such as https://auth.example.org/verify")]
    Url { value: String },
    #[error("{value:?} is not a rate such as 20/s or 100/5m")]
    Rate { value: String },
    #[error("must be above 0; remove it for no limit")]
    EmptyBody,
    #[error("must be one line of text")]
    HeaderValue,
    #[error("{text:?} is not an address or a range such as 192.0.2.0/24")]
    Range { text: String },
    #[error("the header {text} belongs to the proxy")]
    HeaderOfProxy { text: String },
    #[error("{text:?} is not the name of a header")]
    HeaderName { text: String },
    #[error(transparent)]
    Size(#[from] spec::ParseError),
    #[error(transparent)]
    Route(#[from] super::RouteError),
}
