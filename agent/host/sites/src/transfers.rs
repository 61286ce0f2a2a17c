//! Lets a container finish its uploads and downloads before it is withdrawn.

use std::thread;
use std::time::{Duration, Instant};

use engine::{Container, Engine};
use safeguards::stop::waits_for_transfers;

use crate::trial::counters;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Whether a container serves on for its transfers, after its stop has `waited`. A `timeout` in
/// seconds, which a person has given for the stop, replaces its `x-drain-timeout`.
pub fn serves_on(
    engine: &Engine,
    container: &Container,
    timeout: Option<i64>,
    waited: Duration,
) -> bool {
    let spec = &container.record.spec;
    let given = timeout.and_then(|seconds| u64::try_from(seconds).ok());
    let limit = given.map(Duration::from_secs).or(spec.drain_timeout);
    let Some(site) = spec
        .http
        .as_ref()
        .filter(|_| waits_for_transfers(limit, waited))
    else {
        return false;
    };

    // An ingress that doesn't answer must not prevent a stop. The drain reports any loss.
    let Ok(Some(stats)) = counters(engine, &site.service) else {
        return false;
    };
    let mut backends = stats.backends.iter();
    backends.any(|backend| backend.id == container.short_id() && backend.answers.has_transfers)
}

/// Waits for as long as the named container [serves on](serves_on), before it is restarted by
/// itself. `announce` is called if there is something to wait for.
pub fn await_transfers(engine: &Engine, name: &str, timeout: Option<i64>, announce: impl FnOnce()) {
    // The restart itself reports a container that can't be read.
    let Ok(container) = engine.containers().get(name) else {
        return;
    };
    let begun = Instant::now();
    if !serves_on(engine, &container, timeout, Duration::ZERO) {
        return;
    }

    announce();
    while serves_on(engine, &container, timeout, begun.elapsed()) {
        thread::sleep(POLL_INTERVAL);
    }
}
