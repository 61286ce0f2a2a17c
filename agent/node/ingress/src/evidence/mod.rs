//! Gathers the [`ResponseCounts`] by which updates and alerts are decided.
//!
//! Anybody can send a request that every version fails. So a failure is only held against a task if
//! - requests of its kind have worked (`memory`), and enough visitors agree (`visitors`), or
//! - the front page fails too, which the ingress finds out with a request of its own (`probe`).
//!
//! A site also has a problem if several visitors get nothing but errors (`visitors`), or if it
//! fails without any (`routine`). The access log, the history and the metrics have all failures.

mod cookies;
mod fetch;
mod memory;
pub(crate) mod probe;
pub(crate) mod routine;
mod visitors;

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use model::ResponseCounts;

use crate::clock;
use crate::mutex::lock;
use crate::upload::Progress;
use cookies::Cookies;
pub(crate) use memory::{Fingerprint, Visit};
use memory::{Memory, TaskNumber};
use visitors::{FailedVisitors, Streak};

/// A visitor who leaves without an answer after this time was kept waiting.
pub(crate) const LONG_WAIT: Duration = Duration::from_secs(2);
/// The same for a kind of request whose good answers have taken a [`LONG_WAIT`] too.
const VERY_LONG_WAIT: Duration = Duration::from_secs(8);
/// For how long one call of [`ServiceEvidence::watch`] has an effect.
const WATCH_MS: u64 = 3_000;
/// A task that comes within this time after a watch is taken for a part of the same update.
const UPDATE_MS: u64 = 5 * 60_000;

/// How a request has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RequestOutcome {
    /// It got a status below 400 after this time.
    Worked(Duration),
    /// It got a status from 400 to 499.
    Refused,
    /// Its visitor left after this time, without an answer.
    Abandoned(Duration),
    Failed,
}

/// What is known of a service, over all its versions.
#[derive(Debug, Default)]
pub(crate) struct ServiceEvidence {
    memory: Memory,
    /// Whether any request has ever worked.
    has_worked: AtomicBool,
    /// When a probe was last answered well; 0 if none was.
    good_probe_at: AtomicU64,
    /// Until when an update is judged by this service; 0 if none ever was.
    watched_until: AtomicU64,
}

impl ServiceEvidence {
    /// Has the tasks probed, and their waits measured, for the next few seconds.
    pub(crate) fn watch(&self) {
        self.watched_until.store(clock::now() + WATCH_MS, Relaxed);
    }

    pub(crate) fn is_watched(&self) -> bool {
        let until = self.watched_until.load(Relaxed);
        until != 0 && until > clock::now()
    }

    pub(crate) fn was_updated_lately(&self) -> bool {
        is_recent(&self.watched_until)
    }

    /// Whether a request of this kind has worked before.
    pub(crate) fn knows(&self, visit: &Visit<'_>) -> bool {
        self.memory.has_worked(visit)
    }
}

fn is_recent(time: &AtomicU64) -> bool {
    let time = time.load(Relaxed);
    time != 0 && clock::now() < time + UPDATE_MS
}

/// What is known of one port of a task.
#[derive(Debug, Default)]
pub(crate) struct TaskEvidence {
    number: TaskNumber,
    successes: AtomicU64,
    /// One bit for each of the last requests, which is set if it has failed.
    recent: AtomicU32,
    /// Whether it is new in an update, and has yet to answer a probe well.
    is_unverified: AtomicBool,
    slow_path: Mutex<Findings>,
}

/// The part of [`TaskEvidence`] that requests which work don't touch.
#[derive(Debug, Default)]
struct Findings {
    /// The counters of failures and probes.
    answers: ResponseCounts,
    failed_visitors: FailedVisitors,
    streak: Streak,
    /// The failures that the next probe confirms or dismisses.
    doubtful: u64,
    /// Whether a probe has confirmed failures, and none has worked since.
    awaits_recovery: bool,
    waits: Vec<Weak<Wait>>,
    ready_since: Option<u64>,
    has_prober: bool,
    /// Whether it is new in the release that is being judged.
    is_new: bool,
    cookies: Cookies,
}

/// Counts a request as waiting for its answer, until it is dropped.
#[derive(Debug)]
pub(crate) struct Wait {
    since: u64,
    upload: Option<Arc<Progress>>,
}

