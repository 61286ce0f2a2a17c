//! The requests that the ingress sends itself: a GET for the front page of a site, straight to one
//! task. They are sent while an update is judged, and after failures that are doubtful. If they
//! confirm these, they go on until the page works, so that the problem ends without visitors.
//!
//! No request of a visitor is ever repeated for this, because even a GET may change something.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use http::Method;
use model::http::Page;
use tokio::time::{Instant, sleep};

use super::fetch::Location;
use super::{ServiceEvidence, Visit, WATCH_MS};
use crate::backend::{Backend, Target};
use crate::clock;
use crate::config::Route;
use crate::mutex::lock;

/// How long a task has for the head of each answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two probes of a site while an update is judged.
const WATCH_PAUSE: Duration = Duration::from_millis(250);
/// The pause between two probes of a task otherwise.
const DOUBT_PAUSE: Duration = Duration::from_secs(3);
/// How often a prober checks whether its task or its purpose has changed.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Good,
    Failed,
    Unanswered,
    /// The page is worse than the expected one, or the second path fails.
    Worse,
}

/// The page by which the tasks of a route are probed.
#[derive(Debug)]
pub(crate) struct FrontPage {
    target: Arc<Target>,
    location: Location,
    /// Whether it is the page by which the versions of its service are compared.
    pub(crate) is_compared: bool,
    expected: Option<Page>,
    /// The second path, which has to work as well before a new task counts as good.
    probe_path: Option<String>,
    /// Whether it is for the tasks that stand by, and not for those that are ready.
    is_of_standby: bool,
}

impl FrontPage {
    pub(crate) fn new(route: &Route, target: Arc<Target>, has_tls: bool) -> FrontPage {
        FrontPage {
            target,
            location: Location::of(route, has_tls),
            is_compared: route.is_compared,
            expected: route.expected_page,
            probe_path: route.options.probe_path.clone(),
            is_of_standby: route.is_only_probed,
        }
    }

    /// Begins to probe the tasks that need it. Call it after each change, and every second.
    pub(crate) fn start_probes(self: &Arc<Self>) {
        for backend in &self.target.backends {
            self.accept_if_unwatched(backend);
            if self.needs_probe(backend)
                && !std::mem::replace(&mut lock(&backend.evidence.slow_path).has_prober, true)
            {
                tokio::spawn(self.clone().keep_probing(backend.clone()));
            }
        }
    }

    fn service(&self) -> &ServiceEvidence {
        &self.target.counters.evidence
    }

    /// If nobody judges the update, nobody would replace a task that stays unverified.
    fn accept_if_unwatched(&self, backend: &Backend) {
        let ready_since = lock(&backend.evidence.slow_path).ready_since;
        if !self.service().is_watched()
            && ready_since.is_some_and(|since| clock::now() > since + WATCH_MS)
        {
            backend.evidence.is_unverified.store(false, Relaxed);
        }
    }

    fn is_for(&self, backend: &Backend) -> bool {
        if self.is_of_standby {
            backend.departure.stands_by()
        } else {
            backend.is_ready()
        }
    }

    fn needs_probe(&self, backend: &Backend) -> bool {
        let task = &backend.evidence;
        let is_in_doubt = {
            let findings = lock(&task.slow_path);
            findings.doubtful > 0 || findings.awaits_recovery
        };
        self.is_for(backend) && (self.service().is_watched() || task.is_unverified() || is_in_doubt)
    }

    async fn keep_probing(self: Arc<Self>, backend: Arc<Backend>) {
        while self.needs_probe(&backend) {
            let started = Instant::now();
            let withdrawn = async {
                while self.is_for(&backend) {
                    sleep(POLL_INTERVAL).await;
                }
            };
            let outcome = tokio::select! {
                outcome = self.probe_both(&backend) => outcome,
                () = withdrawn => break,
            };
            self.note(&backend, outcome);

            // A page that is expensive must leave most of the task's time to visitors.
            if outcome == Outcome::Good {
                sleep(2 * started.elapsed()).await;
            }
            while started.elapsed() < self.pause(&backend) {
                sleep(POLL_INTERVAL).await;
            }
        }
        lock(&backend.evidence.slow_path).has_prober = false;
    }

