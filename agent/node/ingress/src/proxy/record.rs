//! The metrics and the log line of one request, from its head to the end of its response.

use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{HeaderValue, Method, Request, Uri, Version};
use hyper::body::Body;
use model::http::RouteOptions;
use telemetry::requests::HIDDEN_PATH;

use super::upstream::Claim;
use crate::backend::{Backend, Lease, Target};
use crate::departure::Transfer;
use crate::evidence::{Fingerprint, LONG_WAIT, RequestOutcome, Visit, Wait};
use crate::log::{self, Fields};
use crate::sender::Sender;
use crate::server::client_connection::{ClientConnection, Visitor};
use crate::server::permits::Permit;
use crate::upload::{Progress, Upload};

/// The most bytes of a client's text in one field of the log.
const MAX_LOGGED: usize = 512;

/// A request whose body may have more bytes than this is an upload, which can take any time.
const MAX_FORM: u64 = 64 << 10;

/// A task that breaks off a response later than this may have given up on a slow reader.
const SLOW_READ: Duration = Duration::from_millis(500);

/// A request in flight. Dropping it marks the request as done.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) client: Arc<ClientConnection>,
    started: Instant,
    /// The time that it has spent [in its visitor's own queues](Self::queue), and the start of the
    /// current such wait.
    queued: Duration,
    queued_since: Option<Instant>,
    method: Method,
    uri: Uri,
    version: Version,
    /// `None` if the visitor has had more influence on the outcome than a fingerprint shows.
    fingerprint: Option<Fingerprint>,
    /// Its body, if it has one.
    pub(super) upload: Option<Arc<Progress>>,
    /// Its wait for the head of the response, while an update is judged.
    wait: Option<Arc<Wait>>,
    /// Its upload, and later its download.
    pub(super) transfer: Option<Arc<Transfer>>,
    pub(crate) host: Option<HeaderValue>,
    pub(crate) target: Option<Arc<Target>>,
    pub(crate) lease: Option<Lease>,
    /// Its own permit, if it shares its connection with other requests.
    pub(crate) permit: Option<Permit>,
    /// Its right to a connection, if the task speaks HTTP/2.
    pub(crate) claim: Option<Claim>,
    /// How often it was given to a task.
    pub(crate) tries: u32,
    status: u16,
    /// The [latency](Self::latency) of the head of the response.
    head: Duration,
    pub(crate) bytes: u64,
    /// The response was truncated.
    pub(crate) broken: bool,
    /// Whether it would be the service's fault if the request ended now, whatever its status.
    pub(crate) at_fault: bool,
    /// No task has the [file](super::files) that it asks for, which says nothing about any of them.
    pub(crate) is_miss: bool,
    /// It is a miss that a recent update has caused, so it has failed for its visitor.
    pub(crate) breaks_page: bool,
    /// Its task was chosen for having such a file, so the client must not stick to it.
    pub(crate) is_diverted: bool,
    /// An authentication service has refused it, and is judged for that answer itself.
    pub(super) is_unauthorized: bool,
    /// The client, if a trusted proxy has named it.
    pub(crate) forwarded: Option<Visitor>,
}

impl Record {
    pub(crate) fn new(client: Arc<ClientConnection>, request: &Request<impl Body>) -> Self {
        client.begin_request(request.version());
        let fingerprint = Fingerprint::of(request, client.peer.secure);
        Self {
            client,
            started: Instant::now(),
            queued: Duration::ZERO,
            queued_since: None,
            method: request.method().clone(),
            uri: request.uri().clone(),
            version: request.version(),
            fingerprint,
            upload: None,
            wait: None,
            transfer: None,
            host: None,
            target: None,
            lease: None,
            permit: None,
            claim: None,
            tries: 0,
            status: 0,
            head: Duration::ZERO,
            bytes: 0,
            broken: false,
            at_fault: false,
            is_miss: false,
            breaks_page: false,
            is_diverted: false,
            is_unauthorized: false,
            forwarded: None,
        }
    }

    pub(crate) fn visitor(&self) -> &Visitor {
        self.forwarded.as_ref().unwrap_or(&self.client.peer)
    }

    /// Records that the request, which has this body, is tried at a task.
    pub(crate) fn give_to(&mut self, backend: &Arc<Backend>, body: &Upload) {
        self.tries += 1;
        self.lease = Some(backend.lease());
        self.at_fault = false;

        // A gRPC stream may never end.
        let is_finite = self.target.iter().all(|target| !target.protocol.is_http2());
        if is_finite && let Some((upload, _)) = body.incomplete() {
            self.transfer = Some(backend.departure.begin_transfer(Some(upload)));
        }

        let is_timed = self.target.as_ref().is_some_and(|target| {
            let service = &target.counters.evidence;
            service.is_watched()
                && body
                    .size_hint()
                    .upper()
                    .is_some_and(|size| size <= MAX_FORM)
                && service.knows(&self.visit())
        });
        self.wait = is_timed.then(|| backend.evidence.begin_wait(body.progress()));
    }

    /// Waits for something that the visitor's other requests can hold up.
    pub(super) async fn queue<T>(&mut self, turn: impl Future<Output = T>) -> T {
        let since = *self.queued_since.insert(Instant::now());
        let output = turn.await;
        self.queued_since = None;
        self.queued += since.elapsed();
        output
    }

    /// The time since the request began, without the delays that its visitor has caused.
    fn latency(&self) -> Duration {
        let end = self.queued_since.unwrap_or_else(Instant::now);
        let of_body = self.upload.as_ref().map(|upload| upload.delay());
        (end - self.started).saturating_sub(self.queued + of_body.unwrap_or_default())
    }

