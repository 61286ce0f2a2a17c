//! A page gets its files, whichever version has sent it.
//!
//! Bundlers name scripts and styles after their content, so one version lacks those of another.
//! Such an answer is a *miss*, and one task of each other version is asked then. Documents and API
//! calls are never asked again: what a release has removed stays removed. Any client can claim to
//! ask for a file, so the answer of another version is only passed on if it has the type of one.
//!
//! The versions may also be those of an application behind the site's own proxy. The ingress can't
//! choose among them, but each new connection of that proxy may reach another one.

use std::sync::Arc;
use std::time::Duration;

use http::header::{
    ACCEPT, CONTENT_DISPOSITION, CONTENT_TYPE, IF_MODIFIED_SINCE, IF_NONE_MATCH, UPGRADE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use tokio::time::timeout;

use super::begins_with;
use super::exchange::{BackendResponse, Failure, copy, deliver, exchange};
use super::record::Record;
use crate::backend::{Backend, Target};
use crate::clock;
use crate::upload::Upload;

/// The values of `Sec-Fetch-Dest` with which a browser asks for a file of a page.
const DESTINATIONS: [&str; 8] = [
    "script",
    "style",
    "font",
    "image",
    "worker",
    "sharedworker",
    "audioworklet",
    "paintworklet",
];
/// The extensions of such files.
const EXTENSIONS: [&str; 16] = [
    "js", "mjs", "css", "wasm", "woff", "woff2", "ttf", "otf", "png", "jpg", "jpeg", "gif", "svg",
    "webp", "avif", "ico",
];
/// The beginnings of their media types.
const FILE_TYPES: [&str; 10] = [
    "text/javascript",
    "application/javascript",
    "application/x-javascript",
    "text/css",
    "application/wasm",
    "font/",
    "application/font-",
    "application/x-font-",
    "application/vnd.ms-opentype",
    "image/",
];
/// How long another version has to answer for a file. It may be a release that hangs.
const FILE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a proxy is asked for a file. If one of three tasks behind it has the file, all these
/// requests miss in one of 17,000 cases.
const TRIES_AT_PROXY: usize = 24;

/// Something that a page needs from its own version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PageResource {
    File,
    /// A server action of Next.js. Each build gives them new names.
    Action,
}

impl PageResource {
    /// Classifies a request. Unless the site [is changing](is_changing), only its path is looked
    /// at first, so that other requests cost no search of their headers.
    pub(super) fn of(request: &Parts, is_changing: bool) -> Option<PageResource> {
        let has_extension = has_file_extension(request.uri.path());
        if !has_extension && !is_changing {
            return None;
        }

        let headers = &request.headers;
        if request.method == Method::POST && headers.contains_key("next-action") {
            return Some(PageResource::Action);
        }
        if request.method != Method::GET || headers.contains_key(UPGRADE) {
            return None;
        }
        let is_file = match headers.get("sec-fetch-dest") {
            Some(named) if named != "empty" => DESTINATIONS.iter().any(|known| named == known),
            // Plain HTTP has no destination, and `fetch()` names none.
            _ => has_extension && !is_html(headers.get(ACCEPT)),
        };
        is_file.then_some(PageResource::File)
    }

    /// Whether the task lacks it. Single-page sites answer every unknown path with their page.
    fn is_missed_by<B>(self, response: &Response<B>) -> bool {
        match (self, response.status()) {
            (PageResource::Action, _) => {
                response.headers().contains_key("x-nextjs-action-not-found")
            }
            (PageResource::File, StatusCode::OK) => is_html(response.headers().get(CONTENT_TYPE)),
            (PageResource::File, status) => status == StatusCode::NOT_FOUND,
        }
    }

    /// Whether the task has sent a file, or may have run the action with any result.
    fn is_met_by<B>(self, path: &str, response: &Response<B>) -> bool {
        let is_success = response.status().is_success();
        let headers = response.headers();
        match self {
            PageResource::File => is_success && is_file(path, headers),
            PageResource::Action => {
                let is_result = begins_with(headers.get(CONTENT_TYPE), "text/x-component")
                    || headers.contains_key("x-action-redirect");
                (is_result || !is_success) && !self.is_missed_by(response)
            }
        }
    }
}

/// Whether a response with these headers is a file of a page.
fn is_file(path: &str, headers: &HeaderMap) -> bool {
    let media_type = headers.get(CONTENT_TYPE);
    // Small and old servers know no type for newer extensions, such as `.woff2`.
    if media_type.is_none() || begins_with(media_type, "application/octet-stream") {
        return has_file_extension(path)
            && !path.contains(';')
            && !begins_with(headers.get(CONTENT_DISPOSITION), "attachment");
    }
    FILE_TYPES
        .iter()
        .any(|known| begins_with(media_type, known))
}