    fn pause(&self, backend: &Backend) -> Duration {
        if backend.evidence.is_unverified() {
            WATCH_PAUSE
        } else if self.service().is_watched() {
            let tasks = u32::try_from(self.target.backends.len()).unwrap_or(u32::MAX);
            DOUBT_PAUSE.min(WATCH_PAUSE * tasks)
        } else {
            DOUBT_PAUSE
        }
    }

    async fn probe_both(&self, backend: &Backend) -> Outcome {
        let outcome = self.probe(backend).await;
        let is_failing = outcome == Outcome::Good && self.fails_probe_path(backend).await;

        let mut findings = lock(&backend.evidence.slow_path);
        findings.answers.is_probe_path_failing = is_failing;
        if is_failing { Outcome::Worse } else { outcome }
    }

    /// Only the new tasks of a release are asked, because the old ones may not know the path.
    async fn fails_probe_path(&self, backend: &Backend) -> bool {
        let findings = &backend.evidence.slow_path;
        let is_new = {
            let mut findings = lock(findings);
            findings.is_new |= findings.answers.good_probes == 0;
            findings.is_new &= self.expected.is_some();
            findings.is_new
        };
        let Some(path) = self.probe_path.as_ref().filter(|_| is_new) else {
            return false;
        };

        let mut cookies = lock(findings).cookies.clone();
        let fetched = self
            .location
            .fetch(path, TIMEOUT, backend, &self.target, &mut cookies);
        let page = fetched.await.unwrap_or(Page::NO_ANSWER);
        lock(findings).cookies = cookies;
        page.fails_as_probe_path()
    }

    async fn probe(&self, backend: &Backend) -> Outcome {
        let task = &backend.evidence;
        let _wait = task.begin_wait(None);
        let mut cookies = lock(&task.slow_path).cookies.clone();
        let was_refusing = backend.is_refusing();
        let fetched = self.location.fetch(
            &self.location.path,
            TIMEOUT,
            backend,
            &self.target,
            &mut cookies,
        );
        let page = fetched.await;

        // A first start may take minutes, and only a visitor who is refused makes that a problem.
        if !was_refusing && self.has_never_worked() {
            backend.forget_refusal();
        }

        let mut findings = lock(&task.slow_path);
        findings.cookies = cookies;
        if self.is_compared {
            findings.answers.page = page;
        }

        let is_worse = |page: Page| self.expected.and_then(|old| page.shortfall(old)).is_some();
        match page {
            None => Outcome::Unanswered,
            Some(page) if page.is_unavailable() => Outcome::Unanswered,
            Some(page) if page.is_error() => Outcome::Failed,
            Some(page) if is_worse(page) => Outcome::Worse,
            Some(_) => Outcome::Good,
        }
    }

    fn note(&self, backend: &Backend, outcome: Outcome) {
        let task = &backend.evidence;
        let mut findings = lock(&task.slow_path);
        let doubtful = std::mem::take(&mut findings.doubtful);

        match outcome {
            Outcome::Good => {
                findings.answers.good_probes += 1;
                if std::mem::take(&mut findings.awaits_recovery) {
                    findings.answers.recoveries += 1;
                }
                self.service().good_probe_at.store(clock::now(), Relaxed);
                task.is_unverified.store(false, Relaxed);
            }
            Outcome::Failed => findings.answers.failed_probes += 1,
            Outcome::Unanswered => findings.answers.unanswered_probes += 1,
            Outcome::Worse => findings.answers.worse_probes += 1,
        }

        if outcome != Outcome::Good && self.should_work() {
            task.count_failures(&mut findings, doubtful);
            findings.awaits_recovery |= doubtful > 0;
        } else {
            findings.awaits_recovery = false;
        }
    }

    fn has_never_worked(&self) -> bool {
        let service = self.service();
        service.good_probe_at.load(Relaxed) == 0 && !service.has_worked.load(Relaxed)
    }

    /// Returns false for a site that works, but whose front page never has.
    fn should_work(&self) -> bool {
        let service = self.service();
        let visit = Visit {
            method: &Method::GET,
            path: &self.location.path,
            query: None,
            visitor: IpAddr::from(Ipv4Addr::UNSPECIFIED).into(),
            fingerprint: None,
        };
        service.good_probe_at.load(Relaxed) != 0
            || service.knows(&visit)
            || !service.has_worked.load(Relaxed)
    }
}
