//! A registry client (distribution-spec, "Pull" and "Push"). Size, time and attempts are limited,
//! and all content is checked against its digest.
//!
//! Pure modules make the decisions: `endpoint` (which hosts to ask), `challenge` (who may get
//! credentials), `redirect` (which redirects to follow), `range` (what part of a blob a response
//! contains), `retry` (when to try again).

mod challenge;
mod endpoint;
mod failure;
#[cfg(any(test, feature = "fuzz"))]
pub(crate) mod fuzz;
mod range;
mod redirect;
mod request;
mod retry;
mod search;
mod session;
#[cfg(test)]
pub(crate) mod tests;
mod token;
mod transport;
mod upload;

use std::cell::Cell;

use bytes::Bytes;
use reqwest::header::{ACCEPT, CONTENT_RANGE, CONTENT_TYPE, RANGE};
use reqwest::{Method, Response};

use challenge::Scope;
pub use endpoint::host_of;
pub(crate) use failure::{ErrorContext, Failure, Notify};
use range::RangeResponse;
use request::{Request, content_digest};
pub(crate) use retry::GOOD_PART;
use retry::RetryClass;
pub use search::{Repository, remote_tags, search};
use session::Session;
use transport::Transport;
pub(crate) use upload::{BlobUpload, Uploader};

use crate::auth::Credentials;
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::media_type;
use crate::options::PullOptions;
use crate::reference::Reference;
use crate::store::{StoreError, StoreResult};

/// Largest manifest or index, in bytes.
const MANIFEST_LIMIT: u64 = 4 << 20;
/// Largest configuration of an image, in bytes.
pub(crate) const CONFIG_LIMIT: u64 = 8 << 20;

/// A client for one repository, at the mirrors and at the registry itself.
pub(crate) struct Client {
    transport: Transport,
    /// The sessions with the mirrors, followed by that with the registry.
    sessions: Vec<Session>,
    /// The index of the session in use; the mirrors before it have failed.
    current: Cell<usize>,
    repository: String,
    image: String,
    attempts: u32,
}

/// A complete manifest or index that matches its digest.
#[derive(Debug)]
pub(crate) struct FetchedManifest {
    pub(crate) digest: Digest,
    pub(crate) bytes: Vec<u8>,
    /// The `Content-Type` header.
    pub(crate) content_type: Option<String>,
    /// The host that sent it.
    pub(crate) host: String,
}

/// A blob that is being downloaded.
pub(crate) struct BlobStream<'a> {
    client: &'a Client,
    response: Response,
    context: ErrorContext,
    host: String,
    progress: transport::TransferProgress,
    /// The response starts at the first byte, although an offset was requested.
    pub(crate) from_start: bool,
}

/// Checks credentials at a registry. A registry that needs none accepts any.
pub(crate) async fn check(
    registry: &str,
    options: &PullOptions,
    credentials: &Credentials,
) -> Result<()> {
    let context = ErrorContext {
        operation: "log in".to_owned(),
        object: format!("registry {registry}"),
        noun: "registry",
        preposition: "to",
    };
    let request = Request::new(Method::GET, "/v2/".to_owned(), &context);
    let endpoint = endpoint::of_registry(registry, options);
    let session = Session::new(endpoint, credentials.clone(), Scope::Any);
    let answer = session.send(&Transport::new(options), &request).await;
    answer.map(drop).map_err(|failure| match *failure.error {
        Error::Unauthorized {
            registry, detail, ..
        } => Error::Login { registry, detail },
        other => other,
    })
}

/// Runs a request outside of an async runtime.
pub(crate) fn block_on<T>(requested: impl Future<Output = T>) -> Result<T> {
    let runtime = async_runtime()?;
    let answer = runtime.block_on(requested);
    // A name that the system is still looking up need not be waited for.
    runtime.shutdown_background();
    Ok(answer)
}

/// Creates a runtime for requests, on the calling thread.
pub(crate) fn async_runtime() -> StoreResult<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| StoreError::Io {
            operation: "start",
            object: "async runtime".to_owned(),
            source,
        })
}

