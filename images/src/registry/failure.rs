//! Turns failed requests into errors for people, and decides whether to retry them.

use std::error::Error as StdError;
use std::io;
use std::time::Duration;

use jiff::Timestamp;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Response, StatusCode};
use serde::Deserialize;
use sys::error::root;

use super::retry::{self, RetryClass};
use super::transport::{Transport, TransportError};
use crate::error::Error;

/// How many bytes of an error response are read.
const DETAIL_LIMIT: u64 = 64 << 10;

/// A failed attempt.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The error to return after the last attempt.
    pub(crate) error: Box<Error>,
    /// How to retry; `None` if that is useless.
    pub(crate) class: Option<RetryClass>,
    /// There was no response at all, so the protocol may be wrong.
    pub(super) not_connected: bool,
}

/// What the request was for, for error messages.
#[derive(Debug, Clone)]
pub(crate) struct ErrorContext {
    /// `get manifest of redis:7`.
    pub(crate) operation: String,
    /// The object of the request, such as `image redis:7`.
    pub(crate) object: String,
    /// What is missing if the status is 404.
    pub(crate) noun: &'static str,
    /// The word between the operation and the registry: `from`, `to` or `at`.
    pub(crate) preposition: &'static str,
}

impl Failure {
    /// A failure that is not retried.
    pub(crate) fn fatal(error: Error) -> Failure {
        Failure {
            error: Box::new(error),
            class: None,
            not_connected: false,
        }
    }

    /// Waits until the next attempt is due. Returns the error if there is to be none after
    /// `attempts_made` of `attempts`.
    pub(crate) async fn back_off(
        self,
        attempts_made: u32,
        attempts: u32,
        notify: Notify<'_>,
    ) -> Result<(), Error> {
        let wait = self
            .class
            .and_then(|class| retry::wait(class, attempts_made, attempts, retry::jitter()));
        let Some(wait) = wait else {
            return Err(*self.error);
        };
        notify(attempts_made + 1, wait, &self.why());
        tokio::time::sleep(wait).await;
        Ok(())
    }

    /// A short reason, for progress.
    fn why(&self) -> String {
        match &*self.error {
            Error::Unreachable { detail, .. }
            | Error::UnexpectedAnswer { detail, .. }
            | Error::Unauthorized { detail, .. }
            | Error::RateLimited { detail, .. } => detail.clone(),
            other => other.to_string(),
        }
    }
}

/// Called before each retry with the number of the attempt, the delay, and the reason.
pub(crate) type Notify<'a> = &'a dyn Fn(u32, Duration, &str);

/// Repeats `attempt` until it succeeds, fails for good, or was made `attempts` times.
pub(super) async fn retrying<T>(
    attempts: u32,
    notify: Notify<'_>,
    attempt: impl AsyncFn() -> Result<T, Failure>,
) -> Result<T, Error> {
    let mut attempts_made = 0;
    loop {
        attempts_made += 1;
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(failure) => failure.back_off(attempts_made, attempts, notify).await?,
        }
    }
}

/// Describes a failed connection.
pub(super) fn from_transport_error(
    error: TransportError,
    registry: &str,
    context: &ErrorContext,
) -> Failure {
    let unreachable = |detail: String, advice: String, class, not_connected| Failure {
        error: Box::new(Error::Unreachable {
            operation: context.operation.clone(),
            preposition: context.preposition,
            registry: registry.to_owned(),
            detail,
            advice,
        }),
        class,
        not_connected,
    };
    let running = format!("is the registry running, and is {registry} the right name?");
    match error {
        TransportError::Refused(error) => Failure::fatal(error),
        TransportError::TooLarge(limit) => Failure::fatal(Error::Invalid {
            object: context.object.clone(),
            reason: format!("{registry} sent more than the maximum of {limit} bytes"),
        }),
        TransportError::Stalled(time) => unreachable(
            format!(
                "little or no data received for {} s",
                time.as_secs_f64().round()
            ),
            "the network or the registry is too slow, or has stopped responding".to_owned(),
            Some(RetryClass::Stalled),
            false,
        ),
        TransportError::Broken(error) => {
            let not_connected = error.is_connect() && !error.is_timeout();
            let (detail, advice, class) = match tls_error(&error) {
                Some(rustls::Error::InvalidCertificate(reason)) => (
                    format!(
                        "its certificate is not valid: {}",
                        certificate_fault(reason)
                    ),
                    format!(
                        "trust the authority that signed it by saving its certificate as /etc/mini/certs.d/{registry}/ca.crt, or use --insecure-registry {registry}"
                    ),
                    None,
                ),
                Some(rustls::Error::InvalidMessage(_)) => (
                    "it does not speak TLS".to_owned(),
                    format!(
                        "if the registry uses plain HTTP and you trust the network, use --insecure-registry {registry}"
                    ),
                    None,
                ),
                Some(other) => (other.to_string(), running, Some(RetryClass::Connect)),
                None if error.is_timeout() => (
                    "the connection timed out".to_owned(),
                    running,
                    Some(RetryClass::Connect),
                ),
                None if error.is_connect() => {
                    (innermost(&error), running, Some(RetryClass::Connect))
                }
                None => (
                    innermost(&error),
                    "the connection broke, or this is not a registry".to_owned(),
                    Some(RetryClass::Broken),
                ),
            };
            unreachable(detail, advice, class, not_connected)
        }
    }
}

