//! Handles a request: finds its route, forwards it, and responds.

mod access;
mod compress;
mod download;
mod event_stream;
mod exchange;
pub(crate) mod files;
mod framing;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
mod headers;
mod record;
mod reply;
mod request;
mod task_stream;
mod tunnel;
pub(crate) mod upstream;
mod websocket;

use std::sync::Arc;

use http::header::{
    ACCEPT, CONNECTION, CONTENT_DISPOSITION, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE,
    EXPECT, HOST, SET_COOKIE, TRANSFER_ENCODING, UPGRADE,
};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderValue, Method, Request, Response, StatusCode, Version};
use hyper::body::{Body, Incoming};
use hyper::upgrade::OnUpgrade;
use model::http::path;

use crate::backend::Target;
use crate::clock;
use crate::server::client_connection::ClientConnection;
use crate::shares::COMPRESSORS;
use crate::site::Site;
use crate::table::Table;
use crate::upload::{self, Upload};
use access::RequestTarget;
pub(crate) use download::Download;
use event_stream::EventStream;
use exchange::{BackendResponse, Failure, exchange};
use files::PageResource;
pub(crate) use headers::{LONGEST_HEAD, MOST_HEADERS};
use headers::{Origin, is_idempotent, to_backend, to_client};
use record::Record;
use reply::{Reply, error, failed, pass_on};
use request::{bad_path, judged, name_of, requested, size_of_head, uri, with_path};