impl Client {
    pub(crate) fn new(
        reference: &Reference,
        options: &PullOptions,
        credentials: &Credentials,
    ) -> Result<Client> {
        let repository = reference.repository();
        let sessions = endpoint::endpoints(reference.registry(), options)?
            .into_iter()
            .map(|endpoint| {
                let credentials = if endpoint.mirror {
                    Credentials::Anonymous
                } else {
                    credentials.clone()
                };
                Session::new(endpoint, credentials, Scope::Pull(repository.to_owned()))
            })
            .collect();
        Ok(Client {
            transport: Transport::new(options),
            sessions,
            current: Cell::new(0),
            repository: repository.to_owned(),
            image: reference.to_string(),
            attempts: options.attempts.max(1),
        })
    }

    /// The digest of the manifest with the tag `target`, if the registry answers a `HEAD` request
    /// with it.
    pub(crate) async fn head(&self, target: &str) -> Option<Digest> {
        let context = self.context("manifest");
        let request = self.manifest_request(Method::HEAD, target, &context);
        let response = self.session().send(&self.transport, &request).await.ok()?;
        content_digest(&response)?.parse().ok()
    }

    /// Fetches a manifest or an index by tag or digest, and checks it against the expected digest
    /// and the server's header.
    pub(crate) async fn manifest(
        &self,
        target: &str,
        expected: Option<&Digest>,
        notify: Notify<'_>,
    ) -> Result<FetchedManifest> {
        let context = self.context("manifest");
        let request = self.manifest_request(Method::GET, target, &context);
        self.retrying(notify, async |session| {
            let response = session.send(&self.transport, &request).await?;
            let claimed = content_digest(&response).map(str::to_owned);
            let content_type = response
                .headers()
                .get(CONTENT_TYPE)
                .and_then(|value| value.to_str().ok())
                .map(media_type::essence);
            let host = session.endpoint.host.clone();
            let read = self.transport.read(response, MANIFEST_LIMIT).await;
            let bytes =
                read.map_err(|error| failure::from_transport_error(error, &host, &context))?;
            let digest = Digest::of(&bytes);
            let claims = [
                expected.map(ToString::to_string),
                claimed.filter(|claimed| claimed.starts_with("sha256:")),
            ];
            if let Some(wrong) = claims
                .into_iter()
                .flatten()
                .find(|claim| *claim != digest.to_string())
            {
                return Err(Failure::fatal(self.mismatch(
                    format!("manifest of {} from {host}", self.image),
                    wrong,
                    &digest,
                )));
            }
            Ok(FetchedManifest {
                digest,
                bytes,
                content_type,
                host,
            })
        })
        .await
    }

    /// Fetches what a name refers to, without reporting retries.
    pub(crate) async fn manifest_of(&self, reference: &Reference) -> Result<FetchedManifest> {
        let expected = reference.digest();
        let target = match expected {
            Some(digest) => digest.to_string(),
            None => reference.tag().unwrap_or("latest").to_owned(),
        };
        self.manifest(&target, expected, &|_, _, _| {}).await
    }

    /// Fetches a blob into memory and checks its digest.
    pub(crate) async fn small_blob(
        &self,
        digest: &Digest,
        size: u64,
        limit: u64,
        notify: Notify<'_>,
    ) -> Result<Vec<u8>> {
        let object = format!("configuration {digest} of {}", self.image);
        if size > limit {
            let reason = format!(
                "it is too large: {size} bytes; the maximum is {} MiB",
                limit >> 20
            );
            return Err(Error::Invalid { object, reason });
        }
        let context = ErrorContext {
            operation: format!("get {object}"),
            object,
            noun: "blob",
            preposition: "from",
        };
        let request = self.blob_request(digest, 0, &context);
        self.retrying(notify, async |session| {
            let response = session.send(&self.transport, &request).await?;
            let read = self.transport.read(response, size).await;
            let bytes = read.map_err(|error| {
                failure::from_transport_error(error, &session.endpoint.host, &context)
            })?;
            let actual = Digest::of(&bytes);
            if actual != *digest {
                return Err(Failure::fatal(self.mismatch(
                    context.object.clone(),
                    digest.to_string(),
                    &actual,
                )));
            }
            Ok(bytes)
        })
        .await
    }

