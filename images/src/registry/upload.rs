//! Uploads blobs and manifests to one repository (distribution-spec, "Push").
//!
//! A blob takes three requests: `POST` starts an upload, one `PATCH` streams the content, and `PUT`
//! completes it. If the `PATCH` fails, the registry is asked how much it has. Nothing is ever sent
//! twice to the same upload, because registries append whatever they get. A small blob is not worth
//! resuming: it goes with the `PUT`, which saves a round trip.

use std::fs::File;
use std::sync::Arc;

use bytes::Bytes;
use reqwest::header::{CONTENT_RANGE, CONTENT_TYPE, LOCATION, RANGE};
use reqwest::{Method, Response, StatusCode, Url};

use super::challenge::Scope;
use super::endpoint;
use super::failure::{self, ErrorContext, Failure, Notify};
use super::range;
use super::redirect::follow;
use super::request::{Request, Target, content_digest, header};
use super::retry::{GOOD_PART, RetryClass};
use super::session::Session;
use super::transport::{Body, FilePart, Transport};
use crate::auth::Credentials;
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::manifest::Blob;
use crate::options::PullOptions;
use crate::progress::UploadState;
use crate::reference::Reference;

const BINARY: &str = "application/octet-stream";
/// The largest blob that is sent without a `PATCH`, in bytes.
const SMALL: u64 = 256 << 10;

/// A client that writes to one repository. It never uses mirrors.
pub(crate) struct Uploader {
    transport: Transport,
    session: Session,
    reference: Reference,
    attempts: u32,
}

/// A blob that the repository needs.
pub(crate) struct BlobUpload {
    pub(crate) blob: Blob,
    /// Its content, if this host has it.
    pub(crate) file: Option<Arc<File>>,
    /// Other repositories of the registry that may have it.
    pub(crate) sources: Vec<String>,
}

/// How far an upload is at the registry.
#[derive(Default)]
struct Position {
    /// The address for its next request; `None` before it has started.
    location: Option<Url>,
    /// Bytes that the registry has.
    offset: u64,
}

impl Uploader {
    pub(crate) fn new(
        reference: &Reference,
        options: &PullOptions,
        credentials: Credentials,
    ) -> Uploader {
        let endpoint = endpoint::of_registry(reference.registry(), options);
        let scope = Scope::Push(vec![push_scope(reference)]);
        Uploader {
            transport: Transport::new(options),
            session: Session::new(endpoint, credentials, scope),
            reference: reference.clone(),
            attempts: options.attempts.max(1),
        }
    }

    /// Makes sure that the repository has a blob, and returns how it got it. `progress` gets the
    /// states before that.
    pub(crate) async fn blob(
        &self,
        upload: &BlobUpload,
        progress: &dyn Fn(UploadState),
    ) -> Result<UploadState> {
        let context = self.context(&format!("blob {:.19}", upload.blob.digest));
        let notify = |attempt, wait, why: &str| {
            let why = why.to_owned();
            progress(UploadState::Retrying { attempt, wait, why });
        };
        let mut position = Position::default();
        let mut attempts_made = 0;
        let mut furthest = 0;
        loop {
            let failure = match self
                .attempt(upload, &mut position, &context, progress)
                .await
            {
                Ok(state) => return Ok(state),
                Err(failure) => failure,
            };
            if position.offset > furthest + GOOD_PART {
                (attempts_made, furthest) = (0, position.offset);
            }
            attempts_made += 1;
            failure
                .back_off(attempts_made, self.attempts, &notify)
                .await?;
        }
    }

