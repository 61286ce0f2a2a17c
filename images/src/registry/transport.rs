//! HTTP connections: TLS, certificates and timeouts.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ::trust::TrustStore;
use bytes::Bytes;
use futures_util::stream;
use reqwest::header::{CONTENT_LENGTH, HeaderMap};
use reqwest::{Method, RequestBuilder, Response, StatusCode, Url, redirect};
use rustls::ClientConfig;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;

use super::endpoint::{Trust, authority, trust};
use crate::error::{Error, Result};
use crate::options::PullOptions;
use crate::reference::CLUSTER;

/// How many bytes of a file are read at once.
const CHUNK: u64 = 256 << 10;
/// How often the progress of an upload is checked.
const TICK: Duration = Duration::from_millis(50);

/// A response has stalled if fewer bytes arrive within the stall timeout.
const MIN_PROGRESS: usize = 8 << 10;

/// The bytes and the waiting time since a response last made progress.
#[derive(Default)]
pub(super) struct TransferProgress {
    received: usize,
    waited: Duration,
}

/// The content of a request.
pub(super) enum Body<'a> {
    Empty,
    Bytes(Bytes),
    File(FilePart<'a>),
}

/// A part of a file, which is read while it is sent.
pub(super) struct FilePart<'a> {
    pub(super) file: Arc<File>,
    pub(super) range: Range<u64>,
    /// Called with the position up to which the file was passed to the connection.
    pub(super) progress: &'a dyn Fn(u64),
}

/// Sends single requests, without redirects or retries.
pub(super) struct Transport {
    /// The HTTP clients, by their trust and the directory of their certificates.
    clients: RefCell<BTreeMap<(Trust, Option<PathBuf>), reqwest::Client>>,
    insecure: Vec<String>,
    certificates: Vec<PathBuf>,
    connect_timeout: Duration,
    stall_timeout: Duration,
}

/// Why a request got no complete response.
#[derive(Debug)]
pub(super) enum TransportError {
    /// The request must not be sent.
    Refused(Error),
    /// The connection failed or broke.
    Broken(reqwest::Error),
    /// Almost nothing was received for this long.
    Stalled(Duration),
    /// The response is larger than this limit.
    TooLarge(u64),
}

impl Transport {
    pub(super) fn new(options: &PullOptions) -> Transport {
        Transport {
            clients: Default::default(),
            insecure: options.insecure.clone(),
            certificates: options.certificates.clone(),
            connect_timeout: options.connect_timeout,
            stall_timeout: options.stall_timeout,
        }
    }

    /// Sends a request and waits for the response's headers.
    pub(super) async fn send(
        &self,
        method: Method,
        url: Url,
        headers: HeaderMap,
        body: &Body<'_>,
    ) -> Result<Response, TransportError> {
        let begun = Instant::now();
        let result = self
            .exchange(method.clone(), url.clone(), headers, body)
            .await;

        // The text of an error may hold the whole URL.
        let status = result.as_ref().map(Response::status);
        tracing::debug!(
            %method,
            url = %without_secrets(&url),
            status = %status.as_ref().map_or("none", StatusCode::as_str),
            took = ?begun.elapsed(),
            "registry request"
        );
        result
    }

    async fn exchange(
        &self,
        method: Method,
        url: Url,
        headers: HeaderMap,
        body: &Body<'_>,
    ) -> Result<Response, TransportError> {
        let client = self.client(&url).map_err(TransportError::Refused)?;
        let request = client.request(method, url).headers(headers);
        let request = match body {
            Body::Empty => request,
            // Some servers refuse a POST or PUT without a length, even if it is 0.
            Body::Bytes(bytes) => request
                .header(CONTENT_LENGTH, bytes.len())
                .body(bytes.clone()),
            Body::File(part) => return self.send_file(request, part).await,
        };
        let timeout = self.connect_timeout + self.stall_timeout;
        match tokio::time::timeout(timeout, request.send()).await {
            Ok(result) => result.map_err(TransportError::Broken),
            Err(_) => Err(TransportError::Stalled(timeout)),
        }
    }

