//! Routine probes, which notice a broken site that has no visitors.
//!
//! Each ingress asks only the tasks of its own node, so a larger cluster causes no more probes. It
//! just reports the pages. The managers judge them, because they know what is usual.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use model::http::{Page, PageProbes};
use tokio::time::{Instant, interval};

use super::fetch::Location;
use crate::backend::{Backend, Target};
use crate::config::Route;
use crate::mutex::lock;

/// The pause before a probe that confirms a new result.
const CONFIRMATION_PAUSE: Duration = Duration::from_secs(5);
/// The pauses grow while a page fails, up to so many intervals, because some applications send a
/// mail for each error. With longer ones, the old result would cause an alert of its own after the
/// site's database has been repaired.
const MAX_INTERVALS: f64 = 1.5;
/// A probe without an answer counts as failed after this time, and again after each further
/// [`CONFIRMATION_PAUSE`].
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// It stays open for this long. A second one would only take another worker of a stuck application.
const OPEN_TIMEOUT: Duration = Duration::from_mins(3);
/// How often an open probe checks whether its task has been withdrawn.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// All routine probes of an ingress.
#[derive(Debug, Default)]
pub(crate) struct Routines {
    /// By the name of their service.
    current: BTreeMap<String, BTreeMap<RoutineKey, Arc<Routine>>>,
    /// Those of the configuration that is being replaced.
    earlier: BTreeMap<String, BTreeMap<RoutineKey, Arc<Routine>>>,
}

impl Routines {
    /// Ends all probes that are not [added](Self::add) again before
    /// [`end_change`](Self::end_change).
    pub(crate) fn begin_change(&mut self) {
        self.earlier = std::mem::take(&mut self.current);
    }

    /// Adds the probes that a route needs on this node. The ports of a site share theirs.
    pub(crate) fn add(&mut self, route: &Route, target: &Arc<Target>, has_tls: bool) {
        let earlier = self.earlier.get(&route.service);
        let current = self.current.entry(route.service.clone()).or_default();

        for (key, mut routine) in Routine::of(route, target, has_tls) {
            if let Some(earlier) = earlier.and_then(|earlier| earlier.get(&key)) {
                routine.history = earlier.history.clone();
            }
            current.insert(key, Arc::new(routine));
        }
    }

    pub(crate) fn end_change(&mut self) {
        self.earlier.clear();
    }

    /// Sends the probes that are due. Call it every second.
    pub(crate) fn send_due(&self) {
        for routine in self.current.values().flat_map(BTreeMap::values) {
            routine.send_if_due();
        }
    }

    pub(crate) fn of_service(&self, service: &str) -> Vec<PageProbes> {
        let routines = self
            .current
            .get(service)
            .into_iter()
            .flat_map(BTreeMap::values);
        routines
            .map(|routine| lock(&routine.history).probes.clone())
            .collect()
    }
}

/// The routine probes of one page at one task.
#[derive(Debug)]
struct Routine {
    target: Arc<Target>,
    backend: Arc<Backend>,
    location: Location,
    /// It outlasts changes of the configuration.
    history: Arc<Mutex<History>>,
}

/// Identifies a [`Routine`] of a service across configurations.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RoutineKey {
    site: String,
    task_id: String,
    path: Option<String>,
    interval: Duration,
}

impl Routine {
    /// Returns the probes that a route needs on this node. They have no history yet.
    fn of(route: &Route, target: &Arc<Target>, has_tls: bool) -> Vec<(RoutineKey, Routine)> {
        let options = &route.options;
        let Some(interval) = options.probe_interval() else {
            return Vec::new();
        };
        let mut paths = vec![None];
        paths.extend(options.probe_path.clone().map(Some));

        let mut routines = Vec::new();
        for backend in &target.backends {
            if !backend.is_ready() || !route.local_tasks.contains(&backend.id) {
                continue;
            }

            for path in &paths {
                let key = RoutineKey {
                    site: route.site.clone(),
                    task_id: backend.id.clone(),
                    path: path.clone(),
                    interval,
                };
                let probes = PageProbes {
                    task_id: backend.id.clone(),
                    site: route.site.clone(),
                    path: path.clone(),
                    ..PageProbes::default()
                };
                let routine = Routine {
                    target: target.clone(),
                    backend: backend.clone(),
                    location: Location::of(route, has_tls),
                    history: Arc::new(Mutex::new(History::new(probes, interval, Instant::now()))),
                };
                routines.push((key, routine));
            }
        }
        routines
    }

    fn send_if_due(self: &Arc<Self>) {
        let mut history = lock(&self.history);
        let is_watched = self.target.counters.evidence.is_watched();
        // The release that has brought such a task probes it already.
        if history.is_open
            || self.backend.evidence.is_unverified()
            || !history.is_due(Instant::now(), is_watched)
        {
            return;
        }

        history.is_open = true;
        let routine = self.clone();
        tokio::spawn(async move {
            routine.probe().await;
            lock(&routine.history).is_open = false;
        });
    }

