//! What all commands on a project need: its containers, its lock, waiting, and reports.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use engine::{Container, Engine, ErrorKind, LogOptions, State, Status, Stdio};
use model::{Dependency, DependencyCondition, GateSpec};
use sys::files::{Draft, Durable};
use sys::lock::Lock;

use crate::error::{Error, Result};
use crate::labels;
use crate::readiness::{self, Verdict};

/// The shortest and the longest pause between two looks at something that is waited for.
const PAUSES: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(100));
/// A wait is reported when it has taken this long.
const NOTICEABLE: Duration = Duration::from_millis(500);
/// How many lines of a failed container's log an error shows. A stack trace should fit.
const LAST_LINES: u64 = 50;

/// Something that a person should be told. Events come from several threads.
#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// An object has changed, or is waited for.
    Progress {
        /// `Container`, `Network`, `Volume`, `Service` or `Project`.
        kind: &'a str,
        /// The name of the object.
        name: &'a str,
        /// The text that says what happened, such as `Started`.
        text: &'a str,
    },
    /// Something is not as the files say, but the command goes on.
    Warning(&'a str),
}

/// Carries out commands on one project.
pub struct Runner<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) name: &'a str,
    report: &'a (dyn Fn(Event<'_>) + Sync),
    is_cancelled: AtomicBool,
    pub(crate) has_failed_hook: AtomicBool,
}

/// Whether a container runs, is paused, or is about to be restarted.
pub fn is_active(container: &Container) -> bool {
    !matches!(container.state.status, Status::Created | Status::Exited)
}

/// Returns the time since the last start of a container. It is endless if the clock was set back.
pub(crate) fn age(state: &State) -> Duration {
    let started = state
        .started_at
        .map(|at| UNIX_EPOCH + at.as_duration().unsigned_abs());
    started
        .and_then(|at| at.elapsed().ok())
        .unwrap_or(Duration::MAX)
}