/// Describes common errors of certificates in plain words.
fn certificate_fault(failure: &rustls::CertificateError) -> String {
    use rustls::CertificateError as Fault;
    match failure {
        Fault::UnknownIssuer => "it is signed by an unknown authority".to_owned(),
        Fault::Expired | Fault::ExpiredContext { .. } => "it has expired".to_owned(),
        Fault::NotValidYet | Fault::NotValidYetContext { .. } => {
            "it is not valid yet; is the clock right?".to_owned()
        }
        Fault::NotValidForName | Fault::NotValidForNameContext { .. } => {
            "it is for another name".to_owned()
        }
        Fault::Revoked => "it was revoked".to_owned(),
        other => other.to_string(),
    }
}

/// Describes an unexpected response.
pub(super) async fn from_response(
    transport: &Transport,
    response: Response,
    registry: &str,
    context: &ErrorContext,
    advice: &str,
) -> Failure {
    let status = response.status();
    let retry_after = retry_after(response.headers());
    let body = transport
        .read(response, DETAIL_LIMIT)
        .await
        .unwrap_or_default();
    let detail = describe(status, &body);
    let registry = registry.to_owned();
    match status.as_u16() {
        401 | 403 => Failure::fatal(Error::Unauthorized {
            object: context.object.clone(),
            registry,
            detail,
            advice: advice.to_owned(),
        }),
        404 => Failure::fatal(Error::NotFound {
            object: context.object.clone(),
            registry,
            noun: context.noun,
            detail,
        }),
        429 => Failure {
            error: Box::new(Error::RateLimited {
                registry,
                detail,
                advice: match retry_after {
                    Some(time) => format!(
                        "try again in {} s, or log in for a higher limit",
                        time.as_secs()
                    ),
                    None => "try again later, or log in for a higher limit".to_owned(),
                },
            }),
            class: Some(RetryClass::Busy(retry_after)),
            not_connected: false,
        },
        other => Failure {
            error: Box::new(Error::UnexpectedAnswer {
                operation: context.operation.clone(),
                registry,
                detail,
            }),
            class: retry::is_transient(other).then_some(RetryClass::Busy(retry_after)),
            not_connected: false,
        },
    }
}

fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    retry::parse_retry_after(text, Timestamp::now())
}

/// The errors of the distribution specification, or of an OAuth 2 server.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorBody {
    errors: Vec<ErrorEntry>,
    details: String,
    message: String,
    error_description: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorEntry {
    code: String,
    message: String,
}

/// The status and the registry's message.
pub(super) fn describe(status: StatusCode, body: &[u8]) -> String {
    let parsed: ErrorBody = serde_json::from_slice(body).unwrap_or_default();
    let entry = parsed.errors.first();
    let words = entry
        .map(|entry| {
            if entry.message.is_empty() {
                &entry.code
            } else {
                &entry.message
            }
        })
        .or_else(|| {
            [&parsed.details, &parsed.error_description, &parsed.message]
                .into_iter()
                .find(|text| !text.is_empty())
        })
        .map(|text| {
            text.chars()
                .filter(|c| !c.is_control())
                .take(200)
                .collect::<String>()
        })
        .filter(|text| !text.is_empty());
    let status = format!(
        "{} {}",
        status.as_u16(),
        status.canonical_reason().unwrap_or_default()
    );
    match words {
        Some(words) => format!("{}: {words}", status.trim_end()),
        None => status.trim_end().to_owned(),
    }
}

/// Finds the TLS error in a chain of causes. The `source` of an `io::Error` skips the error that it
/// wraps.
fn tls_error<'e>(error: &'e (dyn StdError + 'static)) -> Option<&'e rustls::Error> {
    if let Some(found) = error.downcast_ref::<rustls::Error>() {
        return Some(found);
    }
    let inner = error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref);
    match inner {
        Some(inner) => tls_error(inner),
        None => tls_error(error.source()?),
    }
}

/// The cause of all causes, in lower case where it is the kernel's.
pub(super) fn innermost(error: &(dyn StdError + 'static)) -> String {
    let error = root(error);
    match error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::raw_os_error)
    {
        Some(code) => nix::errno::Errno::from_raw(code).desc().to_lowercase(),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_the_registry() {
        for (status, body, expected) in [
            (
                404,
                r#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown","detail":{"Tag":"x"}}]}"#,
                "404 Not Found: manifest unknown",
            ),
            (
                404,
                r#"{"errors":[{"code":"NAME_UNKNOWN"}]}"#,
                "404 Not Found: NAME_UNKNOWN",
            ),
            (
                401,
                r#"{"details":"incorrect username or password"}"#,
                "401 Unauthorized: incorrect username or password",
            ),
            (500, "<html>", "500 Internal Server Error"),
            (
                500,
                "{\"message\":\"a\\u001b[31mb\"}",
                "500 Internal Server Error: a[31mb",
            ),
            (599, "", "599"),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            assert_eq!(describe(status, body.as_bytes()), expected);
        }
    }
}