fn has_file_extension(path: &str) -> bool {
    path.rsplit_once('.').is_some_and(|(_, extension)| {
        EXTENSIONS
            .iter()
            .any(|known| extension.eq_ignore_ascii_case(known))
    })
}

fn is_html(media_type: Option<&HeaderValue>) -> bool {
    begins_with(media_type, "text/html")
}

/// Whether a request could go to another version than its page came from: there are several, or
/// the request would wait for a successor.
pub(crate) fn is_changing(backends: &[Arc<Backend>]) -> bool {
    backends
        .windows(2)
        .any(|pair| pair[0].version != pair[1].version)
        || none_is_ready(backends)
}

/// Whether a miss of this path may be due to two versions behind the site's tasks: an update of
/// the application is being judged, or the same tasks have served the file before.
pub(super) fn may_change_behind(target: &Target, path: &str) -> bool {
    let has_served =
        |backend: &Arc<Backend>| target.site.patterns.has_served(path, backend.version);
    target.counters.evidence.is_watched() || target.backends.first().is_some_and(has_served)
}

fn none_is_ready(backends: &[Arc<Backend>]) -> bool {
    !backends.iter().any(|backend| backend.is_ready())
}

/// An [`exchange`] that asks the other versions after a miss. If all miss, the first answer stands.
pub(super) async fn fetch(
    need: PageResource,
    target: &Arc<Target>,
    next_target: impl Fn(&mut Record) -> Option<Arc<Target>>,
    request: Request<Upload>,
    record: &mut Record,
) -> Result<BackendResponse, Failure> {
    // `retries: 0` says that no request of this site may be sent twice.
    let Some(mut spare) = copy(&request).filter(|_| target.retries > 0) else {
        return exchange(target, next_target, request, record).await;
    };

    // The status 304 comes without a type.
    spare.headers_mut().remove(IF_NONE_MATCH);
    spare.headers_mut().remove(IF_MODIFIED_SINCE);

    // The task that is leaving has sent the page, and will be gone when its successor misses. Any
    // POST can claim to be an action, so a reserve gets one only after a miss.
    let is_reserve = |backend: &Arc<Backend>| backend.departure.is_reserve();
    if none_is_ready(&target.backends)
        && (need == PageResource::File || !target.backends.iter().any(is_reserve))
        && let Some(answer) = ask_other_versions(need, target, &spare, record).await?
    {
        return Ok(answer);
    }

    let first = exchange(target, &next_target, request, record).await?;
    if need.is_missed_by(&first.response)
        && let Some(current) = next_target(record)
    {
        // If the client leaves meanwhile, the first task is not to blame.
        record.is_miss = true;
        let other = if current.is_changing || need == PageResource::Action {
            ask_other_versions(need, &current, &spare, record).await
        } else {
            Ok(ask_proxy_again(&current, &spare, record).await)
        };
        record.is_miss = false;
        return Ok(other?.unwrap_or(first));
    }
    Ok(first)
}

/// Asks one task of each version that has not answered the request yet, until one has what is
/// needed. Fails if an action may have run without an answer, because nobody else may get it then.
async fn ask_other_versions(
    need: PageResource,
    target: &Target,
    request: &Request<Upload>,
    record: &mut Record,
) -> Result<Option<BackendResponse>, Failure> {
    let max_wait = match need {
        PageResource::File => FILE_TIMEOUT.min(target.timeout),
        PageResource::Action => target.timeout,
    };

    let mut asked: Vec<u64> = record
        .lease
        .iter()
        .map(|lease| lease.backend().version)
        .collect();
    let mut backends = target.backends.clone();
    backends.sort_by_cached_key(|backend| backend.rank_for_files());
    let first_claim = record.claim.take();
    let path = request.uri().path();

    for backend in &backends {
        if asked.contains(&backend.version) || !backend.serves_files() {
            continue;
        }
        let Some(request) = copy(request) else { break };
        let lease = backend.lease();
        record.tries += 1;

        let delivery = timeout(
            max_wait,
            deliver(backend, target, request, record, false, None),
        );
        let outcome = match delivery.await.unwrap_or(Err((Failure::Late, None))) {
            Ok((response, sender)) if need.is_met_by(path, &response) => {
                Ok(Some(BackendResponse {
                    response,
                    sender,
                    upload: None,
                }))
            }
            Err((Failure::Unreachable, _)) => continue,
            Err((failure, _)) if need == PageResource::Action => Err(failure),
            Err((Failure::Broken, _)) => continue,
            _ => {
                asked.push(backend.version);
                continue;
            }
        };

        record.lease = Some(lease);
        record.is_diverted = true;
        return outcome;
    }

    record.claim = first_claim;
    Ok(None)
}

