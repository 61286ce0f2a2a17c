//! The metrics and the log line of one request, from its head to the end of its response.

use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{HeaderValue, Method, Request, Uri, Version};
use hyper::client::conn::http1;

use crate::backend::{Lease, Target};
use crate::log::{self, Fields};
use crate::server::client_connection::{ClientConnection, Visitor};
use crate::server::permits::Permit;
use crate::upload::Upload;

/// A request in flight. Dropping it marks the request as done.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) client: Arc<ClientConnection>,
    started: Instant,
    method: Method,
    uri: Uri,
    version: Version,
    pub(crate) host: Option<HeaderValue>,
    pub(crate) target: Option<Arc<Target>>,
    pub(crate) lease: Option<Lease>,
    /// Its own permit, if it shares its connection with other requests.
    pub(crate) permit: Option<Permit>,
    /// How often it was given to a task.
    pub(crate) tries: u32,
    status: u16,
    head: Duration,
    pub(crate) bytes: u64,
    /// The response was truncated.
    pub(crate) broken: bool,
    /// Whether it would be the service's fault if the request ended now, whatever its status.
    pub(crate) at_fault: bool,
    /// The client, if a trusted proxy has named it.
    pub(crate) forwarded: Option<Visitor>,
}

impl Record {
    pub(crate) fn new<B>(client: Arc<ClientConnection>, request: &Request<B>) -> Self {
        client.begin_request(request.version());
        Self {
            client,
            started: Instant::now(),
            method: request.method().clone(),
            uri: request.uri().clone(),
            version: request.version(),
            host: None,
            target: None,
            lease: None,
            permit: None,
            tries: 0,
            status: 0,
            head: Duration::ZERO,
            bytes: 0,
            broken: false,
            at_fault: false,
            forwarded: None,
        }
    }

    pub(crate) fn visitor(&self) -> &Visitor {
        self.forwarded.as_ref().unwrap_or(&self.client.peer)
    }

    /// Records the response head.
    pub(crate) fn answered(&mut self, status: u16) {
        self.status = status;
        self.head = self.started.elapsed();
    }

    pub(crate) fn wants_body(&self) -> bool {
        self.method != Method::HEAD && self.status != 304
    }

    /// Returns the response's connection to the task's pool.
    pub(crate) fn return_connection(
        &self,
        sender: http1::SendRequest<Upload>,
        keep_ms: Option<u64>,
    ) {
        if let Some(lease) = &self.lease {
            lease
                .backend()
                .put_idle(self.client.thread, sender, keep_ms);
        }
    }

    fn write(&self, line: &mut Vec<u8>) {
        let mut fields = Fields::new(line);
        fields.now("time");
        fields.text("client", self.visitor().address.as_bytes());
        fields.text("method", self.method.as_str().as_bytes());
        if let Some(host) = &self.host {
            fields.text("host", host.as_bytes());
        }
        let path = self.uri.path_and_query().map_or("", |path| path.as_str());
        fields.text("path", path.as_bytes());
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
            fields.text("service", target.service.as_bytes());
        }
        if let Some(lease) = &self.lease {
            fields.text("task", lease.backend().id.as_bytes());
        }
        if self.tries != 1 {
            fields.number("tries", u64::from(self.tries));
        }
        if self.broken {
            fields.text("broken", b"true");
        }
        fields.end();
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        self.client.activity().end_request();
        if self.status == 0 {
            // The client left before the response.
            self.answered(499);
            self.broken = true;
        }
        let is_planned = || {
            self.target
                .as_ref()
                .is_some_and(|target| !target.site.options.maintenance.is_empty())
        };
        let has_failed = (self.status >= 500 && !is_planned()) || self.at_fault;
        if let Some(lease) = &self.lease {
            lease.backend().count(has_failed);
        }
        if let Some(target) = &self.target {
            target
                .counters
                .count(has_failed, self.tries.saturating_sub(1), self.head);
        }
        log::line(|line| self.write(line));
    }
}