    /// Records that the task's response has ended early.
    pub(super) fn note_break(&mut self) {
        // The client of a gRPC stream may be silent for long.
        let is_stalled = |upload: &Progress| self.claim.is_none() && upload.silence() >= LONG_WAIT;
        let is_spoiled = self
            .upload
            .as_deref()
            .is_some_and(|upload| upload.error().is_some() || is_stalled(upload));

        self.broken = true;
        self.at_fault = !is_spoiled;
        if self.latency() > self.head + SLOW_READ {
            self.fingerprint = None;
        }
    }

    fn visit(&self) -> Visit<'_> {
        // On a shared connection, the visitor's other requests can stall this one.
        let is_shared = matches!(self.claim, Some(Claim::Shared(_)));
        Visit {
            method: &self.method,
            path: self.uri.path(),
            query: self.uri.query(),
            visitor: self.visitor().ip.into(),
            fingerprint: self.fingerprint.filter(|_| !is_shared),
        }
    }

    fn ending(&self) -> RequestOutcome {
        let is_planned = || {
            self.target
                .as_ref()
                .is_some_and(|target| !target.site.options.maintenance.is_empty())
        };
        // A task can't answer a request that its client has not finished.
        let was_due = || self.lease.is_some() && self.upload.iter().all(|upload| upload.done());

        match self.status {
            _ if self.at_fault => RequestOutcome::Failed,
            0 if was_due() => RequestOutcome::Abandoned(self.latency()),
            1..400 => RequestOutcome::Worked(self.head),
            500.. if !is_planned() => RequestOutcome::Failed,
            _ => RequestOutcome::Refused,
        }
    }

    /// Records the response head.
    pub(crate) fn answered(&mut self, status: u16) {
        self.status = status;
        self.wait = None;
        self.head = self.latency();
    }

    pub(crate) fn wants_body(&self) -> bool {
        self.method != Method::HEAD && self.status != 304
    }

    /// Returns the response's connection to the task's pool.
    pub(crate) fn return_connection(&self, sender: Sender, keep_ms: Option<u64>) {
        if let Some(lease) = &self.lease {
            lease
                .backend()
                .put_idle(self.client.thread, sender, keep_ms);
        }
    }

    /// A request that has matched no site may have been meant for any site of its port.
    fn hides(&self, option: impl Fn(&RouteOptions) -> bool) -> bool {
        let hides = |target: &Arc<Target>| option(&target.site.options);
        self.target
            .as_ref()
            .map_or_else(|| self.client.table().any(hides), hides)
    }

    fn write(&self, line: &mut Vec<u8>, has_failed: bool) {
        let mut fields = Fields::new(line);
        fields.now("time");
        if !self.hides(|options| options.hides_addresses) {
            fields.text("client", self.visitor().address.as_bytes());
        }
        fields.text("method", shortened(self.method.as_str().as_bytes()));
        if let Some(host) = &self.host {
            fields.text("host", logged_host(host.as_bytes()));
        }
        if self.hides(|options| options.hides_paths) {
            fields.text("path", HIDDEN_PATH.as_bytes());
        } else {
            fields.text("path", logged_path(self.uri.path().as_bytes()));
        }
        fields.text(
            "protocol",
            match self.version {
                Version::HTTP_2 => b"HTTP/2",
                Version::HTTP_10 => b"HTTP/1.0",
                _ => b"HTTP/1.1",
            },
        );
        fields.number("status", u64::from(self.status));
        fields.number("bytes", self.bytes);
        let us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        fields.thousandths("head_ms", us(self.head));
        fields.thousandths("ms", us(self.started.elapsed()));
        if let Some(target) = &self.target {
            fields.fixed(&target.log_fields);
        }
        if let Some(lease) = &self.lease {
            fields.fixed(&lease.backend().log_fields);
        }
        if self.tries != 1 {
            fields.number("tries", u64::from(self.tries));
        }
        if self.broken {
            fields.text("broken", b"true");
        }
        if has_failed {
            fields.flag("failed");
        }
        if self.is_miss {
            fields.flag("missed");
        }
        fields.end();
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        self.client.activity().end_request();
        let ending = self.ending();
        if self.status == 0 {
            // The client left before the response.
            self.answered(499);
            self.broken = true;
        }

        let has_failed = match ending {
            RequestOutcome::Failed => true,
            RequestOutcome::Abandoned(waited) => waited >= LONG_WAIT,
            RequestOutcome::Worked(_) | RequestOutcome::Refused => self.breaks_page,
        };
        if let Some(target) = &self.target {
            match &self.lease {
                Some(lease) if !self.is_miss => {
                    let task = &lease.backend().evidence;
                    task.note(&target.counters.evidence, &self.visit(), ending);
                }
                None if has_failed && !self.is_unauthorized => target.counters.count_unserved(),
                _ => {}
            }
            target
                .counters
                .count(has_failed, self.tries.saturating_sub(1));
            target.traffic.count(has_failed, self.head);
        }
        log::line(|line| self.write(line, has_failed));
    }
}

/// Leaves out a user and a password (RFC 3986, section 3.2.1).
fn logged_host(host: &[u8]) -> &[u8] {
    shortened(host.rsplit(|byte| *byte == b'@').next().unwrap_or(host))
}

/// Leaves out parameters such as `;jsessionid=`, which may be as secret as a query string.
fn logged_path(path: &[u8]) -> &[u8] {
    shortened(path.split(|byte| *byte == b';').next().unwrap_or(path))
}

fn shortened(text: &[u8]) -> &[u8] {
    &text[..text.len().min(MAX_LOGGED)]
}