impl<'a> Runner<'a> {
    /// A runner for the project with this name, which need not exist.
    pub fn new(engine: &'a Engine, name: &'a str, report: &'a (dyn Fn(Event<'_>) + Sync)) -> Self {
        Runner {
            engine,
            name,
            report,
            is_cancelled: AtomicBool::new(false),
            has_failed_hook: AtomicBool::new(false),
        }
    }

    /// The name of the project.
    pub fn name(&self) -> &str {
        self.name
    }

    /// Makes `up` and `start` in other threads end after their current step, with
    /// [`Error::Cancelled`].
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// The containers of the project, also stopped ones and those of `compose run`; sorted by
    /// service, number and age.
    pub fn containers(&self) -> Result<Vec<Container>> {
        let mut all = self.engine.containers().list_where(|record| {
            // The label of the project alone is also set by hand, to group containers in other
            // tools.
            record.own_label(labels::PROJECT) == Some(self.name)
                && record
                    .own_label(labels::HASH)
                    .is_some_and(|hash| !hash.is_empty())
        })?;
        all.sort_by_cached_key(|one| {
            let service = labels::service(one).to_owned();
            (service, labels::number(one), one.record.created)
        });
        Ok(all)
    }

    /// The containers of these services or of all, without those of `compose run`.
    pub fn replicas(&self, services: &[String]) -> Result<Vec<Container>> {
        let mut all = self.containers()?;
        all.retain(|one| {
            let is_named = services.iter().any(|name| name == labels::service(one));
            !labels::is_one_off(one) && (services.is_empty() || is_named)
        });
        Ok(all)
    }

    /// Whether a command is changing the project.
    pub fn is_locked(&self) -> bool {
        sys::lock::is_held(&self.lock_path()).unwrap_or(false)
    }

    /// Waits until no other command changes the project.
    pub(crate) fn lock(&self) -> Result<Lock> {
        let path = self.lock_path();
        let directory = path.parent().unwrap_or(&path);
        engine::private_directory(directory).map_err(Error::io("create", directory))?;
        let mut taken = None;
        self.wait("Project", self.name, None, |_| {
            let attempt = sys::lock::open(&path).and_then(Lock::attempt);
            taken = attempt.map_err(Error::io("lock", &path))?;
            Ok(match taken {
                Some(_) => Verdict::Ready,
                None => Verdict::Waiting("another command is changing it".to_owned()),
            })
        })?;
        Ok(taken.expect("the wait ends when the lock is taken"))
    }

    fn lock_path(&self) -> PathBuf {
        self.engine.project_lock(self.name)
    }

    /// The directory with the secrets and configs of the project.
    pub(crate) fn directory(&self) -> PathBuf {
        let projects = self.engine.config().data_root.join("projects");
        projects.join(self.name)
    }

    /// Returns the random text that goes into the names of a project's secret files on this host.
    /// Those names follow the content, and whoever sees them could otherwise test guesses.
    pub(crate) fn salt(&self, project: &compose::Project) -> Result<String> {
        if project.secrets.is_empty() {
            return Ok(String::new());
        }
        let path = self.engine.config().data_root.join("secret-salt");
        if !path.exists() {
            let salt = engine::random_id()?;
            let create = || {
                let mut draft = Draft::new(&path)?;
                draft.write_all(salt.as_bytes())?;
                draft.publish_new(Durable::Yes)
            };
            match create() {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                created => created.map_err(Error::io("create", &path))?,
            }
        }
        std::fs::read_to_string(&path).map_err(Error::io("read", &path))
    }

    pub(crate) fn tell(&self, kind: &str, name: &str, text: &str) {
        (self.report)(Event::Progress { kind, name, text });
    }

    pub(crate) fn warn(&self, text: &str) {
        (self.report)(Event::Warning(text));
    }

    pub(crate) fn check_cancelled(&self) -> Result<()> {
        if self.is_cancelled.load(Ordering::Relaxed) {
            Err(Error::Cancelled)
        } else {
            Ok(())
        }
    }

    /// Calls `look` with the time that has passed, until it is ready or has failed. The pauses grow
    /// with that time, so the end of a wait is noticed at most 5 % late.
    pub(crate) fn wait(
        &self,
        kind: &str,
        name: &str,
        timeout: Option<Duration>,
        mut look: impl FnMut(Duration) -> Result<Verdict>,
    ) -> Result<()> {
        self.wait_to_the_end(kind, name, timeout, |waited| {
            let verdict = look(waited)?;
            if matches!(verdict, Verdict::Waiting(_)) {
                self.check_cancelled()?;
            }
            Ok(verdict)
        })
    }

    /// Works like [`wait`](Self::wait), but goes on when the runner is cancelled. It is for the
    /// steps that stop a container, because those are what a cancelled command does next.
    pub(crate) fn wait_to_the_end(
        &self,
        kind: &str,
        name: &str,
        timeout: Option<Duration>,
        mut look: impl FnMut(Duration) -> Result<Verdict>,
    ) -> Result<()> {
        let begun = Instant::now();
        let mut is_reported = false;
        loop {
            let waited = begun.elapsed();
            let missing = match look(waited)? {
                Verdict::Ready => return Ok(()),
                Verdict::Failed(why) => return Err(Error::NotReady(why)),
                Verdict::Waiting(missing) => missing,
            };
            if let Some(timeout) = timeout.filter(|timeout| waited >= *timeout) {
                return Err(Error::NotReady(format!("{missing} after {timeout:?}")));
            }
            if !is_reported && waited >= NOTICEABLE {
                is_reported = true;
                self.tell(kind, name, &format!("Waiting: {missing}"));
            }
            thread::sleep((waited / 20).clamp(PAUSES.0, PAUSES.1));
        }
    }

    /// Makes the service `waiter` wait until `required` of the containers are ready. An error shows
    /// the end of the log of one that failed.
    pub(crate) fn wait_for_containers(
        &self,
        waiter: &str,
        containers: &[Container],
        required: u64,
        timeout: Option<Duration>,
        judge: impl Fn(&State) -> Verdict,
    ) -> Result<()> {
        let mut failed = None;
        let result = self.wait("Service", waiter, timeout, |_| {
            let mut verdicts = Vec::new();
            for container in containers {
                let verdict = match self.engine.containers().get(container.id()) {
                    Ok(now) => judge(&now.state),
                    Err(error) if error.kind() == ErrorKind::NotFound => {
                        Verdict::Failed("was replaced or removed by a later command".to_owned())
                    }
                    Err(error) => return Err(error.into()),
                };
                if matches!(verdict, Verdict::Failed(_)) {
                    failed = Some(container);
                }
                verdicts.push((container.name(), verdict));
            }
            Ok(readiness::of_service(&verdicts, required))
        });
        result.map_err(|error| match failed {
            Some(container) => self.with_log(error, container),
            None => error,
        })
    }

    /// Makes the service `waiter` wait for the condition of one dependency, which has these
    /// containers and this gate.
    pub(crate) fn wait_for_dependency(
        &self,
        waiter: &str,
        dependency: &Dependency,
        (containers, gate): (&[Container], &GateSpec),
        timeout: Option<Duration>,
    ) -> Result<()> {
        let condition = dependency.condition();
        let required = orchestrator::gate::required(condition, gate, containers.len() as u64);
        let judge = |state: &State| readiness::of_condition(condition, state);
        match self.wait_for_containers(waiter, containers, required, timeout, judge) {
            Err(Error::NotReady(why)) => self.dependency_failed(waiter, dependency, &why),
            other => other,
        }
    }

    /// Waits while a dependency that has to be healthy recovers its data. That time doesn't count
    /// for the deadline of a gate.
    pub(crate) fn wait_for_recovery(
        &self,
        on: &Dependency,
        containers: &[Container],
        timeout: Option<Duration>,
    ) -> Result<()> {
        let judge = |state: &State| {
            if on.condition() == DependencyCondition::Healthy && state.is_recovering() {
                readiness::of_condition(on.condition(), state)
            } else {
                Verdict::Ready
            }
        };
        self.wait_for_containers(
            &on.service,
            containers,
            containers.len() as u64,
            timeout,
            judge,
        )
    }

    /// An error, or only a warning if the dependency is optional.
    pub(crate) fn dependency_failed(&self, waiter: &str, on: &Dependency, why: &str) -> Result<()> {
        if !on.optional {
            let service = &on.service;
            return Err(Error::NotReady(format!(
                "its dependency {service} failed: {why}"
            )));
        }
        self.warn(&format!("{waiter} starts without {}: {why}", on.service));
        Ok(())
    }

    /// Adds the last lines of a container's log to the reason why it is not ready.
    pub(crate) fn with_log(&self, error: Error, container: &Container) -> Error {
        let Error::NotReady(why) = error else {
            return error;
        };
        let lines = indented(&self.end_of_log(container));
        Error::NotReady(if lines.is_empty() {
            why
        } else {
            format!("{why}\nthe end of its log:{lines}")
        })
    }

    pub(crate) fn end_of_log(&self, container: &Container) -> Vec<u8> {
        let options = LogOptions {
            tail: Some(LAST_LINES),
            ..LogOptions::default()
        };
        let mut log = Vec::new();
        // Without its log, the outcome is still worth telling.
        let _ = self
            .engine
            .logs()
            .read(container.id(), &options, &mut |entry| {
                log.extend_from_slice(entry.bytes);
                true
            });
        log
    }

    pub(crate) fn start_container(&self, id: &str) -> Result<()> {
        let started = self.engine.containers().start(id, Stdio::Detached)?;
        for warning in &started.warnings {
            self.warn(&format!("{}: {warning}", started.container.name()));
        }
        self.after_start(&started.container)
    }

    /// Stops and removes a container. One that is gone counts as removed.
    pub(crate) fn remove_container(
        &self,
        container: &Container,
        timeout: Option<i64>,
        volumes: bool,
    ) -> Result<()> {
        self.stop_container(container, timeout)?;
        self.remove_stopped(container, volumes)
    }

    /// Removes a container that has been stopped. One that is gone counts as removed.
    pub(crate) fn remove_stopped(&self, container: &Container, volumes: bool) -> Result<()> {
        ignore_missing(
            self.engine
                .containers()
                .remove(container.id(), true, volumes),
        )
    }
}

/// The output of a process for an error message: each line is indented, and has a line break before
/// it.
pub(crate) fn indented(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    text.lines().map(|line| format!("\n  {line}")).collect()
}

/// Whether a path is a directory that is not empty.
pub(crate) fn has_files(path: &std::path::Path) -> bool {
    std::fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some())
}

fn ignore_missing(result: engine::Result<()>) -> Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => Ok(other?),
    }
}

/// Calls `work` for all items at once. Returns the first error when all have ended.
pub(crate) fn try_in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    sys::parallel::in_parallel(items, work)
        .into_iter()
        .collect()
}
