//! The one way in which a project stops a container: withdraw it, drain it, run its `pre_stop`
//! hooks, signal it, kill it. [`safeguards::stop`] decides how long each step takes.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use engine::{
    Container, Engine, ErrorKind, MountKind, NAME_TTL_SECONDS, Retirement, Status, Stopped,
};
use jiff::Timestamp;
use model::DependencyCondition;
use safeguards::stop::{AWAITS_TRANSFERS, Drain, DrainStep, Loss, OVERTIME};
use spec::duration::rough;
use spec::network::NetworkAttach;

use crate::error::{Error, Result};
use crate::labels;
use crate::readiness::{self, Verdict};
use crate::runner::{Event, Runner, is_active};

/// The time in which a connection that was begun just before the switch reaches the old container.
const IN_FLIGHT: Duration = Duration::from_millis(50);
/// The time that a proxy which reads labels gets to notice the switch. Traefik applies changes at
/// most every two seconds (`providersThrottleDuration`).
const PROXY_RELOAD: Duration = Duration::from_secs(3);
/// How long a restarted replica may take to listen again.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two looks at a reserve.
const RESERVE_PAUSE: Duration = Duration::from_millis(250);

/// Why a container stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StopReason {
    /// Its service stops, or its version has failed.
    Stop,
    /// It starts again, and other replicas may serve meanwhile.
    Restart,
    /// It is replaced, and its successor waits for that.
    MakeWay,
    /// It has been replaced, or is scaled down.
    Retire,
    /// It has retired, and this is its background process.
    Finish,
}

/// Lets the replicas of a service restart one after the other. It holds the one that was last.
#[derive(Default)]
pub(crate) struct RestartQueue(Mutex<Option<Container>>);

/// Stops a container that has [retired](engine::Containers::retire), when its time has come.
///
/// # Errors
/// The container is gone, or the engine fails.
pub fn finish_retirement(engine: &Engine, id: &str) -> Result<()> {
    loop {
        let container = engine.containers().get(id)?;
        match container.record.spec.retirement {
            None => return Ok(()),
            Some(Retirement::Reserve { until })
                if container.is_alive() && Timestamp::now() < until =>
            {
                thread::sleep(RESERVE_PAUSE);
            }
            Some(_) => {
                let runner = Runner::new(engine, labels::get(&container, labels::PROJECT), &|_| {});
                runner.stop_for(StopReason::Finish, &container, None)?;
                // One that was killed stays until the next `up` has reported it.
                if !was_killed(&engine.containers().get(id)?) {
                    engine.containers().remove(id, true, false)?;
                }
                return Ok(());
            }
        }
    }
}

/// Runs the `pre_stop` hooks of a container that the host stops. A failure is passed to `warn`.
pub fn run_stop_hooks(engine: &Engine, container: &Container, warn: fn(&str)) {
    let report = |event: Event<'_>| {
        if let Event::Warning(text) = event {
            warn(text);
        }
    };
    // Whoever may deploy a task chooses its labels, but must not get a privileged hook.
    if !container.record.spec.of_cluster {
        Runner::new(engine, labels::get(container, labels::PROJECT), &report)
            .before_stop(container);
    }
}

