//! Replaces the replicas of a service at the pace that its `update_config` sets. The cluster's
//! [`advance`] decides which one is next.

use std::panic::resume_unwind;
use std::thread;
use std::time::{Duration, Instant};

use engine::Container;
use model::{Rollout, UpdateConfig};
use orchestrator::rollout::{Gate, RolloutContext, RolloutStep, SlotProgress, Stage, advance};
use spec::Timestamp;

use crate::error::{Error, Result};
use crate::replica::Replica;
use crate::runner::{Runner, try_in_parallel};

/// The pause between two looks at the replicas that are being replaced.
const PAUSE: Duration = Duration::from_millis(5);

impl Runner<'_> {
    /// Brings all replicas of a service to their wanted state, and returns their containers. Those
    /// that serve now take turns.
    pub(crate) fn roll_out(
        &self,
        config: UpdateConfig,
        replicas: Vec<Replica<'_>>,
    ) -> Result<Vec<Container>> {
        let (outdated, others): (Vec<_>, Vec<_>) =
            replicas.into_iter().partition(Replica::needs_update);
        let mut containers = try_in_parallel(others, Replica::converge)?;
        let pace = RolloutProgress::new(config, outdated.len(), containers.len());

        let mut updated = Vec::new();
        let mut failure = None;
        for result in self.replace(pace, outdated) {
            match result {
                Ok(replica) => updated.push(replica),
                Err(error) if failure.is_none() => failure = Some(error),
                Err(Error::Cancelled) => {}
                Err(error) => self.warn(&sys::error::chain(&error)),
            }
        }
        self.check_cancelled()?;

        if let Some(failure) = failure {
            if let Err(error) = try_in_parallel(updated, Replica::undo) {
                self.warn(&sys::error::chain(&error));
            }
            return Err(failure);
        }
        containers.extend(try_in_parallel(updated, Replica::converge)?);
        Ok(containers)
    }

    /// Returns the results of the replicas whose turn has come.
    fn replace<'r>(
        &self,
        mut pace: RolloutProgress,
        outdated: Vec<Replica<'r>>,
    ) -> Vec<Result<Replica<'r>>> {
        let mut waiting: Vec<_> = outdated.into_iter().map(Some).collect();
        let begun = Instant::now();
        thread::scope(|scope| {
            let mut threads = Vec::new();
            let mut results = Vec::new();
            loop {
                // Only differences matter, so a monotonic clock will do.
                let now = Timestamp::EPOCH + begun.elapsed();
                let batch = self.check_cancelled().ok().and_then(|()| pace.next(now));
                if batch.is_none() && threads.is_empty() {
                    return results;
                }
                for slot in batch.unwrap_or_default() {
                    let replica = waiting[slot].take().expect("a slot is begun once");
                    threads.push((slot, scope.spawn(|| replica.update())));
                }
                thread::sleep(PAUSE);
                for (slot, thread) in threads.extract_if(.., |(_, one)| one.is_finished()) {
                    let result = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
                    pace.finish(slot, result.is_ok(), now);
                    results.push(result);
                }
            }
        })
    }
}

/// The state of an update, in the terms of a cluster's rollout. Pure.
struct RolloutProgress {
    config: UpdateConfig,
    rollout: Rollout,
    /// The outdated replicas, then the others.
    slots: Vec<SlotProgress>,
}

impl RolloutProgress {
    fn new(config: UpdateConfig, outdated: usize, current: usize) -> RolloutProgress {
        let old = Stage::Old {
            live: true,
            tried: false,
        };
        let stages = [vec![old; outdated], vec![Stage::Settled; current]].concat();
        let slot = |stage| SlotProgress {
            stage,
            note: String::new(),
        };
        RolloutProgress {
            config,
            rollout: Rollout::default(),
            slots: stages.into_iter().map(slot).collect(),
        }
    }

    /// The slots to begin now; `None` if no more will be begun.
    fn next(&mut self, now: Timestamp) -> Option<Vec<usize>> {
        let step = advance(&RolloutContext {
            rollout: &self.rollout,
            config: self.config,
            // Each replica waits for the dependencies, and proves its new container, before it is
            // finished.
            gate: Gate::Open,
            proven: true,
            canary: None,
            slots: &self.slots,
            now,
        });
        let is_old = |slot: &SlotProgress| matches!(slot.stage, Stage::Old { .. });
        match step {
            RolloutStep::Start(batch) => {
                for slot in &batch {
                    self.slots[*slot].stage = Stage::Begun(now);
                }
                Some(batch)
            }
            RolloutStep::Wait { .. } if self.slots.iter().any(is_old) => Some(Vec::new()),
            _ => None,
        }
    }

    fn finish(&mut self, slot: usize, has_succeeded: bool, now: Timestamp) {
        if has_succeeded {
            self.slots[slot].stage = Stage::Running(now);
        } else {
            self.slots[slot].stage = Stage::Settled;
            self.rollout.failed.push(slot.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use model::FailureAction;

    use super::*;

    /// The millisecond at which each of four replicas is begun. Each takes 10 ms.
    fn begun(change: impl Fn(&mut UpdateConfig), failing: &[usize]) -> Vec<i64> {
        let mut config = UpdateConfig::one_by_one();
        change(&mut config);
        let mut pace = RolloutProgress::new(config, 4, 0);
        let mut times = Vec::new();
        for now_ms in 0..1000 {
            let now = Timestamp::from_millis(now_ms);
            if let Some(first) = times.iter().position(|time| time + 10 == now_ms) {
                for slot in first..times.len() {
                    pace.finish(slot, !failing.contains(&slot), now);
                }
            }
            match pace.next(now) {
                Some(batch) => times.extend(batch.iter().map(|_| now_ms)),
                None => return times,
            }
        }
        panic!("the update does not end: {times:?}")
    }

    #[test]
    fn an_update_follows_its_config() {
        assert_eq!(begun(|_| {}, &[]), [0, 10, 20, 30]);
        assert_eq!(begun(|config| config.parallelism = 0, &[]), [0, 0, 0, 0]);
        assert_eq!(begun(|config| config.parallelism = 3, &[]), [0, 0, 0, 10]);
        assert_eq!(begun(|config| config.delay_ms = 5, &[]), [0, 15, 30, 45]);
        assert_eq!(begun(|_| {}, &[1]), [0, 10]);
        assert_eq!(
            begun(|config| config.max_failure_ratio = 0.25, &[0, 2]),
            [0, 10, 20]
        );
        let go_on = |config: &mut UpdateConfig| config.set_failure_action(FailureAction::Continue);
        assert_eq!(begun(go_on, &[0, 1]), [0, 10, 20, 30]);
    }
}
