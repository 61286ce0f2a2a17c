//! Sends a request to a task, and decides whether to retry with another one.

use std::cell::Cell;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use tokio::time::{Instant, sleep, sleep_until};

use super::headers::{is_coded, is_idempotent};
use super::record::Record;
use super::upstream::{self, Sender};
use crate::backend::{Backend, Target, pick};
use crate::clock;
use crate::upload::{Progress, Upload};

/// A response, and its connection unless other requests share it.
pub(crate) struct Answer {
    pub(crate) response: Response<Incoming>,
    pub(crate) sender: Option<http1::SendRequest<Upload>>,
    pub(crate) upload: Option<Arc<Progress>>,
}

/// Why there is no response.
#[derive(Debug)]
pub(crate) enum Failure {
    /// There are no tasks.
    NoTask,
    /// No task is reachable.
    Unreachable,
    /// The connection broke before a response came, and the request can't be retried or has no
    /// retries left.
    Broken,
    /// No response in time.
    Late,
    /// The client has stopped sending the body.
    Stalled,
    /// The client has its share of uploads, and no room to queue this one.
    TooManyUploads,
    /// The request body is incomplete or wrongly chunked.
    BadBody,
    /// The response has an unsupported transfer coding.
    Coded,
}

thread_local! {
    /// Round robin among equal tasks.
    static TURN: Cell<usize> = const { Cell::new(0) };
}

/// Tries tasks in turn until one answers or the route's timeout expires. `next_target` returns the
/// current target, because the tasks may have changed since the first try.
pub(crate) async fn exchange(
    target: &Arc<Target>,
    next_target: impl Fn(&mut Record) -> Arc<Target>,
    request: Request<Upload>,
    record: &mut Record,
) -> Result<Answer, Failure> {
    let upload = request.body().progress();
    let started = Instant::now();
    let allowed = target.timeout;
    let mut end = pin!(sleep_until(started + allowed));
    let mut answer = pin!(attempts(target, next_target, request, record));
    loop {
        tokio::select! {
            biased;
            answer = &mut answer => {
                return answer.map(|(response, sender)| Answer { response, sender, upload });
            }
            () = &mut end => {
                // The timeout restarts with each part of the body, so long uploads can finish.
                let moved = upload.as_ref().and_then(|upload| upload.moved());
                let quiet = moved.map(|moved| Duration::from_millis(clock::now().saturating_sub(moved)));
                match quiet {
                    Some(quiet) if quiet < allowed => end.as_mut().reset(Instant::now() + (allowed - quiet)),
                    _ if upload.as_ref().is_some_and(|upload| upload.moved().is_some() && !upload.done()) => return Err(Failure::Stalled),
                    _ => return Err(Failure::Late),
                }
            }
        }
    }
}

async fn attempts(
    target: &Arc<Target>,
    next_target: impl Fn(&mut Record) -> Arc<Target>,
    mut request: Request<Upload>,
    record: &mut Record,
) -> Result<(Response<Incoming>, Option<http1::SendRequest<Upload>>), Failure> {
    let thread = record.client.thread;
    let upload = request.body().progress();
    let is_repeatable = is_idempotent(request.method());
    let mut retries_left = target.retries;
    let mut target = target.clone();
    let mut tried: Vec<Arc<Backend>> = Vec::new();
    loop {
        let turn = TURN.replace(TURN.get().wrapping_add(1));
        let backend = pick(&target.backends, &tried, turn).ok_or(Failure::NoTask)?;
        record.tries += 1;
        record.lease = Some(backend.lease());
        let only_fresh = !is_repeatable || request.body().again().is_none();
        let reason = match upstream::open(backend, thread, target.protocol, only_fresh).await {
            Err(_) => {
                backend.close_idle_of(thread);
                Failure::Unreachable
            }
            Ok((mut sender, used)) => {
                let spare = if is_repeatable && retries_left > 0 {
                    copy(&request)
                } else {
                    None
                };
                let answer = if spare.is_some() {
                    tokio::select! {
                        biased;
                        answer = sender.send(request) => Some(answer),
                        () = backend.removed() => None,
                    }
                } else {
                    Some(sender.send(request).await)
                };
                match answer {
                    Some(Ok(response)) if is_coded(response.headers()) => {
                        return Err(Failure::Coded);
                    }
                    Some(Ok(response)) => {
                        let own = match sender {
                            Sender::Http1(sender) => Some(sender),
                            Sender::Http2(_) => None,
                        };
                        return Ok((response, own));
                    }
                    Some(Err(_)) if upload.as_ref().is_some_and(|upload| upload.broken()) => {
                        return Err(Failure::BadBody);
                    }
                    Some(Err(mut failure)) => {
                        backend.close_idle_of(thread);
                        match (failure.take_message(), spare) {
                            (Some(unsent), _) => {
                                request = unsent;
                                if used {
                                    // The connection was closed while idle, so this try doesn't
                                    // count.
                                    record.tries -= 1;
                                    continue;
                                }
                                Failure::Unreachable
                            }
                            (None, Some(spare)) => {
                                request = spare;
                                Failure::Broken
                            }
                            (None, None) => return Err(Failure::Broken),
                        }
                    }
                    None => match spare {
                        Some(spare) => {
                            request = spare;
                            Failure::Broken
                        }
                        None => return Err(Failure::Broken),
                    },
                }
            }
        };
        if retries_left == 0 {
            return Err(reason);
        }
        retries_left -= 1;
        tried.push(backend.clone());
        if tried.len() >= target.backends.len() {
            // All tasks were tried, but one may recover soon, or a new one may start.
            let round = u32::try_from(tried.len() / target.backends.len()).unwrap_or(1);
            sleep(Duration::from_millis(20) * round).await;
        }
        target = next_target(record);
    }
}

/// Copies the request if its body is buffered.
fn copy(request: &Request<Upload>) -> Option<Request<Upload>> {
    let mut copy = Request::new(request.body().again()?);
    copy.method_mut().clone_from(request.method());
    copy.uri_mut().clone_from(request.uri());
    *copy.version_mut() = request.version();
    copy.headers_mut().clone_from(request.headers());
    Some(copy)
}