    /// Sends a request with a part of a file. It may take any time, as long as it makes progress.
    async fn send_file(
        &self,
        request: RequestBuilder,
        part: &FilePart<'_>,
    ) -> Result<Response, TransportError> {
        let Range { start, end } = part.range;
        let position = Arc::new(AtomicU64::new(start));
        let file = Arc::clone(&part.file);
        let read = Arc::clone(&position);
        let chunks = (start..end).step_by(CHUNK as usize).map(move |offset| {
            let length = CHUNK.min(end - offset);
            let mut chunk = vec![0; length as usize];
            file.read_exact_at(&mut chunk, offset)?;
            read.store(offset + length, Ordering::Relaxed);
            Ok::<_, io::Error>(chunk)
        });
        let body = reqwest::Body::wrap_stream(stream::iter(chunks));
        let mut response = pin!(
            request
                .header(CONTENT_LENGTH, end - start)
                .body(body)
                .send()
        );
        let timeout = self.connect_timeout + self.stall_timeout;
        let mut reported = start;
        let mut moved_at = Instant::now();
        loop {
            let result = tokio::time::timeout(TICK, &mut response).await;
            let sent = position.load(Ordering::Relaxed);
            if sent != reported {
                (part.progress)(sent);
                (reported, moved_at) = (sent, Instant::now());
            }
            match result {
                Ok(result) => return result.map_err(TransportError::Broken),
                Err(_) if moved_at.elapsed() > timeout => {
                    return Err(TransportError::Stalled(timeout));
                }
                Err(_) => {}
            }
        }
    }

    /// The next chunk of a response; `None` at its end.
    pub(super) async fn chunk(
        &self,
        response: &mut Response,
        progress: &mut TransferProgress,
    ) -> Result<Option<Bytes>, TransportError> {
        let begun = Instant::now();
        let left = self.stall_timeout.saturating_sub(progress.waited);
        let chunk = match tokio::time::timeout(left, response.chunk()).await {
            Ok(result) => result.map_err(TransportError::Broken)?,
            Err(_) => return Err(TransportError::Stalled(self.stall_timeout)),
        };
        progress.waited += begun.elapsed();
        progress.received += chunk.as_ref().map_or(0, Bytes::len);
        if progress.received >= MIN_PROGRESS {
            *progress = TransferProgress::default();
        }
        Ok(chunk)
    }

