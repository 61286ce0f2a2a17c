//! A repository in a bucket of S3, or of a compatible server.

use std::io;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use reqwest::{Client, RequestBuilder, StatusCode, header, redirect};
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Bucket, Credentials, S3Action, UrlStyle};
use safeguards::backup::Keys;
use tokio::runtime::Runtime;

use crate::storage::{MAX_FILE_BYTES, Storage, check_listing};

/// The pauses before a request is repeated, in seconds.
const PAUSES: [u64; 3] = [1, 3, 9];
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a signature is valid: for all attempts.
const VALIDITY: Duration = Duration::from_secs(1800);

pub(crate) struct S3 {
    runtime: Runtime,
    client: Client,
    bucket: Bucket,
    credentials: Credentials,
    prefix: String,
}

impl S3 {
    pub(crate) fn open(
        endpoint: &str,
        bucket: &str,
        prefix: String,
        keys: &Keys,
    ) -> io::Result<S3> {
        let client = trust::TrustStore::System
            .http_client()
            .redirect(redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT);
        let endpoint = endpoint.parse().map_err(io::Error::other)?;
        Ok(S3 {
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
            client: client.build().map_err(io::Error::other)?,
            bucket: Bucket::new(
                endpoint,
                UrlStyle::Path,
                bucket.to_owned(),
                keys.region.clone(),
            )
            .map_err(io::Error::other)?,
            credentials: Credentials::new(&keys.access_key_id, &keys.secret_access_key),
            prefix,
        })
    }

    fn key(&self, path: &str) -> String {
        format!("{}/{path}", self.prefix)
    }

    /// Returns the body of the reply. Repeats the request if the connection or the server fails.
    fn send(&self, request: impl Fn(&Client) -> RequestBuilder) -> io::Result<Bytes> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let reply: reqwest::Result<_> = self.runtime.block_on(async {
                let mut reply = request(&self.client).send().await?;
                let mut body = Vec::new();
                while body.len() as u64 <= MAX_FILE_BYTES
                    && let Some(chunk) = reply.chunk().await?
                {
                    body.extend_from_slice(&chunk);
                }
                Ok((reply.status(), Bytes::from(body)))
            });
            let (why, may_pass) = match reply {
                Ok((_, body)) if body.len() as u64 > MAX_FILE_BYTES => (
                    format!("the server sends more than {MAX_FILE_BYTES} bytes"),
                    false,
                ),
                Ok((status, body)) if status.is_success() => return Ok(body),
                Ok((status @ StatusCode::NOT_FOUND, body)) => {
                    return Err(io::Error::new(
                        io::ErrorKind::NotFound,
                        refusal(status, &body),
                    ));
                }
                Ok((status, body)) => (
                    refusal(status, &body),
                    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS,
                ),
                // The URL contains a signature.
                Err(error) => (sys::error::chain(&error.without_url()), true),
            };
            match pauses.next().filter(|_| may_pass) {
                Some(seconds) => std::thread::sleep(Duration::from_secs(seconds)),
                None => return Err(io::Error::other(why)),
            }
        }
    }
}

fn refusal(status: StatusCode, body: &[u8]) -> String {
    let body = String::from_utf8_lossy(body);
    let message = body
        .split_once("<Message>")
        .and_then(|(_, rest)| rest.split_once('<'));
    match message {
        Some((message, _)) => format!("the server answers {status}: {message:.300}"),
        None => format!("the server answers {status}"),
    }
}

impl Storage for S3 {
    fn list(&self, path: &str) -> io::Result<Vec<(String, u64)>> {
        let mut found = Vec::new();
        let mut token = None::<String>;
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(self.key(path));
            if let Some(token) = token {
                action.with_continuation_token(token);
            }
            let body = self.send(|client| client.get(action.sign(VALIDITY)))?;
            let page = ListObjectsV2::parse_response(&String::from_utf8_lossy(&body)).map_err(
                |error| io::Error::other(format!("the server does not answer like S3: {error}")),
            )?;
            found.extend(page.contents.into_iter().map(|object| {
                let name = object.key.rsplit('/').next().unwrap_or_default();
                (name.to_owned(), object.size.unwrap_or_default())
            }));
            check_listing(found.len())?;
            token = page
                .next_continuation_token
                .filter(|token| !token.is_empty());
            if token.is_none() {
                return Ok(found);
            }
        }
    }

    fn read(&self, path: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let url = self
            .bucket
            .get_object(Some(&self.credentials), &self.key(path))
            .sign(VALIDITY);
        self.send(|client| match &range {
            Some(Range { start, end }) => client
                .get(url.clone())
                .header(header::RANGE, format!("bytes={start}-{}", end - 1)),
            None => client.get(url.clone()),
        })
    }

    fn write(&self, path: &str, content: Bytes) -> io::Result<()> {
        let url = self
            .bucket
            .put_object(Some(&self.credentials), &self.key(path))
            .sign(VALIDITY);
        self.send(|client| client.put(url.clone()).body(content.clone()))
            .map(drop)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let url = self
            .bucket
            .delete_object(Some(&self.credentials), &self.key(path))
            .sign(VALIDITY);
        self.send(|client| client.delete(url.clone())).map(drop)
    }
}
