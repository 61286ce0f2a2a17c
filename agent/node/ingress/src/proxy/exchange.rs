//! Sends a request to a task, and decides whether to retry with another one.

use std::cell::Cell;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use tokio::time::{Instant, sleep, sleep_until};

use super::headers::{cookie, is_coded, is_idempotent};
use super::record::Record;
use super::upstream::{self, Claim};
use crate::backend::{Backend, Target, pick};
use crate::clock;
use crate::sender::Sender;
use crate::upload::{BodyError, Progress, Upload};

/// How often a waiting request looks for a task.
const WAIT_INTERVAL: Duration = Duration::from_millis(50);

/// A response, and its connection unless other requests share it.
pub(crate) struct BackendResponse {
    pub(crate) response: Response<Incoming>,
    pub(crate) sender: Option<Sender>,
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
    /// The task has sent something that is no HTTP response.
    Malformed,
    /// No response in time.
    Late,
    /// The client has stopped sending the body.
    Stalled,
    /// The client has its share of uploads, and no room to queue this one.
    TooManyUploads,
    /// The request body is refused.
    BadBody(BodyError),
    /// The response has an unsupported transfer coding.
    Coded,
}

thread_local! {
    /// Round robin among equal tasks.
    static TURN: Cell<usize> = const { Cell::new(0) };
}

/// Tries tasks in turn until one answers or the route's timeout expires. `next_target` returns the
/// current target, because the tasks may have changed since the first try, or `None` if its rules
/// have.
pub(crate) async fn exchange(
    target: &Arc<Target>,
    next_target: impl Fn(&mut Record) -> Option<Arc<Target>>,
    request: Request<Upload>,
    record: &mut Record,
) -> Result<BackendResponse, Failure> {
    let upload = request.body().progress();
    let started = Instant::now();
    let allowed = target.timeout;
    let mut end = pin!(sleep_until(started + allowed));
    let waits_until = AtomicU64::new(0);
    let mut answer = pin!(attempts(target, next_target, request, record, &waits_until));

    loop {
        tokio::select! {
            biased;
            answer = &mut answer => {
                return answer.map(|(response, sender)| BackendResponse { response, sender, upload });
            }
            () = &mut end => {
                // The timeout restarts with each part of the body, so long uploads can finish,
                // and after a wait for a task.
                let moved = upload.as_ref().and_then(|upload| upload.moved());
                let moved = moved.max(Some(waits_until.load(Relaxed)).filter(|at| *at > 0));
                let quiet = moved.map(|moved| Duration::from_millis(clock::now().saturating_sub(moved)));
                match quiet {
                    Some(quiet) if quiet < allowed => end.as_mut().reset(Instant::now() + (allowed - quiet)),
                    _ if upload.as_ref().is_some_and(|upload| upload.waiting_since().is_some()) => return Err(Failure::Stalled),
                    _ => return Err(Failure::Late),
                }
            }
        }
    }
}

/// `waits_until` gets the end of each pause in which the request waits for a task.
async fn attempts(
    target: &Arc<Target>,
    next_target: impl Fn(&mut Record) -> Option<Arc<Target>>,
    mut request: Request<Upload>,
    record: &mut Record,
    waits_until: &AtomicU64,
) -> Result<Delivered, Failure> {
    let mut retries_left = target.retries;
    let mut current = None;
    let mut tried = Vec::new();
    let mut deadline = None;
    let mut held = None;

    loop {
        let target = current.as_ref().unwrap_or(target);
        let mut may_wait = || {
            // The default wait is for the start of a task, so it begins when the old one is gone.
            let mut backends = target.backends.iter();
            if target.site.options.wait.is_none()
                && backends.any(|backend| backend.departure.delays_successor())
            {
                deadline = None;
            }
            clock::now()
                < *deadline.get_or_insert_with(|| {
                    clock::now()
                        .saturating_add(target.site.options.wait_ms())
                        .saturating_sub(1)
                })
        };

        let chosen = choose(target, &request, &tried)
            .filter(|backend| !(backend.evidence.is_unverified() && may_wait()));
        let mut reason = Failure::NoTask;
        if let Some(backend) = chosen {
            record.give_to(backend, request.body());
            match deliver(
                backend,
                target,
                request,
                record,
                retries_left > 0,
                held.take(),
            )
            .await
            {
                Ok(delivered) => return Ok(delivered),
                Err((failure, None)) => return Err(failure),
                Err((failure, Some(again))) => (reason, request) = (failure, *again),
            }
            tried.push(backend.clone());
        }

        let has_tried_all = target
            .backends
            .iter()
            .filter(|backend| {
                !backend.departure.is_withdrawn() && !backend.evidence.is_unverified()
            })
            .all(|backend| tried.iter().any(|other| Arc::ptr_eq(backend, other)));
        // A request that no task has seen waits without using up its retries.
        let is_waiting = !matches!(reason, Failure::Broken) && may_wait();
        if !is_waiting {
            retries_left = retries_left
                .checked_sub(1)
                .filter(|_| chosen.is_some())
                .ok_or(reason)?;
        }

        held = Some(target.counters.hold());
        if has_tried_all || chosen.is_none() {
            tried.clear();
            record.at_fault = true;
            if is_waiting {
                waits_until.store(clock::now() + WAIT_INTERVAL.as_millis() as u64, Relaxed);
            }
            Box::pin(sleep(WAIT_INTERVAL)).await;
        }
        current = Some(next_target(record).ok_or(Failure::NoTask)?);
    }
}