    /// Reads a whole response of at most `limit` bytes.
    pub(super) async fn read(
        &self,
        mut response: Response,
        limit: u64,
    ) -> Result<Vec<u8>, TransportError> {
        if response
            .content_length()
            .is_some_and(|length| length > limit)
        {
            return Err(TransportError::TooLarge(limit));
        }
        let mut bytes = Vec::new();
        let mut progress = TransferProgress::default();
        while let Some(chunk) = self.chunk(&mut response, &mut progress).await? {
            if (bytes.len() + chunk.len()) as u64 > limit {
                return Err(TransportError::TooLarge(limit));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    /// The client for a URL. It is created when it is first needed, since reading the system's
    /// certificates is slow.
    fn client(&self, url: &Url) -> Result<reqwest::Client> {
        let host = authority(url);
        // Anybody on the local network could answer for this name (RFC 6762).
        if host == CLUSTER {
            return Err(Error::Invalid {
                object: host,
                reason: "this is the name for images of the cluster, not a registry; send an image there with `minictl push --cluster`".to_owned(),
            });
        }
        let trust = trust(&host, &self.insecure);
        if url.scheme() != "https" && trust == Trust::Verified {
            return Err(Error::Configuration {
                object: host,
                reason: "plain HTTP is allowed only on loopback and for insecure registries"
                    .to_owned(),
            });
        }
        let mut directories = self
            .certificates
            .iter()
            .map(|directory| directory.join(&host));
        let key = (trust, directories.find(|directory| directory.is_dir()));
        if let Some(client) = self.clients.borrow().get(&key) {
            return Ok(client.clone());
        }
        let client = self.build(trust, key.1.as_deref())?;
        self.clients.borrow_mut().insert(key, client.clone());
        Ok(client)
    }

    fn build(&self, trust: Trust, certificates: Option<&Path>) -> Result<reqwest::Client> {
        let tls = tls_client(trust, certificates).map_err(|error| Error::Configuration {
            object: format!(
                "certificates in {}",
                certificates.unwrap_or(Path::new("")).display()
            ),
            reason: sys::error::chain(&error),
        })?;
        let mut builder = ::trust::http_client(tls)
            .redirect(redirect::Policy::none())
            .referer(false)
            .http1_only()
            .connect_timeout(self.connect_timeout)
            .user_agent(concat!("mini/", env!("CARGO_PKG_VERSION")));
        if trust == Trust::Loopback {
            builder = builder.no_proxy();
        }
        builder.build().map_err(|error| Error::Configuration {
            object: "HTTP client".to_owned(),
            reason: super::failure::innermost(&error),
        })
    }
}

/// Returns a URL without its user and query. Some registries sign a redirect in its path, so
/// segments that are longer than a digest are left out too.
fn without_secrets(url: &Url) -> String {
    const DIGEST_LENGTH: usize = "sha256:".len() + 64;

    let mut text = url.origin().ascii_serialization();
    for segment in url.path().split('/').skip(1) {
        let is_long = segment.len() > DIGEST_LENGTH;
        text.push('/');
        text.push_str(if is_long { "..." } else { segment });
    }
    text
}

/// Configures TLS with the files of a registry's directory: `*.crt` are trusted, and `*.cert` with
/// `*.key` is the client's own certificate.
fn tls_client(trust: Trust, directory: Option<&Path>) -> io::Result<ClientConfig> {
    let read = |path: &Path| std::fs::read(path).map_err(sys::error::at(path));
    let mut trusted = Vec::new();
    let mut own = None;
    if let Some(directory) = directory {
        for name in sys::files::names(directory)? {
            let path = directory.join(&name);
            let invalid = |what| io::Error::other(format!("{name} is not {what} in PEM format"));
            if name.ends_with(".crt") {
                let found = ::trust::certificates(&read(&path)?);
                trusted.extend(found.ok_or_else(|| invalid("a certificate"))?);
            } else if name.ends_with(".cert") {
                let chain = ::trust::certificates(&read(&path)?);
                let key = PrivateKeyDer::from_pem_slice(&read(&path.with_extension("key"))?);
                let both = chain.zip(key.ok());
                own = Some(both.ok_or_else(|| invalid("a certificate with a key"))?);
            }
        }
    }
    let builder = match trust {
        Trust::Verified => TrustStore::SystemAnd(trusted).tls_client(),
        Trust::Insecure | Trust::Loopback => TrustStore::Anything.tls_client(),
    };
    match own {
        Some((chain, key)) => builder
            .with_client_auth_cert(chain, key)
            .map_err(io::Error::other),
        None => Ok(builder.with_no_client_auth()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_that_only_trickles_has_stalled() {
        let options = PullOptions {
            stall_timeout: Duration::from_millis(200),
            ..PullOptions::default()
        };
        let bytes = stream::unfold((), |()| async {
            tokio::time::sleep(Duration::from_millis(10)).await;
            Some((Ok::<_, io::Error>(vec![0]), ()))
        });
        let response = http::Response::new(reqwest::Body::wrap_stream(bytes));
        let read = async { Transport::new(&options).read(response.into(), 500).await };
        let read = crate::registry::async_runtime().unwrap().block_on(read);
        assert!(matches!(read, Err(TransportError::Stalled(_))), "{read:?}");
    }
}
