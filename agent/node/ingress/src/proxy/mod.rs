//! Handles a request: finds its route, forwards it, and responds.

mod access;
mod compress;
mod download;
mod exchange;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
mod headers;
mod record;
mod reply;
mod request;
mod tunnel;
pub(crate) mod upstream;

use std::sync::Arc;

use http::header::{CONNECTION, HOST, SET_COOKIE, UPGRADE};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderValue, Method, Request, Response, StatusCode, Version};
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use model::http::path;

use crate::backend::Target;
use crate::config::Protocol;
use crate::server::client_connection::ClientConnection;
use crate::site::Site;
use crate::upload::Upload;
use access::Asked;
pub(crate) use download::Download;
use exchange::{Answer, Failure, exchange};
use headers::{Origin, is_idempotent, to_backend, to_client};
use record::Record;
use reply::{Reply, error, failed, pass_on};
use request::{bad_path, name_of, requested, size_of_head, uri, with_path};

/// The outcome of a request.
enum Outcome {
    Answered(Response<Download>),
    /// After the response, both connections switch to another protocol.
    Switched(Response<Download>, OnUpgrade, OnUpgrade),
}

/// Answers a request. Its connection counts as busy from this call on, not only when the future is
/// polled.
pub(crate) fn serve(
    client: Arc<ClientConnection>,
    request: Request<Incoming>,
) -> impl Future<Output = Response<Download>> {
    let is_additional = request.version() == Version::HTTP_2 && client.activity().requests() > 0;
    let record = Box::new(Record::new(client, &request));
    respond(request, record, is_additional)
}

/// `is_additional`: the connection has another request in progress.
async fn respond(
    request: Request<Incoming>,
    mut record: Box<Record>,
    is_additional: bool,
) -> Response<Download> {
    let version = request.version();
    let mut response = match forward(request, &mut record, is_additional).await {
        Ok(Outcome::Answered(response)) => response,
        Ok(Outcome::Switched(response, client, task)) => {
            record.answered(response.status().as_u16());
            let connection = record.client.clone();
            let tunnel = tokio::spawn(tunnel::run(client, task, record));
            connection.activity().served_by(tunnel.abort_handle());
            return response;
        }
        Err(reply) => *reply.0,
    };
    if let Some(target) = &record.target {
        target
            .site
            .decorate(response.headers_mut(), record.visitor().secure);
    }
    if version == Version::HTTP_2 {
        response.headers_mut().remove(CONNECTION);
    } else if record.client.is_closing() {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
    }
    record.answered(response.status().as_u16());
    response.body_mut().record(record);
    response
}

async fn forward(
    mut request: Request<Incoming>,
    record: &mut Record,
    is_additional: bool,
) -> Result<Outcome, Reply> {
    let upgrade = headers::upgrade(request.version(), request.headers());
    let client_upgrade = upgrade.is_some().then(|| hyper::upgrade::on(&mut request));
    let (mut parts, body) = request.into_parts();
    let (host, path) = requested(&parts)?;
    record.host = Some(host.clone());
    if headers::is_coded(&parts.headers) {
        return Err(error(
            StatusCode::NOT_IMPLEMENTED,
            "Transfer-Encoding: only chunked is supported",
        )
        .closing());
    }
    let (name, decoded) = (
        name_of(&host)?,
        path::decode(path.path()).ok_or_else(bad_path)?,
    );
    let asked = Asked {
        host: &host,
        name: &name,
        path: &path,
        decoded: &decoded,
    };
    let target = admit(&asked, &mut parts, record, is_additional)?;
    let site = &target.site;
    let mut cookies = Vec::new();
    if (!site.passwords.users.is_empty() || site.options.forward_auth.is_some())
        && site.protects(&decoded)
    {
        cookies = Box::pin(access::authenticate(&target, &asked, &mut parts, record)).await?;
    }
    address(&target, &asked, &mut parts, upgrade)?;
    let takes_gzip = site.options.compress
        && parts.method != Method::HEAD
        && compress::is_accepted(&parts.headers);
    let stuck_to = site.options.sticky.then(|| {
        headers::cookie(&parts.headers, &site.cookie)
            .unwrap_or_default()
            .to_vec()
    });

    let next_target = |record: &mut Record| {
        let table = record.client.table();
        let found = table
            .find(&name, &decoded)
            .filter(|it| it.continues(&target))?;
        Some(record.target.insert(found.clone()).clone())
    };
    let answer = match Upload::new(body, site.options.max_body)
        .await
        .map(|body| Request::from_parts(parts, body))
    {
        Ok(request) if matches!(request.body(), Upload::Empty) => {
            exchange(&target, next_target, request, record).await
        }
        Ok(request) => Box::pin(upload(&target, next_target, request, record)).await,
        Err(error) => Err(Failure::BadBody(error)),
    };
    let mut answer = answer.map_err(|failure| failed(&target, &failure))?;
    for cookie in cookies
        .into_iter()
        .chain(stuck_to.and_then(|old| sticky_cookie(site, &old, record)))
    {
        answer.response.headers_mut().append(SET_COOKIE, cookie);
    }
    if answer.response.status() == StatusCode::SWITCHING_PROTOCOLS {
        return switch(answer, client_upgrade, &target);
    }
    let mut response = pass_on(answer);
    if site.options.compress
        && compress::negotiate(response.status(), response.headers_mut(), takes_gzip)
    {
        response.body_mut().compress();
    }
    Ok(Outcome::Answered(response))
}

