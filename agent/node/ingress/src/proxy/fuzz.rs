//! The entry point for `tests/fuzz`.

use std::convert::Infallible;
use std::future::ready;
use std::io::{self, Cursor};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};

use http::header::{CONNECTION, TE, TRAILER, UPGRADE};
use http::{HeaderMap, HeaderValue, Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, ReadBuf, join, sink};
use tokio::runtime::Builder;

use super::download::Download;
use super::headers::{self, Origin, to_backend};
use super::request::{name_of, requested, uri};
use crate::config::Protocol;
use crate::server::connection::reader;

/// The client's address.
const CLIENT: &str = "192.0.2.7";

/// Reads what a client sends, as a published port does. Returns whether any request would be
/// forwarded.
///
/// # Panics
/// If a client could send a task headers that only a proxy may set, or smuggle a request.
pub fn requests(data: &[u8]) -> bool {
    let passed = Arc::new(AtomicBool::new(false));
    let seen = passed.clone();
    let service = service_fn(move |request: Request<Incoming>| {
        seen.fetch_or(judge(request), Relaxed);
        ready(Ok::<_, Infallible>(Response::new(Download::text("ok"))))
    });
    let client = Client {
        sends: Cursor::new(data.to_vec()),
        waits: 8,
    };
    let runtime = Builder::new_current_thread().enable_time().build();
    runtime.expect("a runtime").block_on(async {
        let stream = TokioIo::new(join(client, sink()));
        // A parse error closes the connection.
        let _ = reader(TokioExecutor::new())
            .serve_connection(stream, service)
            .await;
    });
    passed.load(Relaxed)
}

/// Sends everything, then waits before closing: HTTP/2 drops requests on an immediate close.
struct Client {
    sends: Cursor<Vec<u8>>,
    waits: u8,
}

impl AsyncRead for Client {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let is_sent = self.sends.position() >= self.sends.get_ref().len() as u64;
        if is_sent && self.waits > 0 {
            self.waits -= 1;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Pin::new(&mut self.sends).poll_read(context, buffer)
    }
}

/// Whether the request would be forwarded.
fn judge(request: Request<Incoming>) -> bool {
    let (mut parts, _) = request.into_parts();
    if let Some(wanted) = headers::upgrade(parts.version, &parts.headers) {
        let wanted = wanted.as_bytes().to_ascii_lowercase();
        assert!(!wanted.starts_with(b"h2"), "{wanted:?}");
    }
    let Ok((host, path)) = requested(&parts) else {
        return false;
    };
    if headers::is_coded(&parts.headers) {
        return false;
    }
    let Ok(name) = name_of(&host) else {
        return false;
    };
    let is_odd = |letter: char| letter.is_ascii_uppercase() || letter == '/';
    assert!(!name.contains(is_odd), "{name}");

    let client = HeaderValue::from_static(CLIENT);
    let origin = Origin {
        client: &client,
        secure: false,
        host: &host,
    };
    to_backend(&mut parts.headers, &origin, false);
    check(&parts.headers, &host);
    let Ok(target) = uri(Protocol::Http1, &host, path) else {
        return false;
    };
    let target = target.to_string();
    assert!(target == "*" || target.starts_with('/'), "{target}");
    assert!(!target.contains([' ', '\r', '\n']), "{target}");
    true
}

fn check(told: &HeaderMap, host: &HeaderValue) {
    for name in [CONNECTION, TE, TRAILER, UPGRADE] {
        assert!(!told.contains_key(&name), "{told:?}");
    }
    for (name, value) in [
        ("host", host.as_bytes()),
        ("x-forwarded-for", CLIENT.as_bytes()),
        ("x-forwarded-host", host.as_bytes()),
        ("x-forwarded-proto", &b"http"[..]),
    ] {
        let all = told.get_all(name).iter();
        let all: Vec<&[u8]> = all.map(HeaderValue::as_bytes).collect();
        assert_eq!(all, [value], "{told:?}");
    }
    for name in told.keys() {
        // The header's CGI variable.
        let variable = name
            .as_str()
            .replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
        let is_plain = name.as_str() == variable.replace('_', "-");
        let may_pass = match variable.as_str() {
            "content_length" | "x_forwarded_for" | "x_forwarded_host" | "x_forwarded_proto" => {
                is_plain
            }
            "client_ip" | "forwarded" | "proxy" | "transfer_encoding" | "x_original_url"
            | "x_real_ip" | "x_rewrite_url" => false,
            other => !other.starts_with("x_forwarded"),
        };
        assert!(may_pass, "{name}");
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_passed_on() {
        let seeds = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../tests/fuzz/seeds/http"
        );
        for seed in std::fs::read_dir(seeds).expect("seeds") {
            let path = seed.expect("a seed").path();
            let data = std::fs::read(&path).expect("a seed");
            assert!(super::requests(&data), "{}", path.display());
        }
    }
}