impl Runner<'_> {
    /// Stops a container. One that is gone counts as stopped. `timeout` replaces its grace period.
    pub(crate) fn stop_container(&self, container: &Container, timeout: Option<i64>) -> Result<()> {
        self.stop_for(StopReason::Stop, container, timeout)
            .map(drop)
    }

    /// Stops a container whose successor can't start before. A worker may still be finishing a job
    /// when this returns: it must then [retire](Self::retire), or be [awaited](Self::await_job).
    pub(crate) fn make_way(&self, old: &Container, timeout: Option<i64>) -> Result<()> {
        self.stop_for(StopReason::MakeWay, old, timeout).map(drop)
    }

    /// Stops a container that was replaced. Returns false if it has work left, and has to
    /// [retire](Self::retire).
    pub(crate) fn stop_replaced(&self, old: &Container, timeout: Option<i64>) -> Result<bool> {
        self.stop_for(StopReason::Retire, old, timeout)
    }

    /// Stops a container that was replaced or scaled down, so that it can be removed. Returns false
    /// if it finishes its work in the background, and removes itself.
    pub(crate) fn retire(&self, old: &Container, timeout: Option<i64>) -> Result<bool> {
        if self.stop_replaced(old, timeout)? {
            return Ok(true);
        }

        let Some(name) = self
            .engine
            .containers()
            .retire(old, Retirement::Finishing)?
        else {
            return Ok(true);
        };

        let text = format!(
            "Finishing its work in the background, for at most {}",
            rough(OVERTIME)
        );
        self.tell("Container", &name, &text);
        Ok(false)
    }

    /// Keeps a replaced container as the reserve of its site. Returns false if it can't be one.
    pub(crate) fn keep_in_reserve(&self, old: &Container, time: Duration) -> Result<bool> {
        let works =
            readiness::of_condition(DependencyCondition::Healthy, &old.state) == Verdict::Ready;
        if !works || old.record.spec.http.is_none() || !can_overlap(old) {
            let why = "it has stopped first, writes to a volume, or doesn't serve the site";
            self.warn(&format!(
                "`keep-old` keeps no reserve of {}: {why}",
                old.name()
            ));
            return Ok(false);
        }

        let until = Timestamp::now() + time;
        let name = self
            .engine
            .containers()
            .retire(old, Retirement::Reserve { until })?;

        if let Some(name) = &name {
            self.tell(
                "Container",
                name,
                &format!("Kept in reserve for {}", rough(time)),
            );
        }
        Ok(name.is_some())
    }

    /// Removes the retired containers of a service that have ended, and with `reserve` its reserve.
    pub(crate) fn remove_retired(&self, retired: &[Container], reserve: bool) -> Result<()> {
        for old in retired {
            if was_killed(old) {
                self.warn(&format!(
                    "{} was killed before it had finished its work; set a longer `stop_grace_period`",
                    old.name()
                ));
            }
            if !is_active(old) || (reserve && old.is_reserve()) {
                self.remove(old, None, false)?;
            }
        }
        Ok(())
    }

    /// Restarts a container. If it takes connections, the replica before it must serve again first.
    pub(crate) fn restart_container(
        &self,
        container: &Container,
        turns: &RestartQueue,
        timeout: Option<i64>,
    ) -> Result<()> {
        let mut turn = None;
        if !container.listening_ports().is_empty() {
            let last = turn.insert(turns.0.lock().unwrap_or_else(PoisonError::into_inner));
            if let Some(previous) = &**last {
                self.wait_until_serving(previous, container)?;
            }
            **last = Some(container.clone());
        }
        self.await_transfers(container, timeout)?;
        let _downtime = self.begin_downtime(container, None)?;
        self.stop_for(StopReason::Restart, container, timeout)?;
        self.start_container(container.id())
    }

    fn wait_until_serving(&self, restarted: &Container, next: &Container) -> Result<()> {
        self.wait("Container", next.name(), None, |waited| {
            let now = self.engine.containers().get(restarted.id())?;
            let verdict = match readiness::of_condition(DependencyCondition::Healthy, &now.state) {
                Verdict::Ready if !now.listening_ports().is_empty() => Verdict::Ready,
                Verdict::Ready if waited < LISTEN_TIMEOUT => {
                    Verdict::Waiting("doesn't listen yet".to_owned())
                }
                Verdict::Ready => Verdict::Failed("doesn't listen".to_owned()),
                other => other,
            };
            Ok(match readiness::of_service(&[(now.name(), verdict)], 1) {
                Verdict::Failed(why) => Verdict::Failed(format!(
                    "the other replicas were not restarted, because {why}; see `minictl logs {}`",
                    now.name()
                )),
                other => other,
            })
        })
    }

    /// Returns whether the container has stopped. If not, it has work left that need not be waited
    /// for.
    fn stop_for(
        &self,
        occasion: StopReason,
        container: &Container,
        timeout: Option<i64>,
    ) -> Result<bool> {
        match self.take_steps(occasion, container, timeout) {
            Err(Error::Engine(error)) if error.kind() == ErrorKind::NotFound => Ok(true),
            other => other,
        }
    }

    fn take_steps(
        &self,
        occasion: StopReason,
        known: &Container,
        timeout: Option<i64>,
    ) -> Result<bool> {
        let containers = self.engine.containers();
        let id = known.id();
        let container = &Container {
            record: known.record.clone(),
            ..containers.get(id)?
        };
        let allows_overtime = occasion != StopReason::Stop;
        let _withdrawal = containers.begin_stop(container);

        // A second signal would make many workers drop their job.
        if !allows_overtime || containers.overtime(id)?.is_none() {
            if self.drain(occasion, container, timeout)? == DrainStep::Overtime {
                return Ok(false);
            }
            self.before_stop(container);
            if occasion == StopReason::Finish {
                containers.keep_retired(id)?;
            }
            if let Stopped::Ended(loss) = containers.stop_drained(id, timeout, allows_overtime)? {
                self.warn_of_loss(container, loss);
                return Ok(true);
            }
        }

        if matches!(occasion, StopReason::MakeWay | StopReason::Retire) && can_overlap(container) {
            return Ok(false);
        }
        self.await_job(container)?;
        Ok(true)
    }

    /// Lets the last container of a site serve on while it has uploads or downloads.
    pub(crate) fn await_transfers(
        &self,
        container: &Container,
        timeout: Option<i64>,
    ) -> Result<()> {
        self.wait("Container", container.name(), None, |waited| {
            if sites::serves_on(self.engine, container, timeout, waited)
                && !self.has_successor(container)?
            {
                return Ok(Verdict::Waiting(format!("it {AWAITS_TRANSFERS}")));
            }
            Ok(Verdict::Ready)
        })
    }

    /// Waits for a worker in overtime. It is killed when that ends, or the command is interrupted.
    pub(crate) fn await_job(&self, container: &Container) -> Result<()> {
        let containers = self.engine.containers();
        let id = container.id();

        self.wait_to_the_end("Container", container.name(), None, |_| {
            let Some(after) = containers.overtime(id)? else {
                return Ok(Verdict::Ready);
            };

            if after < OVERTIME && self.check_cancelled().is_ok() {
                let limit = rough(OVERTIME);
                return Ok(Verdict::Waiting(format!(
                    "it is finishing its work, for at most {limit}"
                )));
            }

            if container.is_retired() {
                containers.keep_retired(id)?;
            }
            containers.stop_drained(id, Some(0), false)?;

            let handles_signal = true;
            self.warn_of_loss(
                container,
                Some(Loss::Killed {
                    after,
                    handles_signal,
                }),
            );
            Ok(Verdict::Ready)
        })?;

        Ok(containers.wait_for_cleanup(&container.record)?)
    }

    /// Waits until it is time for the signal, or the rest of the drain can go on in the background.
    fn drain(
        &self,
        occasion: StopReason,
        container: &Container,
        timeout: Option<i64>,
    ) -> Result<DrainStep> {
        let mut drain = container.drain_without_successor(timeout);
        if occasion != StopReason::Stop
            && !container.listening_ports().is_empty()
            && self.has_successor(container)?
        {
            drain = Drain {
                timeout: container.record.spec.drain_timeout,
                at_least: self.time_to_notice(container)?,
                successor_serves: true,
            };
        }

        let mut step = DrainStep::Wait;
        self.wait_to_the_end("Container", container.name(), None, |waited| {
            // The other replicas may have begun to stop too.
            if step == DrainStep::Overtime {
                drain.successor_serves =
                    self.check_cancelled().is_ok() && self.has_successor(container)?;
            }

            let traffic = container.traffic(waited);
            step = drain.next(waited, traffic);
            Ok(match step {
                DrainStep::Signal => {
                    self.warn_of_loss(container, Loss::of_drain(&drain, waited, traffic));
                    Verdict::Ready
                }
                DrainStep::Overtime if occasion == StopReason::Retire && can_overlap(container) => {
                    Verdict::Ready
                }
                _ => {
                    // Nothing is lost if an update ends here: the next one goes on with it.
                    if occasion == StopReason::Retire {
                        self.check_cancelled()?;
                    }
                    Verdict::Waiting("it is draining".to_owned())
                }
            })
        })?;
        Ok(step)
    }

    /// Whether another container of its service takes the new connections.
    fn has_successor(&self, container: &Container) -> Result<bool> {
        for other in self.replicas(&[labels::service(container).to_owned()])? {
            if other.id() != container.id()
                && other.state.status == Status::Running
                && other.record.spec.replaces.is_none()
                && !self.engine.containers().is_stopping(other.id())?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns how long clients may take to notice that a container is withdrawn.
    fn time_to_notice(&self, old: &Container) -> Result<Duration> {
        let mut names = old.record.labels.keys();
        let is_routed = names.any(|name| name.starts_with("traefik.") || name.starts_with("caddy"));
        let time = if is_routed { PROXY_RELOAD } else { IN_FLIGHT };
        // Other containers may have looked up its address just before.
        Ok(if self.has_neighbours(old)? {
            time.max(Duration::from_secs(NAME_TTL_SECONDS.into()))
        } else {
            time
        })
    }

    /// Whether containers of other services are on its networks.
    fn has_neighbours(&self, old: &Container) -> Result<bool> {
        let networks: BTreeSet<&str> = old.endpoints.iter().map(|on| &*on.network_id).collect();
        let is_sibling = |other: &Container| {
            self.owns(&other.record.spec.container.labels)
                && labels::service(other) == labels::service(old)
        };
        let running = self.engine.containers().list(false)?;
        let others = running.iter().filter(|other| !is_sibling(other));
        let mut endpoints = others.flat_map(|other| &other.endpoints);
        Ok(endpoints.any(|on| networks.contains(&*on.network_id)))
    }

    fn warn_of_loss(&self, container: &Container, loss: Option<Loss>) {
        if let Some(loss) = loss {
            self.warn(&format!("{} {loss}", container.name()));
        }
    }
}

fn was_killed(container: &Container) -> bool {
    container.state.exit_code == Some(137) && container.state.stopped
}

/// Whether a container may run on beside later ones: it writes no data, and has no fixed address.
fn can_overlap(container: &Container) -> bool {
    let spec = &container.record.spec;
    let mut writable = container
        .record
        .mounts
        .iter()
        .filter(|mount| !mount.read_only);
    let writes = writable.any(|mount| match &mount.kind {
        MountKind::Bind { source, .. } => source.extension().is_none_or(|ending| ending != "sock"),
        MountKind::Volume { .. } => true,
        MountKind::Tmpfs { .. } | MountKind::Image { .. } => false,
    });
    let has_own_address = spec.networks.iter().all(|attach| {
        matches!(attach, NetworkAttach::Network(on) if on.ip.is_none() && on.ip6.is_none() && on.mac.is_none())
    });
    !writes && has_own_address && spec.mac_address.is_none()
}