    /// Stores a manifest or an index under a tag or its digest.
    pub(crate) async fn manifest(
        &self,
        target: &str,
        media_type: &str,
        bytes: &[u8],
        notify: Notify<'_>,
    ) -> Result<()> {
        let context = self.context("manifest");
        let path = format!("/v2/{}/manifests/{target}", self.reference.repository());
        let request = Request::new(Method::PUT, path, &context)
            .header(CONTENT_TYPE, media_type)
            .body(Body::Bytes(Bytes::copy_from_slice(bytes)))
            .expect(&[200, 201, 202]);
        let response =
            failure::retrying(self.attempts, notify, async || self.send(&request).await).await?;
        let expected = Digest::of(bytes).to_string();
        match content_digest(&response) {
            Some(actual) if actual.starts_with("sha256:") && actual != expected => {
                Err(Error::DigestMismatch {
                    object: format!("manifest of {} at the registry", self.reference),
                    expected,
                    actual: actual.to_owned(),
                })
            }
            _ => Ok(()),
        }
    }

    async fn attempt(
        &self,
        upload: &BlobUpload,
        position: &mut Position,
        context: &ErrorContext,
        progress: &dyn Fn(UploadState),
    ) -> Result<UploadState, Failure> {
        let Blob { digest, size, .. } = &upload.blob;
        if let Some(location) = &position.location {
            *position = self.ask_for_position(location, *size, context).await?;
        }
        let mut location = match position.location.clone() {
            Some(location) => location,
            None if self.exists(digest, context).await? => return Ok(UploadState::Exists),
            None => match self.mount(upload, context).await {
                Ok(from) => return Ok(UploadState::Mounted { from }),
                Err(Some(location)) => location,
                Err(None) => self.start(context).await?,
            },
        };
        let Some(file) = &upload.file else {
            return Err(Failure::fatal(Error::Invalid {
                object: context.operation.clone(),
                reason: "the registry does not mount it from another repository, and this host does not have it; push the image to this repository first".to_owned(),
            }));
        };
        position.location = Some(location.clone());
        let part = FilePart {
            file: Arc::clone(file),
            range: position.offset..*size,
            progress: &|done| progress(UploadState::Uploading { done, total: *size }),
        };
        let mut rest = Body::Bytes(Bytes::new());
        if position.offset == 0 && *size <= SMALL {
            rest = Body::File(part);
        } else if position.offset < *size {
            location = self.append(location, part, context).await?;
            position.location = Some(location.clone());
        }
        self.complete(location, rest, digest, context).await?;
        Ok(UploadState::Pushed)
    }