/// Finds the route, applies its rules, and removes the headers that a client must not send.
fn admit(
    asked: &Asked<'_>,
    parts: &mut Parts,
    record: &mut Record,
    is_additional: bool,
) -> Result<Arc<Target>, Reply> {
    let target = record
        .client
        .table()
        .find(asked.name, asked.decoded)
        .cloned();
    let target = target.ok_or_else(|| {
        error(
            StatusCode::NOT_FOUND,
            format!("no service for {} and this path", asked.name),
        )
    })?;
    record.target = Some(target.clone());
    if is_additional {
        let refused = || error(StatusCode::TOO_MANY_REQUESTS, "too many open requests");
        record.permit = Some(record.client.permit.for_stream().ok_or_else(refused)?);
    }
    record.forwarded = headers::visitor(&target.site, &record.client, &parts.headers);
    let visitor = record.visitor();
    access::screen(&target, asked, visitor)?;
    for name in &target.site.options.forward_auth_headers {
        headers::remove_spellings(&mut parts.headers, name);
    }
    let origin = Origin {
        client: &visitor.address,
        secure: visitor.secure,
        host: asked.host,
    };
    to_backend(
        &mut parts.headers,
        &origin,
        target.protocol == Protocol::H2c,
    );
    Ok(target)
}

/// Makes it a request for the tasks of a route.
fn address(
    target: &Target,
    asked: &Asked<'_>,
    parts: &mut Parts,
    upgrade: Option<HeaderValue>,
) -> Result<(), Reply> {
    if let Some(upgrade) = upgrade {
        parts
            .headers
            .insert(CONNECTION, HeaderValue::from_static("upgrade"));
        parts.headers.insert(UPGRADE, upgrade);
    }
    let path = match target.site.options.strip_prefix {
        true => strip(&target.site.prefix, asked.path, parts)?,
        false => asked.path.clone(),
    };
    parts.uri = uri(target.protocol, asked.host, path)?;
    if target.protocol == Protocol::H2c {
        parts.headers.remove(HOST);
    }
    parts.version = Version::HTTP_11;
    parts.extensions.clear();
    Ok(())
}

/// Moves the prefix from the path to a header. Unusual spellings of it are refused.
fn strip(key: &str, whole: &PathAndQuery, parts: &mut Parts) -> Result<PathAndQuery, Reply> {
    let end = whole
        .path()
        .match_indices('/')
        .nth(key.matches('/').count());
    let (prefix, rest) = end.map_or((whole.path(), "/"), |(at, _)| whole.path().split_at(at));
    if path::key(prefix) != key || prefix.contains([';', '\\']) {
        return Err(bad_path());
    }
    parts.headers.insert(
        "x-forwarded-prefix",
        prefix.parse().map_err(|_| bad_path())?,
    );
    with_path(whole, rest)
}

/// The cookie for the task that has answered, unless the client has it.
fn sticky_cookie(site: &Site, old: &[u8], record: &Record) -> Option<HeaderValue> {
    let value = Some(&record.lease.as_ref()?.backend().cookie).filter(|it| it.as_bytes() != old)?;
    let secure = if record.visitor().secure {
        "; Secure"
    } else {
        ""
    };
    format!(
        "{}={value}; Path=/; HttpOnly; SameSite=Lax{secure}",
        site.cookie
    )
    .parse()
    .ok()
}

/// An [`exchange`] of a request with a body, within its client's share of uploads.
async fn upload(
    target: &Arc<Target>,
    next_target: impl Fn(&mut Record) -> Option<Arc<Target>>,
    request: Request<Upload>,
    record: &mut Record,
) -> Result<Answer, Failure> {
    let ((parts, body), client) = (request.into_parts(), record.client.clone());
    let mut ticket = None;
    // gRPC streams may be silent for long, and they share one connection to their task.
    if let Some((progress, held)) = body.incomplete()
        && target.protocol != Protocol::H2c
    {
        let queued = client
            .permit
            .for_upload(progress, held + size_of_head(&parts));
        let admitted = ticket
            .insert(queued.ok_or(Failure::TooManyUploads)?)
            .admitted();
        tokio::time::timeout(target.timeout, admitted)
            .await
            .map_err(|_| Failure::TooManyUploads)?;
    }
    let answer = async {
        let body = body.buffered(is_idempotent(&parts.method));
        let body = tokio::time::timeout(target.timeout, body)
            .await
            .map_err(|_| Failure::Stalled)?
            .map_err(Failure::BadBody)?;
        exchange(
            target,
            next_target,
            Request::from_parts(parts, body),
            record,
        )
        .await
    };
    let evicted = async move {
        match ticket {
            Some(ticket) => ticket.evicted().await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        biased;
        answer = answer => answer,
        () = evicted => Err(Failure::Stalled),
    }
}

/// Turns the connection into a tunnel for raw bytes.
fn switch(answer: Answer, client: Option<OnUpgrade>, target: &Target) -> Result<Outcome, Reply> {
    let Some(client) = client else {
        return Err(failed(target, &Failure::Broken));
    };
    let mut response = answer.response;
    let task = hyper::upgrade::on(&mut response);
    let (mut parts, _) = response.into_parts();
    let upgrade = parts.headers.get(UPGRADE).cloned();
    to_client(&mut parts.headers);
    parts.extensions.clear();
    let connection = HeaderValue::from_static("upgrade");
    parts.headers.insert(CONNECTION, connection);
    if let Some(upgrade) = upgrade {
        parts.headers.insert(UPGRADE, upgrade);
    }
    let response = Response::from_parts(parts, Download::nothing());
    Ok(Outcome::Switched(response, client, task))
}
