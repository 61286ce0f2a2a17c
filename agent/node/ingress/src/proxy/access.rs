//! Decides whether a request goes on to a task.

use std::sync::Arc;

use http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, HOST, LOCATION, RETRY_AFTER,
    SET_COOKIE, WWW_AUTHENTICATE,
};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderValue, Request, StatusCode};
use model::http::{ForwardAuth, TLS_PORT, path};

use super::exchange::exchange;
use super::headers::remove_spellings;
use super::record::Record;
use super::reply::{Reply, error, failed, pass_on};
use super::request::{bad_path, uri};
use crate::backend::Target;
use crate::clock;
use crate::server::client_connection::Visitor;
use crate::site::Refusal;
use crate::table::{CHALLENGES, Table};
use crate::upload::Upload;

/// The target of a request.
pub(super) struct RequestTarget<'a> {
    /// The `Host` header.
    pub(super) host: &'a HeaderValue,
    /// The name in that.
    pub(super) name: &'a str,
    pub(super) path: &'a PathAndQuery,
    /// See [`path::decode`].
    pub(super) decoded: &'a str,
}

/// Whether a request is that of a certificate authority, which the ingress answers itself.
pub(super) fn is_challenge(target: &Target, asked: &RequestTarget<'_>) -> bool {
    !target.thumbprint.is_empty() && path::is_below(asked.decoded, CHALLENGES)
}

/// Applies the rules that need no credentials.
pub(super) fn screen(
    target: &Target,
    asked: &RequestTarget<'_>,
    visitor: &Visitor,
) -> Result<(), Reply> {
    let site = &target.site;
    if is_challenge(target, asked) {
        return Err(challenge(
            &asked.decoded[CHALLENGES.len()..],
            &target.thumbprint,
        ));
    }

    if let Some(url) = redirect(target, asked, visitor.secure) {
        return Err(Reply::new(StatusCode::PERMANENT_REDIRECT, String::new()).with(LOCATION, &url));
    }

    if !site.allows(visitor.ip) && site.protects(asked.decoded) {
        return Err(error(
            StatusCode::FORBIDDEN,
            format!("{} is not allowed here", visitor.ip),
        ));
    }

    if let Some(limiter) = &site.limiter
        && let Err(wait) = limiter.admit(visitor.ip, clock::now())
    {
        return Err(error(StatusCode::TOO_MANY_REQUESTS, "too many requests")
            .with(RETRY_AFTER, &wait.as_secs_f64().ceil().to_string()));
    }

    match &*site.options.maintenance {
        "" => Ok(()),
        page => Err(error(StatusCode::SERVICE_UNAVAILABLE, page)
            .with(CONTENT_TYPE, "text/html; charset=utf-8")
            .with(CACHE_CONTROL, "no-store")
            .with(RETRY_AFTER, "60")),
    }
}