    async fn exists(&self, digest: &Digest, context: &ErrorContext) -> Result<bool, Failure> {
        let path = format!("/v2/{}/blobs/{digest}", self.reference.repository());
        let request = Request::new(Method::HEAD, path, context).expect(&[200, 404]);
        match self.send(&request).await {
            Ok(response) => Ok(response.status() == StatusCode::OK),
            // A response to HEAD has no message. The upload either works, or is refused with a
            // reason.
            Err(failure) if matches!(*failure.error, Error::Unauthorized { .. }) => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    /// Asks the registry to take a blob from another repository, and returns that repository. A
    /// registry that can't do this starts an upload instead: then `Err` has its address.
    async fn mount(
        &self,
        upload: &BlobUpload,
        context: &ErrorContext,
    ) -> Result<String, Option<Url>> {
        let mut started = None;
        for source in &upload.sources {
            // This needs a token for both repositories. It has its own session, so that a refusal
            // does not affect the push.
            let scopes = vec![
                push_scope(&self.reference),
                format!("repository:{source}:pull"),
            ];
            let session = self.session.with_scope(Scope::Push(scopes));
            let path = format!(
                "{}?mount={}&from={source}",
                self.uploads(),
                upload.blob.digest
            );
            let request = without_content(Method::POST, path, context).expect(&[201, 202]);
            match session.send(&self.transport, &request).await {
                Ok(response) if response.status() == StatusCode::CREATED => {
                    return Ok(source.clone());
                }
                Ok(response) => started = self.location(&response, context).ok(),
                Err(_) => {}
            }
        }
        Err(started)
    }

    async fn start(&self, context: &ErrorContext) -> Result<Url, Failure> {
        let request = without_content(Method::POST, self.uploads(), context).expect(&[202]);
        self.location(&self.send(&request).await?, context)
            .map_err(Failure::fatal)
    }

    /// Sends content, and returns the address for the next request.
    async fn append(
        &self,
        location: Url,
        part: FilePart<'_>,
        context: &ErrorContext,
    ) -> Result<Url, Failure> {
        let mut request = Request::new(Method::PATCH, location, context)
            .header(CONTENT_TYPE, BINARY)
            .expect(&[202, 204]);
        if part.range.start > 0 {
            let range = format!("{}-{}", part.range.start, part.range.end - 1);
            request = request.header(CONTENT_RANGE, &range);
        }
        let response = self.send(&request.body(Body::File(part))).await;
        self.location(&response.map_err(retry_lost_upload)?, context)
            .map_err(Failure::fatal)
    }

    async fn complete(
        &self,
        mut location: Url,
        rest: Body<'_>,
        digest: &Digest,
        context: &ErrorContext,
    ) -> Result<(), Failure> {
        location
            .query_pairs_mut()
            .append_pair("digest", &digest.to_string());
        let request = Request::new(Method::PUT, location, context)
            .body(rest)
            .header(CONTENT_TYPE, BINARY)
            .expect(&[201, 204]);
        self.send(&request)
            .await
            .map(drop)
            .map_err(retry_lost_upload)
    }

    /// Asks how much of an interrupted upload has arrived. If the registry does not tell, the
    /// upload starts again.
    async fn ask_for_position(
        &self,
        location: &Url,
        size: u64,
        context: &ErrorContext,
    ) -> Result<Position, Failure> {
        let request = Request::new(Method::GET, location.clone(), context).expect(&[204]);
        let response = match self.send(&request).await {
            Ok(response) => response,
            Err(failure) if is_out_of_reach(&failure) => return Err(failure),
            Err(_) => return Ok(Position::default()),
        };
        let offset = header(&response, RANGE).and_then(|range| range::uploaded(range, size));
        let next = self
            .location(&response, context)
            .unwrap_or_else(|_| location.clone());
        Ok(offset.map_or_else(Position::default, |offset| Position {
            location: Some(next),
            offset,
        }))
    }

    /// The address of an upload that a response names. It may be relative, and is checked like a
    /// redirect.
    fn location(&self, response: &Response, context: &ErrorContext) -> Result<Url> {
        let next = match header(response, LOCATION) {
            Some(location) => {
                follow(response.url(), Some(location), 0).map_err(|why| why.to_string())
            }
            None => Err("it names no address for the upload".to_owned()),
        };
        next.map(|next| next.url)
            .map_err(|detail| Error::UnexpectedAnswer {
                operation: context.operation.clone(),
                registry: self.session.endpoint.host.clone(),
                detail,
            })
    }

    async fn send(&self, request: &Request<'_>) -> Result<Response, Failure> {
        self.session.send(&self.transport, request).await
    }

    fn uploads(&self) -> String {
        format!("/v2/{}/blobs/uploads/", self.reference.repository())
    }

    fn context(&self, what: &str) -> ErrorContext {
        ErrorContext {
            operation: format!("push {what} of {}", self.reference),
            object: format!("repository {}", self.reference.familiar_name()),
            noun: "repository or upload",
            preposition: "to",
        }
    }
}

fn push_scope(reference: &Reference) -> String {
    format!("repository:{}:pull,push", reference.repository())
}

fn without_content(
    method: Method,
    target: impl Into<Target>,
    context: &ErrorContext,
) -> Request<'_> {
    Request::new(method, target, context).body(Body::Bytes(Bytes::new()))
}

/// Whether the registry gave no answer about the upload, so that it may still have it.
fn is_out_of_reach(failure: &Failure) -> bool {
    matches!(
        *failure.error,
        Error::Unreachable { .. } | Error::RateLimited { .. }
    )
}

/// A registry that was restarted has forgotten its uploads. Another attempt starts a new one.
fn retry_lost_upload(mut failure: Failure) -> Failure {
    if matches!(*failure.error, Error::NotFound { .. }) {
        failure.class = Some(RetryClass::Broken);
    }
    failure
}