    /// Makes one attempt to get a blob of `size` bytes, starting at `offset`.
    pub(crate) async fn blob(
        &self,
        digest: &Digest,
        offset: u64,
        size: u64,
    ) -> Result<BlobStream<'_>, Failure> {
        let object = format!("layer {digest} of {}", self.image);
        let context = ErrorContext {
            operation: format!("get {object}"),
            object,
            noun: "blob",
            preposition: "from",
        };
        let session = self.session();
        let host = session.endpoint.host.clone();
        let mut response = session
            .send(
                &self.transport,
                &self.blob_request(digest, offset, &context),
            )
            .await?;
        let mut content = classify(&response, offset, size);
        if content == RangeResponse::Nothing && offset > 0 {
            response = session
                .send(&self.transport, &self.blob_request(digest, 0, &context))
                .await?;
            content = classify(&response, 0, size);
        }
        if content == RangeResponse::Nothing {
            return Err(Failure::fatal(Error::UnexpectedAnswer {
                operation: context.operation,
                registry: host,
                detail: format!(
                    "{} in response to a request for the whole content",
                    response.status()
                ),
            }));
        }
        Ok(BlobStream {
            client: self,
            response,
            context,
            host,
            progress: transport::TransferProgress::default(),
            from_start: content == RangeResponse::Complete,
        })
    }

    /// After a failure: switches from a mirror to the next host. Returns false if this is the
    /// registry itself.
    pub(crate) fn skip_mirror(&self) -> bool {
        let current = self.current.get();
        let is_mirror = current + 1 < self.sessions.len();
        if is_mirror {
            self.current.set(current + 1);
        }
        is_mirror
    }

    /// The largest number of attempts.
    pub(crate) fn attempts(&self) -> u32 {
        self.attempts
    }

    /// The short name of the image, for messages.
    pub(crate) fn image(&self) -> &str {
        &self.image
    }

    fn session(&self) -> &Session {
        &self.sessions[self.current.get()]
    }

    async fn retrying<T>(
        &self,
        notify: Notify<'_>,
        attempt: impl AsyncFn(&Session) -> Result<T, Failure>,
    ) -> Result<T> {
        let at_any_host = async || loop {
            match attempt(self.session()).await {
                Err(failure) if self.skip_mirror() => {
                    notify(
                        2,
                        std::time::Duration::ZERO,
                        &format!("a mirror is skipped: {}", failure.error),
                    );
                }
                result => return result,
            }
        };
        failure::retrying(self.attempts, notify, at_any_host).await
    }

    fn blob_request<'a>(
        &self,
        digest: &Digest,
        offset: u64,
        context: &'a ErrorContext,
    ) -> Request<'a> {
        let path = format!("/v2/{}/blobs/{digest}", self.repository);
        let request = Request::new(Method::GET, path, context);
        match offset {
            0 => request,
            _ => request
                .header(RANGE, &format!("bytes={offset}-"))
                .expect(&[200, 206, 416]),
        }
    }

    fn manifest_request<'a>(
        &self,
        method: Method,
        target: &str,
        context: &'a ErrorContext,
    ) -> Request<'a> {
        let path = format!("/v2/{}/manifests/{target}", self.repository);
        Request::new(method, path, context).header(ACCEPT, media_type::ACCEPT)
    }

    fn context(&self, what: &str) -> ErrorContext {
        ErrorContext {
            operation: format!("get {what} of {}", self.image),
            object: format!("image {}", self.image),
            noun: "repository or tag",
            preposition: "from",
        }
    }

    fn mismatch(&self, object: String, expected: String, actual: &Digest) -> Error {
        Error::DigestMismatch {
            object,
            expected,
            actual: actual.to_string(),
        }
    }
}

impl BlobStream<'_> {
    /// The next chunk; `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        let chunk = self
            .client
            .transport
            .chunk(&mut self.response, &mut self.progress)
            .await;
        chunk.map_err(|error| failure::from_transport_error(error, &self.host, &self.context))
    }

    /// The error for a response that ended early.
    pub(crate) fn ended_early(&self, have: u64, size: u64) -> Failure {
        Failure {
            error: Box::new(Error::Unreachable {
                operation: self.context.operation.clone(),
                preposition: self.context.preposition,
                registry: self.host.clone(),
                detail: format!("the response ended after {have} of {size} bytes"),
                advice: "the registry or a proxy in between is faulty".to_owned(),
            }),
            class: Some(RetryClass::Broken),
            not_connected: false,
        }
    }
}

fn classify(response: &Response, offset: u64, size: u64) -> RangeResponse {
    let header = response
        .headers()
        .get(CONTENT_RANGE)
        .and_then(|value| value.to_str().ok());
    range::classify(response.status().as_u16(), header, offset, size)
}