/// The answer only satisfies a challenge of our own account. Tokens are base64url, so it can't be
/// made to contain markup.
fn challenge(rest: &str, thumbprint: &str) -> Reply {
    let is_token = |text: &&str| {
        (22..=256).contains(&text.len())
            && text
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    match rest.strip_prefix('/').filter(is_token) {
        Some(token) => Reply::new(StatusCode::OK, format!("{token}.{thumbprint}")),
        None => error(StatusCode::NOT_FOUND, "no such challenge"),
    }
}

/// Leads to TLS and to the site's first name, in one step.
fn redirect(target: &Target, asked: &RequestTarget<'_>, is_secure: bool) -> Option<String> {
    let parent = || asked.name.split_once('.').map_or("", |parts| parts.1);
    let matches = |name: &String| name == asked.name || name.strip_prefix("*.") == Some(parent());
    let is_alias = target.site.options.redirect_from.iter().any(matches)
        && !target.site.hosts.iter().any(|host| host == asked.name);
    let name = if is_alias {
        target.site.hosts.first()?
    } else {
        asked.name
    };

    let path = Some(asked.path.as_str())
        .filter(|path| path.starts_with('/'))
        .unwrap_or("/");
    Some(match target.tls_port.filter(|_| !is_secure) {
        Some(TLS_PORT) => format!("https://{name}{path}"),
        Some(port) => format!("https://{name}:{port}{path}"),
        None if is_alias => {
            let host = asked.host.to_str().ok()?;
            let scheme = if is_secure { "https" } else { "http" };
            format!(
                "{scheme}://{name}{}{path}",
                host.find(':').map_or("", |at| &host[at..])
            )
        }
        None => return None,
    })
}

/// Checks the credentials of a request whose headers are ready for a task, and adds who it is from.
/// Returns cookies for the response.
pub(super) async fn authenticate(
    target: &Target,
    asked: &RequestTarget<'_>,
    parts: &mut Parts,
    record: &mut Record,
) -> Result<Vec<HeaderValue>, Reply> {
    let site = &target.site;
    if !site.passwords.users.is_empty() {
        let refusal = || {
            error(
                StatusCode::UNAUTHORIZED,
                "a user name and a password are needed",
            )
            .with(
                WWW_AUTHENTICATE,
                r#"Basic realm="restricted", charset="UTF-8""#,
            )
        };
        let credentials = parts.headers.get(AUTHORIZATION);
        let check = site.passwords.check(record.visitor().ip, credentials);
        let user = record.queue(check).await.map_err(|why| match why {
            Refusal::Wrong => refusal(),
            Refusal::Busy => error(StatusCode::TOO_MANY_REQUESTS, "too many attempts to log in")
                .with(RETRY_AFTER, "5"),
        })?;
        parts
            .headers
            .insert("x-forwarded-user", user.try_into().map_err(|_| refusal())?);
    }

    let Some(url) = &site.options.forward_auth else {
        return Ok(Vec::new());
    };
    let verdict = ask(url, asked, parts, record).await?;
    if !verdict.0.status().is_success() {
        return Err(verdict);
    }

    for name in &site.options.forward_auth_headers {
        remove_spellings(&mut parts.headers, name);
    }
    for (name, value) in verdict.0.headers() {
        if site
            .options
            .forward_auth_headers
            .iter()
            .any(|header| header == name.as_str())
        {
            parts.headers.append(name, value.clone());
        }
    }

    Ok(verdict
        .0
        .headers()
        .get_all(SET_COOKIE)
        .iter()
        .cloned()
        .collect())
}

/// Removes the headers by which a task would take a request for an approved one. Credentials stay,
/// because a task has to check those anyway.
pub(super) fn remove_approval(target: &Target, parts: &mut Parts) {
    for name in &target.site.options.forward_auth_headers {
        if !matches!(name.as_str(), "authorization" | "cookie") {
            remove_spellings(&mut parts.headers, name);
        }
    }
}

/// Sends the head of a request straight to a task of the service that has the URL, with the headers
/// that Traefik and Caddy send. It is logged as a request of its own.
async fn ask(
    url: &ForwardAuth,
    asked: &RequestTarget<'_>,
    parts: &Parts,
    outer: &mut Record,
) -> Result<Reply, Reply> {
    let path = PathAndQuery::try_from(&url.path).map_err(|_| bad_path())?;
    let text = |text: &str| HeaderValue::from_str(text).map_err(|_| bad_path());
    let find = || authenticator(&*outer.client.table_of(url.port)?, &url.host, path.path());
    let target = find().ok_or_else(|| {
        error(
            StatusCode::BAD_GATEWAY,
            format!(
                "forward-auth: no service has the host {} on port {} to itself",
                url.host, url.port
            ),
        )
    })?;

    let mut request = Request::new(Upload::Empty);
    let host = text(&url.host)?;
    *request.uri_mut() = uri(target.protocol, &host, path.clone())?;

    let headers = request.headers_mut();
    headers.clone_from(&parts.headers);
    headers.remove(CONTENT_LENGTH);
    if target.protocol.is_http2() {
        headers.remove(HOST);
    } else {
        headers.insert(HOST, host.clone());
    }
    headers.insert("x-forwarded-method", text(parts.method.as_str())?);
    headers.insert("x-forwarded-uri", text(asked.path.as_str())?);

    let mut record = Box::new(Record::new(outer.client.clone(), &request));
    (record.host, record.target) = (Some(host), Some(target.clone()));
    let next_target = |_: &mut Record| find().filter(|found| found.continues(&target));
    let mut verdict = match exchange(&target, next_target, request, &mut record).await {
        Ok(answer) => {
            outer.is_unauthorized = !answer.response.status().is_success();
            Reply(pass_on(answer).into())
        }
        Err(failure) => failed(&target, &failure),
    };

    record.answered(verdict.0.status().as_u16());
    verdict.0.body_mut().record(record);
    Ok(verdict)
}

/// The service that has a URL, unless another one would answer in its absence. That might approve
/// everything.
fn authenticator(table: &Table<Arc<Target>>, host: &String, path: &str) -> Option<Arc<Target>> {
    let find = |path| {
        table.find(host, path).filter(|found| {
            found.site.hosts.contains(host) && found.site.options.forward_auth.is_none()
        })
    };
    let found = find(path)?;
    let stand_in = found
        .site
        .prefix
        .rsplit_once('/')
        .and_then(|(parent, _)| find(parent));
    stand_in.is_none().then(|| found.clone())
}
