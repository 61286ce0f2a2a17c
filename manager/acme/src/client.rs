//! HTTP for `instant_acme`, whose own client has no time limit and hides `Retry-After`.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::RETRY_AFTER;
use http_body_util::{BodyExt, Limited};
use instant_acme::{Account, AccountBuilder, BodyWrapper, BytesResponse, HttpClient};
use model::{AcmeSettings, Timestamp};

use crate::error::{Error, Result};
use crate::settings;
use crate::store::now;

const TIMEOUT: Duration = Duration::from_secs(20);
const MAX_RESPONSE: usize = 256 << 10;

/// The `Retry-After` of the last response, if it had one.
#[derive(Clone, Default)]
pub(crate) struct RetryAfter(Arc<AtomicI64>);

impl RetryAfter {
    pub(crate) fn get(&self) -> Option<Timestamp> {
        Timestamp::from_field(self.0.load(Relaxed))
    }

    fn set(&self, header: &str) {
        let time = match header.parse::<u32>() {
            Ok(seconds) => Some(now() + Duration::from_secs(seconds.into())),
            Err(_) => jiff::fmt::rfc2822::parse(header)
                .ok()
                .map(|date| date.timestamp().into()),
        };
        self.0.store(Timestamp::to_field(time), Relaxed);
    }
}

pub(crate) fn account(settings: &AcmeSettings, retry_after: RetryAfter) -> Result<AccountBuilder> {
    let http = settings::trusted(settings)?
        .http_client()
        .timeout(TIMEOUT)
        .build()
        .map_err(Error::temporary("load the trusted certificates"))?;
    Ok(Account::builder_with_http(Box::new(Client {
        http,
        retry_after,
    })))
}

#[derive(Clone)]
struct Client {
    http: reqwest::Client,
    retry_after: RetryAfter,
}

impl HttpClient for Client {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, instant_acme::Error>> {
        let Client { http, retry_after } = self.clone();
        let exchange = async move {
            let response = http
                .execute(request.map(reqwest::Body::wrap).try_into()?)
                .await?;
            let (parts, body) = http::Response::from(response).into_parts();
            retry_after.set(
                parts
                    .headers
                    .get(RETRY_AFTER)
                    .and_then(|value| value.to_str().ok())
                    .unwrap_or_default(),
            );
            let body = Limited::new(body, MAX_RESPONSE).collect().await?.to_bytes();
            if !parts.status.is_success() && !body.trim_ascii_start().starts_with(b"{") {
                return Err(format!("it answers {}", parts.status).into());
            }
            Ok(BytesResponse {
                parts,
                body: Box::new(body),
            })
        };
        Box::pin(async { exchange.await.map_err(instant_acme::Error::Other) })
    }
}