impl Wait {
    /// Its length so far, without the time that the visitor has taken for the body.
    fn length_ms(&self) -> u64 {
        let delay = self.upload.as_ref().map(|upload| upload.delay());
        let delay_ms = delay.unwrap_or_default().as_millis() as u64;
        clock::now().saturating_sub(self.since + delay_ms)
    }
}

impl TaskEvidence {
    /// Notes how a request has ended.
    pub(crate) fn note(
        &self,
        service: &ServiceEvidence,
        visit: &Visit<'_>,
        outcome: RequestOutcome,
    ) {
        let now = clock::now();

        match outcome {
            RequestOutcome::Worked(took) => {
                service
                    .memory
                    .remember(visit, self.number, took >= LONG_WAIT, now);
                if !service.has_worked.load(Relaxed) {
                    service.has_worked.store(true, Relaxed);
                }
                self.count_success();
            }
            RequestOutcome::Refused => self.count_success(),
            RequestOutcome::Abandoned(waited)
                if waited < LONG_WAIT
                    || (waited < VERY_LONG_WAIT && service.memory.was_slow(visit)) =>
            {
                lock(&self.slow_path).doubtful += 1;
            }
            RequestOutcome::Abandoned(_) | RequestOutcome::Failed => {
                let reputation = service.memory.reputation(visit, self.number, now);
                let mut findings = lock(&self.slow_path);
                if matches!(outcome, RequestOutcome::Failed) {
                    findings
                        .streak
                        .extend(visit.visitor, self.successes.load(Relaxed), now);
                }
                if findings
                    .failed_visitors
                    .confirm(visit.visitor, reputation, now)
                {
                    self.count_failures(&mut findings, 1);
                } else {
                    findings.doubtful += 1;
                }
            }
        }
    }

    /// Notes that the configuration lets the task have requests. If it is new in an update of a
    /// service whose front page works, visitors are kept from it until its own does. `has_baseline`
    /// says that the managers know of such a page, even if this ingress has not probed it.
    pub(crate) fn admit(&self, service: &ServiceEvidence, has_baseline: bool) {
        let now = clock::now();
        let mut findings = lock(&self.slow_path);
        if findings.ready_since.is_some() {
            return;
        }
        findings.ready_since = Some(now);

        let is_updated = service.was_updated_lately() && is_recent(&service.good_probe_at);
        let has_answered = findings.answers.good_probes > 0;
        self.is_unverified
            .store((is_updated || has_baseline) && !has_answered, Relaxed);
    }

    /// Whether visitors are kept from it.
    pub(crate) fn is_unverified(&self) -> bool {
        self.is_unverified.load(Relaxed)
    }

    pub(crate) fn begin_wait(&self, upload: Option<Arc<Progress>>) -> Arc<Wait> {
        let since = clock::now();
        let wait = Arc::new(Wait { since, upload });
        let waits = &mut lock(&self.slow_path).waits;
        if waits.len() == waits.capacity() {
            waits.retain(|wait| wait.strong_count() > 0);
        }
        waits.push(Arc::downgrade(&wait));
        wait
    }

    pub(crate) fn answers(&self) -> ResponseCounts {
        let findings = lock(&self.slow_path);
        let waits = findings.waits.iter().filter_map(Weak::upgrade);
        ResponseCounts {
            total: self.successes.load(Relaxed) + findings.answers.failed,
            recently_failed: self.recent.load(Relaxed).count_ones().into(),
            longest_wait_ms: waits.map(|wait| wait.length_ms()).max().unwrap_or(0),
            failed_in_a_row: findings
                .streak
                .length(self.successes.load(Relaxed), clock::now()),
            ..findings.answers
        }
    }

    fn count_success(&self) {
        self.successes.fetch_add(1, Relaxed);
        // Two threads may lose a bit here, which a sample can bear.
        let recent = self.recent.load(Relaxed);
        if recent != 0 {
            self.recent.store(recent << 1, Relaxed);
        }
    }

    fn count_failures(&self, findings: &mut Findings, count: u64) {
        findings.answers.failed += count;
        for _ in 0..count.min(ResponseCounts::RECENT) {
            let recent = self.recent.load(Relaxed);
            self.recent.store((recent << 1) | 1, Relaxed);
        }
    }
}