/// Asks the task that has missed a file again, until it has the file.
async fn ask_proxy_again(
    target: &Target,
    request: &Request<Upload>,
    record: &mut Record,
) -> Option<BackendResponse> {
    let backend = record.lease.as_ref()?.backend().clone();
    let search = async {
        // Requests for invented files must not multiply the load of the application.
        let _guard = target.site.patterns.search_turn.lock().await;
        for _ in 0..TRIES_AT_PROXY {
            record.tries += 1;
            let delivery = deliver(&backend, target, copy(request)?, record, false, None);
            let (response, sender) = delivery.await.ok()?;
            if !PageResource::File.is_missed_by(&response) {
                let is_found = PageResource::File.is_met_by(request.uri().path(), &response);
                return is_found.then_some(BackendResponse {
                    response,
                    sender,
                    upload: None,
                });
            }
        }
        None
    };

    timeout(FILE_TIMEOUT.min(target.timeout), search)
        .await
        .ok()?
}

/// Notes the final answer, for the log and for the site's hints.
pub(super) fn note<B>(
    need: PageResource,
    target: &Target,
    path: &str,
    response: &Response<B>,
    record: &mut Record,
) {
    record.is_miss = need.is_missed_by(response);
    let Some(lease) = &record.lease else { return };
    let version = lease.backend().version;
    let patterns = &target.site.patterns;

    if record.is_miss {
        let is_lost =
            need == PageResource::Action || patterns.file_missed(path, version, clock::now());
        record.breaks_page = is_lost && target.counters.evidence.was_updated_lately();
    } else if need == PageResource::File && need.is_met_by(path, response) {
        patterns.file_served(path, version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_and_actions_belong_to_a_version() {
        let file = Some(PageResource::File);
        for (method, path, name, value, expected) in [
            ("GET", "/chunk", "sec-fetch-dest", "script", file),
            ("GET", "/a.wasm?v=1", "sec-fetch-dest", "empty", file),
            ("GET", "/a.CSS", "accept", "text/css,*/*", file),
            ("GET", "/blob/a.js", "sec-fetch-dest", "document", None),
            ("GET", "/blob/a.js", "accept", "text/html,*/*", None),
            ("GET", "/sw.js", "sec-fetch-dest", "serviceworker", None),
            ("GET", "/users.json", "sec-fetch-dest", "empty", None),
            ("GET", "/a.js/users?as=.js", "accept", "*/*", None),
            ("GET", "/a.js", "upgrade", "websocket", None),
            ("POST", "/a.js", "sec-fetch-dest", "script", None),
            ("POST", "/", "next-action", "7f", Some(PageResource::Action)),
        ] {
            let request = Request::builder()
                .method(method)
                .uri(path)
                .header(name, value);
            let (parts, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(PageResource::of(&parts, true), expected, "{parts:?}");
        }
    }

    #[test]
    fn the_answer_of_another_version_is_judged_by_its_type() {
        use PageResource::{Action, File};
        let download = "content-disposition=attachment";
        for (need, path, status, header, expected) in [
            (File, "/chunk", 200, "content-type=text/javascript", true),
            (File, "/resize", 206, "content-type=Image/PNG", true),
            (File, "/a.woff2", 200, "server=small", true),
            (File, "/export.csv", 200, "content-type=text/csv", false),
            (
                File,
                "/api/a.js",
                200,
                "content-type=application/json",
                false,
            ),
            (File, "/export.csv", 200, "server=small", false),
            (File, "/export.csv;.js", 200, "server=small", false),
            (File, "/export/a.js", 200, download, false),
            (File, "/a.js", 304, "server=small", false),
            (Action, "/", 200, "content-type=text/x-component", true),
            (Action, "/", 500, "content-type=text/plain", true),
            (Action, "/export", 200, "content-type=text/csv", false),
        ] {
            let (name, value) = header.split_once('=').unwrap();
            let response = Response::builder().status(status).header(name, value);
            let is_met = need.is_met_by(path, &response.body(()).unwrap());
            assert_eq!(is_met, expected, "{path} {status} {header}");
        }
    }
}