    async fn probe(&self) {
        let findings = &self.backend.evidence.slow_path;
        let mut cookies = lock(findings).cookies.clone();
        let path = lock(&self.history).probes.path.clone();
        let path = path.as_ref().unwrap_or(&self.location.path);

        let was_refusing = self.backend.is_refusing();
        let fetched = self.location.fetch(
            path,
            OPEN_TIMEOUT,
            &self.backend,
            &self.target,
            &mut cookies,
        );
        let Some(page) = self.wait_for(fetched).await else {
            return;
        };

        // A closed port would otherwise be a second problem.
        if !was_refusing {
            self.backend.forget_refusal();
        }
        lock(findings).cookies = cookies;
        lock(&self.history).note(page, Instant::now());
    }

    /// Notes failures for as long as an answer is overdue. Returns `None` if the task is withdrawn,
    /// so that the probe doesn't keep it from stopping.
    async fn wait_for(&self, fetched: impl Future<Output = Option<Page>>) -> Option<Page> {
        let mut fetched = pin!(fetched);
        let mut overdue_at = Instant::now() + ANSWER_TIMEOUT;
        let mut polls = interval(POLL_INTERVAL);

        while self.backend.is_ready() {
            let now = tokio::select! {
                page = &mut fetched => return Some(page.unwrap_or(Page::NO_ANSWER)),
                now = polls.tick() => now,
            };
            if now >= overdue_at {
                lock(&self.history).note(Page::NO_ANSWER, now);
                overdue_at = now + CONFIRMATION_PAUSE;
            }
        }
        None
    }
}

/// The results so far, and when the next probe is due.
#[derive(Debug)]
struct History {
    probes: PageProbes,
    interval: Duration,
    /// Until this time, the task may still be starting, so no result is confirmed.
    new_until: Instant,
    /// Whether the last result is from that time.
    is_provisional: bool,
    /// The number of probes in a row that have followed the one before at once.
    confirmations: usize,
    /// The next pause while the page fails.
    backoff: Duration,
    /// When the last result has come.
    noted_at: Instant,
    due_at: Instant,
    is_open: bool,
}

impl History {
    fn new(probes: PageProbes, interval: Duration, now: Instant) -> History {
        History {
            probes,
            interval,
            new_until: now + interval,
            is_provisional: false,
            confirmations: 0,
            backoff: CONFIRMATION_PAUSE,
            noted_at: now,
            due_at: now,
            is_open: false,
        }
    }

    /// `is_watched` says that the managers wait for results, after a release or a restore.
    fn is_due(&self, now: Instant, is_watched: bool) -> bool {
        now >= self.due_at || (is_watched && now >= self.noted_at + CONFIRMATION_PAUSE)
    }

    fn note(&mut self, page: Page, now: Instant) {
        self.noted_at = now;
        let recent = &mut self.probes.recent;
        if self.is_provisional {
            recent.clear();
        }
        recent.push(page);
        recent.drain(..recent.len().saturating_sub(PageProbes::CONFIRMED));
        self.is_provisional = now < self.new_until;

        if !page.is_error() {
            self.probes.answered_at = Some(SystemTime::now().into());
            self.backoff = CONFIRMATION_PAUSE;
        }
        self.due_at = now + self.pause_after(page);
        if self.is_provisional {
            self.due_at = self.due_at.min(self.new_until);
        }
    }

    fn pause_after(&mut self, page: Page) -> Duration {
        // A page that changes all the time must not be asked for all the time.
        let is_unconfirmed = !self.is_provisional && self.probes.settled().is_none();
        if is_unconfirmed && self.confirmations + 1 < PageProbes::CONFIRMED {
            self.confirmations += 1;
            return CONFIRMATION_PAUSE.min(self.interval);
        }
        self.confirmations = 0;

        if !page.is_error() {
            return self.interval;
        }
        self.backoff = (self.backoff * 2).min(self.interval.mul_f64(MAX_INTERVALS));
        self.backoff
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds after each probe, if these get the `statuses` in turn.
    fn pauses(statuses: &[u16]) -> Vec<u64> {
        let mut now = Instant::now();
        let mut history = History::new(PageProbes::default(), Duration::from_mins(1), now);

        let mut pauses = Vec::new();
        for status in statuses {
            history.note(Page::of(*status, b"text", true), now);
            pauses.push((history.due_at - now).as_secs());
            now = history.due_at;
        }
        pauses
    }

    #[test]
    fn a_change_is_confirmed_at_once_and_a_failing_page_is_asked_ever_less() {
        let statuses = [
            200, 200, 200, 200, 500, 500, 500, 500, 500, 500, 500, 500, 200,
        ];
        assert_eq!(
            pauses(&statuses),
            [60, 5, 5, 60, 5, 5, 10, 20, 40, 80, 90, 90, 5]
        );
    }

    #[test]
    fn a_page_that_keeps_changing_gets_three_probes_in_each_interval() {
        assert_eq!(
            pauses(&[200, 200, 404, 200, 404, 200, 404]),
            [60, 5, 5, 60, 5, 5, 60]
        );
    }

    #[test]
    fn the_first_minute_of_a_task_confirms_nothing() {
        let start = Instant::now();
        let mut history = History::new(PageProbes::default(), Duration::from_mins(1), start);

        let lengths = [0, 10, 30, 60, 65, 70].map(|seconds| {
            history.note(Page::NO_ANSWER, start + Duration::from_secs(seconds));
            history.probes.recent.len()
        });
        assert_eq!(lengths, [1, 1, 1, 1, 2, 3]);
    }
}