/// Returns whether a site with this host name has turned HTTP/2 off.
pub(crate) fn refuses_http2(table: &Table<Arc<Target>>, name: &str) -> bool {
    table.any_of_host(name, |target| target.site.options.only_http1)
}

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
    let outcome = forward(request, &mut record, is_additional).await;
    record.client.interim.close(record.client.requests_begun());
    let mut response = match outcome {
        Ok(Outcome::Answered(response)) => response,
        Ok(Outcome::Switched(response, client, task)) => {
            record.answered(response.status().as_u16());
            let connection = record.client.clone();
            let is_websocket = begins_with(response.headers().get(UPGRADE), "websocket");
            let tunnel = tokio::spawn(tunnel::run(client, task, is_websocket, record));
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
    if record.is_miss {
        // A browser would keep a page that came in place of a script, even through a reload.
        response
            .headers_mut()
            .insert("cache-control", HeaderValue::from_static("no-store"));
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
    if headers::is_too_long(&parts.uri, &parts.headers) {
        return Err(error(
            StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            "the headers are too long",
        )
        .closing());
    }
    let (host, path) = requested(&parts)?;
    record.host = Some(host.clone());
    if headers::is_coded(&parts.headers) {
        return Err(error(
            StatusCode::NOT_IMPLEMENTED,
            "Transfer-Encoding: only chunked is supported",
        )
        .closing());
    }
    let name = name_of(&host)?;
    let (path, decoded) = judged(&record.client.table(), &name, path)?;
    let decoded = decoded.as_deref().unwrap_or(path.path());
    let version = parts.version;
    let expects_continue = headers::expects_continue(version, &parts.headers);
    let asked = RequestTarget {
        host: &host,
        name: &name,
        path: &path,
        decoded,
    };
    let (target, cookies) = match authorize(&asked, &mut parts, record, is_additional).await {
        Ok(authorized) => authorized,
        Err(reply) => {
            if version == Version::HTTP_2 {
                Box::pin(upload::discard(body)).await;
            }
            return Err(reply);
        }
    };
    let site = &target.site;
    address(&target, &asked, &mut parts, upgrade)?;
    let takes_gzip = site.options.compress
        && parts.method != Method::HEAD
        && compress::is_accepted(&parts.headers);
    let is_get = parts.method == Method::GET;
    let wants_page = begins_with(parts.headers.get(ACCEPT), "text/html");
    let stuck_to = site.options.sticky.then(|| {
        headers::cookie(&parts.headers, &site.cookie)
            .unwrap_or_default()
            .to_vec()
    });

    let next_target = |record: &mut Record| {
        let table = record.client.table();
        let found = table
            .find(&name, decoded)
            .filter(|found| found.continues(&target))?;
        Some(record.target.insert(found.clone()).clone())
    };
    let need = PageResource::of(&parts, target.is_changing);
    let search =
        need.filter(|_| target.is_changing || files::may_change_behind(&target, path.path()));
    let waits_for_task = expects_continue && !target.protocol.is_http2();
    let body = Upload::new(body, site.options.max_body, waits_for_task).await;
    let request = body.map(|body| {
        record.upload = body.progress();
        let mut request = Request::from_parts(parts, body);
        if !target.protocol.is_http2() {
            prepare_http1(&mut request, version, record);
        }
        request
    });
    let answer = match request {
        Ok(request) if matches!(request.body(), Upload::Empty) && search.is_none() => {
            exchange(&target, next_target, request, record).await
        }
        Ok(request) => Box::pin(upload(&target, next_target, request, search, record)).await,
        Err(error) => Err(Failure::BadBody(error)),
    };
    let mut answer = answer.map_err(|failure| failed(&target, &failure))?;
    if let Some(need) = need {
        files::note(need, &target, path.path(), &answer.response, record);
    }
    if answer.response.status() == StatusCode::BAD_REQUEST && needs_sticky(&target, &path) {
        site.patterns.session_refused(clock::now());
    }
    let stuck_to = stuck_to.filter(|_| !record.is_diverted);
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
    prepare_departure(&mut response, record, is_get, wants_page);
    if site.options.compress {
        // Beyond the visitor's share, a response is sent as it is.
        let share = takes_gzip.then(|| COMPRESSORS.take(record.visitor().ip));
        let share = share.flatten();
        if compress::negotiate(response.status(), response.headers_mut(), share.is_some())
            && let Some(share) = share
        {
            response.body_mut().compress(share);
        }
    }
    Ok(Outcome::Answered(response))
}

/// Notes the responses that matter when their task stops: pages, endless streams and downloads.
/// Events that answer another method than GET come to an end, and would not be resumed.
fn prepare_departure(
    response: &mut Response<Download>,
    record: &mut Record,
    is_get: bool,
    wants_page: bool,
) {
    let Some(lease) = &record.lease else { return };
    let headers = response.headers();
    let kind = headers.get(CONTENT_TYPE);
    if wants_page && begins_with(kind, "text/html") {
        lease.backend().departure.note_page();
    } else if is_get
        && begins_with(kind, "text/event-stream")
        && !headers.contains_key(CONTENT_LENGTH)
    {
        let stream = EventStream::new(
            lease.backend().clone(),
            headers.contains_key(CONTENT_ENCODING),
        );
        response.body_mut().follow_events(stream);
    } else if is_download(response) {
        record.transfer = Some(lease.backend().departure.begin_transfer(None));
    }
}

/// Whether a response may take long, but has an end: it is large, or a file to be saved.
fn is_download(response: &Response<Download>) -> bool {
    const LARGE: u64 = 64 << 10;
    match response.body().size_hint().exact() {
        Some(length) => length > LARGE,
        None => begins_with(response.headers().get(CONTENT_DISPOSITION), "attachment"),
    }
}

fn begins_with(value: Option<&HeaderValue>, prefix: &str) -> bool {
    let beginning = value.and_then(|value| value.as_bytes().get(..prefix.len()));
    beginning.is_some_and(|beginning| beginning.eq_ignore_ascii_case(prefix.as_bytes()))
}

/// Says how the body of a request to a task is framed, and passes its interim responses on.
/// `version` is that of the client.
fn prepare_http1(request: &mut Request<Upload>, version: Version, record: &Record) {
    // hyper would take a GET without a length for one without a body.
    if request.body().size_hint().exact().is_none() {
        let chunked = HeaderValue::from_static("chunked");
        request.headers_mut().insert(TRANSFER_ENCODING, chunked);
    }
    if version != Version::HTTP_11 {
        return;
    }
    let upload = request.body().progress();
    if upload.as_ref().is_some_and(|upload| upload.is_withheld()) {
        let expectation = HeaderValue::from_static("100-continue");
        request.headers_mut().insert(EXPECT, expectation);
    }
    let client = Arc::downgrade(&record.client);
    let number = record.client.requests_begun();
    hyper::ext::on_informational(request, move |response| {
        if response.status() == StatusCode::CONTINUE {
            if let Some(upload) = &upload {
                upload.allow();
            }
        } else if let Some(client) = client.upgrade() {
            let mut headers = response.headers().clone();
            framing::repair_length(response.status(), &mut headers);
            to_client(&mut headers);
            client.interim.add(number, response.status(), &headers);
        }
    });
}

/// Finds the route, applies its rules, and removes the headers that a client must not send.
fn admit(
    asked: &RequestTarget<'_>,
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
    // A challenge is no visit of the site.
    record.target = Some(target.clone()).filter(|target| !access::is_challenge(target, asked));
    record.client.allow_for(target.timeout);
    record.forwarded = headers::visitor(&target.site, &record.client, &parts.headers);
    let is_http2 = parts.version == Version::HTTP_2;
    if is_additional {
        let refused = || error(StatusCode::TOO_MANY_REQUESTS, "too many open requests");
        let permit = record.client.permit.for_stream(record.visitor().ip);
        record.permit = Some(permit.ok_or_else(refused)?);
    } else if let Some(visitor) = record.forwarded.as_ref().filter(|_| !is_http2) {
        record.client.permit.pass_to(visitor.ip);
    }
    // A browser reuses its connection to another name of the certificate (RFC 9113, section 9.1.1).
    if is_http2 && record.client.peer.secure && target.site.options.only_http1 {
        let why = "this site has HTTP/2 turned off; connect again";
        return Err(error(StatusCode::MISDIRECTED_REQUEST, why));
    }
    let visitor = record.visitor();
    access::screen(&target, asked, visitor)?;
    let origin = Origin {
        client: &visitor.address,
        secure: visitor.secure,
        host: asked.host,
    };
    to_backend(&mut parts.headers, &origin, target.protocol.is_http2());
    Ok(target)
}

/// Finds the route of a request, and applies its rules. Also returns the cookies that an
/// authentication service has set.
async fn authorize(
    asked: &RequestTarget<'_>,
    parts: &mut Parts,
    record: &mut Record,
    is_additional: bool,
) -> Result<(Arc<Target>, Vec<HeaderValue>), Reply> {
    let target = admit(asked, parts, record, is_additional)?;
    let site = &target.site;
    let needs_login = !site.passwords.users.is_empty() || site.options.forward_auth.is_some();
    if !needs_login || !site.protects(asked.decoded) {
        access::remove_approval(&target, parts);
        return Ok((target, Vec::new()));
    }

    let cookies = Box::pin(access::authenticate(&target, asked, parts, record)).await?;
    Ok((target, cookies))
}

/// Makes it a request for the tasks of a route.
fn address(
    target: &Target,
    asked: &RequestTarget<'_>,
    parts: &mut Parts,
    upgrade: Option<HeaderValue>,
) -> Result<(), Reply> {
    if let Some(upgrade) = upgrade {
        parts
            .headers
            .insert(CONNECTION, HeaderValue::from_static("upgrade"));
        parts.headers.insert(UPGRADE, upgrade);
    }
    let path = if target.site.options.strip_prefix {
        strip(&target.site.prefix, asked.path, parts)?
    } else {
        asked.path.clone()
    };
    parts.uri = uri(target.protocol, asked.host, path)?;
    if target.protocol.is_http2() {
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
    // What is left may begin with two slashes, or with an encoded one.
    let rest = path::resolve(rest);
    path::decode(&rest).ok_or_else(bad_path)?;
    with_path(whole, &rest)
}

/// Whether a request continues a session of Socket.IO, and could go to any of several tasks.
fn needs_sticky(target: &Target, path: &PathAndQuery) -> bool {
    let ready = target.backends.iter().filter(|backend| backend.is_ready());
    !target.site.options.sticky
        && path.path().contains("/socket.io/")
        && path.query().is_some_and(|query| query.contains("sid="))
        && !target.is_changing
        && ready.count() > 1
}

/// The cookie for the task that has answered, unless the client has it.
fn sticky_cookie(site: &Site, old: &[u8], record: &Record) -> Option<HeaderValue> {
    let value =
        Some(&record.lease.as_ref()?.backend().cookie).filter(|cookie| cookie.as_bytes() != old)?;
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

/// An [`exchange()`] of a request with a body, within its visitor's share of uploads, or of one
/// that may lead to a `search` in other versions.
async fn upload(
    target: &Arc<Target>,
    next_target: impl Fn(&mut Record) -> Option<Arc<Target>>,
    request: Request<Upload>,
    search: Option<PageResource>,
    record: &mut Record,
) -> Result<BackendResponse, Failure> {
    let (parts, body) = request.into_parts();
    let client = record.client.clone();
    let mut ticket = None;
    // gRPC streams may be silent for long, and their connections to tasks have their own share.
    if let Some((progress, held)) = body.incomplete()
        && !target.protocol.is_http2()
    {
        let queued =
            client
                .permit
                .for_upload(record.visitor().ip, progress, held + size_of_head(&parts));
        let admitted = ticket
            .insert(queued.ok_or(Failure::TooManyUploads)?)
            .admitted();
        record
            .queue(tokio::time::timeout(target.timeout, admitted))
            .await
            .map_err(|_| Failure::TooManyUploads)?;
    }
    let answer = async {
        let body = body.buffered(is_idempotent(&parts.method) || search.is_some());
        let body = tokio::time::timeout(target.timeout, body)
            .await
            .map_err(|_| Failure::Stalled)?
            .map_err(Failure::BadBody)?;
        let request = Request::from_parts(parts, body);
        match search {
            Some(need) => Box::pin(files::fetch(need, target, next_target, request, record)).await,
            None => exchange(target, next_target, request, record).await,
        }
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
fn switch(
    answer: BackendResponse,
    client: Option<OnUpgrade>,
    target: &Target,
) -> Result<Outcome, Reply> {
    let Some(client) = client else {
        return Err(failed(target, &Failure::Broken));
    };
    let mut response = answer.response;
    let task = hyper::upgrade::on(&mut response);
    let (mut parts, _) = response.into_parts();
    let upgrade = parts.headers.get(UPGRADE).cloned();
    framing::repair_length(parts.status, &mut parts.headers);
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