/// The task that a sticky cookie names, or else the best one.
fn choose<'a>(
    target: &'a Target,
    request: &Request<Upload>,
    tried: &[Arc<Backend>],
) -> Option<&'a Arc<Backend>> {
    if target.site.options.sticky
        && tried.is_empty()
        && let Some(value) = cookie(request.headers(), &target.site.cookie)
        && let Some(own) = target
            .backends
            .iter()
            .find(|backend| backend.cookie.as_bytes() == value && backend.keeps_clients())
    {
        return Some(own);
    }
    pick(
        &target.backends,
        tried,
        TURN.replace(TURN.get().wrapping_add(1)),
    )
}

type Delivered = (Response<Incoming>, Option<Sender>);

/// Sends a request to one task. After a failure, it returns the request if that may be sent again.
/// A request that is `held` counts as waiting until it has a connection.
pub(super) async fn deliver(
    backend: &Arc<Backend>,
    target: &Target,
    mut request: Request<Upload>,
    record: &mut Record,
    may_repeat: bool,
    mut held: Option<Arc<()>>,
) -> Result<Delivered, (Failure, Option<Box<Request<Upload>>>)> {
    let upload = request.body().progress();
    let is_repeatable = is_idempotent(request.method());
    let thread = record.client.thread;
    loop {
        if target.protocol.is_http2() {
            record.claim = Some(upstream::claim(backend, thread, record.visitor().ip));
        }

        let claim = record.claim.as_ref();
        let only_fresh = !(is_repeatable && may_repeat) || upload.is_some();
        let Ok((mut sender, used)) =
            upstream::open(backend, thread, target, claim, only_fresh).await
        else {
            backend.close_idle_of(thread);
            return Err((Failure::Unreachable, Some(request.into())));
        };
        held.take();

        let spare = (is_repeatable && may_repeat)
            .then(|| copy(&request))
            .flatten();
        let answer = tokio::select! {
            biased;
            answer = sender.send(request) => answer,
            () = backend.removed(), if spare.is_some() => {
                return Err((Failure::Broken, spare.map(Box::new)));
            }
        };
        let mut failure = match (answer, claim) {
            (Ok(response), _) if is_coded(response.headers()) => {
                return Err((Failure::Coded, None));
            }
            (Ok(response), Some(Claim::Shared(_))) => return Ok((response, None)),
            (Ok(response), _) => return Ok((response, Some(sender))),
            (Err(failure), _) => failure,
        };

        if let Some(error) = upload.as_ref().and_then(|upload| upload.error()) {
            return Err((Failure::BadBody(error), None));
        }
        if failure.error().is_parse() {
            return Err((Failure::Malformed, None));
        }
        backend.close_idle_of(thread);
        match failure.take_message() {
            // The connection was closed while it was idle.
            Some(unsent) if used => request = unsent,
            Some(unsent) => return Err((Failure::Unreachable, Some(unsent.into()))),
            None => return Err((Failure::Broken, spare.map(Box::new))),
        }
    }
}

/// Copies the request if its body is buffered.
pub(super) fn copy(request: &Request<Upload>) -> Option<Request<Upload>> {
    let mut copy = Request::new(request.body().again()?);
    copy.method_mut().clone_from(request.method());
    copy.uri_mut().clone_from(request.uri());
    *copy.version_mut() = request.version();
    copy.headers_mut().clone_from(request.headers());
    copy.extensions_mut().clone_from(request.extensions());
    Some(copy)
}
