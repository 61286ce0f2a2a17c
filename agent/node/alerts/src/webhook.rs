//! Requests to URLs that are secrets.

use std::fmt;
use std::time::Duration;

use reqwest::redirect::Policy;
use reqwest::{StatusCode, Url};
use serde::{Deserialize, Serialize};
use sys::error::chain;

use crate::message::Message;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The statuses with which a receiver may object to the content of a message. Firewalls for web
/// applications use 403 and 406.
const REFUSALS: [StatusCode; 5] = [
    StatusCode::BAD_REQUEST,
    StatusCode::FORBIDDEN,
    StatusCode::NOT_ACCEPTABLE,
    StatusCode::PAYLOAD_TOO_LARGE,
    StatusCode::UNPROCESSABLE_ENTITY,
];

/// Why a request was not accepted, with a sentence that has no secret.
#[derive(Debug, PartialEq)]
pub(crate) enum Undelivered {
    /// The receiver may accept another message.
    Refused(String),
    /// It accepts none now.
    Failed(String),
}

impl fmt::Display for Undelivered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Undelivered::Refused(reason) | Undelivered::Failed(reason)) = self;
        f.write_str(reason)
    }
}

/// An HTTP URL of which only the scheme, the host and the port are ever shown.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SecretUrl(String);

impl SecretUrl {
    /// Returns `None` unless the text is an HTTP or HTTPS URL.
    pub fn parse(text: &str) -> Option<SecretUrl> {
        let url = Url::parse(text.trim()).ok()?;
        matches!(url.scheme(), "http" | "https").then(|| SecretUrl(url.into()))
    }

    /// Sends a message with POST, or without one a GET. Only a status of 2xx is a success.
    pub(crate) fn request(&self, message: Option<Message>) -> Result<(), Undelivered> {
        let exchange = async {
            // A redirect would turn the POST into a GET, and lose the message.
            let client = trust::TrustStore::System
                .http_client()
                .timeout(TIMEOUT)
                .redirect(Policy::none())
                .user_agent("mini")
                .build()?;
            let Some(Message { headers, body }) = message else {
                return client.get(&self.0).send().await;
            };
            let mut request = client.post(&self.0).body(body);
            for (name, value) in headers {
                request = request.header(name, value);
            }
            request.send().await
        };
        let failed = |reason: String| Undelivered::Failed(format!("{self} {reason}"));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| failed(format!("can't be reached: {error}")))?;
        match runtime.block_on(exchange).map(|response| response.status()) {
            Ok(status) if status.is_success() => Ok(()),
            Ok(status) if REFUSALS.contains(&status) => {
                Err(Undelivered::Refused(format!("{self} answers {status}")))
            }
            Ok(status) => Err(failed(format!("answers {status}"))),
            Err(error) if error.is_timeout() => {
                Err(failed(format!("does not answer within {TIMEOUT:?}")))
            }
            Err(error) => Err(failed(format!(
                "can't be reached: {}",
                chain(&error.without_url())
            ))),
        }
    }
}

impl fmt::Display for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Url::parse(&self.0) {
            Ok(url) => write!(f, "{}/***", url.origin().ascii_serialization()),
            Err(_) => f.write_str("***"),
        }
    }
}
